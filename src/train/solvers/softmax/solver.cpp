// Implements the sweeps of the softmax loss, the constraints on its rows, and the check for a collapse.
#include "train/solvers/softmax/solver.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <future>
#include <map>
#include <numeric>

#include <fmt/format.h>

#include "compute/device.hpp"
#include "train/solvers/softmax/schedule.hpp"

namespace concerto {
namespace {

/// Sampling plans for the coming epochs. A plan does not depend on the factors, so background threads compute it while
/// a GPU trains the earlier epochs.
struct PrefetchedPlans {
  static constexpr std::uint32_t kEpochs = 2;

  static PrefetchedPlans& get_or_create(const FixedSide& fixed) {
    const std::span<const EntryIndex> offsets = fixed.lengths.offsets;
    if (!fixed.epoch_cache->has_value())
      *fixed.epoch_cache = std::make_shared<PrefetchedPlans>(PrefetchedPlans{{offsets.begin(), offsets.end()}, {}});
    return *std::any_cast<std::shared_ptr<PrefetchedPlans>&>(*fixed.epoch_cache);
  }

  /// A copy of the row offsets for the background threads, because a worker's share of the rows can change while they
  /// run.
  std::vector<EntryIndex> offsets;
  std::map<std::uint32_t, std::future<SamplingPlan>> plans;
};

/// Returns the norm of the mean direction of the nonzero rows, or 0 if there are too few rows for it to be meaningful.
double mean_direction_norm(const FactorTable& table, const data::Team& team) {
  constexpr RowIndex kFewestRows = 200;
  std::vector<double> sum(table.rank() - 1);
  RowIndex count = 0;
  for (const RowRange held : table.held()) {
    for (RowIndex r = held.begin; r < held.end; ++r) {
      const std::span<const float> row = table.row(r);
      if (std::ranges::all_of(row, [](float value) { return value == 0.0F; })) continue;
      for (std::size_t c = 0; c < sum.size(); ++c) sum[c] += row[c];
      ++count;
    }
  }
  if (table.is_partial()) {
    team.reduce(std::span(sum));
    count = static_cast<RowIndex>(team.sum(count));
  }
  return count < kFewestRows ? 0.0 : std::sqrt(std::inner_product(sum.begin(), sum.end(), sum.begin(), 0.0)) / count;
}

SamplingPlan plan_of_epoch(const TrainOptions& options, const FixedSide& fixed, std::uint32_t epoch) {
  return plan_sampling(fixed.lengths, fixed.side, fixed.moved_rows, negatives_of_epoch(options, epoch), options.seed,
                       std::uint64_t{epoch} << 17U | static_cast<std::uint64_t>(fixed.side));
}

SamplingPlan prefetched_plan(const TrainOptions& options, FixedSide fixed, std::uint32_t epoch) {
  PrefetchedPlans& ahead = PrefetchedPlans::get_or_create(fixed);
  auto ready = ahead.plans.extract(epoch);
  ahead.plans.erase(ahead.plans.begin(), ahead.plans.lower_bound(epoch));
  fixed.lengths.offsets = ahead.offsets;
  for (std::uint32_t later = epoch + 1; later <= std::min(epoch + PrefetchedPlans::kEpochs, options.epochs); ++later) {
    if (!ahead.plans.contains(later))
      ahead.plans[later] = std::async(std::launch::async | std::launch::deferred, plan_of_epoch, options, fixed, later);
  }
  return ready ? ready.mapped().get() : plan_of_epoch(options, fixed, epoch);
}

/// A GPU gets plans that were computed beside its work.
SamplingPlan next_plan(const TrainOptions& options, const FixedSide& fixed, std::uint32_t epoch, bool is_for_gpu) {
  return is_for_gpu && fixed.epoch_cache != nullptr ? prefetched_plan(options, fixed, epoch)
                                                    : plan_of_epoch(options, fixed, epoch);
}

/// `slot_of` returns the index in `table` of a row of the plan.
std::unique_ptr<Buffer> draw_planned(Backend& backend, const TrainOptions& options, SamplingPlan plan, Side side,
                                     std::uint32_t epoch, const Buffer& table, const auto& slot_of) {
  for (std::vector<RowIndex>* rows : {&plan.pool, &plan.clustered})
    std::ranges::transform(*rows, rows->begin(), std::cref(slot_of));
  return backend.draw_negatives(
      plan.draw(table, side, negatives_of_epoch(options, epoch), static_cast<float>(temperature_of(options, epoch))));
}

std::unique_ptr<Buffer> draw_negatives(Backend& backend, const TrainOptions& options, const FixedSide& fixed,
                                       std::uint32_t epoch) {
  return draw_planned(backend, options, next_plan(options, fixed, epoch, device_of(backend) != nullptr), fixed.side,
                      epoch, *fixed.table,
                      [&](RowIndex row) { return fixed.row_slots.empty() ? row : fixed.row_slots[row]; });
}

/// A sweep of gradient steps. An update of a model is a short warm-started run, so `SolveMode::kRefine` takes the same
/// steps as training.
class SoftmaxSweep final : public RowSweep {
 public:
  SoftmaxSweep(Backend& backend, const TrainOptions& options, const FixedSide& fixed, std::uint32_t epoch)
      : backend_(backend),
        fixed_(fixed.table),
        rank_(options.rank),
        terms_(softmax_terms(options, fixed.side == Side::kUsers ? Side::kItems : Side::kUsers, epoch)),
        drawn_(fixed.samples != nullptr ? nullptr : draw_negatives(backend, options, fixed, epoch)),
        negatives_(drawn_ ? drawn_.get() : fixed.samples) {}

