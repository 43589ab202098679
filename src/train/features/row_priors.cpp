// See row_priors.hpp.
#include "train/features/row_priors.hpp"

#include <cmath>
#include <memory>
#include <numeric>
#include <utility>

#include "concerto/base/processors.hpp"
#include "concerto/data/partition.hpp"

#include "train/metrics/item_penalty.hpp"
#include "train/solvers/support.hpp"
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

std::shared_ptr<RowPriors> RowPriors::make(const Dataset& data, Side side, const TrainOptions& options,
                                           std::span<const RowRange> lost, std::function<void()> on_pass) {
  if (!options.features[static_cast<std::size_t>(side)] || !takes_priors(options.solver)) return nullptr;
  std::vector<float> weights = regression_weights(data, side, options);
  for (const RowRange rows : lost) std::ranges::fill(std::span(weights).subspan(rows.begin, rows.size()), 0.0F);
  return std::make_shared<RowPriors>(options, side, weights, std::move(on_pass));
}

RowPriors::RowPriors(const TrainOptions& options, Side side, const std::vector<float>& weights,
                     std::function<void()> on_pass)
    : objective_(options.objective),
      shape_{static_cast<RowIndex>(weights.size()), options.rank, options.objective.biases},
      strength_(static_cast<float>(options.feature_strength)),
      ridge_(options.features[static_cast<std::size_t>(side)], weights, shape_, options.feature_regularization,
             options.threads > 0 ? options.threads : default_threads(), std::move(on_pass)) {}

std::uint32_t RowPriors::begin_fit(std::uint32_t epoch) {
  predicted_.clear();
  if (FactorTable::bytes(priors_.shape()) > kLargePriorBytes) priors_ = {};  // The fit needs about as much.
  return std::exchange(is_fitted_, true) || epoch == 2 ? kRidgeStepsOfSweep : kRidgeStepsToCatchUp;
}

void RowPriors::fit(const FactorTable& rows, std::uint32_t epoch) {
  ridge_.fit(rows, begin_fit(epoch));
}

void RowPriors::fit_shared(const FactorTable& rows, std::span<const RowRange> own, Rank workers, std::uint32_t epoch) {
  if (sums_.empty() &&
      !is_fitted_) {  // No exchange has come first. Rows are in random order, so own rows are a sample.
    sums_ = sums_over(rows, own);
    for (float& sum : sums_) sum *= static_cast<float>(workers);
  }
  if (!sums_.empty()) ridge_.fit(std::exchange(sums_, {}), begin_fit(epoch));
}

std::vector<float> RowPriors::sums_over(const FactorTable& rows, std::span<const RowRange> own) {
  std::vector<float> sums(ridge_.right_side_floats());
  for (const RowRange range : own) ridge_.add_right_side(rows, range.begin, range, sums);
  return sums;
}

FactorTable RowPriors::of(RowRange rows) {
  FactorTable priors({rows.size(), shape_.rank, shape_.biases});
  ridge_.predict(rows, priors, 0, strength_);
  return priors;
}

const FactorTable& RowPriors::of(const std::vector<RowRange>& own, const LocalRows& numbers) {
  const TableShape shape{numbers.count(shape_.rows), shape_.rank, shape_.biases};
  if (predicted_ == own && priors_.shape() == shape) return priors_;
  std::vector<RowRange> local;
  for (const RowRange rows : own) add_rows(local, numbers.local(rows));
  if (priors_.shape() != shape || priors_.held() != local) priors_ = FactorTable::partial(shape);
  for (const RowRange rows : own) {
    priors_.hold(numbers.local(rows));
    ridge_.predict(rows, priors_, numbers.local(rows).begin, strength_);
  }
  predicted_ = own;
  return priors_;
}

void RowPriors::add_to_sums(RowRange items, std::span<float> sums, std::size_t floats, std::size_t right) {
  const FactorTable priors = of(items);
  for (RowIndex k = 0; k < items.size(); ++k) {
    const std::span<float> own = sums.subspan(k * floats, floats);
    const double weight = ridge_.weights()[items.begin + k];
    add_prior(priors, k, weight * objective_.regularization, weight * objective_.bias_regularization,
              own.subspan(right), own.back());
  }
}

double RowPriors::penalty_change(const FactorTable& factors, RowRange rows, const FactorTable& priors,
                                 RowIndex first) const {
  const auto change = [this](float prior, float value) { return prior * (prior / strength_ - 2.0F * value); };
  double sum =
      rows.begin == 0 ? strength_ * ridge_.penalty(objective_.regularization, objective_.bias_regularization) : 0.0;
  for (RowIndex row = rows.begin, place = first; row < rows.end; ++row, ++place) {
    const std::span<const float> prior = priors.row(place);
    const double of_factors =
        std::transform_reduce(prior.begin(), prior.end(), factors.row(row).begin(), 0.0F, std::plus(), change);
    sum += ridge_.weights()[row] * (objective_.regularization * of_factors +
                                    objective_.bias_regularization * change(priors.bias(place), factors.bias(row)));
  }
  return sum;
}

}  // namespace concerto
