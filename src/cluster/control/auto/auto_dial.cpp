// The rules for choosing the consistency level automatically (see auto_dial.hpp).
#include "cluster/control/auto/auto_dial.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "cluster/control/auto/auto_dial_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// Predicted gains below this fraction of the time are within the error of the cost model.
constexpr double kGainMargin = 0.1;
/// The cost of changing to a weaker level, in sweeps, on top of the message delay.
constexpr double kPriceOfLoosening = 0.2;
constexpr double kPriceOfTightening = 0.5;
/// The minimum number of sweeps between changes. Changes to a weaker level are exempt, as are changes to strong after a
/// divergence or for the last sweeps.
constexpr double kMinSweepsBetweenChanges = 2.0;
/// The number of changes after which `kMinSweepsBetweenChanges` doubles with each further change.
constexpr double kFreeChanges = 3.0;
constexpr double kSecondsToForgetAChange = 1200.0;
constexpr double kMaxReportAgeSeconds = 5.0;
constexpr double kSweepsToApplyChange = 2.0;
/// The time that running the last sweeps at level strong may add, as a fraction of the time so far.
constexpr double kStrongFinishBudget = 0.25;
constexpr double kNotableDrift = 0.02;
constexpr double kNotableRise = 0.05;  ///< The relative increase of the loss that indicates divergence.
constexpr double kNotableFall = 1e-4;
constexpr double kEpochsWorthATrial = 10.0;
constexpr double kEpochsOfLargeDeltas = 4.0;
constexpr double kSweepsOfATrial = 8.0;
constexpr double kGainOfATrial = 0.03;
/// For steps shorter than this, the overhead of messages and thread switches matters.
constexpr double kShortStepSeconds = 0.0005;
constexpr std::uint32_t kFewestSteps = 4;

constexpr TableLevel kStrongLevel{Level::kStrong, 0};
constexpr TableLevel kEventualLevel{Level::kEventual, 0};

const char* factor_matrix_name(std::size_t table) {
  return side_name(static_cast<Side>(table));
}

std::string format_short_duration(double seconds) {
  return seconds < 0.9995 ? fmt::format("{:.3g} ms", seconds * 1000.0) : fmt::format("{:.1f} s", seconds);
}

void add_reason(DialWish& wish, const std::string& reason) {
  wish.reason += (wish.reason.empty() ? "" : "; ") + reason;
}

double delay_in_sweeps(const RunConditions& run) {
  return run.mean.delay / run.mean.sweep_seconds();
}

/// Returns the tolerated delay of a matrix's replicas, in sweeps. Stale replicas do less harm if they have hardly
/// drifted.
std::uint32_t tolerated_lag(const RunConditions& run, std::size_t table) {
  return run.mean.drift[table] > kNotableDrift ? 4 : 8;
}

/// Returns true if SGD can tolerate longer steps. Longer steps of different workers overlap more often. If the large
/// deltas of the first epochs overlap, they overshoot and the final error is higher. Also, a change would make a worker
/// that is far behind skip ahead to a lower learning rate.
bool tolerates_longer_steps(const RunConditions& run, const AutoMoment& now) {
  return now.progress >= kEpochsOfLargeDeltas && run.mean.lag < 1.0;
}

/// Describes why workers wait.
std::string describe_bottleneck(const RunConditions& run) {
  const double sweep = run.mean.sweep_seconds();
  const double others = (sweep * run.ranks - run.slowest) / (run.ranks - 1);
  if (run.slowest - sweep > std::max(run.mean.delay, kGainMargin * sweep)) {
    return fmt::format("rank {} takes {} per sweep and the other workers take {}", run.slowest_rank,
                       format_short_duration(run.slowest), format_short_duration(others));
  }
  return fmt::format("per sweep, a worker computes for {}, waits for {} and sends {:.2f} MB with a delay of {}",
                     format_short_duration(sweep), format_short_duration(run.mean.waiting[0] + run.mean.waiting[1]),
                     run.mean.bytes / 1e6, format_short_duration(run.mean.delay));
}

std::string describe_gain(double expected, double now) {
  return fmt::format("one epoch of progress should take {} instead of {}", format_short_duration(expected),
                     format_short_duration(now));
}

}  // namespace

// ---- Events ----

void AutoDial::set_members(const std::vector<Rank>& ranks) {
  figures_.clear();
  if (!planted(AutoDialBug::kWaitsForLostWorkers)) heard_at_.clear();
  for (const Rank rank : ranks) heard_at_[rank] = std::numeric_limits<double>::lowest();
  // End the trial of fewer steps, because workers now have different blocks, so their times are not comparable.
  trial_.reset();
  loss_.reset();  // Losing blocks may raise the training loss.
  rises_ = 0;
}

