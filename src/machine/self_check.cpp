// The problems of the GPU self-check, and the comparison of their results.
#include "machine/self_check.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <mutex>
#include <numeric>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/random/rng.hpp"
#include "base/thread_pool.hpp"
#include "machine/resident.hpp"

namespace concerto {
namespace self_check {
namespace {

using Solver = MemoryShape::Solver;

/// The largest number of factors that is checked. All models with more than 512 factors use the same kernels.
constexpr std::uint32_t kLargestRank = 528;
/// The kernels cut rows with more than 8,192 interactions into segments. With more than 256 factors, they cut rows with
/// more than 512 interactions.
constexpr RowIndex kSegmentedRow = 8193;
constexpr RowIndex kLongRow = 600;
/// A row of this length is solved through its Gram matrix. In fp32, this happens only with many conjugate gradient
/// steps.
constexpr RowIndex kMediumRow = 261;
constexpr std::uint32_t kWidestSystem = 256;

/// Describes the first value that exceeds the tolerance, or returns an empty string. The tolerance is relative to the
/// largest magnitude in the row, or to 1% of the largest magnitude overall if that is greater.
std::string first_difference(const Output& expected, const Output& actual) {
  const auto largest = [](std::span<const double> numbers) {
    return std::accumulate(numbers.begin(), numbers.end(), 0.0,
                           [](double most, double number) { return std::max(most, std::abs(number)); });
  };
  const double least_scale = largest(expected.numbers) / 100;
  for (std::size_t row = 0; row < expected.numbers.size() / expected.width; ++row) {
    const auto wanted = std::span(expected.numbers).subspan(row * expected.width, expected.width);
    const double allowed = expected.tolerance * std::max(largest(wanted), least_scale);
    for (std::size_t column = 0; column < wanted.size(); ++column) {
      const double found = actual.numbers[row * expected.width + column];
      if (std::abs(found - wanted[column]) <= allowed) continue;
      return fmt::format("{}, row {}, column {}: expected {:.7g}, actual {:.7g}", expected.operation, row, column,
                         wanted[column], found);
    }
  }
  return "";
}

// -- ranking --

/// Checks row copies and top-k lists. The factors have more bits than bf16, but few enough that every product is exact
/// in fp32. The lists must therefore be identical on all backends. Query 0 is zero, so that all of its cosines tie and
/// approximate screening cannot decide its list.
void check_top_k(Backend& backend, Recorder& recorder) {
  constexpr RowIndex kQueries = 16;
  constexpr RowIndex kCandidates = 2100;
  constexpr std::uint32_t kRank = 24;
  FactorTable users = random_table({kQueries, kRank, true}, 9, 1.0F, 1);
  std::ranges::fill(users.row(0), 0.0F);
  recorder.begin("write_rows and read_rows");
  const auto queries = upload(backend, users);
  const auto candidates = upload(backend, random_table({kCandidates, kRank, true}, 9, 1.0F, 2));
  recorder.record(backend, *queries, users.shape());

  CompressedMatrix seen{kQueries, kCandidates, {0}, {}, {}};
  for (RowIndex query = 0; query < kQueries; ++query) {
    for (RowIndex item = query % 3; item < kCandidates; item += 3) seen.columns.push_back(item);
    seen.offsets.push_back(seen.columns.size());
  }
  const CompressedRows exclude = seen.view();
  const std::vector<RowIndex> order = random_permutation(kCandidates, 1, 3);
  std::vector<RowIndex> rows(kQueries);
  std::iota(rows.begin(), rows.end(), RowIndex{0});
  TopKQuery query{queries.get(), rows, candidates.get(), &exclude, 10, false, order};

  recorder.begin("top_k (items)");
  const TopKResult lists = backend.top_k(query);
  recorder.record(lists.candidates, query.k, 0.0);
  recorder.begin("top_k (scores)");
  recorder.record(lists.scores, query.k);
  recorder.begin("top_k (cosines)");
  query.cosine = true;
  recorder.record(backend.top_k(query).scores, query.k);
  const auto unbiased = upload(backend, random_table({kCandidates, kRank, false}, 9, 1.0F, 2));
  for (const std::uint32_t k : {10U, kCandidates * 99 / 100}) {  // The longer lists are found by sorting.
    for (const auto& [items, is_cosine] : {std::pair(&*candidates, false), {&*unbiased, false}, {&*unbiased, true}}) {
      recorder.begin(fmt::format("top_k ({} places)", k));
      TopKResult list = backend.top_k({queries.get(), std::span(rows).last(1), items, &exclude, k, is_cosine, order});
      // Drops the end of a long list, where there are no candidates left.
      list.scores.resize(std::min(k, kCandidates / 2));
      is_cosine ? recorder.record(list.scores, list.scores.size()) : recorder.record(list.candidates, k, 0.0);
    }
  }
  recorder.begin("top_k (in parts)");
  constexpr RowIndex kManyCandidates = 12400;  // Enough to be divided among several thread blocks.
  const auto many = upload(backend, random_table({kManyCandidates, kRank, false}, 9, 1.0F, 2));
  recorder.record(backend.top_k({queries.get(), std::span(rows).last(1), many.get(), nullptr, 10}).candidates, 10, 0.0);
}

// -- solving --

/// The parameters that determine which kernels a training run uses.
struct SolverCase {
  Solver solver = Solver::kCg;
  std::uint32_t rank = 0;
  std::uint32_t slice = 0;  ///< The subspace size of iALS++, or 0 for other solvers.
  RowIndex longest_row = 0;
  bool values = false;
  bool biases = false;
  bool is_implicit = false;
  bool sums_systems = false;
  GpuKernelNeeds uses{};
};

SolverCase solver_case_for(const MemoryShape& shape, const GpuKernelNeeds& uses) {
  SolverCase kind{.solver = shape.solver,
                  .rank = shape.rank,
                  .longest_row = kLongRow,
                  .values = shape.values,
                  .biases = shape.biases,
                  .is_implicit = shape.is_implicit};
  if (shape.solver == Solver::kSubspace) {
    kind.slice = std::clamp(shape.slice, 1U, shape.rank);
    // Shrinks the rank to one full subspace plus the last, possibly partial, one.
    kind.rank = std::min(shape.rank, kind.slice + (shape.rank - 1) % kind.slice + 1);
  }
  if (kind.rank > kLargestRank) kind.rank = kLargestRank - kind.rank % 16;
  const bool has_segments =
      shape.solver == Solver::kSubspace || (shape.solver != Solver::kSgd && kind.rank <= kWidestSystem);
  if (has_segments && std::max(shape.users, shape.items) >= kSegmentedRow) kind.longest_row = kSegmentedRow;
  const bool is_als = shape.solver == Solver::kCg || shape.solver == Solver::kCholesky;
  kind.sums_systems = shape.sums_systems && is_als;
  kind.uses = {uses.has_features && is_als, uses.is_job && (is_als || shape.solver == Solver::kSoftmax)};
  return kind;
}

std::string describe(const SolverCase& kind) {
  const std::string uses =
      fmt::format("{}{}", kind.uses.has_features ? ", features" : "", kind.uses.is_job ? ", several workers" : "");
  if (kind.solver == Solver::kSoftmax)
    return fmt::format("softmax, {} factors{}{}", kind.rank, kind.values ? "" : ", no values", uses);
  const std::string solver = kind.solver == Solver::kCg         ? "ALS with cg"
                             : kind.solver == Solver::kCholesky ? "ALS with cholesky"
                             : kind.solver == Solver::kSgd      ? "SGD"
                                                                : fmt::format("iALS++ with slices of {}", kind.slice);
  return fmt::format("{}, {} factors, {}{}{}{}, rows of up to {} interactions{}", solver, kind.rank,
                     kind.is_implicit ? "implicit" : "explicit", kind.values ? "" : ", no values",
                     kind.biases ? ", biases" : "", kind.sums_systems ? ", partial sums" : "", kind.longest_row, uses);
}

/// A well-conditioned problem with an empty row and rows for each class of kernel. Its factors are exact in bf16, so
/// both precisions have the same solution.
class SolverProblem {
 public:
  explicit SolverProblem(const SolverCase& kind) : kind_(kind) {
    const std::uint32_t width = kind.slice > 0 ? std::min(kind.slice, kind.rank) : kind.rank;
    const std::vector<RowIndex> lengths{width / 3 + 1, 0, 1, width / 3, kMediumRow, kind.longest_row};
    // If no two ratings share an item, the result of SGD does not depend on the order of concurrent updates.
    const bool shares_items = kind.solver != Solver::kSgd;
    const RowIndex items = shares_items ? kind.longest_row : std::accumulate(lengths.begin(), lengths.end(), 0U);
    by_user_ = {static_cast<RowIndex>(lengths.size()), items, {0}, {}, {}};
    Random random(1, 4);
    for (const RowIndex length : lengths) {
      const auto first =
          static_cast<RowIndex>(shares_items ? random.below(items - length + 1) : by_user_.columns.size());
      for (RowIndex item = first; item < first + length; ++item) {
        by_user_.columns.push_back(item);
        if (kind.values) by_user_.values.push_back(static_cast<float>(1 + random.below(4)));
      }
      by_user_.offsets.push_back(by_user_.columns.size());
    }
    const float scale = std::exp2(-std::floor(std::log2(static_cast<float>(kind.rank)) / 2));
    users_ = random_table({by_user_.rows, kind.rank, kind.biases}, 7, scale, 5);
    items_ = random_table({items, kind.rank, kind.biases}, 7, scale, 6);
    objective_.kind = kind.is_implicit ? ObjectiveKind::kImplicitUnobserved : ObjectiveKind::kExplicit;
    objective_.regularization = objective_.bias_regularization = 0.5;
    objective_.regularization_exponent = 0.0;
    objective_.biases = kind.biases;
    objective_.mean = kind.is_implicit ? 0.0 : 2.0;
    objective_.unobserved_weight = static_cast<double>(kind.rank) / items;
  }

