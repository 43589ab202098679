// Evaluates epochs, decides when to stop, and keeps the best epoch (see training.hpp).
#include "train/training.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/tree_sum.hpp"
#include "data/partition.hpp"
#include "train/convergence.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

/// Returns the minimum and maximum of `values`. Keeps several running minima and maxima, so that the loop vectorizes.
ValueRange range_of_values(std::span<const float> values) {
  constexpr std::size_t kLanes = 64;
  std::vector lows(kLanes, std::numeric_limits<float>::infinity());
  std::vector highs(kLanes, -lows.front());
  for (std::size_t first = 0; first < values.size(); first += kLanes) {
    for (std::size_t k = 0; k < std::min(kLanes, values.size() - first); ++k) {
      const float value = values[first + k];
      lows[k] = value < lows[k] ? value : lows[k];
      highs[k] = value > highs[k] ? value : highs[k];
    }
  }
  return {std::ranges::min(lows), std::ranges::max(highs)};
}

double seconds_between(Clock::time_point begin, Clock::time_point end) {
  return std::chrono::duration<double>(end - begin).count();
}

}  // namespace

Training::Training(TrainingRun& run, TrainingStrategy& way)
    : run_(run), strategy_(&way), measures_(run), stop_metrics_(stop_metrics(run.options)) {}

/// The buffer holds doubles. It starts with the sum of the values in each chunk of the home side, from which explicit
/// objectives get their mean. Each worker's minimum and maximum value follow.
Exchange Training::prepare_data_stats() {
  const TableShards& home = *run_.home().shards;
  const CompressedRows& entries = run_.home().entries;
  const std::size_t chunks = chunk_count(home.rows);
  facts_.assign((chunks + 2 * std::size_t{run_.sharding.ranks}) * sizeof(double), std::byte{0});
  Exchange exchange{facts_, {}};
  for (std::size_t b = 0; b < home.blocks.size(); ++b) {
    const RowRange rows = home.blocks[b];
    const RowIndex size = chunk_rows(home.rows);
    const std::size_t first = rows.begin / size;
    const std::size_t count = (rows.size() + size - 1) / size;
    exchange.blocks.push_back({home.owners[b], first * sizeof(double), count * sizeof(double)});
    if (home.owners[b] != run_.sharding.rank || run_.objective.is_implicit()) continue;
    for (std::size_t c = first; c < first + count; ++c) {
      const RowRange chunk = run_.home().numbers.local(chunk_range(home.rows, static_cast<RowIndex>(c)));
      put_double(facts_, c * sizeof(double), value_sum(entries, chunk));
    }
  }
  for (Rank r = 0; r < run_.sharding.ranks; ++r) {
    exchange.blocks.push_back({r, (chunks + 2 * std::size_t{r}) * sizeof(double), 2 * sizeof(double)});
  }
  const auto [low, high] = range_of_values(entries.values);
  const std::size_t mine = (chunks + 2 * std::size_t{run_.sharding.rank}) * sizeof(double);
  put_double(facts_, mine, low);
  put_double(facts_, mine + sizeof(double), high);
  return exchange;
}

void Training::apply_data_stats() {
  const std::size_t chunks = chunk_count(run_.home().shards->rows);
  double mean = run_.objective.mean;
  if (!run_.objective.is_implicit() && run_.data.entries() > 0) {
    const double sum = run_.options.center ? tree_sum(doubles_at(facts_, 0, chunks)) : 0.0;
    mean = sum / static_cast<double>(run_.data.entries());
  }
  apply_data_stats(mean, run_.data.has_values() ? exchanged_value_range(chunks) : ValueRange{});
}

void Training::apply_data_stats(double mean, ValueRange values) {
  run_.objective.mean = mean;
  values_ = values;
  if (run_.data.has_values() && run_.options.clip_to_range) {
    run_.low = values_.low;
    run_.high = values_.high;
  }
  has_facts_ = true;
  require_meaning(run_.objective, values_);
  highest_loss_ = highest_loss(run_.objective, values_, run_.data.entries());
}

/// Returns the overall range from the workers' minima and maxima, which follow the `chunks` sums in `facts_`.
ValueRange Training::exchanged_value_range(std::size_t chunks) const {
  double low = std::numeric_limits<double>::infinity();
  double high = -low;
  for (Rank r = 0; r < run_.sharding.ranks; ++r) {
    const std::vector<double> range = doubles_at(facts_, (chunks + 2 * std::size_t{r}) * sizeof(double), 2);
    low = std::min(low, range[0]);
    high = std::max(high, range[1]);
  }
  return {static_cast<float>(low), static_cast<float>(high)};
}

