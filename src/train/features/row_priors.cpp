// Implements the priors from side features (see row_priors.hpp).
#include "train/features/row_priors.hpp"

#include <cmath>
#include <memory>
#include <numeric>
#include <utility>

#include "data/partition.hpp"
#include "train/backend_arrays.hpp"
#include "train/metrics/item_penalty.hpp"
#include "train/solvers/squared/summed_solve.hpp"
#include "train/solvers/support.hpp"
#include "train/spread_rows.hpp"
#include "train/start.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kRidgeStepsOfSweep = 2;
constexpr std::uint32_t kRidgeStepsToCatchUp = 20;
constexpr std::uint64_t kLargePriorBytes = std::uint64_t{64} << 20U;

}  // namespace

std::unique_ptr<Ridge> make_regression(const Dataset& data, Side side, std::shared_ptr<const RowFeatures> features,
                                       const TrainOptions& options, const std::vector<RowRange>& own,
                                       const data::Team& team, std::function<void()> on_pass) {
  const RowIndex others = data.lengths(other_side(side)).rows;
  const bool has_penalty = options.solver == SolverKind::kAls || options.solver == SolverKind::kSubspace;
  Objective unit = options.objective;
  unit.regularization = 1.0;
  std::vector<float> weights;
  for (const EntryIndex count : counted_entries(data, options.objective, own, side, features->has_only_positives)) {
    const auto n = static_cast<double>(count);
    weights.push_back(n == 0.0 ? 0.0F : static_cast<float>(has_penalty ? unit.penalty(n, others) : std::sqrt(n)));
  }
  return std::make_unique<Ridge>(std::move(features), own, std::move(weights),
                                 TableShape{data.lengths(side).rows, options.rank, options.objective.biases},
                                 options.feature_regularization, threads_of(options), team, std::move(on_pass));
}

std::uint64_t priors_device_bytes(const TrainOptions& options, RowIndex users, RowIndex items) {
  // Arrays of the size of the coefficient matrix: that matrix, a copy, three vectors, and a job's exchange buffers.
  constexpr std::uint64_t kMaps = 7;
  const std::uint64_t row_bytes = FactorTable::bytes({1, options.rank + (options.objective.biases ? 1 : 0), false});
  std::uint64_t bytes = 0;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const auto& features = options.features[static_cast<std::size_t>(side)];
    if (!features || !takes_priors(options.solver) || options.feature_strength == 0.0) continue;
    const CompressedMatrix& matrix = features->by_row;
    const std::uint64_t feature_bytes = 17 * matrix.columns.size() / matrix.rows + sizeof(Ridge::Slice) + 13;
    bytes += (side == Side::kUsers ? users : items) * (row_bytes + feature_bytes) +
             matrix.column_count * kMaps * (row_bytes + sizeof(Ridge::Slice));
  }
  return bytes;
}

RowPriors::RowPriors(const Dataset& data, Side side, const TrainOptions& options, HostRows rows,
                     std::span<const RowRange> lost, std::function<void()> on_pass)
    : objective_(options.objective),
      shape_{data.lengths(side).rows, options.rank, options.objective.biases},
      strength_(static_cast<float>(options.feature_strength)),
      rows_(std::move(rows)) {
  const auto& features = options.features[static_cast<std::size_t>(side)];
  if (!features || !takes_priors(options.solver)) return;
  make_ridge_ = [=, &data, on_pass = std::move(on_pass)](const std::vector<RowRange>& own, const data::Team& team) {
    return make_regression(data, side, features, options, own, team, on_pass);
  };
  ridge_ = make_ridge_(rows_without(std::vector{RowRange{0, shape_.rows}}, lost), {});
}

void RowPriors::share(const std::vector<RowRange>& own, const data::Team& team, SumOverWorkers sum) {
  if (!ridge_) return;
  const bool was_fitted = team.any(is_fitted_);
  ridge_ = make_ridge_(own, team);
  on_device_.reset();
  sum_ = team.size() > 1 ? std::move(sum) : nullptr;
  begin_fit(0);
  is_fitted_ = false;
  if (was_fitted) fit();
}

std::uint32_t RowPriors::begin_fit(std::uint32_t epoch) {
  predicted_.clear();
  device_priors_ = nullptr;
  is_host_map_stale_ = gpu_ != nullptr;
  // Large cached priors are freed, because the fit needs about as much memory as they take.
  if (FactorTable::bytes(priors_.shape()) > kLargePriorBytes) priors_ = {};
  return std::exchange(is_fitted_, true) || epoch == 2 ? kRidgeStepsOfSweep : kRidgeStepsToCatchUp;
}

void RowPriors::use_backend(Backend& backend, std::function<BackendRows()> rows) {
  if (!ridge_ || device_of(backend) == nullptr) return;
  gpu_ = &backend;
  backend_rows_ = std::move(rows);
}

DeviceRidge& RowPriors::device_ridge() {
  if (!on_device_) on_device_ = ridge_->copy_to(*device_of(*gpu_), strength_, objective_);
  return *on_device_;
}

