// See aging.hpp.
#include "recommend/update/aging.hpp"

#include <algorithm>
#include <cmath>
#include <ctime>
#include <limits>
#include <set>

#include <fmt/format.h>

#include "data/times/timeline.hpp"
#include "load/provenance.hpp"
#include "model/adjustments.hpp"
#include "recommend/histories.hpp"

namespace concerto {

namespace {

/// Limits how many interactions of an update may be treated as late outliers. The fraction is high, because pre-orders
/// with future timestamps can be a large part of an update.
constexpr data::LateLineLimits kLateInUpdate{0.25, 4};

/// Returns the longest gap between interactions, in seconds, that is still normal for this log.
double longest_normal_gap(const data::LogEnd& log) {
  const double weeks_of_hundred = log.last_week > 0 ? 100.0 / static_cast<double>(log.last_week) : 0.0;
  return std::max(1.0, 10.0 * weeks_of_hundred) * data::kWeekInSeconds;
}

/// Returns the time at which the new interactions end. Ignores timestamps that are more than a day before the end of
/// `log` (backfills) or after `until`.
data::LogEnd end_of_new_interactions(const data::LogEnd& log, std::vector<double> seconds, double until) {
  std::erase_if(seconds, [&](double time) { return time < log.seconds - data::kDayInSeconds || time > until; });
  return data::HourlyCounts(seconds).end(kLateInUpdate);
}

/// Returns whether new interactions that end at `added`, long after the end of `log`, are ordinary activity after a
/// pause rather than pre-orders. They count as pre-orders if they are too few or have few users or items. Unless they
/// are about as frequent as usual, they must also outnumber the new interactions from before the pause.
bool resumes_after_pause(const data::LogEnd& log, const data::LogEnd& added, const RawRatings& lines,
                         std::vector<double> seconds) {
  constexpr std::uint64_t kEnoughLines = 10;
  constexpr std::size_t kEnoughIds = 5;
  std::set<std::uint32_t> users;
  std::set<std::uint32_t> items;
  for (std::size_t k = 0; k < seconds.size() && std::min(users.size(), items.size()) < kEnoughIds; ++k) {
    if (seconds[k] > added.seconds || seconds[k] <= added.seconds - data::kWeekInSeconds) continue;
    users.insert(lines.users.values[k]);
    items.insert(lines.items.values[k]);
  }
  if (std::min(users.size(), items.size()) < kEnoughIds || added.last_week < kEnoughLines) return false;
  if (log.last_week > 0 ? 20 * added.last_week < log.last_week : 2 * added.last_week < seconds.size()) return false;

  std::erase_if(seconds, [&](double time) { return time < log.seconds - data::kDayInSeconds || time > added.seconds; });
  std::ranges::sort(seconds, std::greater());
  const auto is_pause = [pause = longest_normal_gap(log)](double later, double earlier) {
    return later - earlier > pause;
  };
  const auto after_pause = std::ranges::adjacent_find(seconds, is_pause) - seconds.begin() + 1;
  const bool is_as_busy = log.last_week > 0 && 2 * added.last_week >= log.last_week;
  return is_as_busy || 2 * after_pause > std::ssize(seconds);
}

/// Returns the end of the interaction log after an update. `doubts` is the previous value of
/// `UpdatedLogEnd::far_updates`, and the result has the new one.
UpdatedLogEnd advance_log_end(const data::LogEnd& log, unsigned doubts, const RawRatings& lines,
                              const std::vector<double>& seconds) {
  constexpr unsigned kMostDoubts = 2;
  const data::LogEnd added = end_of_new_interactions(log, seconds, std::numeric_limits<double>::max());
  if (added.seconds <= data::kUndated) return {log, doubts};
  if (log.seconds <= data::kUndated) return {{added.seconds, 0}};
  const auto at = [&log](double end) { return UpdatedLogEnd{{std::max(log.seconds, end), log.last_week}}; };
  const double soon = log.seconds + longest_normal_gap(log);
  if (added.seconds <= soon || resumes_after_pause(log, added, lines, seconds)) return at(added.seconds);
  const auto is_far = [soon](double time) { return time > soon; };
  const data::LogEnd near = end_of_new_interactions(log, seconds, soon);
  if (near.seconds > data::kUndated &&
      4 * near.last_week >= static_cast<std::uint64_t>(std::ranges::count_if(seconds, is_far)))
    return at(near.seconds);
  // A quiet shop may resume with single interactions. Unlike pre-orders, these are not in the future.
  const double tomorrow = static_cast<double>(std::time(nullptr)) + data::kDayInSeconds;
  const bool is_foreseen = added.seconds > tomorrow && log.seconds <= tomorrow;
  if (is_foreseen) return {log, doubts};
  return doubts >= kMostDoubts ? at(added.seconds) : UpdatedLogEnd{log, doubts + 1};
}

}  // namespace

data::LogEnd log_end_of_history(const Model& old, const RawRatings* history) {
  const data::LogEnd end = history_end_time(old);
  return end.seconds > data::kUndated || history == nullptr
             ? end
             : data::HourlyCounts(data::times_to_seconds(history->times)).end();
}

UpdatedLogEnd log_end_after_update(const Model& old, const UpdateData& data, const Log& log) {
  const data::LogEnd before = log_end_of_history(old, data.history);
  const unsigned doubts = old.trained.log_end ? old.trained.log_end->doubts : 0;
  const std::vector<double> seconds = data::times_to_seconds(data.added.times);
  UpdatedLogEnd result = advance_log_end(before, doubts, data.added, seconds);
  if (result.end.seconds <= data::kUndated ||
      (!adjustments_of(old).uses_times() && !weighs_times(old) && !adjustments_of(old).own_counts.owner))
    return result;
  if (const double jump = result.end.seconds - before.seconds;
      before.seconds > data::kUndated && jump > longest_normal_gap(before))
    log.info(fmt::format("{} moves the end of the log on by {:.0f} days", data.name, jump / data::kDayInSeconds));

  const double end = result.end.seconds;
  const auto late = std::ranges::count_if(seconds, [end](double time) { return time > end; });
  if (late == 0) return result;
  const data::TimeScale scale(data.added.times);
  log.warn(fmt::format(
      "{}: {} of the {} timestamps, such as {}, lie far after the end of the log, so they count as {}; correct them{}",
      data.name, late, seconds.size(), scale.text(std::ranges::max(seconds)), scale.text(end),
      result.far_updates > doubts
          ? ", or ignore this if the log has paused, because the third such update in a row moves its end"
          : ""));
  return result;
}

}  // namespace concerto
