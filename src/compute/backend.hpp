// The contract between training and the machine that does the arithmetic: about ten coarse operations.
//
// Three backends implement it with the same file names: kernels/reference (serial, double accumulation: the
// specification), kernels/cpu (threads and SIMD), kernels/cuda (one GPU). They pass one conformance suite. A backend
// owns no model: callers hold opaque Buffers and pass them in. A Buffer belongs to the backend that made it. Operations
// return when their result is visible to later calls on the same backend. Matrices and vectors named here are:
//   U: users x rank, V: items x rank, Y: the fixed side's table, x: one row of the table being solved.
// Rows without entries, or without one that counts (Objective::counts), become zero, never NaN (ALS, subspace; momentum
// does not apply to them). An exact system that is not positive definite in the backend's precision gives a finite row,
// or ends the step with an Error that names the regularization; never NaN. Results of deterministic backends do not
// depend on the number of threads.
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <numeric>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

#include "compute/select_entries.hpp"
#include "compute/softmax.hpp"

namespace concerto {

class ThreadPool;

/// Something a backend keeps: a factor table, an orientation of the ratings, a Gram matrix, an SGD grid.
class Buffer {
 public:
  virtual ~Buffer() = default;
  /// Bytes held in the backend's memory (views of caller memory not counted).
  [[nodiscard]] virtual std::uint64_t bytes() const noexcept = 0;
};

/// Negatives of a backend that computes in host memory.
struct HostNegatives final : Buffer {
  explicit HostNegatives(NegativeSamples drawn) : samples(std::move(drawn)) {}
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    return FactorTable::bytes(samples.anchors.shape()) + samples.lists.columns.size() * 2 * sizeof(float);
  }
  NegativeSamples samples;
};

enum class InnerSolver : std::uint8_t { kCholesky, kCg };

/// Exact row systems are limited to this rank; above, `cg` or `subspace`.
inline constexpr std::uint32_t kMaxCholeskyRank = 1024;

/// Conjugate gradient stops when |residual|^2 <= kCgNegligible * |right side|^2 (or the first residual's), or when a
/// direction's curvature is not positive; otherwise after `cg_steps` steps.
inline constexpr double kCgNegligible = 1e-14;

/// Two ways in which conjugate gradient saves passes over the entries. The default values select neither.
struct CgVariant {
  /// All rows share the preconditioner M = I + weight() Y^T Y, and a residual r then has the squared norm r . M^-1 r.
  /// This must be 0 for an objective without a Gram matrix.
  double gram_weight = 0.0;
  /// A row with at least so many counted entries takes only one step.
  std::uint32_t single_step_entries = std::numeric_limits<std::uint32_t>::max();

  [[nodiscard]] constexpr bool is_preconditioned() const noexcept { return gram_weight > 0.0; }
  /// Limits the condition number of M, so that its inverse is accurate in fp32. `trace` is that of Y^T Y.
  [[nodiscard]] constexpr double weight(double trace) const noexcept {
    constexpr double kHighestCondition = 1e4;
    return gram_weight * trace > kHighestCondition ? kHighestCondition / trace : gram_weight;
  }
  [[nodiscard]] constexpr std::uint32_t steps(double counted, std::uint32_t most) const noexcept {
    return counted >= single_step_entries && most > 1 ? 1 : most;
  }
};

/// An estimate of the rows of a half-sweep, over all workers, that have entries but no more than factors.
struct ShortRows {
  RowIndex all_rows = 0;
  double share = 0.0;
  double mean_length = 0.0;
  bool are_many = false;  ///< Treats a few rows as if they were many, so that a small check takes the same path.
};

/// One ALS step: solve rows [rows.begin, rows.end) of `target` against `fixed`.
struct SolveStep {
  const Buffer* ratings = nullptr;  ///< orientation whose rows are the rows of `target`
  const Buffer* fixed = nullptr;    ///< Y
  const Buffer* gram = nullptr;     ///< gram() or prepare_fixed() of Y as it is now; implicit objectives need one
  Buffer* target = nullptr;
  RowRange rows;
  Objective objective;
  InnerSolver inner = InnerSolver::kCg;
  std::uint32_t cg_steps = 3;  ///< CG starts from the row's present value
  double momentum = 0.0;       ///< beta: x <- x* + beta (x* - x_previous); biases alike
  /// A row takes no more steps once its residual is at most this share of the one that it started with.
  double cg_tolerance = 0.0;
  /// One `gram` serves a whole half-sweep over `target`, so that it may pay to prepare `fixed` for all rows. Last bits
  /// then depend on how many rows the tables have.
  bool is_of_half_sweep = true;
  /// Rows and biases are regularized towards these instead of zero. The table is in host memory, has the shape of
  /// `target`, and holds `rows`. Only for steps for which Backend::takes_prior() is true.
  const FactorTable* prior = nullptr;
  CgVariant variant = {};
  /// If it is not empty, this has a place for each of `rows`. A backend that learns it while solving writes each new
  /// row's share of the loss: its entries, its squared scores over all pairs, and its penalty. Others write nothing.
  std::span<float> losses = {};
  ShortRows short_rows = {};  ///< A GPU decides from them whether to prepare `fixed`.
  /// The number of rows of Y that count in the penalties, or 0 for all rows of `fixed`. It differs if `fixed` has only
  /// the rows that the entries name, or if it has cold rows.
  RowIndex fixed_rows = 0;
};

