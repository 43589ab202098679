// The state of a training run in a single process or on one worker: its factor matrices, interactions and options. It
// is shared by the strategy (training_strategy.hpp), the evaluation (epoch_measures.hpp) and the control logic
// (training.hpp).
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "concerto/compute/backend.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/shards.hpp"

#include "data/team/team.hpp"
#include "train/metrics/resident_test_set.hpp"
#include "train/row_store.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/start.hpp"
#include "train/sums/packed_gram.hpp"
#include "train/sums/swept_loss.hpp"

namespace concerto {

class Holdings;
class RowPriors;

/// The clock of a block whose contents are not the version of any epoch.
inline constexpr std::uint32_t kNoClock = std::numeric_limits<std::uint32_t>::max();

/// A factor matrix, with the interactions of the rows that this worker owns.
struct TrainedTable {
  const TableShards* shards = nullptr;
  std::vector<RowRange> own;
  LocalRows numbers;                ///< The local row indices in `entries`, the held-out sets and the backend.
  CompressedRows entries;           ///< The interactions of the owned rows. Other rows are empty.
  CompressedMatrix taken;           ///< The storage of `entries`, unless it refers to the data set's arrays.
  std::unique_ptr<Buffer> ratings;  ///< `entries` in the backend, unless they are in the run's grid.
  RowStore store;
  bool is_finite = true;                   ///< Whether all owned rows that were solved so far are finite.
  std::vector<std::uint32_t> clocks;       ///< In a job, the epoch of each block's version in the backend.
  std::vector<std::uint32_t> kept_clocks;  ///< The clocks of the kept epoch's blocks, or empty if there is none.
  std::shared_ptr<RowPriors> priors;
  std::any ahead;  ///< See `FixedSide::epoch_cache`.

  /// Sets the clocks of the blocks within `rows`. A block that is not held has none.
  void stamp(RowRange rows, std::uint32_t clock);
  /// Returns for each block `clock` if `table` holds the block, and otherwise kNoClock.
  [[nodiscard]] std::vector<std::uint32_t> clocks_of(const FactorTable& table, std::uint32_t clock) const;
  [[nodiscard]] RowRange all_rows() const noexcept { return {0, shards->rows}; }
  /// Downloads own rows that were solved.
  void read_solved(RowRange rows) {
    if (!store.download_and_check_finite(rows)) is_finite = false;
  }
  /// Converts ranges of global rows to the backend's row indices.
  [[nodiscard]] std::vector<RowRange> local(std::span<const RowRange> ranges) const;
};

/// A held-out set, with the statistics of the whole set and the interactions that this worker evaluates.
struct MeasuredPart {
  HeldOutFacts whole;
  const HeldOut* own = nullptr;  ///< Null if the run has no such set.
  HeldOut taken;                 ///< The storage of `own`, if the set is divided among workers.
  // Only if the items are partitioned (item_metrics.hpp):
  HeldOut of_own_items{};   ///< The interactions of this worker's items, transposed, for rating metrics.
  CompressedMatrix seen{};  ///< The interactions of `own` that are also in the training set.

  ResidentTestSet resident{};  ///< It must be reset when the entries change.
};

struct TrainingRun {
  /// Creates a run that has no plan, matrices or interactions yet. `its_data` must outlive it. Throws Error if options
  /// contradict each other, or if a held-out set has nothing to evaluate on.
  TrainingRun(Backend& its_backend, const Dataset& its_data, const SharedHeldOut& test_part,
              const SharedHeldOut& validation_part, const TrainOptions& its_options, ShardedOptions its_sharding);
  ~TrainingRun() {
    if (device != nullptr) device->abandon();
  }
  TrainingRun(const TrainingRun&) = delete;
  TrainingRun& operator=(const TrainingRun&) = delete;

  /// Must be called first. `its_plan` says which worker owns which block.
  void take_plan(ShardPlan its_plan);

  /// Creates both factor matrices with their initial values. `host` is indexed by `Side`.
  void create_tables(const std::optional<WarmStart>& warm_start, std::array<RowStore::HostCopyMode, 2> host);
  /// Makes the store of one side, which has no rows yet.
  void create_store(Side side, RowStore::HostCopyMode host);
  /// A table of zeros that takes memory only where it is written. It is partial if the side is partitioned.
  [[nodiscard]] FactorTable blank_table(Side side) const;