void Training::begin_sweep(std::uint32_t epoch, Side side) {
  if (side == Side::kItems) begin_iteration(epoch);
  open_sweep(epoch, side);
}

void Training::begin_relaxed_sweep(std::uint32_t epoch, Side side, bool begins_iteration, bool is_last) {
  run_.options.epochs = is_last ? epoch : max_epochs_;
  if (is_last) run_.swept_loss = {};
  if (begins_iteration) begin_iteration(epoch);
  open_sweep(epoch, side);
}

void Training::make_iteration_last(Side side) {
  if (std::exchange(run_.options.epochs, run_.epoch) == run_.epoch) return;
  run_.swept_loss = {};
  run_.momentum = run_.options.accelerate ? run_.solver()->scheduled_momentum(run_.epoch, side) : 0.0;
}

void Training::begin_iteration(std::uint32_t epoch) {
  if (!run_.sharding.is_relaxed || epoch != run_.epoch) epoch_begin_ = Clock::now();
  if (is_state_deferred_ && start_) publish_deferred_state();
  if (run_.device != nullptr && (is_distributed() || is_state_deferred_)) start_.emplace(run_);
  is_epoch_complete_ = false;
  has_backend_kept_ = false;
  have_steps_ended_ = false;
  run_.momentum = epoch < run_.options.epochs && !course_.loss_rose ? run_.options.momentum : 0.0;
}

void Training::open_sweep(std::uint32_t epoch, Side side) {
  run_.epoch = epoch;
  if (run_.options.accelerate) run_.momentum = run_.solver()->scheduled_momentum(epoch, side);
  const Side changed = run_.options.traits().solves_rows ? side : run_.sharding.home;
  if ((changed == run_.sharding.home || run_.has_mirrors()) && !has_kept_copy(changed))
    std::ranges::fill(run_.table(changed).kept_clocks, kNoClock);
  strategy_->begin_sweep(side);
}

MeasurePlan Training::epoch_measure_plan(std::uint32_t epoch) const {
  const TrainOptions& options = run_.options;
  const ShardedOptions& sharding = run_.sharding;
  const bool is_evaluated = is_evaluated_epoch(options, epoch);
  MeasurePlan plan = plan_measures(options, is_evaluated, run_.test.own != nullptr, run_.validation.own != nullptr);
  plan.has_digests = sharding.ranks > 1 && sharding.digest_every > 0 &&
                     (epoch % sharding.digest_every == 0 || epoch == options.epochs);
  if (is_evaluated && epoch != options.epochs) plan.test_one_in = sampled_one_in(run_.options, run_.test.whole);
  return plan;
}

void Training::end_steps() {
  if (std::exchange(have_steps_ended_, true)) return;
  strategy_->end_epoch();
  if (is_state_deferred_) publish_deferred_state();
  if (run_.device != nullptr) run_.end_on_device();
  if (!run_.is_in_place() || run_.sharding.ranks == 1) confirm_steps();
}

bool Training::is_measured_together(std::uint32_t epoch) const {
  return stops_early() || is_evaluated_epoch(run_.options, epoch);
}

void Training::set_last_epoch(std::uint32_t epoch, bool is_last) {
  is_closed_ = is_last;
  run_.options.epochs = is_last ? epoch : max_epochs_;
}

void Training::measure_loss(std::uint32_t epoch) {
  measure(epoch, plan_measures(run_.options, false, false, false), false, {}, false);
}

void Training::conclude_tallied_epoch(std::uint32_t epoch, bool has_loss) {
  set_last_epoch(epoch, false);
  if (!has_loss) measure(epoch, {}, false, {}, false);
  record_.epoch = epoch;
  (void)conclude_epoch(epoch);
  epoch_begin_ = Clock::now();
}

void Training::measure(std::uint32_t epoch, bool stop, bool adjourn, bool is_trained) {
  end_steps();
  MeasurePlan plan = epoch_measure_plan(epoch);
  plan.has_loss = plan.has_loss && is_trained;
  const StateWish wish = taker_ != nullptr && is_trained ? taker_->wish(epoch) : StateWish{};
  measure(epoch, std::move(plan), stop && is_trained, wish, adjourn);
}

