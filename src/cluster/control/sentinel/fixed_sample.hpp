// A small, fixed sample of training interactions and their factor rows, on which the workers' replicas are compared
// during a run. This file has only the arithmetic. The messages are handled in sentinel_service.cpp.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/config/config.hpp"

#include "cluster/control/sentinel/sentinel_message.hpp"
#include "data/dataset.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// The sampled rows and interactions. An array of values for the sample holds the item rows followed by the user rows.
/// Each row has the factors, followed by the bias if the model has biases.
struct FixedSample {
  struct Entry {
    std::size_t user = 0;  ///< An index into `users`. Likewise, `item` is an index into `items`.
    std::size_t item = 0;
    double target = 0.0;  ///< The rating minus the mean rating, or 1 for implicit feedback.
  };
  std::vector<RowIndex> items;
  std::vector<RowIndex> users;
  std::vector<Entry> entries;
  std::size_t factors = 0;
  bool has_biases = false;

  [[nodiscard]] std::size_t row_values() const noexcept { return factors + (has_biases ? 1 : 0); }
  [[nodiscard]] std::size_t rows() const noexcept { return items.size() + users.size(); }
  /// Returns the mean squared error of the sampled interactions under the given row values.
  [[nodiscard]] double loss(std::span<const float> values) const;
};

/// Draws a sample that has few rows but many interactions. It takes up to 16 of the most active users in 8 chunks
/// chosen by the seed, and the 32 items that are most common among these users. The result is the same on all workers.
/// Reads these chunks, and throws Error{kCorrupt} if they are damaged.
[[nodiscard]] FixedSample draw_fixed_sample(const Dataset& data, const TrainOptions& options);

struct Divergence {
  double index = 1.0;     ///< The consistency index (consistency_index.hpp), with equal weights.
  double loss = 0.0;      ///< The loss of the sample with the owners' rows.
  double loss_gap = 0.0;  ///< The largest fraction by which the loss with one worker's replicas exceeds `loss`.
  Rank least_consistent_rank = 0;  ///< The worker whose replicas agree least with the owners' rows.
  Rank highest_loss_rank = 0;      ///< The worker whose replicas give the highest loss.
};

/// Compares the workers' replicas of the sample with the owners' rows. `copies` has the sample's values for each rank
/// number, and is empty for non-members. `owners` has the owner of each row. Only the first `shared_rows` rows have
/// replicas that steps read.
[[nodiscard]] Divergence compare_copies(const FixedSample& sample, std::span<const std::vector<float>> copies,
                                        std::span<const Rank> owners, std::size_t shared_rows);

/// Returns whether a version has been in transit for longer than a healthy network would take. The threshold is a
/// quarter of `within_ms`.
[[nodiscard]] bool is_overdue(double late_seconds, const SentinelConfig& limits) noexcept;

/// Returns an alarm if `divergence` exceeds a threshold while an update is late (see `is_overdue()`), and cause `kNone`
/// otherwise. Divergence alone is not enough. In the first sweeps, every update in flight makes the replicas differ
/// widely, yet it arrives sooner than a synchronization could finish.
[[nodiscard]] DriftAlarm check_divergence(const Divergence& divergence, double late_seconds,
                                          const SentinelConfig& limits);

}  // namespace concerto