  void operator()(Backend& backend, Recorder& recorder) const {
    const auto users = upload(backend, users_);
    const auto items = upload(backend, items_);
    recorder.begin("prediction_errors");
    recorder.record(backend.prediction_errors(by_user_.view(), *users, *items, objective_.mean, -9.0F, 9.0F).squared);
    if (kind_.solver == Solver::kSgd) {
      check_sgd(backend, *users, *items, recorder);
    } else {
      check_als(backend, *users, *items, recorder);
    }
    check_optional_kernels(backend, recorder);
  }

 private:
  [[nodiscard]] RowRange rows() const noexcept { return {0, by_user_.rows}; }
  [[nodiscard]] InnerSolver inner() const noexcept {
    return kind_.solver == Solver::kCholesky ? InnerSolver::kCholesky : InnerSolver::kCg;
  }

  /// Checks the kernels for features and for distributed jobs. The longest row is left out, because it would exercise
  /// no further kernels here.
  void check_optional_kernels(Backend& backend, Recorder& recorder) const {
    CompressedMatrix shorter = by_user_;
    shorter.offsets.back() = shorter.offsets[shorter.rows - 1];
    SmallSweep sweep{shorter.view(), users_, items_, {}};
    sweep.options.objective = objective_;
    sweep.options.rank = kind_.rank;
    sweep.options.inner = inner();
    sweep.options.cg_steps = 2;
    if (kind_.uses.has_features) check_features(backend, sweep, recorder);
    if (!kind_.uses.is_job) return;
    TileProblem problem;
    if (kind_.solver == Solver::kCg) problem.variant.gram_weight = objective_.base_weight();
    check_partition_kernels(backend, sweep, kind_.solver == Solver::kCg, problem, recorder);
  }

