// The ways of several ranks, in which factors travel during an epoch: alternating sweeps, sums of partial systems and
// the rotation. A further way is a further class here and a further schedule of the node.
#pragma once

#include <array>
#include <cstdint>
#include <memory>

#include "cluster/sync/exchange_buffer.hpp"
#include "cluster/sync/sharded.hpp"
#include "train/training_strategy.hpp"

namespace concerto {

/// The rounds of a sweep over so many rows, if the workers exchange in place.
[[nodiscard]] std::uint32_t rounds_in_place(RowIndex rows, Rank workers);
inline constexpr std::uint32_t kMostRoundsInPlace = 32;

/// As collective_bytes(), but the factors travel as 8-bit changes if `sends_changes` is set.
[[nodiscard]] CollectiveBytes collective_bytes(RowIndex users, RowIndex items, const TrainOptions& options, Rank ranks,
                                               bool sends_changes);

class ShardedWay : public TrainingStrategy {
 public:
  explicit ShardedWay(TrainingRun& run) : run_(run) {}

  /// Before the first step, and whenever TrainingRun::is_in_place() may have changed. Sets the numbers of rounds.
  virtual void fit_schedule(NodeOptions& /*node*/) {}
  /// The rows of a round, among all ranks; and taking up the others' of them.
  [[nodiscard]] virtual Exchange rows(const StepId& step) = 0;
  virtual void install(const StepId& step) = 0;
  /// The partial systems of a round, a gather to each rank in their order; and solving own rows from them. For ways
  /// that have such, as the two after.
  [[nodiscard]] virtual std::vector<PartialGather> partials(const StepId& step);
  virtual void solve_systems(const StepId& step);
  /// A part on its way, and taking it up.
  [[nodiscard]] virtual std::span<std::byte> block(const BlockPass& pass);
  virtual void install_block(const BlockPass& pass);
  /// The events of these three kinds of transfers, if they are in place.
  [[nodiscard]] virtual StreamOrder rows_order(const StepId& step) const = 0;
  [[nodiscard]] virtual StreamOrder partials_order(const StepId& /*step*/) const { return {}; }
  [[nodiscard]] virtual StreamOrder block_order(const BlockPass& /*pass*/) const { return {}; }
  /// Rows of this rank's making that are on the host when the step is done, and those that are with end_epoch().
  [[nodiscard]] virtual std::vector<TableRows> changed_rows(const StepId& step) const = 0;
  [[nodiscard]] virtual std::vector<TableRows> changed_rows_of_epoch() const { return {}; }
  void end_epoch() override {}  // each step has read its rows
  [[nodiscard]] virtual MoveFacts facts() const = 0;
  [[nodiscard]] bool is_on_gpu() const noexcept { return run_.device != nullptr; }
  [[nodiscard]] bool is_in_place() const noexcept { return run_.is_in_place(); }

 protected:
  /// The rounds of a sweep that solves rows. In place there are just so few that a kernel launch fills the GPU.
  [[nodiscard]] std::uint32_t rounds_of(Side side) const;
  /// At the beginning of such a sweep: gives the blocks their rounds, which shards() then has.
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

/// The tiles of the summing way if it exchanges in place.
[[nodiscard]] std::uint32_t tiles_in_place(RowIndex items, const TrainOptions& options, Collective collective);
/// The rounds of the items' sweep in the summing way.
[[nodiscard]] std::uint32_t summing_rounds(const TrainOptions& options, const ShardedOptions& sharding);

/// als and subspace: each half-sweep's rows are gathered by all.
[[nodiscard]] std::unique_ptr<ShardedWay> make_alternating_way(TrainingRun& run);
/// als with Collective::kGrams or kProducts: users stay apart, and items are solved from the sums of all workers.
[[nodiscard]] std::unique_ptr<ShardedWay> make_summing_way(TrainingRun& run);
/// sgd: users stay apart, parts of the items pass from rank to rank.
[[nodiscard]] std::unique_ptr<ShardedWay> make_rotating_way(TrainingRun& run);

}  // namespace concerto
