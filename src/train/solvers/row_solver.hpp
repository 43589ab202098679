// The interface through which every row is computed from the other matrix: in local, synchronous and asynchronous
// training, for lost rows, and for updates, fold-in and explanations. Each loss implements it in one subfolder.
//
// SGD has epochs of its own (sgd_step.hpp), and uses the solver of the squared loss for everything else.
#pragma once

#include <any>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "concerto/compute/host_table.hpp"
#include "concerto/data/partition.hpp"
#include "concerto/train/explain.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

struct TileInputs;
class TileSolver;

enum class Effort : std::uint8_t {
  kEpoch,        ///< Takes the step of a training epoch. A GPU only queues it, and reports errors in Device::finish().
  kFromScratch,  ///< Computes new rows as well as the other matrix allows.
  kRefine,       ///< Moves trained rows after their interactions have changed.
};

/// The Gram matrix of all but some rows, as PackedGram has it. If `sum` is empty, nothing is known.
struct KnownGram {
  std::vector<float> sum;
  std::vector<RowRange> lacking;
};

/// The matrix that a sweep reads.
struct FixedSide {
  const Buffer* table = nullptr;
  Side side = Side::kItems;
  RowLengths lengths;       ///< Uses the backend's row numbers.
  RowIndex moved_rows = 0;  ///< The number of rows in the other matrix.
  RowIndex cold_rows = 0;   ///< So many rows are zero, and do not count in the penalties.
  /// If it is set, the solver may keep work for later epochs there. It must always come with the same `lengths`.
  std::any* ahead = nullptr;
  KnownGram known{};
  /// If it is not empty, `table` has only some rows, in their order. This has the place of each row there, or kNoRow.
  /// The columns of MovedSide::entries are then such places, and MovedSide::absent stands for the other entries.
  std::span<const RowIndex> places{};
  RowLengths moved_lengths{};  ///< Those of the other matrix over all workers, if they are known.
};

/// What the fixed rows that are not in memory add to the steps of the moved rows. They do not change, so one pass over
/// them serves all epochs. The moved rows must be items.
struct AbsentSums {
  std::vector<float> sums;         ///< RowSolver::summed_floats() for each moved row
  std::vector<EntryIndex> counts;  ///< by moved row; see Objective::counts
  std::vector<double> gram;        ///< the upper triangle, if the objective needs it
};

/// Describes a whole matrix of the data, under its global row numbers.
[[nodiscard]] FixedSide whole_side(const Dataset& data, Side side, const Buffer& table, std::any* ahead = nullptr);

/// The matrix that a sweep writes. All members use the same row numbers.
struct MovedSide {
  Buffer* table = nullptr;
  const Buffer* ratings = nullptr;
  CompressedRows entries;              ///< The content of `ratings`.
  const FactorTable* prior = nullptr;  ///< If it is set, rows are regularized towards it instead of zero.
  double momentum = 0.0;
  bool is_whole_sweep = false;  ///< See SolveStep::is_of_half_sweep.
  Effort effort = Effort::kEpoch;
  std::span<float> losses = {};          ///< See SolveStep::losses. It needs a single range of rows.
  const Buffer* device_prior = nullptr;  ///< It replaces `prior` in the epochs of a GPU.
  const AbsentSums* absent = nullptr;    ///< See FixedSide::places.
};

/// Holds what all steps against one fixed matrix share, such as its Gram matrix or the sampled negatives.
class RowSweep {
 public:
  virtual ~RowSweep() = default;
  virtual void solve(const MovedSide& moved, std::span<const RowRange> ranges) = 0;
  /// Follows a change of fixed rows, as Backend::update_gram does. If it returns false, a new sweep must be begun.
  [[nodiscard]] virtual bool update(RowRange fixed_rows, float sign) = 0;
};

/// The items of fold-in on a GPU.
struct LoadedItems {
  std::unique_ptr<Buffer> table;
  std::unique_ptr<Buffer> gram;
};

/// The items against which users are folded in. They are either in `table`, or behind the two functions.
struct FixedItems {
  const FactorTable* table = nullptr;
  RowIndex trained_rows = 0;              ///< The number of items that penalties and samples count.
  std::span<const RowIndex> cold_rows{};  ///< These ascending items stay out of sums and samples over all items.
  std::function<FactorTable(std::span<const RowIndex>)> read{};
  std::function<std::vector<double>()> gram{};  ///< See gram_of_items. It is not kept for later calls.
  const FactorTable* scored = nullptr;          ///< The rows whose scores are explained, if they differ from `table`.
  /// If it is set, a GPU keeps the items there between calls. They must all come from one thread, with one backend.
  LoadedItems* loaded = nullptr;

  [[nodiscard]] FactorTable rows(std::span<const RowIndex> items) const;
};

/// Computes a user for each row of `histories`, independently of the other rows. `prior` may be null. It is
/// thread-safe if FixedItems::read is, with a backend for each thread.
using FoldIn = std::function<FactorTable(Backend& backend, const CompressedRows& histories, const FactorTable* prior)>;