void AutoDial::heard(Rank rank, const RankFigures& figures, double seconds) {
  if (!heard_at_.contains(rank)) return;
  heard_at_[rank] = seconds;
  figures_[rank] = figures;
}

void AutoDial::follow(const DialChange& change) {
  has_tried_steps_ |= change.wish.setting.steps != setting_.steps;
  setting_ = change.wish.setting;
  first_sweep_ = change.sweep;
  recent_changes_ = recent_changes(change.seconds) + (change.wish.request.empty() ? 1.0 : 0.0);
  changed_at_ = change.seconds;
  saved_by_eventual_ = saved_by_strong_ = stale_for_ = 0.0;
  weighed_at_.reset();
}

std::optional<DialWish> AutoDial::decide(const AutoMoment& now) {
  const double elapsed = now.seconds - std::exchange(weighed_at_, now.seconds).value_or(now.seconds);
  watch_loss(now);
  // Make no change while a worker is silent, because all others would have to wait for it.
  const auto is_silent = [&](const auto& member) { return member.second < now.seconds - kMaxReportAgeSeconds; };
  RunConditions run = conditions_of(figures_, first_sweep_);
  if (run.ranks < 2 || options_.always_takes_turns || std::ranges::any_of(heard_at_, is_silent)) return std::nullopt;
  if (level().level != Level::kStrong) damped_ = run.mean.damped;
  run.mean.damped = damped_;
  run.stale_epochs = options_.stale_epochs;
  weigh(run, std::min(elapsed, run.slowest));

  const double left = options_.epochs - now.progress;
  if (left <= last_sweeps() + kSweepsToApplyChange) return finish_strong(run, now);
  DialWish wish = choose_level(run, now).value_or(DialWish{setting_, DialCause::kAuto, ""});
  // The number of steps may change early if the level changes too, because that costs nothing extra.
  if (options_.may_change_steps && (wish.setting != setting_ || has_rested(run, now.seconds))) {
    if (has_tried_steps_) {
      judge_trial(run, wish);
    } else if (left >= kEpochsWorthATrial && (!options_.is_adding || tolerates_longer_steps(run, now))) {
      try_fewer_steps(run, wish);
    }
  }
  if (wish.setting == setting_) return std::nullopt;
  return wish;
}

// ---- Evidence and hysteresis ----

void AutoDial::watch_loss(const AutoMoment& now) {
  if (!now.loss || now.loss == loss_) return;
  const double loss = *now.loss;
  has_converged_ = loss_ && std::abs(*loss_ - loss) < kNotableFall * std::abs(loss);
  rises_ = loss_ && loss > *loss_ ? rises_ + 1 : 0;
  if (rises_ == 0) least_loss_ = loss;
  loss_ = loss;
  const bool diverges = rises_ >= 2 && loss - least_loss_ > kNotableRise * std::abs(least_loss_);
  // After a divergence, stay at level strong until the number of epochs done has doubled, so that this happens only a
  // few times.
  if (diverges) strong_until_ = 2.0 * now.progress + kSweepsToApplyChange;
}

void AutoDial::weigh(const RunConditions& run, double elapsed) {
  const double cost = observed_cost(run, level(), options_.is_adding);
  const double margin = planted(AutoDialBug::kNoMargin) ? 0.0 : kGainMargin;
  // Cap the accumulated savings, so that old measurements alone do not trigger a change as soon as the minimum interval
  // between changes has passed.
  const double most = 2.0 * (run.slowest + run.mean.delay);
  const auto add = [&](double& sum, double rate) { sum = std::clamp(sum + rate * elapsed, 0.0, most); };
  add(saved_by_eventual_, 1.0 - predicted_cost(run, kEventualLevel, options_.is_adding) / cost - margin);
  add(saved_by_strong_, 1.0 - predicted_cost(run, kStrongLevel, options_.is_adding) / cost - margin);
  add(stale_for_, bound_stale_tables(run) ? 1.0 : -1.0);
}

double AutoDial::recent_changes(double seconds) const {
  return std::max(0.0, recent_changes_ - std::max(0.0, seconds - changed_at_) / kSecondsToForgetAChange);
}

bool AutoDial::has_rested(const RunConditions& run, double seconds) const {
  const double doublings = std::max(0.0, recent_changes(seconds) - kFreeChanges);
  return run.mean.sweeps >= kMinSweepsBetweenChanges * std::exp2(doublings) || planted(AutoDialBug::kNoMinInterval);
}

// ---- Settings ----

