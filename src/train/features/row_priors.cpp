// See row_priors.hpp.
#include "train/features/row_priors.hpp"

#include <cmath>
#include <memory>
#include <numeric>
#include <utility>

#include "concerto/base/processors.hpp"
#include "concerto/data/partition.hpp"

#include "train/metrics/item_penalty.hpp"
#include "train/solvers/squared/summed_solve.hpp"
#include "train/solvers/support.hpp"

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

RowPriors::RowPriors(const Dataset& data, Side side, const TrainOptions& options, HostRows rows,
                     std::span<const RowRange> lost, std::function<void()> on_pass)
    : objective_(options.objective),
      shape_{data.lengths(side).rows, options.rank, options.objective.biases},
      strength_(static_cast<float>(options.feature_strength)),
      rows_(std::move(rows)) {
  const auto& features = options.features[static_cast<std::size_t>(side)];
  if (!features || !takes_priors(options.solver)) return;
  std::vector<float> weights = regression_weights(data, side, options);
  for (const RowRange range : lost) std::ranges::fill(std::span(weights).subspan(range.begin, range.size()), 0.0F);
  ridge_ = std::make_unique<Ridge>(features, std::move(weights), shape_, options.feature_regularization,
                                   options.threads > 0 ? options.threads : default_threads(), std::move(on_pass));
}

std::uint32_t RowPriors::begin_fit(std::uint32_t epoch) {
  predicted_.clear();
  if (FactorTable::bytes(priors_.shape()) > kLargePriorBytes) priors_ = {};  // The fit needs about as much.
  return std::exchange(is_fitted_, true) || epoch == 2 ? kRidgeStepsOfSweep : kRidgeStepsToCatchUp;
}

void RowPriors::fit(std::uint32_t epoch) {
  if (ridge_) ridge_->fit(rows_(), begin_fit(epoch));
}

void RowPriors::fit_shared(std::span<const RowRange> own, Rank workers, std::uint32_t epoch) {
  if (sums_.empty() &&
      !is_fitted_) {  // No exchange has come first. Rows are in random order, so own rows are a sample.
    sums_ = sums_over(own);
    for (float& sum : sums_) sum *= static_cast<float>(workers);
  }
  if (!sums_.empty()) ridge_->fit(std::exchange(sums_, {}), begin_fit(epoch));
}

std::vector<float> RowPriors::sums_over(std::span<const RowRange> own) {
  if (!ridge_) return {};
  std::vector<float> sums(ridge_->right_side_floats());
  for (const RowRange range : own) ridge_->add_right_side(rows_(), range.begin, range, sums);
  return sums;
}

const FactorTable* RowPriors::of(const std::vector<RowRange>& own, const LocalRows& numbers) {
  if (!ridge_) return nullptr;
  const TableShape shape{numbers.count(shape_.rows), shape_.rank, shape_.biases};
  if (predicted_ == own && priors_.shape() == shape) return &priors_;
  std::vector<RowRange> local;
  for (const RowRange rows : own) add_rows(local, numbers.local(rows));
  if (priors_.shape() != shape || priors_.held() != local) priors_ = FactorTable::partial(shape);
  for (const RowRange rows : own) {
    priors_.hold(numbers.local(rows));
    ridge_->predict(rows, priors_, numbers.local(rows).begin, strength_);
  }
  predicted_ = own;
  return &priors_;
}

void RowPriors::add_to_sums(RowRange items, std::span<float> sums, std::size_t floats, std::size_t right) {
  if (!ridge_) return;
  FactorTable priors({items.size(), shape_.rank, shape_.biases});
  ridge_->predict(items, priors, 0, strength_);
  for (RowIndex k = 0; k < items.size(); ++k) {
    const std::span<float> own = sums.subspan(k * floats, floats);
    const double weight = ridge_->weights()[items.begin + k];
    add_prior(priors, k, weight * objective_.regularization, weight * objective_.bias_regularization,
              own.subspan(right), own.back());
  }
}

double RowPriors::penalty_change(RowRange rows, const std::vector<RowRange>& own, const LocalRows& numbers) {
  if (!ridge_) return 0.0;
  const FactorTable& factors = rows_();
  const FactorTable& priors = *of(own, numbers);
  const RowIndex first = numbers.local(rows).begin;
  const auto change = [this](float prior, float value) { return prior * (prior / strength_ - 2.0F * value); };
  double sum =
      rows.begin == 0 ? strength_ * ridge_->penalty(objective_.regularization, objective_.bias_regularization) : 0.0;
  for (RowIndex row = rows.begin, place = first; row < rows.end; ++row, ++place) {
    const std::span<const float> prior = priors.row(place);
    const double of_factors =
        std::transform_reduce(prior.begin(), prior.end(), factors.row(row).begin(), 0.0F, std::plus(), change);
    sum += ridge_->weights()[row] * (objective_.regularization * of_factors +
                                     objective_.bias_regularization * change(priors.bias(place), factors.bias(row)));
  }
  return sum;
}

}  // namespace concerto