  [[nodiscard]] TableShape shape(Side side) const noexcept {
    return {plan.of(side).rows, options.rank, objective.biases};
  }
  [[nodiscard]] bool is_partitioned(Side side) const noexcept {
    return sharding.is_partitioned && side == Side::kUsers;
  }
  [[nodiscard]] Side model_side(Side side) const noexcept { return sharding.model_side(side); }
  [[nodiscard]] RowLengths lengths(Side side) const noexcept { return data.lengths(model_side(side)); }
  /// Must be called before these rows are solved in a training epoch. In the first epoch of a solver that
  /// `starts_positive`, it resets random users to nearly zero.
  void forget_start(Side side, std::span<const RowRange> ranges);
  /// Returns the options with the objective's mean rating filled in.
  [[nodiscard]] TrainOptions settled_options() const;
  [[nodiscard]] std::unique_ptr<RowSolver> solver() const { return make_row_solver(settled_options()); }
  [[nodiscard]] RowPriors& priors(Side side) { return *table(side).priors; }
  /// Refits the priors of a side to its present rows.
  void fit_priors(Side side);
  /// Prepares a sweep over `side` in the present epoch. All rows of the other side must be current.
  [[nodiscard]] std::unique_ptr<RowSweep> begin_sweep(Side side);
  /// Solves own rows of the sweep's side. A GPU only queues the work.
  void solve(RowSweep& sweep, Side side, std::span<const RowRange> ranges, double step_momentum);

  TrainedTable& table(Side side) noexcept { return side == Side::kUsers ? users : items; }
  TrainedTable& other(Side side) noexcept { return table(side == Side::kUsers ? Side::kItems : Side::kUsers); }
  /// Reports progress, which shows that this worker is not stalled.
  void advance(std::uint64_t by) noexcept { progress.fetch_add(by, std::memory_order_relaxed); }

  /// Records that owned rows were solved. A GPU does not download them, and `end_on_device` checks them.
  void note_solved(Side side, RowRange rows) {
    device != nullptr ? table(side).store.note_changed(rows) : table(side).read_solved(rows);
  }
  /// Whether NCCL exchanges the factors in device memory.
  [[nodiscard]] bool is_in_place() const noexcept { return has_link_failed != nullptr; }
  /// Records that `work` multiply-adds were queued. The host waits for a GPU once it is about a second ahead, so that a
  /// long epoch still shows progress.
  void pace(double work);
  /// Waits for the steps of an epoch, and learns whether their rows are finite.
  void end_on_device();
  /// Waits for the queued work. Throws if an exchange failed, because the work may have read rows that never arrived.
  void wait_for_device();

  Backend& backend;
  Device* const device;  ///< The backend if it is a GPU, and otherwise null.
  std::function<bool()> has_link_failed;
  data::Team team;  ///< The workers, while they train. Evaluation needs it if the items are partitioned.
  double queued_work = 0.0;
  const Dataset& data;
  TrainOptions options;
  ShardedOptions sharding;
  Objective objective;  ///< Includes the mean rating after `Training::apply_data_stats`.
  float low = std::numeric_limits<float>::lowest();
  float high = std::numeric_limits<float>::max();
  ShardPlan plan;
  std::shared_ptr<Holdings> holdings;  ///< Only the workers of a job have them.
  TrainedTable users;
  TrainedTable items;
  std::unique_ptr<Buffer> grid;  ///< For single-process SGD, all interactions. It replaces `TrainedTable::ratings`.
  MeasuredPart test;
  MeasuredPart validation;
  std::uint32_t epoch = 0;  ///< The epoch being trained, or the last epoch during the final sweep of the users.
  double momentum = 0.0;    ///< The momentum of the current sweep.
  bool starts_warm = false;
  bool are_users_apart = false;  ///< Whether each user's row is current only on its owner.
  /// The Gram matrices of this worker's users and of all items, if `are_users_apart` and the objective needs them.
  std::optional<PackedGram> own_users_gram;
  std::optional<PackedGram> items_gram;
  std::vector<float> measured_gram;     ///< The owned users' Gram matrix from the last loss, for the next sweep.
  SweptLoss swept_loss;                 ///< The owned users' loss, from their sweep until the epoch is measured.
  std::optional<double> loss_of_zeros;  ///< The owned users' loss with all-zero factors. Computed on first use.
  /// If users are partitioned, `penalty_entry_count` of the owned items, whose interactions are not kept.
  std::vector<EntryIndex> item_counts;
  std::unique_ptr<Buffer> item_counts_on_device;
  std::atomic<std::uint64_t> progress{0};
};

}  // namespace concerto