void Training::measure(std::uint32_t epoch, MeasurePlan plan, bool stop, StateWish wish, bool adjourn) {
  end_steps();
  have_steps_ended_ = false;
  measure_begin_ = Clock::now();
  run_.objective = run_.solver()->objective_of_epoch(epoch);
  record_ = {};
  record_.epoch = epoch;
  record_.seconds = seconds_between(epoch_begin_, measure_begin_);
  record_.ranked_one_in = plan.test_one_in;
  if (plan.has_digests) strategy_->compare_mirrors(epoch);
  measures_.measure(*strategy_, std::move(plan), stop, wish, adjourn);
  measure_end_ = Clock::now();
}

bool Training::conclude_epoch(std::uint32_t epoch) {
  const TrainOptions& options = run_.options;
  measures_.compare_digests(epoch);
  for (const Side side : {Side::kUsers, Side::kItems}) {  // A worker may have skipped rows, or whole epochs.
    TrainedTable& mine = run_.table(side);
    if (!run_.sharding.is_relaxed) continue;
    for (const RowRange rows : run_.is_apart(side) ? mine.own : std::vector{mine.all_rows()}) mine.stamp(rows, epoch);
  }
  if (!measures_.is_finite()) throw diverged_error(options, values_, epoch);
  record_.loss = measures_.loss();
  if (record_.loss && !std::isfinite(*record_.loss)) throw diverged_error(options, values_, epoch);
  course_.loss_rose = record_.loss && course_.last_loss && *record_.loss > *course_.last_loss;
  // With early stopping, a high loss is not an error, because the best epoch so far remains available as the result.
  const bool may_recover = stops_early() || (!course_.loss_rose && epoch < options.epochs);
  if (record_.loss.value_or(0.0) > highest_loss_ && !may_recover) throw diverged_error(options, values_, epoch);
  if (record_.loss) course_.last_loss = record_.loss;
  std::optional<MetricValues> test = measures_.test();
  std::optional<MetricValues> validation = measures_.validation();
  if (test) {
    MetricValues shown = *test;
    drop_empty_rankings(shown);
    record_.test = std::move(shown.values);
    record_.ranked_one_in = std::max(record_.ranked_one_in, test->ranked_one_in);
  }
  if (validation) record_.validation = validation->values;
  // Without metrics, a worker waits for the others' sums mostly because they are still training.
  const double waited = test || validation ? 0.0 : seconds_between(measure_end_, Clock::now());

  const double score = stops_early() ? validation->at(stop_metrics_.front().name) : 0.0;
  if (is_best(score)) keep_as_best(epoch, score, std::move(test), std::move(validation));
  start_.reset();
  const bool is_last = epoch == options.epochs;
  was_stopped_ = !is_last && measures_.does_anyone_stop();
  course_.epoch = epoch;
  stopped_early_ = should_stop_early();
  if (was_stopped_ || is_closed_) phase_ = Phase::kOver;

  record_.seconds += waited;
  record_.eval_seconds = seconds_between(measure_begin_, Clock::now()) - waited;
  if (options.momentum > 0.0 || (options.tolerance > 0.0 && !is_evaluated_epoch(options, epoch))) {
    // The algorithm itself needs the loss, so computing it counts as training time.
    record_.seconds += measures_.loss_seconds();
    record_.eval_seconds -= measures_.loss_seconds();
  }
  course_.epochs.push_back(record_);
  update_epoch_limit(run_.sharding.is_relaxed);
  if (options.epochs < max_epochs_) record_.last_epoch = options.epochs;
  is_state_deferred_ = measures_.is_state_wanted() && can_defer_checkpoint();
  if (!is_state_deferred_ && (was_stopped_ || measures_.is_state_wanted())) publish_state();
  return !was_stopped_ && !stopped_early_ && !has_converged();
}

void Training::update_epoch_limit(bool goes_on) {
  if (is_closed_) return;
  const std::optional<std::uint32_t> converged = converged_epoch(course_.epochs, run_.options.tolerance);
  run_.options.epochs =
      converged ? std::min(max_epochs_, std::max(*converged + 1, course_.epoch + (goes_on ? 1 : 0))) : max_epochs_;
}

bool Training::should_stop_early() const {
  return course_.epoch < run_.options.epochs && stops_early() &&
         epochs_without_gain(course_.epochs, kept_.epoch, course_.epoch) >= run_.options.stop_after;
}

/// Passes the state to the `StateTaker` for a checkpoint. A single process may also call this in the middle of the next
/// epoch, provided that the host's matrices are still unchanged. An SGD epoch is a single step, so it is never
/// interrupted.
void Training::publish_state() {
  is_state_deferred_ = false;
  const auto view = [this](Side side) {
    RowStore& store = run_.table(side).store;
    return TableView{kept_.epoch == course_.epoch && has_kept_copy(side) ? &kept_.factors(side) : &store.factors(),
                     store.rates()};
  };
  if (taker_ != nullptr) publish_tables({view(Side::kUsers), view(Side::kItems)});
}

