// The interface for computing rows of one factor matrix while the other matrix is held fixed. It is used by
// training in one process and in jobs, by the recovery of lost rows, and by updates, fold-in and explanations. Each
// loss implements it in one subfolder.
//
// SGD has its own training step (sgd_step.hpp), and uses the solver of the squared loss for everything else.
#pragma once

#include <any>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/team.hpp"
#include "base/thread_pool.hpp"
#include "compute/host_table.hpp"
#include "data/partition.hpp"
#include "train/solvers/explain.hpp"
#include "train/trainer.hpp"

namespace concerto {

struct TileInputs;
class TileSolver;

enum class SolveMode : std::uint8_t {
  kEpoch,  ///< Takes the step of a training epoch. A GPU only queues it, and reports errors in `Device::finish()`.
  kFromScratch,  ///< Computes new rows from scratch, as accurately as the fixed matrix allows.
  kRefine,       ///< Adjusts trained rows after their interactions have changed.
};

/// The factor matrix that a sweep reads and holds fixed.
struct FixedSide {
  const Buffer* table = nullptr;
  Side side = Side::kItems;
  /// The number of interactions of each row of `table`, or of the whole matrix if `table` has only some.
  RowLengths lengths;
  RowIndex moved_rows = 0;  ///< The number of rows in the matrix that the sweep writes.
  RowIndex cold_rows = 0;   ///< The number of cold rows. They are zero, and do not count in the penalties.
  /// An optional cache in which the solver may keep work that it has prepared for later epochs. A cache must always be
  /// used with the same `lengths`.
  std::any* epoch_cache = nullptr;
  /// If this is not empty, `table` holds only a subset of the rows, in their original order, and this maps each row to
  /// its index in `table` or to `kNoRow`. The columns of `MovedSide::entries` are then indices into `table`, and
  /// `MovedSide::absent` accounts for the interactions with the missing rows.
  std::span<const RowIndex> row_slots{};
  RowLengths moved_lengths{};  ///< The row lengths of the written matrix over all workers, if they are known.
  // A worker of a job has only the rows that its interactions name. It passes what depends on the others:
  std::span<const float> gram{};  ///< The Gram matrix of all rows, as `Backend::prepare_part` takes it.
  /// The result of `SampledRows::draw`, renumbered for `table`. It must outlive the sweep.
  const Buffer* samples = nullptr;
};

/// The rows of the fixed matrix that a sweep reads regardless of which rows it solves.
struct SampledRows {
  std::vector<RowIndex> rows;        ///< In ascending order.
  std::vector<RowIndex> candidates;  ///< The positions in `rows` of those that a sample may contain.
  /// Draws the samples of the sweep from a table that begins with `rows`. They refer to that table.
  std::function<std::unique_ptr<Buffer>(Backend& backend, const Buffer& table)> draw;
};

/// For each item being solved, the summed contribution of the fixed rows (users) that are not in memory. These absent
/// rows do not change, so one pass over them serves all epochs.
struct UnloadedRowSums {
  std::vector<float> sums;         ///< `RowSolver::sum_floats_per_item()` values for each item.
  std::vector<EntryIndex> counts;  ///< For each item, the number of interactions that count toward its penalty.
  std::vector<double> gram;        ///< The upper triangle of the absent rows' Gram matrix, if the objective needs it.
};

/// Returns a `FixedSide` for all rows of one side of `data`, indexed by global row numbers.
[[nodiscard]] FixedSide whole_fixed_side(const Dataset& data, Side side, const Buffer& table,
                                         std::any* ahead = nullptr);

/// The factor matrix that a sweep writes. All members use the same row numbers.
struct MovedSide {
  Buffer* table = nullptr;
  const Buffer* ratings = nullptr;
  CompressedRows entries;              ///< The content of `ratings`, in host memory.
  const FactorTable* prior = nullptr;  ///< If this is set, rows are regularized toward it instead of zero.
  double momentum = 0.0;
  bool is_whole_sweep = false;  ///< Whether the Gram matrix serves the whole sweep (see `SolveStep::is_of_half_sweep`).
  SolveMode effort = SolveMode::kEpoch;
  std::span<float> losses = {};  ///< See `SolveStep::losses`. It may only be set if a single range of rows is solved.
  const Buffer* device_prior = nullptr;     ///< Replaces `prior` in training epochs on a GPU.
  const UnloadedRowSums* absent = nullptr;  ///< The contribution of the fixed rows that are not in memory, or null.
};

/// Holds what all steps against one fixed matrix share, such as its Gram matrix or the sampled negatives.
class RowSweep {
 public:
  virtual ~RowSweep() = default;
  virtual void solve(const MovedSide& moved, std::span<const RowRange> ranges) = 0;
};

/// The item factors and their Gram matrix, cached on a GPU for fold-in.
struct LoadedItems {
  std::unique_ptr<Buffer> table;
  std::unique_ptr<Buffer> gram;
};

/// The items against which users are folded in. They are either in `table`, or are provided by `read` and `gram`.
struct FixedItems {
  static constexpr RowIndex kSampledRows = 65'536;  ///< A solver that samples negatives reads the first so many rows.

