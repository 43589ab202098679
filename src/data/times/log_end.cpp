// See log_end.hpp.
#include "data/times/log_end.hpp"

#include <algorithm>
#include <cmath>
#include <unordered_map>
#include <utility>

#include "concerto/base/error.hpp"

namespace concerto::data {
namespace {

using Hour = HourlyCounts::Hour;

/// Activity below this fraction of the usual rate does not count as a continuation of the log.
constexpr double kMinActivityFraction = 0.05;

}  // namespace

class HourlyCounts::Collector {
 public:
  void add(const Hour& more) {
    constexpr double kOrigin = 1e12;  // Makes all dates positive, so that truncation rounds down.
    if (more.seconds < -kOrigin) return;
    const auto number = static_cast<std::int64_t>((more.seconds + kOrigin) / 3600.0);
    if (number != number_) current_ = &hours_[number_ = number];
    const std::uint64_t lines = current_->lines + more.lines;
    if (more.seconds > current_->seconds) *current_ = more;
    current_->lines = lines;
  }
  [[nodiscard]] std::vector<Hour> hours() const {
    std::vector<Hour> all;
    all.reserve(hours_.size());
    for (const auto& [number, hour] : hours_) all.push_back(hour);
    return all;
  }

 private:
  std::unordered_map<std::int64_t, Hour> hours_;
  std::int64_t number_ = -1;
  Hour* current_ = nullptr;
};

HourlyCounts::HourlyCounts(const TimeBatches& times, const TimeScale& scale) {
  Collector own;
  times.team.run_together([&] {
    times.for_each([&](std::span<const std::int64_t> batch) {
      for (const std::int64_t time : batch) own.add({in_seconds(scale, time), time, 1});
    });
  });
  finish(own, times.team);
}

HourlyCounts::HourlyCounts(std::span<const double> seconds, const Team& team) {
  Collector own;
  for (const double time : seconds) own.add({time, 0, 1});
  finish(own, team);
}

void HourlyCounts::finish(const Collector& own, const Team& team) {
  Collector all;
  for (const std::vector<Hour>& hours : team.gather(own.hours())) {
    for (const Hour& hour : hours) all.add(hour);
  }
  hours_ = all.hours();
  std::ranges::sort(hours_, {}, &Hour::seconds);
  for (const Hour& hour : hours_)
    cumulative_lines_.push_back(hour.lines + (cumulative_lines_.empty() ? 0 : cumulative_lines_.back()));
}

double HourlyCounts::lines_until(double seconds) const {
  const auto hours = std::ranges::upper_bound(hours_, seconds, {}, &Hour::seconds) - hours_.begin();
  return hours == 0 ? 0.0 : static_cast<double>(cumulative_lines_[static_cast<std::size_t>(hours) - 1]);
}

const Hour& HourlyCounts::last_non_late_hour(const LateLineLimits& late) const {
  const auto total = static_cast<double>(cumulative_lines_.back());
  if (cumulative_lines_.back() < late.least_lines) return last();
  const auto hour_of_line = [this](double line) {
    const auto number = static_cast<std::uint64_t>(std::max(std::ceil(line), 0.0));
    return static_cast<std::size_t>(std::ranges::lower_bound(cumulative_lines_, number) - cumulative_lines_.begin());
  };
  const std::size_t first = hour_of_line(total - std::max(late.share * total, std::min(total / 10.0, 3.0)));
  const double duration = hours_[first].seconds - hours_[hour_of_line(0.01 * total)].seconds;
  const double window = std::clamp(duration / 2.0, 3.0 * kDayInSeconds, kWeekInSeconds);
  const auto rate_before = [&](double time) { return (lines_until(time) - lines_until(time - window)) / window; };
  const double usual = rate_before(hours_[first].seconds);

  const auto resumes_after = [&](double time) {
    return total - lines_until(time) >=
           rate_before(time) * std::max(kDayInSeconds, kMinActivityFraction * (last().seconds - time));
  };
  const auto drops_after = [&](double time) {
    const double before = rate_before(time);
    return 4.0 * before >= usual && kMinActivityFraction * before >= rate_before(time + window) + 1.0 / window;
  };
  const auto has_gap_after = [&](std::size_t hour) {
    const double time = hours_[hour].seconds;
    const double span_of_neighbors =
        time - hours_[hour_of_line(lines_until(time) - std::min(total / 4.0, 100.0))].seconds;
    return hours_[hour + 1].seconds - time > std::max(window, 10.0 * span_of_neighbors);
  };

  // Advance `end`, the candidate for the log's last hour, as long as lines arrive faster than the minimum rate `thin`.
  const double thin = kMinActivityFraction * usual;
  for (std::size_t end = first, next = first + 1; next < hours_.size(); ++next) {
    const double time = hours_[end].seconds;
    const double missing = thin * (hours_[next].seconds - time) -
                           static_cast<double>(cumulative_lines_[next - 1] - cumulative_lines_[end]);
    const bool is_silent = missing > thin * window;
    if (is_silent && drops_after(time) && !resumes_after(time)) return hours_[end];
    if (has_gap_after(next - 1) && !resumes_after(hours_[next - 1].seconds)) return hours_[next - 1];
    if (is_silent || static_cast<double>(hours_[next].lines) >= missing) end = next;
  }
  return last();
}

LogEnd HourlyCounts::end(const LateLineLimits& late) const {
  if (empty()) return {};
  const double seconds = last_non_late_hour(late).seconds;
  return {seconds, static_cast<std::uint64_t>(lines_until(seconds) - lines_until(seconds - kWeekInSeconds))};
}

LateTimes::LateTimes(const TimeBatches& times, IdFormatter id_text, const LateLineLimits& late)
    : id_text_(std::move(id_text)) {
  if (times.total < late.least_lines) return;
  try {
    const HourlyCounts counts(times, scale_.emplace(times.sample(/*with_extremes=*/false)));
    if (counts.empty()) return;
    end_ = counts.last_non_late_hour(late);
    last_ = counts.last().seconds;
  } catch (const Error& error) {  // A compact date is invalid. Code that needs the dates reports this error.
    if (error.code() != ErrorCode::kBadInput) throw;
  }
}

void LateTimes::cap(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items,
                    std::span<std::int64_t> times) {
  if (!scale_ || !has_late_times()) return;
  const TimeScale& scale = *scale_;
  for (std::size_t k = 0; k < times.size(); ++k) {
    const double seconds = in_seconds(scale, times[k]);
    if (seconds <= end_.seconds) continue;
    const std::string number = std::to_string(std::exchange(times[k], end_.time));
    ++outliers_.count;
    if (seconds < last_ || !outliers_.extreme.empty()) continue;
    ids_ = {users[k], items[k]};
    outliers_.extreme = scale.text(last_);
    if (number != outliers_.extreme && scale.is_unix_time()) outliers_.extreme += " (" + number + ")";
  }
}

Outliers LateTimes::outliers(const Team& team) const {
  Outliers late = outliers_;
  late.count = team.sum(late.count);
  if (late.count == 0) return late;
  const std::size_t first = team.min(late.extreme.empty() ? team.size() : team.index());
  const auto [user, item] = team.gather(ids_).at(first);
  late.column = "timestamp";
  late.extreme = team.gather(late.extreme).at(first);
  late.user = id_text_(Side::kUsers, user);
  late.item = id_text_(Side::kItems, item);
  late.others = "the newest of which is " + scale_.value().text(end_.seconds);
  return late;
}

Outliers cap_late_times(const RawRatings& lines, std::span<std::int64_t> times, const LateLineLimits& late) {
  LateTimes capping(TimeBatches::from_span(times), make_id_formatter(lines), late);
  capping.cap(lines.users.values, lines.items.values, times);
  return capping.outliers();
}

}  // namespace concerto::data
