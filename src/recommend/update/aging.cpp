// Advances the end of the log, and decays weights and own counts in an update (see aging.hpp).
#include "recommend/update/aging.hpp"

#include <algorithm>
#include <cmath>
#include <ctime>
#include <limits>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "data/read_ahead.hpp"
#include "data/times/age_weights.hpp"
#include "data/times/timeline.hpp"
#include "load/provenance.hpp"
#include "model/adjustments.hpp"
#include "recommend/histories.hpp"
#include "table/text/times.hpp"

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

/// Returns the own counts of the earlier interactions, decayed to the new end of the log.
std::vector<float> decayed_own_counts(const Model& old, const CompressedRows& all, const data::RepeatCountRule& days) {
  const CompressedRows& before = adjustments_of(old).own_counts.rows;
  const float faded = days.weight(history_end_time(old).seconds);
  std::vector<float> counts(all.entries());
  stream_rows(before, [&](RowRange users) {
    for (RowIndex user = users.begin; user < users.end; ++user) {
      for (EntryIndex e = before.offsets[user]; e < before.offsets[user + 1]; ++e) {
        if (const auto pair = data::entries_of_pair(all, user, before.columns[e]); !pair.empty())
          counts[static_cast<std::size_t>(pair.data() - all.columns.data())] += faded * before.values[e];
      }
    }
  });
  return counts;
}

/// Adds the days of the new interactions to `counts`. `seconds` has the timestamps of the earlier ones, or is empty.
void add_day_counts(std::vector<data::DatedPair> added, const CompressedRows& all, std::span<const double> seconds,
                    const data::RepeatCountRule& days, std::span<float> counts) {
  std::ranges::sort(added, {}, [](const data::DatedPair& one) { return std::tuple(one.user, one.item, one.time); });
  for (std::size_t k = 0; k < added.size(); ++k) {
    const auto& [user, item, time] = added[k];
    const std::span<const RowIndex> pair = data::entries_of_pair(all, user, item);
    if (pair.empty()) continue;
    const auto entry = static_cast<std::size_t>(&pair.back() - all.columns.data());
    if (all.value(entry) < 0.0F || (!seconds.empty() && days.increment(seconds[entry], time) == 0.0F)) continue;
    const bool is_same_pair = k > 0 && added[k - 1].user == user && added[k - 1].item == item;
    counts[entry] += days.increment(is_same_pair ? added[k - 1].time : data::kUndated, time);
  }
}

/// Returns the timestamps that the interactions in `all` had before the update.
std::vector<double> earlier_times(const Model& old, const Model& model, const CompressedRows& all,
                                  const RawRatings& history, ThreadPool& pool) {
  const SharedTimestamps& stored = adjustments_of(old).seconds;
  std::vector<double> seconds(all.entries(), data::kUndated);
  if (old.seen && stored) {
    const CompressedRows& before = old.seen->trained.rows;
    stream_rows(before, [&](RowRange users) {
      for (RowIndex user = users.begin; user < users.end; ++user) {
        for (EntryIndex e = before.offsets[user]; e < before.offsets[user + 1]; ++e)
          data::update_latest_time(all, user, before.columns[e], (*stored)[e], seconds);
      }
      drop_file_pages(std::as_bytes(*stored));
    });
    return seconds;
  }
  if (history.times.empty())
    throw Error(ErrorCode::kBadInput,
                "model.trend and model.recency need the times of the earlier interactions; add a time column",
                "history");
  for (const auto& [user, item, time] :
       data::dated_pairs(history, model.user_ids, model.item_ids, history_rules(old, history), data::kUndated, pool))
    data::update_latest_time(all, user, item, time, seconds);
  return seconds;
}

}  // namespace

UpdatedLogEnd log_end_after_update(const Model& old, const UpdateData& data, const Log& log) {
  data::LogEnd before = history_end_time(old);
  if (before.seconds <= data::kUndated && !old.seen)
    before = data::HourlyCounts(data::times_to_seconds(data.history->times)).end();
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
  // Interactions after `end` get the update's latest timestamp that is not after `end`. If there is none, they all get
  // its latest timestamp.
  std::size_t latest = 0;
  const auto place = [&](std::size_t k) { return std::pair(seconds[k] <= end, seconds[k]); };
  for (std::size_t k = 0; k < seconds.size(); ++k) {
    if (seconds[latest] <= data::kUndated || (seconds[k] > data::kUndated && place(k) > place(latest))) latest = k;
  }
  std::vector<std::int64_t>& times = result.capped.emplace(data.added).times;
  for (std::size_t k = 0; k < times.size(); ++k) times[k] = data.added.times[seconds[k] > end ? latest : k];
  return result;
}