bool AutoDial::is_read(std::size_t table) const {
  return !options_.is_adding || static_cast<Side>(table) == Side::kItems;
}

TableLevel AutoDial::level() const {
  TableLevel strictest = kEventualLevel;
  for (std::size_t t = 0; t < 2; ++t) {
    const TableLevel& its = setting_.levels[t];
    const bool is_stricter = std::pair(its.level, its.max_lag) < std::pair(strictest.level, strictest.max_lag);
    if (is_stricter && (is_read(t) || its.level == Level::kStrong)) strictest = its;
  }
  return strictest;
}

std::uint32_t AutoDial::last_sweeps() const {
  return std::clamp(options_.epochs / 20, 1U, 5U);
}

DialWish AutoDial::wish_for(Level level, std::string reason) const {
  DialWish wish{setting_, DialCause::kAuto, std::move(reason)};
  for (std::size_t t = 0; t < 2; ++t) wish.setting.levels[t] = {level, options_.start.levels[t].max_lag};
  return wish;
}

/// Sets the level of one matrix. If steps never read the other matrix, it gets the same level, so that the setting has
/// a single name.
void AutoDial::set_level(DialSetting& setting, std::size_t table, const TableLevel& level) const {
  setting.levels[table] = level;
  if (!is_read(1 - table)) setting.levels[1 - table] = level;
}

// ---- Levels ----

std::optional<DialWish> AutoDial::finish_strong(const RunConditions& run, const AutoMoment& now) const {
  const double left = options_.epochs - now.progress;
  const double cost = (last_sweeps() + kSweepsToApplyChange) *
                      (predicted_cost(run, kStrongLevel, options_.is_adding) - run.mean.sweep_seconds());
  const bool buys_quality = run.mean.lag > 1.0 && !has_converged_;
  if (level().level == Level::kStrong || !buys_quality || left < 1.0 || cost > kStrongFinishBudget * now.seconds)
    return std::nullopt;
  return wish_for(Level::kStrong, fmt::format("{:.1f} epochs remain and the mean staleness is {:.1f} sweeps, so the "
                                              "last sweeps run synchronously to align the user and item factors",
                                              left, run.mean.lag));
}

std::optional<DialWish> AutoDial::choose_level(const RunConditions& run, const AutoMoment& now) const {
  const bool is_strong = level().level == Level::kStrong;
  if (now.progress < strong_until_ && (is_strong || rises_ > 0)) {
    if (is_strong) return std::nullopt;
    return wish_for(Level::kStrong, fmt::format("the loss rose from {:.5g} to {:.5g}", least_loss_, *loss_));
  }
  const double sweep = run.mean.sweep_seconds();
  const double cost = observed_cost(run, level(), options_.is_adding);
  const double strong = predicted_cost(run, kStrongLevel, options_.is_adding);
  if (has_rested(run, now.seconds)) {
    if (stale_for_ >= sweep) {
      if (auto wish = bound_stale_tables(run)) return wish;
    }
    const bool is_cheapest = strong < predicted_cost(run, kEventualLevel, options_.is_adding);
    if (!is_strong && is_cheapest && saved_by_strong_ >= kPriceOfTightening * sweep + run.mean.delay) {
      if (options_.stale_epochs > 1.0)
        return wish_for(Level::kStrong,
                        "the solver needs fewer epochs without staleness, so " + describe_gain(strong, cost));
      return wish_for(Level::kStrong, fmt::format("{:.0f} % of the item updates are lost to concurrent writes, so {}",
                                                  100.0 * run.mean.damped, describe_gain(strong, cost)));
    }
  }
  if (saved_by_eventual_ >= kPriceOfLoosening * sweep + run.mean.delay) return loosen(run);
  return has_rested(run, now.seconds) ? widen_lag(run) : std::nullopt;
}

std::optional<DialWish> AutoDial::bound_stale_tables(const RunConditions& run) const {
  DialWish wish{setting_, DialCause::kAuto, ""};
  for (std::size_t t = 0; t < 2; ++t) {
    const std::uint32_t tolerated = tolerated_lag(run, t);
    if (!is_read(t) || setting_.levels[t].level != Level::kEventual || delay_in_sweeps(run) <= tolerated) continue;
    set_level(wish.setting, t, {Level::kBounded, tolerated / 2});
    add_reason(
        wish, fmt::format("replicas of {} have drifted by {:.1f} %", factor_matrix_name(t), 100.0 * run.mean.drift[t]));
  }
  if (wish.setting == setting_) return std::nullopt;
  add_reason(wish, fmt::format("the delay is {} ({:.1f} sweeps), so epochs would be wasted on stale replicas",
                               format_short_duration(run.mean.delay), delay_in_sweeps(run)));
  return wish;
}

