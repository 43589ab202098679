// The numerical code ("way") of each synchronous schedule: alternating sweeps, sums of partial systems, and rotation. A
// new way needs a subclass of `ShardedWay` and a schedule in the node.
#pragma once

#include <array>
#include <cstdint>
#include <memory>

#include "concerto/train/sharded.hpp"

#include "cluster/sync/exchange_buffer.hpp"
#include "train/training_strategy.hpp"

namespace concerto {

/// Returns the number of rounds in a sweep over `rows` rows, if the workers exchange in place.
[[nodiscard]] std::uint32_t rounds_in_place(RowIndex rows, Rank workers);
inline constexpr std::uint32_t kMostRoundsInPlace = 32;

/// As collective_bytes(), but the factors travel as 8-bit changes if `sends_changes` is set.
[[nodiscard]] CollectiveBytes collective_bytes(RowIndex users, RowIndex items, const TrainOptions& options, Rank ranks,
                                               bool sends_changes);

class ShardedWay : public TrainingStrategy {
 public:
  explicit ShardedWay(TrainingRun& run) : run_(run) {}

  /// Sets the numbers of rounds. Call this before the first step, and whenever `TrainingRun::is_in_place()` may have
  /// changed.
  virtual void fit_schedule(NodeOptions& /*node*/) {}
  /// `rows` returns the all-gather of a round's rows, and `install` stores the rows received from other workers.
  [[nodiscard]] virtual Exchange rows(const StepId& step) = 0;
  virtual void install(const StepId& step) = 0;
  /// For the summing way only. `partials` returns one gather of a round's partial systems for each worker, in order.
  /// `solve_systems` solves this worker's rows from them.
  [[nodiscard]] virtual std::vector<PartialGather> partials(const StepId& step);
  virtual void solve_systems(const StepId& step);
  /// For the rotating way only. `block` returns the buffer of a part in transit, and `install_block` stores a received
  /// part.
  [[nodiscard]] virtual std::span<std::byte> block(const BlockPass& pass);
  virtual void install_block(const BlockPass& pass);
  /// Return the GPU events of these three kinds of transfers. Call them only if the exchange is in place.
  [[nodiscard]] virtual StreamOrder rows_order(const StepId& step) const = 0;
  [[nodiscard]] virtual StreamOrder partials_order(const StepId& /*step*/) const { return {}; }
  [[nodiscard]] virtual StreamOrder block_order(const BlockPass& /*pass*/) const { return {}; }
  /// Return the rows that this worker has changed and that are readable on the host after the step, or only after
  /// `end_epoch()`.
  [[nodiscard]] virtual std::vector<TableRows> changed_rows(const StepId& step) const = 0;
  [[nodiscard]] virtual std::vector<TableRows> changed_rows_of_epoch() const { return {}; }
  void end_epoch() override {}  // each step has read its rows
  [[nodiscard]] virtual MoveFacts facts() const = 0;
  [[nodiscard]] bool is_on_gpu() const noexcept { return run_.device != nullptr; }
  [[nodiscard]] bool is_in_place() const noexcept { return run_.is_in_place(); }

 protected:
  /// Returns the number of rounds in a sweep that solves rows. In place, they are few enough for each kernel launch to
  /// fill the GPU.
  [[nodiscard]] std::uint32_t rounds_of(Side side) const;
  /// Assigns blocks to rounds if the exchange is in place. Call this at the start of such a sweep, before `shards()`.
  void deal(Side side);
  [[nodiscard]] const TableShards& shards(Side side) const;
  /// Solves the own rows of a round against the other side.
  void solve_round(const StepId& step, RowSweep& sweep);
  /// Solves own users without momentum, and downloads them.
  void settle_users(RowSweep& sweep);
  [[nodiscard]] std::vector<TableRows> own_rows_of_round(const StepId& step) const;

  TrainingRun& run_;

 private:
  std::array<TableShards, 2> in_place_;  ///< by side
};

/// Returns the number of tiles in the summing way if it exchanges in place.
[[nodiscard]] std::uint32_t tiles_in_place(RowIndex items, const TrainOptions& options, Collective collective);
/// Returns the number of rounds in the items' sweep of the summing way, unless it exchanges in place.
[[nodiscard]] std::uint32_t summing_rounds(const TrainOptions& options, const ShardedOptions& sharding);

/// For ALS, iALS++ and softmax. The solved rows are gathered by all workers.
[[nodiscard]] std::unique_ptr<ShardedWay> make_alternating_way(TrainingRun& run);
/// For ALS and softmax with Collective::kGrams or kProducts. Users stay on their owners, and items are solved from the
/// sums of all workers.
[[nodiscard]] std::unique_ptr<ShardedWay> make_summing_way(TrainingRun& run);
/// For SGD. Users stay on their owners, and parts of the items pass from worker to worker.
[[nodiscard]] std::unique_ptr<ShardedWay> make_rotating_way(TrainingRun& run);

}  // namespace concerto