/// What entries add to a row's system, packed: the upper triangle of sum_k g_k y_k y_k^T row by row, the right side
/// sum_k h_k y_k and, with biases, sum_k y_k and sum_k h_k (g and h: Objective::entry_weights). Sums over parts of a
/// row's entries add up to those of the row.
struct SystemLayout {
  std::uint32_t rank = 0;
  bool biases = false;

  [[nodiscard]] constexpr std::size_t gram_floats() const noexcept { return std::size_t{rank} * (rank + 1) / 2; }
  [[nodiscard]] constexpr std::size_t right() const noexcept { return gram_floats(); }
  [[nodiscard]] constexpr std::size_t bias_sum() const noexcept { return right() + rank; }
  [[nodiscard]] constexpr std::size_t residual() const noexcept { return bias_sum() + rank; }
  [[nodiscard]] constexpr std::size_t floats() const noexcept { return biases ? residual() + 1 : bias_sum(); }
};

/// Sums over the entries that `ratings` has of its rows [rows.begin, rows.end).
struct SumStep {
  const Buffer* ratings = nullptr;
  const Buffer* fixed = nullptr;  ///< Y
  RowRange rows;
  Objective objective;
};

/// Rows of `target` from what all their entries add up to; else as SolveStep.
struct SystemsStep {
  Buffer* target = nullptr;
  RowRange rows;
  std::span<const float> systems;      ///< rows.size() of them
  std::span<const EntryIndex> counts;  ///< n of each of the rows (Objective::counts)
  std::span<const float> gram;         ///< Y^T Y, upper triangle row by row; required for implicit objectives
  RowIndex fixed_rows = 0;             ///< of Y
  Objective objective;
  InnerSolver inner = InnerSolver::kCg;
  std::uint32_t cg_steps = 3;
  double momentum = 0.0;
  double cg_tolerance = 0.0;
  CgVariant variant = {};
};

/// What Backend::sum_products computes for a row with the vector v, from its entries k (g and h as in SystemLayout).
enum class ProductForm : std::uint8_t {
  kResidual,   ///< sum_k (h_k - g_k y_k.v) y_k; with biases followed by sum_k y_k and sum_k h_k
  kProduct,    ///< sum_k g_k (y_k.v) y_k
  kCurvature,  ///< the single number sum_k g_k (y_k.v)^2
};

[[nodiscard]] constexpr std::size_t product_floats(ProductForm form, std::uint32_t rank, bool biases) noexcept {
  if (form == ProductForm::kCurvature) return 1;
  return form == ProductForm::kResidual && biases ? 2 * std::size_t{rank} + 1 : rank;
}

/// The part of a conjugate gradient step that reads entries. Sums over parts of a row's entries add up to the row's.
struct ProductStep {
  const Buffer* ratings = nullptr;
  const Buffer* fixed = nullptr;  ///< Y
  RowRange rows;
  Objective objective;
  ProductForm form = ProductForm::kProduct;
  std::span<const float> vectors;  ///< v of each of the rows, without padding, in host memory
};

/// One subspace step (iALS++, Rendle et al. 2021): for each row, block coordinate descent over slices of `slice`
/// columns [0, slice), [slice, 2 slice), ... in order, each slice's system solved exactly given the others. With
/// biases, the bias is eliminated jointly with each slice.
struct SubspaceStep {
  const Buffer* ratings = nullptr;
  const Buffer* fixed = nullptr;
  const Buffer* gram = nullptr;  ///< as in SolveStep
  Buffer* target = nullptr;
  RowRange rows;
  Objective objective;
  std::uint32_t slice = 128;
  RowIndex fixed_rows = 0;  ///< as in SolveStep
};

