// What the parts of a training share, in one process or on a rank of several: its tables, its entries, what it was
// asked for. The parts are the way in which factors move (training_strategy.hpp), measuring (epoch_measures.hpp), and
// what is decided and kept (training.hpp).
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

#include "compute/backend.hpp"
#include "data/dataset.hpp"
#include "train/metrics/resident_test_set.hpp"
#include "train/row_store.hpp"
#include "train/shards.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/start.hpp"
#include "train/sums/packed_gram.hpp"
#include "train/sums/swept_loss.hpp"

namespace concerto {

class Holdings;
class RowPriors;

/// The clock of a block that is no epoch's version.
inline constexpr std::uint32_t kNoClock = std::numeric_limits<std::uint32_t>::max();

/// A factor matrix, with the entries of the rows that this rank owns.
struct TrainedTable {
  const TableShards* shards = nullptr;
  std::vector<RowRange> own;
  LocalRows numbers;                ///< of the rows in `entries`, in held-out parts and in the backend
  CompressedRows entries;           ///< of own rows; the others are empty
  CompressedMatrix taken;           ///< what `entries` shows, where it is not the data's own arrays
  std::unique_ptr<Buffer> ratings;  ///< `entries`, unless they are in the run's grid
  RowStore store;
  bool is_finite = true;                   ///< all own rows that were solved so far
  std::vector<std::uint32_t> clocks;       ///< on ranks, by block: the epoch that left it as it is in the backend
  std::vector<std::uint32_t> kept_clocks;  ///< the same of the kept table; empty: there is none
  std::shared_ptr<RowPriors> priors;
  std::any ahead;  ///< See FixedSide::epoch_cache.
  /// If the matrix is partitioned, `ratings` may lack interactions and does not tell the size of the other matrix. The
  /// penalties then come from this buffer, which has only the number of interactions of each own row.
  std::unique_ptr<Buffer> counts;
  std::vector<EntryIndex> count_offsets;  ///< The running sum of these numbers.
  std::optional<PackedGram> own_gram;     ///< Sums the own rows, if workers add up their parts of the Gram matrix.
  std::vector<float> known_gram;          ///< On a CPU, its last result, until the rows change.

  /// Sets the clocks of the blocks within `rows`. A block that is not held has none.
  void stamp(RowRange rows, std::uint32_t clock);
  /// By block: `clock` if `table` holds it, and otherwise kNoClock.
  [[nodiscard]] std::vector<std::uint32_t> clocks_of(const FactorTable& table, std::uint32_t clock) const;
  [[nodiscard]] RowRange all_rows() const noexcept { return {0, shards->rows}; }
  /// Downloads own rows that were solved.
  void read_solved(RowRange rows) {
    if (!store.download_and_check_finite(rows)) is_finite = false;
  }
  /// Returns the number in `counts` of an own row.
  [[nodiscard]] EntryIndex count(RowIndex row) const {
    return count_offsets[numbers.local(row) + 1] - count_offsets[numbers.local(row)];
  }
  /// On a CPU, returns the Gram matrix of the own rows.
  [[nodiscard]] const std::vector<float>& gram_of_own() {
    if (known_gram.empty()) known_gram = own_gram.value().of(store.buffer());
    return known_gram;
  }
  /// Ranges of global rows under the backend's numbers.
  [[nodiscard]] std::vector<RowRange> local(std::span<const RowRange> ranges) const;
};

/// A held-out part: what is true of all of it, and the entries that this rank measures.
struct MeasuredPart {
  HeldOutFacts whole;
  const HeldOut* own = nullptr;  ///< none: there is no such part
  HeldOut taken;                 ///< what `own` shows, where ranks share the part
  ResidentTestSet resident{};    ///< It must be reset when the entries change.
};

/// Copies of scattered rows of a matrix, from which a recovery restores the rows of a lost worker.
struct MirrorCopy {
  std::uint32_t epoch = 0;
  std::shared_ptr<const std::vector<RowIndex>> rows;  ///< Null if there is no copy.
  /// Returns a table that begins with these rows. A GPU downloads it only then.
  std::function<std::shared_ptr<const FactorTable>()> read;
  bool is_exact = false;  ///< Whether they are of the wanted epoch, and so are preferred to other workers' copies.
};

struct TrainingRun {
  /// The plan, the tables and the entries are still to come. `data` outlives the run. Error for options that
  /// contradict each other, and where a part has nothing to measure on.
  TrainingRun(Backend& its_backend, const Dataset& its_data, const SharedHeldOut& test_part,
              const SharedHeldOut& validation_part, const TrainOptions& its_options, ShardedOptions its_sharding);
  ~TrainingRun() {
    if (device != nullptr) device->abandon();
  }
  TrainingRun(const TrainingRun&) = delete;
  TrainingRun& operator=(const TrainingRun&) = delete;

  /// Must be called first. `its_plan` says which worker owns which block.
  void take_plan(ShardPlan its_plan);

  /// Makes both tables, with their start values. `host` is by side.
  void create_tables(const std::optional<WarmStart>& warm_start, std::array<RowStore::HostCopyMode, 2> host);
  /// Makes the store of one side, which has no rows yet.
  void create_store(Side side, RowStore::HostCopyMode host);
  /// A table of zeros that takes memory only where it is written. It is partial if the side is partitioned.
  [[nodiscard]] FactorTable blank_table(Side side) const;