  void check_als(Backend& backend, Buffer& users, const Buffer& items, Recorder& recorder) const {
    recorder.begin("entry_loss");
    const auto ratings = backend.load_ratings(by_user_.view());
    recorder.record(backend.entry_loss(*ratings, rows(), users, items, objective_));
    recorder.begin("penalty");
    recorder.record(backend.penalty(*ratings, rows(), users, objective_));
    std::unique_ptr<Buffer> gram;
    if (kind_.is_implicit) {
      recorder.begin("gram");
      gram = backend.gram(items);
      recorder.record(backend.inner_product(*gram, *gram));
      recorder.begin("gram (sums of 2, 4 and 8 chunks)");
      const auto of_chunks = backend.gram(*upload(backend, random_table({1000, 4, false}, 7, 1.0F, 11)));
      recorder.record(backend.inner_product(*of_chunks, *of_chunks));
    }
    if (kind_.solver == Solver::kSubspace) {
      recorder.begin("solve_slices");
      backend.solve_slices({ratings.get(), &items, gram.get(), &users, rows(), objective_, kind_.slice});
    } else {
      recorder.begin("solve_rows");
      backend.solve_rows({ratings.get(), &items, gram.get(), &users, rows(), objective_, inner()});
    }
    recorder.record(backend, users, users_.shape());
    if (kind_.solver == Solver::kCg && kind_.rank <= kWidestSystem) {
      recorder.begin("solve_rows (many steps)");
      const RowRange medium{rows().end - 2, rows().end - 1};
      backend.solve_rows({ratings.get(), &items, gram.get(), &users, medium, objective_, inner(), 64, 0.0, 1e-4});
      recorder.record(backend, users, users_.shape());
    }
    if (kind_.solver == Solver::kCg && kind_.is_implicit) {
      recorder.begin("solve_rows (preconditioned)");
      backend.write_rows(users, rows(), users_);
      SolveStep step{ratings.get(), &items, gram.get(), &users, rows(), objective_, inner(), 2};
      step.variant = {objective_.unobserved_weight, kind_.longest_row};
      backend.solve_rows(step);
      recorder.record(backend, users, users_.shape());
      recorder.begin("solve_rows (in the eigenbasis)");
      backend.write_rows(users, rows(), users_);
      step.short_rows.are_many = true;
      backend.solve_rows(step);
      recorder.record(backend, users, users_.shape());
    }
    if (kind_.sums_systems) solve_from_sums(backend, *ratings, items, recorder);
  }