  const FactorTable* table = nullptr;
  RowIndex trained_rows = 0;  ///< The number of items that is used in penalties and for sampling negatives.
  /// The cold items, in ascending order. They are left out of sums and samples over all items.
  std::span<const RowIndex> cold_rows{};
  std::function<FactorTable(std::span<const RowIndex>)> read{};
  /// Returns the items' Gram matrix in the layout of `gram_of_items`. It is not called after `RowSolver::fold_in()` has
  /// returned. If it is set, `table` needs only the rows that the histories name.
  std::function<std::vector<double>()> gram{};
  const FactorTable* scored = nullptr;  ///< The item factors whose scores are explained, if they differ from `table`.
  /// An optional cache that keeps the items on the GPU between calls. All calls must then come from one thread and use
  /// the same backend.
  LoadedItems* loaded = nullptr;

  [[nodiscard]] FactorTable rows(std::span<const RowIndex> items) const;
};

/// Computes the factors of a user from each row of `histories`, independently of the other rows. `prior` may be null.
/// It is thread-safe if `FixedItems::read` is thread-safe, `FixedItems::loaded` is null, and each thread has its own
/// backend.
using FoldIn = std::function<FactorTable(Backend& backend, const CompressedRows& histories, const FactorTable* prior)>;

/// How an incremental update of a model applies `SolveMode::kRefine`. The solvers' values were chosen with
/// `bench/updates --validate`.
struct UpdatePlan {
  std::uint32_t epochs = 1;
  /// Items with at most this many interactions would keep their users from moving, so they are solved together with the
  /// users until the update ends.
  EntryIndex rare_item_entries = 0;
};

struct Collapse {
  enum class Degree : std::uint8_t { kNone, kPartial, kComplete };
  Degree degree = Degree::kNone;
  std::string advice;
};

/// Computes rows for one loss. A solver is cheap to create, and the objects that it returns do not refer to it.
class RowSolver {
 public:
  virtual ~RowSolver() = default;

