// See row_priors.hpp.
#include "train/row_priors.hpp"

#include <cmath>
#include <memory>
#include <numeric>
#include <utility>

#include "concerto/base/processors.hpp"

#include "train/metrics/item_penalty.hpp"
#include "train/solver_steps.hpp"
#include "train/sums/summed_solve.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kRidgeStepsOfSweep = 2;
constexpr std::uint32_t kRidgeStepsToCatchUp = 20;
constexpr std::uint64_t kLargePriorBytes = std::uint64_t{64} << 20U;

}  // namespace

std::vector<float> regression_weights(const Dataset& data, Side side, const TrainOptions& options) {
  const RowRange all{0, data.lengths(side).rows};
  const RowIndex others = data.lengths(side == Side::kUsers ? Side::kItems : Side::kUsers).rows;
  Objective unit = options.objective;
  unit.regularization = 1.0;
  std::vector<float> weights;
  for (const EntryIndex count : counted_entries(data, options.objective, {&all, 1}, side)) {
    const auto n = static_cast<double>(count);
    const bool has_penalty = options.solver == SolverKind::kAls || options.solver == SolverKind::kSubspace;
    weights.push_back(count == 0 ? 0.0F : static_cast<float>(has_penalty ? unit.penalty(n, others) : std::sqrt(n)));
  }
  return weights;
}

RowPriors* RowPriors::of(TrainingRun& run, Side side) {
  const bool is_used = run.options.features[static_cast<std::size_t>(side)] && run.options.solver == SolverKind::kAls &&
                       !run.sharding.only_concludes;
  std::shared_ptr<RowPriors>& priors = run.table(side).priors;
  if (is_used && !priors) priors = std::make_shared<RowPriors>(run, side);
  return is_used ? priors.get() : nullptr;
}

RowPriors::RowPriors(TrainingRun& run, Side side)
    : run_(run),
      side_(side),
      strength_(static_cast<float>(run.options.feature_strength)),
      ridge_(run.options.features[static_cast<std::size_t>(side)], regression_weights(run.data, side, run.options),
             run.shape(side), run.options.feature_regularization,
             run.options.threads > 0 ? run.options.threads : default_threads(), [&run] { run.advance(1); }) {}

void RowPriors::begin_sweep() {
  packed_gram_.clear();
  if (run_.epoch <= 1 && !run_.starts_warm && !run_.options.is_warm) return;  // The rows are still random.
  predicted_.clear();
  if (FactorTable::bytes(priors_.shape()) > kLargePriorBytes) priors_ = {};  // The fit needs about as much.
  const std::uint32_t steps = is_fitted_ || run_.epoch == 2 ? kRidgeStepsOfSweep : kRidgeStepsToCatchUp;
  if (side_ == Side::kItems || !run_.are_users_apart) {
    ridge_.fit(run_.table(side_).store.factors(), steps);
  } else if (!sums_.empty()) {
    ridge_.fit(std::exchange(sums_, {}), steps);
  } else if (!is_fitted_) {  // No exchange has come first. Rows are in random order, so own users are a sample.
    std::vector<float> sums = own_sums();
    for (float& sum : sums) sum *= static_cast<float>(run_.sharding.ranks);
    ridge_.fit(sums, steps);
  }
  is_fitted_ = true;
}

const FactorTable& RowPriors::own_priors() {
  const TrainedTable& mine = run_.table(side_);
  const TableShape shape{mine.numbers.count(mine.shards->rows), run_.options.rank, run_.objective.biases};
  if (predicted_ == mine.own && priors_.shape() == shape) return priors_;
  if (priors_.shape() != shape || priors_.held() != mine.local(mine.own)) priors_ = FactorTable::partial(shape);
  for (const RowRange rows : mine.own) {
    priors_.hold(mine.numbers.local(rows));
    ridge_.predict(rows, priors_, mine.numbers.local(rows).begin, strength_);
  }
  predicted_ = mine.own;
  return priors_;
}

void RowPriors::solve(std::span<const RowRange> ranges, const Buffer* gram, double momentum) {
  const TrainedTable& mine = run_.table(side_);
  const TrainedTable& fixed = run_.other(side_);
  for (const RowRange rows : mine.local(ranges)) {
    SolveStep step = als_step(run_.options, run_.objective,
                              {mine.ratings.get(), &fixed.store.buffer(), gram, &mine.store.buffer()}, rows, momentum);
    step.prior = &own_priors();
    if (run_.backend.takes_prior(step)) {
      run_.backend.solve_rows(step);
      continue;
    }
    const RowRange all = fixed.all_rows();
    if (packed_gram_.empty() && run_.objective.needs_gram())
      packed_gram_ = PackedGram(run_.backend, fixed.store.shape(), {&all, 1}).of(fixed.store.buffer());
    solve_from_sums(run_.backend, step, mine.entries, run_.options.rank, packed_gram_, all.end);
  }
}

std::vector<float> RowPriors::own_sums() {
  std::vector<float> sums(ridge_.right_side_floats());
  const TrainedTable& mine = run_.table(side_);
  for (const RowRange rows : mine.own) ridge_.add_right_side(mine.store.factors(), rows.begin, rows, sums);
  return sums;
}

void RowPriors::add_to_sums(RowRange items, std::span<float> sums, std::size_t floats, std::size_t right) {
  FactorTable priors({items.size(), run_.options.rank, run_.objective.biases});
  ridge_.predict(items, priors, 0, strength_);
  for (RowIndex k = 0; k < items.size(); ++k) {
    const std::span<float> own = sums.subspan(k * floats, floats);
    const double weight = ridge_.weights()[items.begin + k];
    add_prior(priors, k, weight * run_.objective.regularization, weight * run_.objective.bias_regularization,
              own.subspan(right), own.back());
  }
}

double RowPriors::penalty_change(RowRange rows) {
  const Objective& objective = run_.objective;
  const TrainedTable& mine = run_.table(side_);
  const FactorTable& factors = mine.store.factors();
  const FactorTable& priors = own_priors();
  const RowIndex first = mine.numbers.local(rows).begin;
  const auto change = [this](float prior, float value) { return prior * (prior / strength_ - 2.0F * value); };
  double sum =
      rows.begin == 0 ? strength_ * ridge_.penalty(objective.regularization, objective.bias_regularization) : 0.0;
  for (RowIndex row = rows.begin, place = first; row < rows.end; ++row, ++place) {
    const std::span<const float> prior = priors.row(place);
    const double of_factors =
        std::transform_reduce(prior.begin(), prior.end(), factors.row(row).begin(), 0.0F, std::plus(), change);
    sum += ridge_.weights()[row] * (objective.regularization * of_factors +
                                    objective.bias_regularization * change(priors.bias(place), factors.bias(row)));
  }
  return sum;
}

}  // namespace concerto
