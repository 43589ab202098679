// Processes whole columns of times. Resolves the order of day, month and year, chooses the unit, and converts the time
// arrays that a program passes.
#include <algorithm>
#include <array>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/reader.hpp"
#include "table/text/ambiguous_date.hpp"
#include "table/text/text_fields.hpp"
#include "table/text/time_scale.hpp"
#include "table/text/times.hpp"

namespace concerto::data {
namespace {

using DateOrder = AmbiguousDate::Order;

constexpr std::array kDateOrders{DateOrder::kDayFirst, DateOrder::kMonthFirst, DateOrder::kYearFirst};

std::string name_of_order(DateOrder order) {
  return std::array{"day_first", "month_first", "year_first"}.at(static_cast<std::size_t>(order));
}

template <class Visit>
void for_each_ambiguous_date(const TimeBatchVisitor& pieces, const Visit& visit) {
  pieces([&](std::span<std::int64_t> times) {
    for (std::int64_t& time : times) {
      if (time >= AmbiguousDate::kBegin) visit(AmbiguousDate::unpack(time), time);
    }
  });
}

/// Returns whether reading the ambiguous dates in `order` puts them all near `end_of_log`, the latest time of the
/// earlier data. Swapping the day and the month moves a date by at least 27 days.
bool continues_earlier_data(const TimeBatchVisitor& pieces, DateOrder order, double end_of_log, double days_after,
                            double days_before) {
  bool continues = true;
  for_each_ambiguous_date(pieces, [&](const AmbiguousDate& date, std::int64_t) {
    const double days =
        (static_cast<double>(date.time(order).value_or(kMissingTime)) / kTicksPerSecond - end_of_log) / 86'400.0;
    continues = continues && days > -days_before && days < days_after;
  });
  return continues;
}

std::string format_ambiguous_date(const AmbiguousDate& date) {
  return fmt::format("{:02}/{:02}/{:02}", date.first, date.second, date.is_short ? date.year % 100 : date.year);
}

/// Returns the order that the dates themselves show.
DateOrder detect_date_order(const TimeBatchVisitor& pieces, const std::string& file, std::optional<double> end_of_log,
                            const Team& team) {
  constexpr int kMonths = 12;
  std::optional<AmbiguousDate> day_first;
  std::optional<AmbiguousDate> month_first;
  std::optional<AmbiguousDate> unclear;
  YearPositionEvidence years;
  for_each_ambiguous_date(pieces, [&](const AmbiguousDate& date, std::int64_t) {
    years.add(date);
    std::optional<AmbiguousDate>& example = date.first > kMonths    ? day_first
                                            : date.second > kMonths ? month_first
                                                                    : unclear;
    const bool has_one_reading =
        date.first == date.second && (!date.time(DateOrder::kYearFirst) || date.first == date.year % 100);
    if (!example && !date.is_dotted && !has_one_reading) example = date;
  });
  for (std::optional<AmbiguousDate>* date : {&day_first, &month_first, &unclear}) *date = team.first_present(*date);
  for (const YearPositionEvidence& other : team.gather(years))
    years = {years.firsts | other.firsts, years.months | other.months, years.lasts | other.lasts,
             years.may_be_first && other.may_be_first, years.are_month_ends && other.are_month_ends};
  const auto refuse = [&](const std::string& problem) {
    throw Error(ErrorCode::kBadInput, problem + ", or write dates as YYYY-MM-DD", file);
  };
  // Tests whether `order` puts all dates near `end_of_log`. Reading the year first instead of last moves a date by
  // about a year or more, so it is safe to allow 180 days.
  const auto is_near = [&](DateOrder order) {
    return end_of_log && !team.any(!continues_earlier_data(pieces, order, *end_of_log, 180.0, 7.0));
  };
  const bool is_last = years.is_year_last() || is_near(DateOrder::kDayFirst) || is_near(DateOrder::kMonthFirst);
  if (years.is_year_first() || (!is_last && is_near(DateOrder::kYearFirst))) return DateOrder::kYearFirst;
  if (day_first && month_first) {
    refuse(
        fmt::format("file mixes dates with the day first, such as {}, and with the month first, such as {}; "
                    "correct one kind",
                    format_ambiguous_date(*day_first), format_ambiguous_date(*month_first)));
  }
  if (day_first ? !is_last : unclear && !month_first) {
    refuse(
        fmt::format("the date {} is ambiguous, and no other date shows whether the day or the {} comes first; "
                    "say so with --date-order (data.date_order)",
                    format_ambiguous_date(day_first ? *day_first : *unclear), day_first ? "year" : "month"));
  }
  if (!is_last && !month_first && years.is_year_last_implausible())
    refuse("the dates are ambiguous, because they may be YY.MM.DD or DD.MM.YY; set --date-order (data.date_order)");
  return month_first ? DateOrder::kMonthFirst : DateOrder::kDayFirst;
}

/// Returns the order that was set, or that of the earlier data if the dates allow it. If the earlier data had no such
/// dates, an order that continues it is taken, unless the dates could as well be from its last 100 days.
DateOrder choose_date_order(const TimeBatchVisitor& pieces, const std::string& file, const DateHints& hints,
                            const Team& team) {
  for (const DateOrder order : kDateOrders) {
    if (name_of_order(order) != (hints.order.empty() ? hints.earlier_order : hints.order)) continue;
    std::optional<AmbiguousDate> invalid;
    for_each_ambiguous_date(pieces, [&](const AmbiguousDate& date, std::int64_t) {
      if (!invalid && !date.time(order)) invalid = date;
    });
    invalid = team.first_present(invalid);
    if (!invalid) return order;
    if (hints.order.empty()) break;
    throw Error(ErrorCode::kBadInput,
                fmt::format("{} is not a date in the order {}; correct it, or change data.date_order",
                            format_ambiguous_date(*invalid), hints.order),
                file);
  }
  const auto lies_within = [&](DateOrder order, double days_after, double days_before) {
    return hints.end_of_log &&
           !team.any(!continues_earlier_data(pieces, order, *hints.end_of_log, days_after, days_before));
  };
  for (const DateOrder order : kDateOrders) {
    const DateOrder swapped = order == DateOrder::kDayFirst ? DateOrder::kMonthFirst : DateOrder::kDayFirst;
    if (lies_within(order, 14.0, 7.0) && (order == DateOrder::kYearFirst || !lies_within(swapped, 0.0, 100.0)))
      return order;
  }
  return detect_date_order(pieces, file, hints.end_of_log, team);
}

struct TimeColumnStats {
  std::int64_t unit = kTicksPerSecond;  // The largest of 1 s, 1 ms and 1 tick that divides all times.
  std::int64_t latest = 0;