  /// Makes an initial row satisfy the constraints of the loss. The row is random, or comes from a trained model if
  /// `is_warm` is true.
  virtual void constrain(Side side, bool is_warm, std::span<float> row) const = 0;
  /// Begins a sweep against the `fixed` matrix. `epoch` counts from 1 to `TrainOptions::epochs`.
  [[nodiscard]] virtual std::unique_ptr<RowSweep> begin_sweep(Backend& backend, const FixedSide& fixed,
                                                              std::uint32_t epoch) const = 0;
  /// Returns the momentum that TrainOptions::accelerate gives the rows of `side` in an epoch.
  [[nodiscard]] virtual double scheduled_momentum(std::uint32_t /*epoch*/, Side /*side*/) const { return 0.0; }
  /// Returns whether training from scratch starts with positive user factors and zero item factors, instead of normally
  /// distributed values for both.
  [[nodiscard]] virtual bool starts_positive() const { return false; }
  /// Returns the number of initial epochs in which no row should be skipped, because later epochs cannot make up for
  /// them.
  [[nodiscard]] virtual std::uint32_t full_sweep_epochs() const { return 0; }
  /// Returns whether `make_tile_solver()` can also solve users.
  [[nodiscard]] virtual bool can_tile_users() const = 0;
  [[nodiscard]] virtual UpdatePlan update_plan() const = 0;
  /// `fixed.table` is not read. The rows must be present in the table that `begin_sweep()` gets.
  [[nodiscard]] virtual SampledRows sampled_rows(const FixedSide& /*fixed*/, std::uint32_t /*epoch*/) const {
    return {};
  }
  /// Returns an upper bound on the size of `SampledRows::rows` in any epoch.
  [[nodiscard]] virtual RowIndex most_sampled_rows(RowIndex /*fixed_rows*/) const { return 0; }
  /// Writes `sum_floats_per_item()` values for each row of the step, in the layout of `UnloadedRowSums::sums`.
  virtual void sum_entries(Backend& backend, const SumStep& step, const CompressedRows& /*entries*/,
                           std::span<float> sums) const {
    backend.sum_systems(step, sums);
  }
  /// Adds the contribution of a `batch` of fixed rows to `absent`. The columns of `entries` are rows of `batch`. Rows
  /// of `batch` that are not absent must be zero.
  void add_unloaded_rows(Backend& backend, const Buffer& batch, const TableShape& shape, const CompressedRows& entries,
                         UnloadedRowSums& absent) const;

  /// Returns a function that folds in users against `items`. Everything that `items` refers to must outlive the result.
  [[nodiscard]] virtual FoldIn fold_in(Backend& backend, const FixedItems& items) const = 0;
  /// Explains the score of `item` for the user whose interactions are the single row of `history`. `items.table` must
  /// be set. With the non-negativity constraint, `user` must hold the factors that fold-in computed.
  [[nodiscard]] virtual Explanation explain(const FixedItems& items, const CompressedRows& history,
                                            std::span<const float> user, RowIndex item, ThreadPool& pool) const = 0;

  /// Adjusts the factors of an `item` that was trained on `count` interactions, so that it is as popular as an item
  /// with `trend` interactions.
  virtual void apply_trend(float trend, float count, std::span<float> item) const = 0;

  /// Prepares the tiles of a sweep (see tile_solver.hpp). `own` has this worker's rows of the fixed matrix.
  virtual void begin_tiles(const FixedSide& own, std::uint32_t epoch, TileInputs& inputs) const = 0;
  [[nodiscard]] virtual std::unique_ptr<TileSolver> make_tile_solver(const TileInputs& inputs,
                                                                     bool sums_products) const = 0;
  /// Returns the number of floats per item that the workers sum if items are solved in one pass.
  [[nodiscard]] virtual std::size_t sum_floats_per_item() const = 0;

  /// Returns a cost model for training a row, which is used to divide the rows into shares of equal work.
  [[nodiscard]] virtual WorkModel work_model() const = 0;
  [[nodiscard]] virtual MemoryShape::Solver kernel() const = 0;
  [[nodiscard]] virtual Objective objective_of_epoch(std::uint32_t epoch) const = 0;
  /// Detects a collapse of the item factors, a failure of training that the loss does not reveal. If `items` is
  /// partial, all members of `team` call this together, each with its own.
  [[nodiscard]] virtual Collapse detect_collapse(const FactorTable& /*items*/, const data::Team& /*team*/) const {
    return {};
  }
  /// Returns advice on which settings to change if the model is worse than a baseline.
  [[nodiscard]] virtual std::string advice_on_quality() const = 0;
};

/// Returns the number of a row's interactions that count toward its penalty.
[[nodiscard]] EntryIndex penalty_entry_count(const Objective& objective, const CompressedRows& entries, RowIndex row);

[[nodiscard]] std::unique_ptr<RowSolver> make_row_solver(const TrainOptions& options);
[[nodiscard]] std::unique_ptr<RowSolver> make_squared_solver(const TrainOptions& options);
[[nodiscard]] std::unique_ptr<RowSolver> make_softmax_solver(const TrainOptions& options);

}  // namespace concerto