/// One SGD pass over all blocks of a grid, in an order that is a pure function of (seed, epoch). An entry's update,
/// with e = r - mean - b_u - b_i - x.y and both old vectors: g_x = -e y + lambda n_u^(nu-1) x, g_y = -e x + lambda
/// n_i^(nu-1) y; x -= rate a_u g_x, and alike for y and the biases (penalty lambda_b). The adaptive factor of a row is
/// a_u = 1 / sqrt(A_u), where A_u starts at 1 and after each update grows by the mean square of g_x over the rank. Rows
/// without entries in the grid are neither read nor changed.
struct SgdStep {
  const Buffer* grid = nullptr;
  Buffer* users = nullptr;
  Buffer* items = nullptr;
  Objective objective;       ///< explicit only
  double rate = 0.05;        ///< learning_rate / (1 + decay * epoch), computed by the caller
  bool nonnegative = false;  ///< project both vectors on >= 0 after each update
  std::uint64_t seed = 1;
  std::uint32_t epoch = 0;
  /// s: the update is that of values, means and biases divided by s and vectors by sqrt(s). Vectors then move by
  /// rate / s, biases by rate, and A_u grows by the mean square of g_x over s^3.
  double value_scale = 1.0;
};

/// n of each row of either side, where a grid holds a part of the matrix and a row's penalty is that of the whole row;
/// both empty: the grid's own. At least what the grid has of the row. Caller's memory, that outlives the grid.
struct RowCounts {
  std::span<const EntryIndex> users;
  std::span<const EntryIndex> items;
};

/// Which candidates to rank for which queries.
struct TopKQuery {
  const Buffer* queries = nullptr;          ///< a factor table
  std::span<const RowIndex> rows;           ///< rows of `queries` to answer for
  const Buffer* candidates = nullptr;       ///< a factor table
  const CompressedRows* exclude = nullptr;  ///< optional; row r of it (r from `rows`) lists candidates to leave out
  std::uint32_t k = 10;
  bool cosine = false;  ///< x.y / (|x| |y|) instead of x.y + bias of the candidate; zero rows score 0
  /// Each candidate's place among equal scores, the lower first, such as the order of its id (rows are stored in a
  /// permuted order); empty: its row.
  std::span<const RowIndex> tie_order = {};
};

/// rows.size() lists of k, best first, ties by tie_order; missing places hold kNoRow and -infinity.
struct TopKResult {
  std::vector<RowIndex> candidates;
  std::vector<float> scores;
};

struct ErrorSums {
  double squared = 0.0;
  double absolute = 0.0;
};

class Backend {
 public:
  virtual ~Backend() = default;
  [[nodiscard]] virtual std::string_view name() const noexcept = 0;
  /// One line on what it runs on: "cpu: 2 threads, AVX-512".
  [[nodiscard]] virtual std::string description() const = 0;

  /// The most device memory that was in use at a time, in bytes; 0 for backends that compute in host memory.
  [[nodiscard]] virtual std::uint64_t peak_device_bytes() const noexcept { return 0; }

  /// Into how many calls the rows of a half-sweep are best cut: enough that a stop request is met soon, few enough that
  /// a call keeps the backend busy.
  [[nodiscard]] virtual std::uint32_t steps_per_half_sweep() const noexcept { return 16; }

  /// How many multiply-adds of solving it does in about a second, guarded. Where somebody watches whether a rank makes
  /// progress, its calls have no more to do, so that each is over in a second or so and slow is not taken for stalled.
  [[nodiscard]] virtual double work_per_second() const noexcept { return 1e9; }

  /// The threads of a backend that computes in host memory, or null. Between its calls, the caller may run loops on
  /// them, in which it may copy disjoint rows to and from the backend.
  [[nodiscard]] virtual ThreadPool* host_threads() noexcept { return nullptr; }