DecayFactors compute_decay_factors(const Model& old, const UpdateData& data, double end, const Log& log) {
  constexpr double kNoticeableGap = 7.0;  // In half-lives. The weights then differ by a factor of 128.
  const double half_life = history_rules(old, data.added).half_life_seconds;
  if (half_life == 0.0) return {};
  const auto newest_of = [&](const RawRatings& raw, const std::string& name) -> std::optional<double> {
    if (!std::ranges::all_of(raw.times, data::is_missing_time))
      return std::min(data::AgeWeights::for_histories(raw.users.values, raw.times, half_life).newest(), end);
    log.warn(name +
             ": there are no timestamps, so these interactions count as the newest ones; add a time column for "
             "model.half_life");
    return std::nullopt;
  };
  const std::optional<double> added = newest_of(data.added, data.name);
  const std::optional<double> earlier = old.seen ? old.reference_time : newest_of(*data.history, "history");
  if (old.seen && !earlier && added) {
    log.warn(
        "the model does not record the time of its weights, so its interactions age only from this update on; train it "
        "again for exact weights");
  }
  if (!earlier || !added) return {earlier ? earlier : added};
  const double gap = (*added - *earlier) / half_life;
  const std::string fact = fmt::format("the newest timestamp is {:.0f} half-lives {} that of the model", std::fabs(gap),
                                       gap > 0.0 ? "after" : "before");
  if (gap > kLargestAgingGap) {
    throw Error(
        ErrorCode::kBadInput,
        fact + ", which would forget all earlier interactions; correct the timestamps, or train the model again",
        data.name);
  }
  if (std::fabs(gap) > kNoticeableGap)
    log.warn(
        fmt::format("{}: {}, so the older interactions have almost no weight; check the timestamps", data.name, fact));
  const auto faded = static_cast<float>(std::exp2(-std::fabs(gap)));
  return gap > 0.0 ? DecayFactors{added, faded, 1.0F} : DecayFactors{earlier, 1.0F, faded};
}

std::vector<float> update_times(const Model& old, const Model& model, const UpdateData& data, DatedRows& all,
                                ThreadPool& pool, const Log& log) {
  const Adjustments& adjustments = adjustments_of(old);
  if (!old.adjustments && (!old.config->model.trend.empty() || old.config->model.recency > 0.0))
    log.warn(
        "the trend and recency are not updated, because an earlier version has rewritten this model; train it again");
  const bool has_counts = adjustments.own_counts.owner != nullptr;
  if (!adjustments.uses_times() && !has_counts) return {};
  if (adjustments.repeats.weight > 0.0 && !has_counts)
    log.warn("the lists have no own counts, because the model was saved without its seen items; train it again");
  const CompressedRows& pairs = all.by_user.rows;
  const double end = all.end.seconds;
  std::vector<data::DatedPair> added = data::dated_pairs(data.added, model.user_ids, model.item_ids,
                                                         history_rules(old, data.added), data::kUndated, pool);
  const auto is_undated = [](const data::DatedPair& one) { return one.time <= data::kUndated; };
  const bool has_undated = std::ranges::any_of(added, is_undated);
  for (data::DatedPair& one : added) one.time = is_undated(one) ? end + 1.0 : std::min(one.time, end);
  if (has_undated) all.end.seconds = end + 1.0;

  std::vector<double> seconds;
  if (adjustments.uses_times()) seconds = earlier_times(old, model, pairs, *data.history, pool);
  std::vector<float> counts;
  if (has_counts) {
    const data::RepeatCountRule days{end, adjustments.repeats.half_life};
    add_day_counts(added, pairs, seconds, days, counts = decayed_own_counts(old, pairs, days));
  }
  if (seconds.empty()) return counts;
  if (has_undated) {
    log.warn(data.name + ": interactions without a timestamp count as the newest ones; add their times");
  } else if (!added.empty()) {
    const auto [first, last] = std::ranges::minmax(added, {}, &data::DatedPair::time);
    const double oldest = data::latest_fraction_start(seconds, 1.0);
    if (last.time < oldest || first.time > 2.0 * std::ranges::max(seconds) - oldest)
      log.warn(data.name + ": the timestamps are far from those of the model; check that they have the same unit");
  }
  for (const auto& [user, item, time] : added) data::update_latest_time(pairs, user, item, time, seconds);
  all.seconds = std::make_shared<const std::vector<double>>(std::move(seconds));
  return counts;
}

}  // namespace concerto