  void solve(const MovedSide& moved, std::span<const RowRange> ranges) override {
    SoftmaxStep step{moved.ratings, fixed_, negatives_, moved.table, {}, terms_};
    if (Device* const device = device_of(backend_); device != nullptr && moved.effort == SolveMode::kEpoch)
      return device->solve_ranges(step, ranges);
    for (const RowRange rows : ranges) {
      step.rows = rows;
      for (const float rate :
           moved.effort == SolveMode::kFromScratch ? new_row_rates() : std::span<const float>(&terms_.rate, 1)) {
        step.terms.rate = rate;
        moved.absent != nullptr ? take_step(step, *moved.absent) : backend_.softmax_step(step);
      }
    }
  }

 private:
  void take_step(SoftmaxStep step, const UnloadedRowSums& absent) {
    const std::size_t floats = softmax_sum_floats(rank_);
    FactorTable items({static_cast<RowIndex>(absent.counts.size()), rank_});
    backend_.read_rows(*step.target, step.rows, items);
    std::vector<float> sums(step.rows.size() * floats);
    step.sums = sums;
    backend_.softmax_step(step);
    for (std::size_t k = 0; k < sums.size(); ++k) sums[k] += absent.sums[step.rows.begin * floats + k];
    for (RowIndex k = 0; k < step.rows.size(); ++k)
      move_row(step.terms, step.sums.subspan(k * floats, floats), items.row(step.rows.begin + k));
    backend_.write_rows(*step.target, step.rows, items);
  }