  void solve_from_sums(Backend& backend, const Buffer& ratings, const Buffer& items, Recorder& recorder) const {
    const SystemLayout layout{kind_.rank, kind_.biases};
    recorder.begin("sum_systems");
    std::vector<float> systems(by_user_.rows * layout.floats());
    backend.sum_systems({&ratings, &items, rows(), objective_}, systems);
    recorder.record(systems, layout.floats());

    recorder.begin("solve_systems");
    std::vector<EntryIndex> counts(by_user_.rows);
    for (RowIndex row = 0; row < by_user_.rows; ++row) counts[row] = by_user_.view().count(row);
    const std::vector<float> zero_gram(kind_.is_implicit ? layout.gram_floats() : 0);
    const auto users = upload(backend, users_);
    backend.solve_systems({users.get(), rows(), systems, counts, zero_gram, items_.rows(), objective_, inner()});
    recorder.record(backend, *users, users_.shape());

    if (kind_.solver == Solver::kCholesky) {
      recorder.begin("solve_systems (non-negative)");
      Objective constrained = objective_;
      constrained.nonnegative = true;
      const auto positive = backend.create_table(users_.shape());
      backend.write_rows(*positive, rows(), FactorTable(users_.shape()));
      backend.solve_systems({positive.get(), rows(), systems, counts, zero_gram, items_.rows(), constrained, inner()});
      recorder.record(backend, *positive, users_.shape());
    }
  }

  void check_sgd(Backend& backend, Buffer& users, Buffer& items, Recorder& recorder) const {
    CompressedMatrix by_item{items_.rows(), by_user_.rows, {0}, {}, by_user_.values};
    for (RowIndex user = 0; user < by_user_.rows; ++user) {
      by_item.columns.insert(by_item.columns.end(), by_user_.view().count(user), user);
    }
    for (RowIndex item = 0; item < by_item.rows; ++item) by_item.offsets.push_back(item + 1);
    recorder.begin("grid_loss");
    const auto grid = backend.load_grid(by_user_.view(), by_item.view());
    recorder.record(backend.grid_loss(*grid, users, items, objective_));
    recorder.begin("sgd_epoch (users)");
    backend.sgd_epoch({grid.get(), &users, &items, objective_});
    recorder.record(backend, users, users_.shape());
    recorder.begin("sgd_epoch (items)");
    recorder.record(backend, items, items_.shape());
  }