  void add(std::span<const std::int64_t> times) noexcept {
    TimeColumnStats own = *this;
    for (const std::int64_t time : times) {
      own.latest = std::max(own.latest, time);
      if (time % kTicksPerSecond != 0 && time < AmbiguousDate::kBegin)
        own.unit = std::min<std::int64_t>(own.unit, time % 1000 == 0 ? 1000 : 1);
    }
    *this = own;
  }
};

bool are_day_numbers(const TimeBatchVisitor& pieces, const Team& team) {
  std::uint64_t positive = 0;
  std::uint64_t days = 0;
  pieces([&](std::span<std::int64_t> times) {
    positive += std::ranges::count_if(times, [](std::int64_t time) { return time > 0; });
    days += std::ranges::count_if(times, [](std::int64_t time) { return is_day_number(time / kTicksPerSecond); });
  });
  days = team.sum(days);
  return days > 0 && 10 * days >= 9 * team.sum(positive);
}

}  // namespace

std::string finalize_times(std::vector<std::int64_t>& times, const std::string& file, const DateHints& hints) {
  return finalize_times([&times](const auto& visit) { visit(times); }, file, hints);
}

std::string finalize_times(const TimeBatchVisitor& pieces, const std::string& file, const DateHints& hints,
                           const Team& team) {
  std::string order_name;
  TimeColumnStats census;
  pieces([&](std::span<std::int64_t> times) { census.add(times); });
  if (team.any(census.latest >= AmbiguousDate::kBegin)) {
    const DateOrder order = choose_date_order(pieces, file, hints, team);
    order_name = name_of_order(order);
    for_each_ambiguous_date(pieces, [&](const AmbiguousDate& date, std::int64_t& time) {
      time = date.time(order).value();
      census.add({&time, 1});
    });
  }
  const std::int64_t unit = team.min(census.unit);
  // Fractional day numbers, such as a spreadsheet's 45292.5, are not rescaled. If they were divided by 1000,
  // `TimeScale` could not distinguish them from seconds.
  if (unit == 1 || (unit == 1000 && are_day_numbers(pieces, team))) return order_name;
  pieces([unit](std::span<std::int64_t> times) {
    for (std::int64_t& time : times)
      time = unit == 1000 ? time / 1000 : time / kTicksPerSecond;  // Division by a constant is faster.
  });
  return order_name;
}

}  // namespace concerto::data

namespace concerto {
namespace {

std::int64_t parse_time_cell(std::string_view text, std::size_t position, const std::string& where) {
  text = data::trimmed(text);
  if (data::is_missing_time_cell(text)) return data::kMissingTime;
  if (const std::optional<std::int64_t> ticks = data::read_time(text)) return *ticks;
  throw Error(ErrorCode::kBadInput, fmt::format(R"("{:.80}" at position {} {})", text, position, data::kNoTimestamp),
              where);
}

std::int64_t parse_time_cell(std::int64_t number, std::size_t /*position*/, const std::string& /*where*/) {
  return data::number_to_ticks(number);
}

std::int64_t parse_time_cell(double number, std::size_t position, const std::string& where) {
  const std::optional<std::int64_t> ticks = data::read_time(number);
  return ticks ? *ticks : parse_time_cell(fmt::to_string(number), position, where);
}

template <class Cell>
std::vector<std::int64_t> parse_time_column(std::span<const Cell> cells, const std::string& where) {
  std::vector<std::int64_t> ticks(cells.size());
  for (std::size_t k = 0; k < cells.size(); ++k) ticks[k] = parse_time_cell(cells[k], k, where);
  return ticks;
}

std::vector<std::int64_t> parse_time_column(const Microseconds& column, const std::string& where) {
  std::vector<std::int64_t> ticks(column.values.begin(), column.values.end());
  for (std::size_t k = 0; k < ticks.size(); ++k) {
    if (ticks[k] == std::numeric_limits<std::int64_t>::min()) {
      ticks[k] = data::kMissingTime;
    } else if (!data::is_plausible_date(ticks[k])) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the date at position {} is not between the years 1800 and 2199; correct or drop it", k),
                  where);
    }
  }
  return ticks;
}

}  // namespace

std::vector<std::int64_t> read_times(const TimeColumn& column, const std::string& where) {
  std::vector<std::int64_t> times =
      std::visit([&](const auto& cells) { return parse_time_column(cells, where); }, column);
  data::finalize_times(times, where, {});
  return times;
}

}  // namespace concerto
