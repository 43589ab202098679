// The few training entries, and their rows, by which a watcher compares the ranks' copies while a run goes on.
// Arithmetic alone; who sends what when is the sampler's (services/sentinel_sampler.hpp).
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/node/sentinel_message.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// Values of it are those of its items' rows, then of its users': factors, then the bias where there are biases.
struct FixedSample {
  struct Entry {
    std::size_t user = 0;  ///< places in `users` and `items`
    std::size_t item = 0;
    double target = 0.0;  ///< the value less the mean; 1 of implicit feedback
  };
  std::vector<RowIndex> items;
  std::vector<RowIndex> users;
  std::vector<Entry> entries;
  std::size_t factors = 0;
  bool has_biases = false;

  [[nodiscard]] std::size_t row_values() const noexcept { return factors + (has_biases ? 1 : 0); }
  [[nodiscard]] std::size_t rows() const noexcept { return items.size() + users.size(); }
  /// The mean squared error.
  [[nodiscard]] double loss(std::span<const float> values) const;
};

/// At most 16 users, the most active of 8 chunks drawn by the seed, and the 32 items that most of them have: few rows
/// with many entries. The same on all ranks. Reads these chunks: Error{kCorrupt} where they are damaged.
[[nodiscard]] FixedSample draw_fixed_sample(const Dataset& data, const TrainOptions& options);

struct Divergence {
  double index = 1.0;     ///< of consistency (consistency_index.hpp), with equal weights
  double loss = 0.0;      ///< with the owners' rows
  double loss_gap = 0.0;  ///< by which share the highest of any rank's is above it
  Rank farthest = 0;      ///< the rank that agrees least
  Rank worst = 0;         ///< and the one with the highest loss
};

/// `copies`: the sample's values by rank, none of a rank that is no member. `owners`: by row. Only the first
/// `shared_rows` have copies that are read.
[[nodiscard]] Divergence compare_copies(const FixedSample& sample, std::span<const std::vector<float>> copies,
                                        std::span<const Rank> owners, std::size_t shared_rows);

/// Has a version been on its way for longer than on a sound network? For a quarter of T.
[[nodiscard]] bool is_overdue(double late_seconds, const SentinelConfig& limits) noexcept;

/// Of kNone unless a threshold is passed while a version is overdue: in the first sweeps each one in flight makes
/// copies differ widely, and arrives before any synchronization could.
[[nodiscard]] DriftAlarm alarm_for(const Divergence& divergence, double late_seconds, const SentinelConfig& limits);

}  // namespace concerto