  SolverCase kind_;
  CompressedMatrix by_user_;
  FactorTable users_;
  FactorTable items_;
  Objective objective_;
};

// -- the softmax loss --

/// Samples negatives and takes one softmax step, for users and for items. The factors are exact in bf16, and their
/// norms are close to 1.
class SoftmaxProblem {
 public:
  explicit SoftmaxProblem(const SolverCase& kind) : rank_(kind.rank), is_job_(kind.uses.is_job) {
    Random random(1, 7);
    std::vector<RowIndex> lengths{40, 0, 1, 7, kLongRow};
    // Enough rows that at least one anchor (a cluster of rows with a shared sample) gets more than one kernel tile.
    lengths.resize(std::size_t{kAnchors} * 66, 2);
    for (const RowIndex length : lengths) {
      const auto first = static_cast<RowIndex>(random.below(kFixedRows - length));
      for (RowIndex column = first; column < first + length; ++column) {
        ratings_.columns.push_back(column);
        if (kind.values) ratings_.values.push_back(static_cast<float>(1 + random.below(4)));
      }
      ratings_.offsets.push_back(ratings_.columns.size());
      ++ratings_.rows;
    }
    for (RowIndex row = 0; row < kFixedRows; row += 3) pool_.push_back(row);
  }

  void operator()(Backend& backend, Recorder& recorder) const {
    for (const auto& [side, other] : {std::pair(Side::kUsers, Side::kItems), std::pair(Side::kItems, Side::kUsers)}) {
      const auto fixed = upload(backend, make_factors(other, kFixedRows));
      check_sampling(backend, *fixed, other, recorder);
      check_step(backend, *fixed, side, recorder);
    }
  }

 private:
  static constexpr RowIndex kFixedRows = kLongRow + 300;
  static constexpr RowIndex kAnchors = 3;
  static constexpr float kTemperature = 0.5F;

  [[nodiscard]] FactorTable make_factors(Side side, RowIndex rows) const {
    const float scale = std::exp2(-std::floor(std::log2(static_cast<float>(rank_)) / 2));
    FactorTable table = random_table({rows, rank_, false}, 7, scale, 8 + rows);
    if (side == Side::kItems) return table;
    for (RowIndex row = 0; row < rows; ++row) table.row(row).back() = factor_of_normalizer(4 + table.row(row).back());
    return table;
  }

  /// Checks the sampling of negatives. Rounding may change which rows are sampled, so only the total weight of each
  /// sample is compared.
  void check_sampling(Backend& backend, const Buffer& fixed, Side fixed_side, Recorder& recorder) const {
    recorder.begin("draw_negatives (anchors)");
    const std::vector weights(pool_.size(), 3.0F);
    const std::vector offsets(kAnchors, 0.4F);
    const auto clustered = std::span(pool_).first(kAnchors * (1 + 4 * kAnchorRounds));
    const NegativeSamples samples = backend.read_negatives(
        *backend.draw_negatives({&fixed, fixed_side, pool_, weights, clustered, offsets, 200, kTemperature}));
    recorder.record(backend, *upload(backend, samples.anchors), samples.anchors.shape());
    recorder.begin("draw_negatives (samples)");
    std::vector<double> totals;
    for (RowIndex a = 0; a < kAnchors; ++a) {
      const std::span<const float> values = samples.lists.view().row_values(a);
      totals.push_back(std::accumulate(values.begin(), values.end(), 0.0));
    }
    recorder.record(totals, 1, 0.03);
  }

