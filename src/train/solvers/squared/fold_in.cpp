// Folding in new users: the user half-sweep of ALS on their rows alone.
#include "train/solvers/fold_in.hpp"

#include <algorithm>
#include <cmath>

#include "base/check.hpp"
#include "compute/device.hpp"
#include "compute/row_copies.hpp"
#include "data/local_rows.hpp"
#include "train/backend_arrays.hpp"
#include "train/solvers/squared/solver.hpp"
#include "train/solvers/squared/summed_solve.hpp"
#include "train/sums/packed_gram.hpp"

namespace concerto {
namespace {

/// Above the exact solver's limit CG runs in rounds until a round no longer moves any row.
constexpr std::uint32_t kCgStepsPerRound = 64;
constexpr int kMostRounds = 32;
constexpr double kConverged = 1e-5;

/// The largest change of a row between two tables, relative to the row.
double largest_change(const FactorTable& before, const FactorTable& after) {
  double largest = 0.0;
  for (RowIndex r = 0; r < after.rows(); ++r) {
    double change = 0.0;
    double size = 0.0;
    for (std::uint32_t c = 0; c < after.rank(); ++c) {
      const double difference = static_cast<double>(after.row(r)[c]) - before.row(r)[c];
      change += difference * difference;
      size += static_cast<double>(after.row(r)[c]) * after.row(r)[c];
    }
    if (size > 0.0) largest = std::max(largest, std::sqrt(change / size));
  }
  return largest;
}

/// Runs the kernels of training, which are the fastest way to fold in many users. Only those of a GPU take priors, and
/// `given_gram`, which is empty if the Gram matrix is that of the table.
FactorTable solve_against_all(Backend& backend, const FixedItems& all, const CompressedRows& histories,
                              const Objective& objective, std::span<const double> given_gram,
                              const FactorTable* prior) {
  const FactorTable& items = *all.table;
  const TableShape shape{histories.rows, items.rank(), items.shape().biases};
  FactorTable users(shape);
  LoadedItems for_this_call;
  auto& [fixed, gram] = all.loaded != nullptr && device_of(backend) != nullptr ? *all.loaded : for_this_call;
  if (!fixed) fixed = upload_fp32_table(items, backend);
  if (!gram && !given_gram.empty()) {
    BackendFloats packed(backend, "Gram matrices");
    copy_from_host(backend, std::vector<float>(given_gram.begin(), given_gram.end()), packed.resize(given_gram.size()));
    gram = backend.prepare_part(*fixed, items.rank(), packed.floats());
  }
  if (!gram && objective.is_implicit()) gram = backend.gram(*fixed);
  const auto target = create_fp32_table(shape, backend);
  const auto ratings = backend.load_ratings(histories);

  SolveStep step;
  step.ratings = ratings.get();
  step.fixed = fixed.get();
  step.gram = gram.get();
  step.target = target.get();
  step.rows = {0, histories.rows};
  step.objective = objective;
  step.inner = items.rank() <= kMaxCholeskyRank ? InnerSolver::kCholesky : InnerSolver::kCg;
  step.is_of_half_sweep = false;  // a user's factors do not depend on who else is folded in
  step.cg_steps = kCgStepsPerRound;
  step.prior = prior;
  step.fixed_rows = objective.needs_gram() ? all.trained_rows : 0;
  backend.solve_rows(step);
  backend.read_rows(*target, step.rows, users);
  if (step.inner == InnerSolver::kCholesky) return users;

  for (int round = 1; round < kMostRounds; ++round) {
    const FactorTable before = users;
    backend.solve_rows(step);
    backend.read_rows(*target, step.rows, users);
    if (largest_change(before, users) <= kConverged) break;
  }
  return users;
}

std::vector<double> gram_of_warm_items(Backend& backend, const FixedItems& items) {
  if (items.gram) return items.gram();
  FactorTable warm = *items.table;
  for (const RowIndex row : items.cold_rows) std::ranges::fill(warm.row(row), 0.0F);
  return gram_of_items(backend, warm);
}

}  // namespace

FoldIn SquaredSolver::fold_in(Backend& backend, const FixedItems& items) const {
  const Objective objective = constrained_objective();
  const bool is_plain =
      items.table != nullptr && (!objective.needs_gram() ||
                                 (!items.gram && items.cold_rows.empty() && items.trained_rows == items.table->rows()));
  std::vector<double> gram;
  if (objective.needs_gram() && !is_plain) gram = gram_of_warm_items(backend, items);
  return [items, objective, is_plain, gram, rank = options_.rank](Backend& own, const CompressedRows& histories,
                                                                  const FactorTable* prior) {
    const bool is_on_gpu = items.table != nullptr && (items.gram || items.trained_rows <= items.table->rows()) &&
                           device_of(own) != nullptr;
    if (is_on_gpu || (is_plain && prior == nullptr))
      return solve_against_all(own, items, histories, objective, gram, prior);
    if (items.table != nullptr) {
      return fold_in_users(own, *items.table, histories, objective, is_plain ? gram_of_items(own, *items.table) : gram,
                           items.trained_rows, prior);
    }
    if (histories.entries() == 0) return FactorTable({histories.rows, rank, objective.biases});
    CompressedMatrix compact = local_rows(histories, std::array{RowRange{0, histories.rows}});
    const FactorTable met = items.read(compact_columns({&compact}));
    return fold_in_users(own, met, compact.view(), objective, gram, items.trained_rows, prior);
  };
}

std::vector<double> gram_of_items(Backend& backend, const FactorTable& items) {
  constexpr std::size_t kFloatsAtATime = std::size_t{1} << 20U;
  const auto step =
      static_cast<RowIndex>(std::clamp<std::size_t>(kFloatsAtATime / items.stride(), 1, std::max(items.rows(), 1U)));
  FactorTable some({step, items.rank(), false});
  const auto table = create_fp32_table(some.shape(), backend);
  std::vector<double> sum(SystemLayout{items.rank()}.gram_floats());
  for (std::uint64_t begin = 0; begin < items.rows(); begin += step) {
    const RowRange rows{0, static_cast<RowIndex>(std::min<std::uint64_t>(step, items.rows() - begin))};
    std::copy_n(items.data() + begin * items.stride(), rows.size() * items.stride(), some.data());
    backend.write_rows(*table, rows, some);
    const std::vector<float> part = PackedGram(backend, some.shape(), {&rows, 1}).of(*table);
    for (std::size_t k = 0; k < sum.size(); ++k) sum[k] += static_cast<double>(part[k]);
  }
  return sum;
}

FactorTable fold_in_users(Backend& backend, const FactorTable& met, const CompressedRows& histories,
                          const Objective& objective, std::span<const double> gram, RowIndex items,
                          const FactorTable* prior) {
  CONCERTO_CHECK(!objective.is_softmax(), "the softmax loss needs all items to fold in");
  FactorTable users({histories.rows, met.rank(), met.shape().biases});
  const auto fixed = upload_fp32_table(met, backend);
  const auto target = create_fp32_table(users.shape(), backend);
  const auto ratings = backend.load_ratings(histories);
  const SolveStep step{.ratings = ratings.get(),
                       .fixed = fixed.get(),
                       .target = target.get(),
                       .rows = {0, histories.rows},
                       .objective = objective,
                       .inner = met.rank() <= kMaxCholeskyRank ? InnerSolver::kCholesky : InnerSolver::kCg,
                       .cg_steps = kCgStepsPerRound * kMostRounds,
                       .cg_tolerance = kConverged,
                       .prior = prior};
  solve_from_sums(backend, step, histories, met.rank(), std::vector<float>(gram.begin(), gram.end()), items);
  backend.read_rows(*target, step.rows, users);
  return users;
}

}  // namespace concerto