bool Training::can_defer_checkpoint() const {
  // Deferring is not possible if each worker has the current factors of only its own rows, because these are gathered
  // right after `conclude_epoch`. It is not needed with early stopping, which has already copied the matrices.
  if (run_.device == nullptr || taker_ == nullptr || run_.is_apart(run_.sharding.home) || stops_early()) return false;
  return next_epoch() <= max_epochs_ && !is_pause_requested() && (is_distributed() || EpochStartCopy::fits(run_));
}

void Training::publish_deferred_state() {
  is_state_deferred_ = false;
  if (!start_) return;
  TableState users = start_->read(Side::kUsers);
  TableState items = start_->read(Side::kItems);
  publish_tables({TableView{&users.factors, users.rates}, TableView{&items.factors, items.rates}});
}

void Training::publish_tables(std::array<TableView, 2> tables) {
  course_.best_epoch = kept_.epoch;
  course_.best_score = kept_.score;
  course_.is_unsettled = needs_final_user_sweep();
  StateView view{course_, {}, {run_.is_apart(Side::kUsers), run_.is_apart(Side::kItems)}};
  FactorTable none;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const TableView& table = tables[static_cast<std::size_t>(side)];
    append_arrays(side, *table.factors, table.rates, kept_.epoch == course_.epoch ? none : kept_.factors(side),
                  view.arrays);
  }
  taker_->take(view);
}

void Training::set_checkpointing(Continuity continuity) {
  taker_ = continuity.taker;
  if (continuity.from) resume(*std::move(continuity.from));
}

/// Resumes from `state`. If its best epoch becomes the result, the metrics of that epoch are recomputed.
void Training::resume(TrainingState state) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    mine.store.assign(std::move(state.of(side).factors), state.of(side).rates);
    mine.store.upload();
    mine.stamp(mine.all_rows(), state.course.epoch);
    mine.kept_clocks = mine.clocks_of(state.of(side).best, state.course.best_epoch);
  }
  course_ = std::move(state.course);
  update_epoch_limit();
  if (course_.best_epoch == course_.epoch) {
    keep_as_best(course_.epoch, course_.best_score, std::nullopt, std::nullopt);
  } else {
    kept_.epoch = course_.best_epoch;
    kept_.score = course_.best_score;
    kept_.is_copied = true;
    kept_.downloads = {};
    kept_.users = std::move(state.users.best);
    kept_.items = std::move(state.items.best);
  }
  // Whether the users need a final sweep comes from the checkpoint, not from the options, because the saved epoch may
  // have become the last one since.
  kept_.is_mixed = course_.is_unsettled;
  stopped_early_ = should_stop_early();
}

bool Training::is_best(double score) const {
  if (!stops_early() || kept_.epoch == 0) return true;
  return stop_metrics_.front().higher_is_better() ? score > kept_.score : score < kept_.score;
}

void Training::keep_as_best(std::uint32_t epoch, double score, std::optional<MetricValues> test,
                            std::optional<MetricValues> validation) {
  kept_.epoch = epoch;
  kept_.score = score;
  kept_.is_mixed = run_.sharding.is_relaxed && !is_closed_ && run_.options.traits().solves_rows;
  kept_.is_sampled = record_.ranked_one_in > (test ? test->ranked_one_in : 1);
  kept_.test = std::move(test);
  kept_.validation = std::move(validation);
  // Keep the validation metrics only if they are exactly the requested ones. They can differ because the early stopping
  // metric may have been computed instead of them or in addition to them.
  if (kept_.validation && !std::ranges::equal(kept_.validation->values, run_.options.metrics, {},
                                              &std::pair<std::string, double>::first, &Metric::name)) {
    kept_.validation.reset();
  }
  has_backend_kept_ = true;
  kept_.is_copied = false;
  for (TrainedTable* table : {&run_.users, &run_.items}) table->kept_clocks = table->clocks;
  // A distributed worker copies the factors to recover from the loss of another worker during the next epoch, which
  // overwrites the host's matrices. A GPU uses `EpochStartCopy` instead.
  const bool goes_on = epoch < run_.options.epochs;
  if (stops_early() || (is_distributed() && goes_on && run_.device == nullptr)) copy_kept_factors();
  run_.kept_mirrors = {};  // Its memory is freed first.
  run_.kept_mirrors = strategy_->copy_mirrors(stops_early() || run_.device != nullptr);
  run_.kept_mirrors.epoch = epoch;
}