std::vector<RowRun> RowPriors::to_row_runs(std::span<const RowRange> ranges) const {
  std::vector<RowRun> runs;
  for (const RowRange rows : ranges)
    runs.push_back({ridge_->numbers().local(rows), backend_rows_().numbers.local(rows).begin});
  return runs;
}

std::function<void()> RowPriors::save_coefficients() {
  if (gpu_ == nullptr) return [] {};
  const std::shared_ptr<DeviceMemory> copy =
      device_of(*gpu_)->allocate(device_ridge().map().size(), "the map of the features");
  add_in_order(*gpu_, device_ridge().map(), copy->floats());
  return [this, copy, was_fitted = is_fitted_] {
    add_in_order(*gpu_, copy->floats(), device_ridge().map());
    begin_fit(0);
    is_fitted_ = was_fitted;
  };
}

void RowPriors::fit(std::uint32_t epoch) {
  if (!ridge_) return;
  if (gpu_ == nullptr) return ridge_->fit(rows_(), begin_fit(epoch), sum_);
  device_ridge().fit(backend_rows_().table, to_row_runs(ridge_->numbers().ranges()), begin_fit(epoch), sum_);
}

void RowPriors::attach_to(MovedSide& moved, const std::vector<RowRange>& own, const LocalRows& numbers) {
  if (gpu_ == nullptr) {
    moved.prior = priors_for(own, numbers);
    return;
  }
  if (device_priors_ == nullptr || predicted_on_device_ != to_row_runs(own)) {
    predicted_on_device_ = to_row_runs(own);
    device_priors_ = &device_ridge().predict(*moved.table, predicted_on_device_);
  }
  moved.device_prior = device_priors_;
}

const FactorTable* RowPriors::priors_for(const std::vector<RowRange>& own, const LocalRows& numbers) {
  if (!ridge_) return nullptr;
  if (std::exchange(is_host_map_stale_, false)) ridge_->download_coefficients(*gpu_, device_ridge());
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

std::unique_ptr<FactorTable> RowPriors::priors_of(std::span<const RowIndex> rows) {
  if (!ridge_) return nullptr;
  if (std::exchange(is_host_map_stale_, false)) ridge_->download_coefficients(*gpu_, device_ridge());
  auto priors =
      std::make_unique<FactorTable>(TableShape{static_cast<RowIndex>(rows.size()), shape_.rank, shape_.biases});
  for (RowIndex first = 0, end = 0; first < rows.size(); first = end) {
    for (++end; end < rows.size() && rows[end] == rows[end - 1] + 1;) ++end;
    ridge_->predict({rows[first], rows[end - 1] + 1}, *priors, first, strength_);
  }
  return priors;
}

std::vector<RowIndex> RowPriors::places_of(std::vector<RowIndex> rows) const {
  for (RowIndex& row : rows) row = ridge_ ? ridge_->numbers().local(row) : row;
  return rows;
}

void RowPriors::add_to_sums(std::span<const RowIndex> places, std::span<float> sums, std::size_t floats,
                            std::size_t right) {
  if (!ridge_) return;
  if (gpu_ != nullptr) return device_ridge().add_to_sums(places, sums, floats, right);
  std::vector<RowIndex> rows;
  for (const RowIndex place : places) rows.push_back(ridge_->numbers().global(place));
  const FactorTable priors = std::move(*priors_of(rows));
  for (RowIndex k = 0; k < rows.size(); ++k) {
    const std::span<float> own = sums.subspan(k * floats, floats);
    const double weight = ridge_->weight(rows[k]);
    add_prior(priors, k, weight * objective_.regularization, weight * objective_.bias_regularization,
              own.subspan(right), own.back());
  }
}

double RowPriors::penalty_change(RowRange rows, const std::vector<RowRange>& own, const LocalRows& numbers) {
  if (!ridge_) return 0.0;
  if (gpu_ != nullptr) {
    double total = 0.0;
    if (rows.begin != own.front().begin) return total;
    device_ridge().measure_penalty_change(backend_rows_().table, to_row_runs(own), total);
    device_of(*gpu_)->finish();
    return total;
  }
  const FactorTable& factors = rows_();
  const FactorTable& priors = *priors_for(own, numbers);
  const RowIndex first = numbers.local(rows).begin;
  const auto change = [this](float prior, float value) { return prior * (prior / strength_ - 2.0F * value); };
  double sum =
      rows.begin == 0 ? strength_ * ridge_->penalty(objective_.regularization, objective_.bias_regularization) : 0.0;
  for (RowIndex row = rows.begin, place = first; row < rows.end; ++row, ++place) {
    const std::span<const float> prior = priors.row(place);
    const double of_factors =
        std::transform_reduce(prior.begin(), prior.end(), factors.row(row).begin(), 0.0F, std::plus(), change);
    sum += ridge_->weight(row) * (objective_.regularization * of_factors +
                                  objective_.bias_regularization * change(priors.bias(place), factors.bias(row)));
  }
  return sum;
}

}  // namespace concerto