  Backend& backend_;
  const Buffer* fixed_;
  std::uint32_t rank_;
  SoftmaxTerms terms_;
  std::unique_ptr<Buffer> drawn_;
  const Buffer* negatives_;
};

}  // namespace

void SoftmaxSolver::constrain(Side side, bool is_warm, std::span<float> row) const {
  const std::span<float> direction = row.first(row.size() - 1);
  const double length = std::sqrt(std::inner_product(direction.begin(), direction.end(), direction.begin(), 0.0));
  const bool is_of_softmax = is_warm && std::fabs(length - 1.0) < 1e-3;
  for (float& value : direction) value = length > 0.0 ? static_cast<float>(value / length) : 0.0F;
  if (!is_of_softmax) row.back() = side == Side::kUsers ? 1.0F : 0.0F;
}

std::unique_ptr<RowSweep> SoftmaxSolver::begin_sweep(Backend& backend, const FixedSide& fixed,
                                                     std::uint32_t epoch) const {
  return std::make_unique<SoftmaxSweep>(backend, options_, fixed, epoch);
}

SampledRows SoftmaxSolver::sampled_rows(const FixedSide& fixed, std::uint32_t epoch) const {
  const SamplingPlan plan = next_plan(options_, fixed, epoch, true);
  std::vector<RowIndex> rows = plan.pool;
  if (!rows.empty()) rows.insert(rows.end(), plan.clustered.begin(), plan.clustered.end());
  std::ranges::sort(rows);
  rows.erase(std::ranges::unique(rows).begin(), rows.end());
  const auto slot_of = [rows](RowIndex row) {
    return static_cast<RowIndex>(std::ranges::lower_bound(rows, row) - rows.begin());
  };
  std::vector<RowIndex> candidates(plan.pool.size());
  std::ranges::transform(plan.pool, candidates.begin(), std::cref(slot_of));
  return {rows, std::move(candidates),
          [slot_of, plan, epoch, options = options_, side = fixed.side](Backend& backend, const Buffer& table) {
            return draw_planned(backend, options, plan, side, epoch, table, slot_of);
          }};
}

RowIndex SoftmaxSolver::most_sampled_rows(RowIndex fixed_rows) const {
  std::uint32_t negatives = 0;
  for (std::uint32_t epoch = 1; epoch <= options_.epochs; ++epoch)
    negatives = std::max(negatives, negatives_of_epoch(options_, epoch));
  return std::min(fixed_rows, most_candidates(fixed_rows, negatives) + most_clustered_rows());
}

/// Runs a step without negatives. Its sums then do not depend on the factors being solved, so zeros replace them.
void SoftmaxSolver::sum_entries(Backend& backend, const SumStep& step, const CompressedRows& entries,
                                std::span<float> sums) const {
  const auto none = backend.load_negatives({FactorTable({1, options_.rank}), {1, 0, {0, 0}, {}, {}}});
  const auto zeros = backend.create_table({entries.rows, options_.rank});
  backend.softmax_step({step.ratings, step.fixed, none.get(), zeros.get(), step.rows, {Side::kItems}, sums});
}

void SoftmaxSolver::apply_trend(float trend, float /*count*/, std::span<float> item) const {
  constexpr double kTrendExponent = 0.9;
  item.back() = static_cast<float>(kTrendExponent * options_.objective.temperature * std::log(trend));
}

WorkModel SoftmaxSolver::work_model() const {
  // A negative costs less than an interaction, because negatives use dense matrix products, which are several times
  // faster.
  return {4.0 * options_.rank, 0.5 * options_.rank * options_.negatives};
}

Objective SoftmaxSolver::objective_of_epoch(std::uint32_t epoch) const {
  Objective objective = options_.objective;
  objective.temperature = temperature_of(options_, epoch);
  return objective;
}

/// With a balance above 1, the loss also falls if all items move away from all users. If that effect dominates, the
/// items crowd around one direction and the ranking is lost.
Collapse SoftmaxSolver::detect_collapse(const FactorTable& items, const data::Team& team) const {
  const double concentration = mean_direction_norm(items, team);
  const double drift = (options_.objective.balance - 1.0) * concentration;
  if (drift < 0.17) return {};
  return {
      drift < 0.5 || concentration < 0.5 ? Collapse::Degree::kPartial : Collapse::Degree::kComplete,
      fmt::format("the items point in similar directions (their mean has length {:.2f}); lower model.balance ({:g})",
                  concentration, options_.objective.balance)};
}

std::string SoftmaxSolver::advice_on_quality() const {
  constexpr std::uint32_t kShortRun = 10;
  if (options_.epochs < kShortRun && !options_.is_warm) return fmt::format("raise solver.epochs ({})", options_.epochs);
  return fmt::format("change model.temperature ({:g}) or model.balance ({:g})", options_.objective.temperature,
                     options_.objective.balance);
}

std::unique_ptr<RowSolver> make_softmax_solver(const TrainOptions& options) {
  return std::make_unique<SoftmaxSolver>(options);
}

}  // namespace concerto