  // -- storage --
  /// A table of zeros. Optimizer state for SGD is part of it and starts at 1.
  [[nodiscard]] virtual std::unique_ptr<Buffer> create_table(const TableShape& shape) = 0;
  /// Copies rows between a host table of the same shape and a buffer (biases too; writing resets optimizer state).
  virtual void write_rows(Buffer& table, RowRange rows, const FactorTable& host) = 0;
  virtual void read_rows(const Buffer& table, RowRange rows, FactorTable& host) const = 0;
  /// read_rows, and read_state unless `state` is empty, that need not be over on return: a GPU copies the rows while it
  /// does later work. Until finish_reads() has returned nothing changes them, and `host` and `state` have not got them.
  virtual void begin_read(const Buffer& table, RowRange rows, FactorTable& host, std::span<float> state) {
    read_rows(table, rows, host);
    if (!state.empty()) read_state(table, rows, state);
  }
  virtual void finish_reads() {}
  /// Copies the optimizer state of rows, one float a row (A of SgdStep): with write_rows and read_rows, all that a row
  /// is. `state` has rows.size() values.
  virtual void write_state(Buffer& table, RowRange rows, std::span<const float> state) = 0;
  virtual void read_state(const Buffer& table, RowRange rows, std::span<float> state) const = 0;
  /// Makes one orientation usable. A backend may keep the view: the caller's memory must
  /// outlive the buffer.
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_ratings(const CompressedRows& ratings) = 0;
  /// Makes the 2-D blocks of SGD from the user orientation, cut at equal numbers of entries. Copies: 8 to 13 bytes an
  /// entry; a backend may keep the views as well. Training by SGD needs nothing else of the ratings. A grid may hold a
  /// part of the matrix, in the rows and columns of the whole: then `counts` are those of the whole rows.
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_grid(const CompressedRows& by_user, const CompressedRows& by_item,
                                                          const RowCounts& counts) = 0;
  [[nodiscard]] std::unique_ptr<Buffer> load_grid(const CompressedRows& by_user, const CompressedRows& by_item) {
    return load_grid(by_user, by_item, {});
  }
  /// As load_grid, for tables of this rank. A backend may then cut the blocks by bytes (sgd_order.hpp).
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_grid_of_rank(const CompressedRows& by_user,
                                                                  const CompressedRows& by_item,
                                                                  const RowCounts& counts, std::uint32_t /*rank*/) {
    return load_grid(by_user, by_item, counts);
  }

  /// Returns true if the caller may now free the two orientations of a grid. It then serves only sgd_epoch.
  [[nodiscard]] virtual bool detach_grid(Buffer& /*grid*/) { return false; }

  // -- solving --
  /// Y^T Y of a whole table (rank x rank, symmetric): per chunk of rows (partition.hpp), then along the tree of
  /// tree_sum.hpp. rows * rank^2 flops.
  [[nodiscard]] virtual std::unique_ptr<Buffer> gram(const Buffer& table) = 0;
  /// What an ALS sweep passes as SolveStep::gram while `table` does not change: its Gram matrix if the objective needs
  /// one, with any copy of the table that the backend reads instead. May be null.
  [[nodiscard]] virtual std::unique_ptr<Buffer> prepare_fixed(const Buffer& table, const Objective& objective) {
    return objective.needs_gram() ? gram(table) : nullptr;
  }
  /// Makes what prepare_fixed() returns from the upper triangle of a Gram matrix, row by row. A backend may return
  /// null.
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_gram(std::uint32_t /*rank*/, std::span<const float> /*packed*/) {
    return nullptr;
  }
  /// Like prepare_fixed(), if `table` has only some rows of Y. `packed` is the Gram matrix of all rows as load_gram()
  /// takes it, but in the backend's memory.
  [[nodiscard]] virtual std::unique_ptr<Buffer> prepare_part(const Buffer& /*table*/, std::uint32_t rank,
                                                             std::span<const float> packed) {
    return load_gram(rank, packed);
  }
  virtual void solve_rows(const SolveStep& step) = 0;
  /// Whether solve_rows supports SolveStep::prior for such a step. Otherwise the caller adds it to summed systems.
  [[nodiscard]] virtual bool takes_prior(const SolveStep& /*step*/) const noexcept { return false; }
  virtual void solve_slices(const SubspaceStep& step) = 0;
  /// Sums of rows, one SystemLayout after another in the order of `rows`, in host memory. rank^2 flops an entry.
  virtual void sum_systems(const SumStep& step, std::span<float> systems) = 0;
  /// What solve_rows does, from the sums of whole rows: rank^3 / 3 flops a row with cholesky, 2 rank^2 a step with cg.
  virtual void solve_systems(const SystemsStep& step) = 0;
  virtual void sgd_epoch(const SgdStep& step) = 0;
  /// product_floats() for each row, in host memory; 4 rank flops an entry.
  virtual void sum_products(const ProductStep& /*step*/, std::span<float> /*sums*/) {
    throw Error(ErrorCode::kUnsupported, "this backend cannot train with partitioned users", std::string(name()));
  }
  /// Multiplies vectors of `rank` floats by a symmetric rank x rank matrix. All three arrays are in host memory.
  virtual void multiply_vectors(std::span<const float> matrix, std::uint32_t rank, std::span<const float> vectors,
                                std::span<float> products) {
    for (std::size_t k = 0; k < products.size(); ++k) {
      const std::span<const float> column = matrix.subspan(k % rank * rank, rank);
      products[k] =
          static_cast<float>(std::inner_product(column.begin(), column.end(), &vectors[k / rank * rank], 0.0));
    }
  }