/// How an update applies Effort::kRefine. The values were chosen with `bench/updates --validate`.
struct UpdatePlan {
  std::uint32_t epochs = 1;
  /// Items with at most so many interactions would hold their users in place, so they move along until the update ends.
  EntryIndex rare_item_entries = 0;
};

struct Collapse {
  enum class Degree : std::uint8_t { kNone, kPartial, kComplete };
  Degree degree = Degree::kNone;
  std::string advice;
};

/// A solver is cheap to make, and nothing that it returns refers to it.
class RowSolver {
 public:
  virtual ~RowSolver() = default;

  /// Gives a random row, or with `is_warm` a learned one, the form that the loss and its constraints require.
  virtual void constrain(Side side, bool is_warm, std::span<float> row) const = 0;
  /// `epoch` counts from 1 to TrainOptions::epochs.
  [[nodiscard]] virtual std::unique_ptr<RowSweep> begin(Backend& backend, const FixedSide& fixed,
                                                        std::uint32_t epoch) const = 0;
  /// Returns the momentum that TrainOptions::accelerate gives the rows of `side` in an epoch.
  [[nodiscard]] virtual double scheduled_momentum(std::uint32_t /*epoch*/, Side /*side*/) const { return 0.0; }
  /// Whether training from scratch begins with positive users and zero items, instead of normal values for both.
  [[nodiscard]] virtual bool starts_positive() const { return false; }
  /// Returns the number of epochs at the start that a row should not miss, because no later epoch replaces them.
  [[nodiscard]] virtual std::uint32_t opening_epochs() const { return 0; }
  /// Whether tiles() can also solve the users, so that the items can be partitioned.
  [[nodiscard]] virtual bool is_symmetric() const = 0;
  [[nodiscard]] virtual UpdatePlan update_plan() const = 0;
  /// Returns the rows that begin() reads, whichever rows are moved. They must not be absent from the table.
  [[nodiscard]] virtual std::vector<RowIndex> sampled_rows(const FixedSide& /*fixed*/, std::uint32_t /*epoch*/) const {
    return {};
  }
  /// Writes summed_floats() for each row of the step, as AbsentSums has them.
  virtual void sum_entries(Backend& backend, const SumStep& step, const CompressedRows& /*entries*/,
                           std::span<float> sums) const {
    backend.sum_systems(step, sums);
  }
  /// Adds a batch of absent rows, which `entries` has as its columns. Its other rows must be zero.
  void add_absent(Backend& backend, const Buffer& batch, const TableShape& shape, const CompressedRows& entries,
                  AbsentSums& absent) const;

  /// Everything that `items` refers to must outlive the result.
  [[nodiscard]] virtual FoldIn fold_in(Backend& backend, const FixedItems& items) const = 0;
  /// Explains the score of `item` for a user with one row of `history`. The items must be in a table. Constrained
  /// solvers need the factors that fold-in gave the `user`.
  [[nodiscard]] virtual Explanation explain(const FixedItems& items, const CompressedRows& history,
                                            std::span<const float> user, RowIndex item, ThreadPool& pool) const = 0;

  /// Gives an item that was trained on `count` interactions the popularity of `trend` interactions.
  virtual void apply_trend(float trend, float count, std::span<float> item) const = 0;

  /// Prepares a sweep over the items, if each of several workers has only its own users (tile_solver.hpp).
  virtual void begin_tiles(const FixedSide& /*own_users*/, std::uint32_t /*epoch*/, TileInputs& /*inputs*/) const {}
  [[nodiscard]] virtual std::unique_ptr<TileSolver> tiles(const TileInputs& inputs, bool sums_products) const = 0;
  /// Returns the number of floats that the workers sum for an item that is solved in one pass.
  [[nodiscard]] virtual std::size_t summed_floats() const = 0;

  /// Returns the cost of a row in training, by which rows are divided into equal shares.
  [[nodiscard]] virtual WorkModel work() const = 0;
  [[nodiscard]] virtual MemoryShape::Solver kernel() const = 0;
  [[nodiscard]] virtual Objective objective_of_epoch(std::uint32_t epoch) const = 0;
  /// Detects a failure of training that the loss does not show.
  [[nodiscard]] virtual Collapse collapse_of(const FactorTable& /*items*/) const { return {}; }
  /// Names the settings to change if the model is worse than a baseline.
  [[nodiscard]] virtual std::string advice_on_quality() const = 0;
};

/// Whether the relaxed levels keep all workers in one half-sweep with a deadline. Otherwise each has its own pace.
[[nodiscard]] inline bool has_deadlines(const TrainOptions& options) noexcept {
  return options.objective.is_implicit() && options.traits().solves_rows;
}

/// Returns the number of a row's entries that count in its penalty.
[[nodiscard]] EntryIndex counted_entries(const Objective& objective, const CompressedRows& entries, RowIndex row);

[[nodiscard]] std::unique_ptr<RowSolver> make_row_solver(const TrainOptions& options);
[[nodiscard]] std::unique_ptr<RowSolver> make_squared_solver(const TrainOptions& options);
[[nodiscard]] std::unique_ptr<RowSolver> make_softmax_solver(const TrainOptions& options);

}  // namespace concerto