  [[nodiscard]] NegativeSamples fixed_samples() const {
    NegativeSamples samples{make_factors(Side::kItems, kAnchors), {kAnchors, kFixedRows, {0}, {}, {}}};
    for (RowIndex a = 0; a < kAnchors; ++a) {
      samples.anchors.row(a).back() = 0.0F;
      for (RowIndex row = a; row < kFixedRows; row += 11 + a) {
        samples.lists.columns.push_back(row);
        samples.lists.values.push_back(static_cast<float>(1 + row % 5));
      }
      samples.lists.offsets.push_back(samples.lists.columns.size());
    }
    return samples;
  }

  void check_renumbering(Backend& backend, Recorder& recorder) const {
    recorder.begin("renumber_negatives");
    std::vector<RowIndex> places(kFixedRows);
    for (RowIndex row = 0; row < kFixedRows; ++row) places[row] = row % 3 == 0 ? kNoRow : kFixedRows - 1 - row;
    const auto given = backend.load_negatives(fixed_samples());
    const CompressedMatrix lists =
        backend.read_negatives(*backend.renumber_negatives(*given, places, kFixedRows)).lists;
    std::vector<double> sums(kAnchors);
    for (RowIndex a = 0; a < kAnchors; ++a) {
      for (EntryIndex e = lists.offsets[a]; e < lists.offsets[a + 1]; ++e)
        sums[a] += static_cast<double>(e * lists.columns[e]) * lists.values[e];
    }
    recorder.record(sums, 1, 0.0);
  }

  void check_step(Backend& backend, const Buffer& fixed, Side side, Recorder& recorder) const {
    recorder.begin(side == Side::kUsers ? "softmax_step (users)" : "softmax_step (items)");
    const FactorTable start = make_factors(side, ratings_.rows);
    const auto target = upload(backend, start);
    const auto ratings = backend.load_ratings(ratings_.view());
    const auto negatives = backend.load_negatives(fixed_samples());
    const RowRange rows{0, ratings_.rows};
    const Objective objective{.kind = ObjectiveKind::kImplicitSoftmax, .temperature = kTemperature};
    const SoftmaxTerms terms{side, kTemperature, 1.0F, 0.1F, 2.0F};
    backend.softmax_step({ratings.get(), &fixed, negatives.get(), target.get(), rows, terms});
    recorder.record(backend, *target, start.shape(), kRoundedWeightsTolerance);
    if (side == Side::kItems) {
      const FactorTable users = make_factors(Side::kUsers, kFixedRows);
      SmallSweep sweep{ratings_.view(), start, users, {}};
      sweep.options.objective = objective;
      sweep.options.rank = rank_;
      TileProblem problem;
      problem.negatives = negatives.get();
      problem.terms = terms;
      if (!is_job_) return;
      check_partition_kernels(backend, sweep, false, problem, recorder);
      return check_renumbering(backend, recorder);
    }
    recorder.begin("entry_loss");
    recorder.record(backend.entry_loss(*ratings, rows, *upload(backend, start), fixed, objective));
    recorder.begin("penalty");
    recorder.record(backend.penalty(*ratings, rows, *upload(backend, start), Objective()));
  }