  [[nodiscard]] TableShape shape(Side side) const noexcept {
    return {plan.of(side).rows, options.rank, objective.biases};
  }
  [[nodiscard]] bool is_partitioned(Side side) const noexcept {
    return sharding.partitions(side, options.traits().solves_rows);
  }
  /// Returns whether both matrices are partitioned, so that solving needs mirrors.
  [[nodiscard]] bool has_mirrors() const noexcept { return is_partitioned(other_side(sharding.home)); }
  /// Returns whether the rows of `side` are current only on their owners.
  [[nodiscard]] bool is_apart(Side side) const noexcept {
    return is_partitioned(side) || (side == sharding.home && is_home_apart);
  }
  [[nodiscard]] bool is_wide(Side side, RowIndex row) const noexcept {
    return side != sharding.home && sharding.has_wide_rows() && lengths(side).count(row) > sharding.wide_above;
  }
  [[nodiscard]] bool are_own_finite() const noexcept { return users.is_finite && items.is_finite; }
  [[nodiscard]] RowLengths lengths(Side side) const noexcept { return data.lengths(side); }
  /// Returns whether the initial rows of `side` must be cleared before they are solved in the present epoch.
  [[nodiscard]] bool forgets_start(Side side) const;
  /// The options with the mean of the values.
  [[nodiscard]] TrainOptions settled_options() const;
  [[nodiscard]] std::unique_ptr<RowSolver> solver() const { return make_row_solver(settled_options()); }
  [[nodiscard]] RowPriors& priors(Side side) { return *table(side).priors; }
  /// Returns whether the priors are refitted in the present epoch. Before, the rows are still random.
  [[nodiscard]] bool fits_priors() const noexcept;
  void refit_priors(Side side);
  /// Returns the mirrors of the epoch `wanted` if they were kept, and otherwise the newest.
  [[nodiscard]] MirrorCopy best_mirrors(std::optional<std::uint32_t> wanted) const;
  /// Prepares a sweep over `side` in the present epoch. All rows of the other side must be current.
  [[nodiscard]] std::unique_ptr<RowSweep> begin_sweep(Side side);
  /// Solves own rows of the sweep's side. A GPU only queues the work.
  void solve(RowSweep& sweep, Side side, std::span<const RowRange> ranges, double step_momentum);

  TrainedTable& table(Side side) noexcept { return side == Side::kUsers ? users : items; }
  TrainedTable& other(Side side) noexcept { return table(side == Side::kUsers ? Side::kItems : Side::kUsers); }
  /// Returns the side by whose rows the loss is measured. The users' sweep can give it, so they are preferred if their
  /// owners have all their interactions.
  [[nodiscard]] Side loss_side() const noexcept {
    return has_mirrors() && !sharding.has_wide_rows() && sharding.fetch_rounds == 0 ? Side::kUsers : sharding.home;
  }
  TrainedTable& home() noexcept { return table(sharding.home); }
  /// Work was done, for those who watch whether this rank is stalled.
  void advance(std::uint64_t by) noexcept { progress.fetch_add(by, std::memory_order_relaxed); }

  /// Own rows were solved. A GPU keeps them, and end_on_device() checks them.
  void note_solved(Side side, RowRange rows) {
    device != nullptr ? table(side).store.note_changed(rows) : table(side).read_solved(rows);
  }
  /// Whether NCCL exchanges the factors in device memory.
  [[nodiscard]] bool is_in_place() const noexcept { return has_link_failed != nullptr; }
  /// So many multiply-adds were queued. The host waits for a GPU once it is about a second ahead, so that a long epoch
  /// still shows progress.
  void pace(double work);
  /// Waits for the steps of an epoch, and learns whether their rows are finite.
  void end_on_device();
  /// Throws if the work may have read rows that never arrived.
  void wait_for_device();

  Backend& backend;
  Device* const device;  ///< the backend, if it is a GPU
  std::function<bool()> has_link_failed;
  double queued_work = 0.0;
  const Dataset& data;
  TrainOptions options;
  ShardedOptions sharding;
  Objective objective;  ///< with the mean, once facts are taken up
  float low = std::numeric_limits<float>::lowest();
  float high = std::numeric_limits<float>::max();
  ShardPlan plan;
  std::shared_ptr<Holdings> holdings;  ///< Only the workers of a job have them.
  TrainedTable users;
  TrainedTable items;
  std::unique_ptr<Buffer> grid;  ///< of sgd in one process: all entries, and no ratings beside it
  MeasuredPart test;
  MeasuredPart validation;
  std::uint32_t epoch = 0;  ///< that is being trained; the last one while users are settled
  double momentum = 0.0;    ///< of the present epoch
  bool starts_warm = false;
  bool is_home_apart = false;           ///< Whether the rows of the home side are current only on their owners.
  SweptLoss swept_loss;                 ///< of own users, from their sweep until the epoch is measured
  std::optional<double> loss_of_zeros;  ///< of own users if their factors were zero, once it is needed
  MirrorCopy kept_mirrors;              ///< From the end of the kept epoch, or of an earlier one.
  MirrorCopy last_mirrors;              ///< As training left them, from a suspension until new ones are filled.
  std::atomic<std::uint64_t> progress{0};
};

}  // namespace concerto
