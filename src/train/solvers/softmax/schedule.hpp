// What the sweeps of the softmax loss do in each epoch, and the random choices of their negatives.
//
// Everything here is a function of the options, the epoch and the lengths of the rows. A model therefore does not
// depend on the number of threads, or on which worker owns a row.
#pragma once

#include <cstdint>
#include <vector>

#include "concerto/compute/softmax.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// The rate falls linearly, which averages out the noise of the samples. Unless training starts from a model, the
/// temperature starts high, so that coarse structure forms first. Epochs count from 1.
[[nodiscard]] SoftmaxTerms softmax_terms(const TrainOptions& options, Side side, std::uint32_t epoch);

[[nodiscard]] double temperature_of(const TrainOptions& options, std::uint32_t epoch);

/// The size of the samples, which grows to options.negatives as the rate falls.
[[nodiscard]] std::uint32_t negatives_of_epoch(const TrainOptions& options, std::uint32_t epoch);

/// The rates of the steps that compute a row from zero.
[[nodiscard]] std::span<const float> rates_from_zero() noexcept;

/// The arrays of a NegativeDraw.
struct DrawPlan {
  std::vector<RowIndex> pool;
  std::vector<float> pool_weights;
  std::vector<RowIndex> clustered;
  std::vector<float> offsets;

  [[nodiscard]] NegativeDraw draw(const Buffer& fixed, Side fixed_side, std::uint32_t negatives,
                                  float temperature) const {
    return {&fixed, fixed_side, pool, pool_weights, clustered, offsets, negatives, temperature};
  }
};

/// Rows with many entries are more likely to be in the pool, and to place the anchors. Empty rows are in neither.
[[nodiscard]] DrawPlan plan_draw(const RowLengths& fixed, Side fixed_side, RowIndex moved_rows, std::uint32_t negatives,
                                 std::uint64_t seed, std::uint64_t stream);

}  // namespace concerto