void Training::copy_kept_factors() {
  kept_.downloads = {};
  kept_.is_copied = true;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (!can_copy_kept(side)) continue;
    const RowStore& store = run_.table(side).store;
    if (auto download = store.copy_on_device()) {
      kept_.factors(side) = {};
      kept_.downloads[static_cast<std::size_t>(side)] = std::move(download);
    } else {
      store.copy_to(kept_.factors(side));
    }
  }
}

void Training::stop_within_epoch() {
  if (kept_.epoch == 0) {
    throw Error(ErrorCode::kCancelled, "stopped before the first epoch finished; nothing was saved");
  }
  was_stopped_ = true;
  publish_state();
}

MeasurePlan Training::result_measure_plan() const {
  MeasurePlan plan;
  // After a stop request, only a sample of the users is ranked, to finish sooner.
  if (was_stopped_) plan.test_one_in = sampled_one_in(run_.options, run_.test.whole);
  const bool has_test = kept_.test && (!kept_.is_sampled || was_stopped_);
  if (run_.test.own != nullptr && !has_test) plan.test = run_.options.metrics;
  if (run_.validation.own != nullptr && !kept_.validation) plan.validation = run_.options.metrics;
  return plan;
}

void Training::restore_kept_factors() {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (has_kept_copy(side)) run_.table(side).store.assign(std::move(kept_.factors(side)));
    run_.table(side).known_gram.clear();
    kept_.factors(side) = {};
  }
  kept_.is_copied = false;
}

/// Returns true if the users of the result must be solved once more. Before the last epoch, momentum may have moved
/// them past their solutions, but a result must hold actual solutions.
bool Training::needs_final_user_sweep() const {
  return kept_.is_mixed || (run_.options.momentum > 0.0 && kept_.epoch < run_.options.epochs) ||
         run_.solver()->scheduled_momentum(kept_.epoch, Side::kUsers) > 0.0;
}

bool Training::restore_best_epoch(const std::function<void()>& before_solving) {
  restore_kept_factors();
  const bool is_unsettled = needs_final_user_sweep();
  for (TrainedTable* table : {&run_.users, &run_.items}) table->stamp(table->all_rows(), kNoClock);
  if (is_unsettled) {
    before_solving();
    kept_.test.reset();
    kept_.validation.reset();
  }
  const MeasurePlan lacking = result_measure_plan();
  const bool needs_backend = is_unsettled || !lacking.test.empty() || !lacking.validation.empty();
  if (needs_backend && !has_backend_kept_) {
    run_.users.store.upload();
    run_.items.store.upload();
    strategy_->forget_mirrors();
  }
  run_.epoch = run_.options.epochs;
  if (is_unsettled) strategy_->solve_final_users();
  return is_unsettled;
}

void Training::evaluate_result() {
  measures_.measure(*strategy_, result_measure_plan(), false);
}

void Training::require_no_collapse(const data::Team& team) const {
  const Collapse collapse = run_.solver()->detect_collapse(run_.items.store.factors(), team);
  if (collapse.degree != Collapse::Degree::kComplete) return;
  const std::string message = fmt::format("training diverged into a collapse: {}", collapse.advice);
  throw Error(ErrorCode::kBadInput, message, fmt::format("epoch {}", kept_.epoch)).because(ErrorReason::kDiverged);
}

void Training::apply_result_metrics(const data::Team& team) {
  if (!measures_.is_finite()) throw diverged_error(run_.options, values_, kept_.epoch);
  require_no_collapse(team);
  if (auto test = measures_.test()) kept_.test = std::move(test);
  if (auto validation = measures_.validation()) kept_.validation = std::move(validation);
}

TrainResult Training::finish() {
  TrainResult result;
  result.mean = run_.objective.mean;
  result.lowest_value = values_.low;
  result.highest_value = values_.high;
  const auto kept = std::ranges::find(course_.epochs, kept_.epoch, &EpochRecord::epoch);
  if (kept != course_.epochs.end()) result.final_loss = kept->loss;
  result.epochs = std::move(course_.epochs);
  result.kept_epoch = kept_.epoch;
  result.was_stopped = was_stopped_;
  result.stopped_early = stopped_early_;
  result.converged = has_converged();
  result.final_test = std::move(kept_.test);
  result.final_validation = std::move(kept_.validation);
  result.users = std::move(run_.users.store.factors());
  result.items = std::move(run_.items.store.factors());
  return result;
}

}  // namespace concerto
