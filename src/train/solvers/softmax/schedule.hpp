// The per-epoch schedule of the softmax loss (learning rate, temperature and sample size), and the random choices for
// sampling negatives.
//
// Everything here is a function of the options, the epoch and the lengths of the rows. The results therefore do not
// depend on the number of threads, or on which worker computes them.
#pragma once

#include <cstdint>
#include <vector>

#include "compute/softmax.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Returns the parameters of the steps in an epoch, which counts from 1. The learning rate falls over the epochs, which
/// averages out the sampling noise. Unless training is warm-started, the temperature starts high, so that coarse
/// structure forms first.
[[nodiscard]] SoftmaxTerms softmax_terms(const TrainOptions& options, Side side, std::uint32_t epoch);

[[nodiscard]] double temperature_of(const TrainOptions& options, std::uint32_t epoch);

/// Returns the number of negatives per sample, which grows to `options.negatives` as the learning rate falls.
[[nodiscard]] std::uint32_t negatives_of_epoch(const TrainOptions& options, std::uint32_t epoch);

/// Returns the learning rates of the successive steps that compute a row from scratch.
[[nodiscard]] std::span<const float> new_row_rates() noexcept;

/// Owns the arrays that a `NegativeDraw` refers to.
struct SamplingPlan {
  std::vector<RowIndex> pool;
  std::vector<float> pool_weights;
  std::vector<RowIndex> clustered;
  std::vector<float> offsets;

  [[nodiscard]] NegativeDraw draw(const Buffer& fixed, Side fixed_side, std::uint32_t negatives,
                                  float temperature) const {
    return {&fixed, fixed_side, pool, pool_weights, clustered, offsets, negatives, temperature};
  }
};

/// Makes the random choices for sampling negatives. Rows with many interactions are more likely to be chosen for the
/// pool of candidates and for clustering. Rows without interactions are never chosen.
[[nodiscard]] SamplingPlan plan_sampling(const RowLengths& fixed, Side fixed_side, RowIndex moved_rows,
                                         std::uint32_t negatives, std::uint64_t seed, std::uint64_t stream);

/// Returns the largest size of `SamplingPlan::clustered`.
[[nodiscard]] RowIndex most_clustered_rows() noexcept;

}  // namespace concerto