  std::uint32_t rank_;
  bool is_job_;
  CompressedMatrix ratings_{0, kFixedRows, {0}, {}, {}};
  std::vector<RowIndex> pool_;
};

// -- running a check --

using Problem = std::function<void(Backend&, Recorder&)>;

/// Runs `problem` on the GPU and on `cpu`, and returns a failure message or an empty string. It creates its own GPU
/// backend, so that the check leaves no memory or statistics in the run's backend.
std::string compare_with_cpu(const CudaOptions& options, const std::string& name, const Problem& problem,
                             Backend& cpu) {
  const auto gpu = make_cuda_backend(options);
  std::string failure;
  Recorder actual;
  try {
    problem(*gpu, actual);
  } catch (const Error& error) {
    if (error.code() == ErrorCode::kOutOfMemory) throw;
    if (error.code() == ErrorCode::kUnsupported) return "";  // The run itself rejects these settings, with a remedy.
    failure = fmt::format("{}: {}", actual.operation(), error.message());
  }
  Recorder expected;
  if (failure.empty()) problem(cpu, expected);
  for (std::size_t at = 0; at < expected.outputs().size() && failure.empty(); ++at) {
    failure = first_difference(expected.outputs()[at], actual.outputs()[at]);
  }
  if (failure.empty()) return "";
  return fmt::format("the GPU failed its self-check in {} (problem: {}; {}; Concerto {})", failure, name,
                     gpu->description(), CONCERTO_VERSION);
}

class CheckResultCache {
 public:
  std::string get_or_run(const CudaOptions& options, const std::string& name,
                         const std::function<std::string()>& check) {
    const std::string key =
        fmt::format("{} {} {} {}", name, options.device, options.gather == Gather::kBf16, options.deterministic);
    const std::scoped_lock lock(mutex_);
    if (const auto known = known_.find(key); known != known_.end()) return known->second;
    return known_.emplace(key, check()).first->second;
  }
  void clear() {
    const std::scoped_lock lock(mutex_);
    known_.clear();
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::string> known_;
};

CheckResultCache& check_result_cache() {
  static CheckResultCache all;
  return all;
}

}  // namespace
}  // namespace self_check

std::string check_gpu_ranking(const CudaOptions& options) {
  const std::string name = "ranking";
  return self_check::check_result_cache().get_or_run(options, name, [&] {
    ThreadPool pool(1);
    return self_check::compare_with_cpu(options, name, self_check::check_top_k, *make_cpu_backend(pool));
  });
}

std::string check_gpu_evaluation(const CudaOptions& options, const MemoryShape& shape) {
  const TableShape table{5, std::min(shape.rank, self_check::kLargestRank), shape.biases};
  const std::string name = fmt::format("evaluation, {} factors{}", table.rank, table.biases ? ", biases" : "");
  const auto problem = [&table](Backend& backend, self_check::Recorder& recorder) {
    self_check::check_row_copies(backend, self_check::random_table(table, 7, 1.0F, 12), recorder);
    self_check::check_test_set(backend, table, recorder);
  };
  return self_check::check_result_cache().get_or_run(options, name, [&] {
    ThreadPool pool(1);
    return self_check::compare_with_cpu(options, name, problem, *make_cpu_backend(pool));
  });
}

std::string check_gpu_training(const CudaOptions& options, MemoryShape shape, const GpuKernelNeeds& uses) {
  using Solver = MemoryShape::Solver;
  std::string failure = check_gpu_solver(options, shape, uses);
  if (failure.empty()) failure = check_gpu_evaluation(options, shape);
  if (!failure.empty() || !uses.is_job || shape.solver == Solver::kSoftmax) return failure;
  // A distributed job may also need an exact solver, to recompute lost rows, and may exchange partial Gram matrices.
  shape.solver = shape.rank <= kMaxCholeskyRank ? Solver::kCholesky : Solver::kCg;
  // Zero sizes leave out the test row of `kSegmentedRow` interactions. It is not needed, because partial Gram matrices
  // use the kernels for long rows.
  shape.users = shape.items = 0;
  return check_gpu_solver(options, shape, {.is_job = true});
}

std::string check_gpu_solver(const CudaOptions& options, const MemoryShape& shape, const GpuKernelNeeds& uses) {
  const self_check::SolverCase kind = self_check::solver_case_for(shape, uses);
  const std::string name = self_check::describe(kind);
  return self_check::check_result_cache().get_or_run(options, name, [&] {
    ThreadPool pool(1);
    // Only the reference backend can follow the GPU's order of SGD updates.
    const bool is_sgd = kind.solver == MemoryShape::Solver::kSgd;
    const auto cpu = is_sgd ? make_reference_backend(cuda_sgd_limits()) : make_cpu_backend(pool);
    if (kind.solver == MemoryShape::Solver::kSoftmax)
      return self_check::compare_with_cpu(options, name, self_check::SoftmaxProblem(kind), *cpu);
    return self_check::compare_with_cpu(options, name, self_check::SolverProblem(kind), *cpu);
  });
}

void forget_gpu_checks() {
  self_check::check_result_cache().clear();
}

}  // namespace concerto