  // -- the softmax loss (softmax.hpp) --
  [[nodiscard]] virtual std::unique_ptr<Buffer> draw_negatives(const NegativeDraw& /*draw*/) {
    throw Error(ErrorCode::kUnsupported, "this backend does not support the softmax loss", std::string(name()));
  }
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_negatives(NegativeSamples samples) {
    return std::make_unique<HostNegatives>(std::move(samples));
  }
  [[nodiscard]] virtual NegativeSamples read_negatives(const Buffer& negatives) const {
    return dynamic_cast<const HostNegatives&>(negatives).samples;
  }
  /// Returns the same anchors with samples of another table, which has `rows` rows. A sampled row r becomes places[r],
  /// or is dropped if that is `kNoRow`. The places are distinct, and in host memory. A GPU only queues the work.
  [[nodiscard]] virtual std::unique_ptr<Buffer> renumber_negatives(const Buffer& negatives,
                                                                   std::span<const RowIndex> places, RowIndex rows) {
    const NegativeSamples& samples = dynamic_cast<const HostNegatives&>(negatives).samples;
    const auto place_of = [&](RowIndex /*anchor*/, RowIndex row) { return places[row]; };
    return load_negatives({samples.anchors, select_entries(samples.lists.view(), rows, place_of)});
  }
  /// A row's result does not depend on the other rows of the step. A GPU may only queue the work, unless the step has
  /// sums.
  virtual void softmax_step(const SoftmaxStep& /*step*/) {
    throw Error(ErrorCode::kUnsupported, "this backend does not support the softmax loss", std::string(name()));
  }

  // -- measuring --
  /// Sum of entry_loss over the entries of `rows` of the user orientation; per chunk in double, then along the tree.
  [[nodiscard]] virtual double entry_loss(const Buffer& by_user, RowRange rows, const Buffer& users,
                                          const Buffer& items, const Objective& objective) = 0;
  /// Sum over `rows` of penalty * |x|^2 (+ bias penalty * b^2); `ratings` is the orientation of `table`'s rows.
  [[nodiscard]] virtual double penalty(const Buffer& ratings, RowRange rows, const Buffer& table,
                                       const Objective& objective) = 0;
  /// The loss under an explicit objective of all that is in a grid: entry_loss of every entry and the penalty of either
  /// side's rows, as both orientations would give them but for the order of the sums, which is fixed. A row's penalty
  /// is by the count that the grid has of it.
  [[nodiscard]] virtual double grid_loss(const Buffer& grid, const Buffer& users, const Buffer& items,
                                         const Objective& objective) = 0;
  /// Frobenius inner product of two Gram buffers: sum over all (user, item) of (x.y)^2.
  [[nodiscard]] virtual double inner_product(const Buffer& gram_a, const Buffer& gram_b) = 0;
  /// Sums of squared and absolute errors of x.y + mean + biases, clamped to [low, high], over held-out entries in the
  /// user orientation.
  [[nodiscard]] virtual ErrorSums prediction_errors(const CompressedRows& held_out, const Buffer& users,
                                                    const Buffer& items, double mean, float low, float high) = 0;
  [[nodiscard]] virtual TopKResult top_k(const TopKQuery& query) = 0;
};

/// What a backend will hold and need at most, for the prediction of memory before work starts.
struct MemoryShape {
  RowIndex users = 0;
  RowIndex items = 0;
  EntryIndex entries = 0;
  std::uint32_t rank = 0;
  bool values = true;
  bool biases = false;
  bool is_implicit = false;  ///< with the squared loss, which needs Gram matrices
  enum class Solver : std::uint8_t { kCholesky, kCg, kSubspace, kSgd, kSoftmax } solver = Solver::kCg;
  std::uint32_t slice = 128;
  bool sums_systems = false;  ///< row systems may be summed for other ranks, and solved from sums
  unsigned threads = 1;
  std::uint32_t negatives = 0;  ///< of the softmax loss
  bool gathers_bf16 = false;    ///< on the CPU
  RowIndex all_users = 0;       ///< of the job, if `users` are only one worker's
  RowIndex all_items = 0;       ///< The same for `items`.
};

}  // namespace concerto