/// Returns a change to level eventual if that is faster. If the message delay is so long that a matrix would soon need
/// a staleness bound again, only a change from strong to bounded is considered.
std::optional<DialWish> AutoDial::loosen(const RunConditions& run) const {
  const double cost = observed_cost(run, level(), options_.is_adding);
  const bool is_timely = delay_in_sweeps(run) <= 0.75 * std::min(tolerated_lag(run, 0), tolerated_lag(run, 1));
  if (!is_timely && level().level != Level::kStrong) return std::nullopt;
  DialWish wish = wish_for(is_timely ? Level::kEventual : Level::kBounded, describe_bottleneck(run));
  const double expected = predicted_cost(run, wish.setting.levels.back(), options_.is_adding);
  if (expected >= cost) return std::nullopt;
  wish.reason += ", so " + describe_gain(expected, cost);
  return wish;
}

std::optional<DialWish> AutoDial::widen_lag(const RunConditions& run) const {
  DialWish wish{setting_, DialCause::kAuto, ""};
  for (std::size_t t = 0; t < 2; ++t) {
    const TableLevel& its = setting_.levels[t];
    // The staleness bound must cover an update's round trip to its owner, plus one sweep in case it just misses a step.
    const double needed = std::ceil(2.0 * delay_in_sweeps(run)) + 1.0;
    const bool waits = run.mean.waiting[t] > 2.0 * kGainMargin * run.mean.sweep_seconds();
    const bool helps = needed > its.max_lag && needed <= tolerated_lag(run, t);
    if (its.level != Level::kBounded || !waits || !helps) continue;
    set_level(wish.setting, t, {Level::kBounded, static_cast<std::uint32_t>(needed)});
    add_reason(wish,
               fmt::format("each sweep waits {} for {}, which arrive with a delay of {:.1f} sweeps",
                           format_short_duration(run.mean.waiting[t]), factor_matrix_name(t), delay_in_sweeps(run)));
  }
  if (wish.setting == setting_) return std::nullopt;
  return wish;
}

// ---- Steps ----

void AutoDial::try_fewer_steps(const RunConditions& run, DialWish& wish) {
  // A step's output should fit the send window, so that it is transferred during the next step. With SGD, each worker
  // also needs item blocks that no other worker is updating.
  const double windows = std::ceil(run.mean.bytes / (run.ranks - 1) / options_.window_bytes);
  const double fewest = std::max<double>(windows, std::max(kFewestSteps, options_.is_adding ? 2 * run.ranks : 0));
  for (std::size_t t = 0; t < 2; ++t) {
    const std::uint32_t steps = setting_.steps[t];
    if (run.fastest[t] == 0.0 || steps < 2.0 * fewest) continue;
    if (!options_.has_step_overhead && run.fastest[t] / steps > kShortStepSeconds) continue;
    // If the network is the bottleneck, short steps hide its delay.
    if (!options_.is_adding && run.mean.delay > run.fastest[t] / fewest) continue;
    wish.setting.steps[t] = static_cast<std::uint32_t>(fewest);
    trial_ = Trial{setting_.steps, run.fastest};
    add_reason(wish, fmt::format("using {} steps for {} instead of {} steps of {} each should reduce overhead",
                                 wish.setting.steps[t], factor_matrix_name(t), steps,
                                 format_short_duration(run.fastest[t] / steps)));
  }
}

void AutoDial::judge_trial(const RunConditions& run, DialWish& wish) {
  if (!trial_ || run.mean.sweeps < kMinSweepsBetweenChanges) return;
  for (std::size_t t = 0; t < 2; ++t) {
    const bool has_paid = run.fastest[t] < (1.0 - kGainOfATrial) * trial_->seconds_before[t];
    if (has_paid) trial_->steps_before[t] = setting_.steps[t];
    // Undo the trial only after several sweeps. Other load on the machine can slow steps down, so one slow sweep proves
    // nothing.
    if (run.mean.sweeps < kSweepsOfATrial || setting_.steps[t] == trial_->steps_before[t]) continue;
    wish.setting.steps[t] = trial_->steps_before[t];
    add_reason(wish, fmt::format("using {} steps for {} did not help: they take {}, while {} steps took {}",
                                 setting_.steps[t], factor_matrix_name(t), format_short_duration(run.fastest[t]),
                                 trial_->steps_before[t], format_short_duration(trial_->seconds_before[t])));
  }
  if (trial_->steps_before == setting_.steps) trial_.reset();
}

}  // namespace concerto
