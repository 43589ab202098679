// Parses calendar dates with Gregorian calendar arithmetic, independently of the locale.
#include "table/text/times.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "table/text/ambiguous_date.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

using enum AmbiguousDate::Order;

constexpr int kMostMonths = 12;
constexpr int kMostDays = 31;

/// Consumes between `least` and `most` digits from `text`, and returns their value.
std::optional<int> take_digits(std::string_view& text, std::size_t least, std::size_t most) noexcept {
  std::size_t count = 0;
  int value = 0;
  for (; count < std::min(most, text.size()) && text[count] >= '0' && text[count] <= '9'; ++count) {
    value = value * 10 + (text[count] - '0');
  }
  if (count < least) return std::nullopt;
  text.remove_prefix(count);
  return value;
}

bool take_one(std::string_view& text, char wanted) noexcept {
  if (text.empty() || text.front() != wanted) return false;
  text.remove_prefix(1);
  return true;
}

/// Consumes the first of `choices` that `text` starts with, and returns whether there was one.
bool take_any(std::string_view& text, std::initializer_list<std::string_view> choices) noexcept {
  const auto* const found =
      std::ranges::find_if(choices, [text](std::string_view one) { return text.starts_with(one); });
  if (found != choices.end()) text.remove_prefix(found->size());
  return found != choices.end();
}

/// Consumes the digits after a decimal point, and returns them as ticks. Digits finer than a tick are truncated.
std::int64_t take_fraction(std::string_view& text) noexcept {
  std::int64_t ticks = 0;
  std::int64_t unit = kTicksPerSecond;
  for (; !text.empty() && text.front() >= '0' && text.front() <= '9'; text.remove_prefix(1)) {
    unit /= 10;
    ticks += unit * (text.front() - '0');
  }
  return ticks;
}

/// Consumes an optional "AM" or "PM", and converts `hour` to the 24-hour clock. Returns false if the suffix or the hour
/// is invalid.
bool take_am_pm(std::string_view& text, int& hour) noexcept {
  std::string_view rest = text;
  take_any(rest, {" ", "\u202f"});
  if (rest.size() < 2 || (rest[1] | 0x20) != 'm' || rest.starts_with("GMT")) return true;
  const char half = static_cast<char>(rest[0] | 0x20);
  if ((half != 'a' && half != 'p') || hour < 1 || hour > 12) return false;
  hour = hour % 12 + (half == 'p' ? 12 : 0);
  text = rest.substr(2);
  return true;
}

/// Parses a time zone and returns its offset from UTC in ticks. Returns 0 for empty text, and nullopt for text that is
/// not a zone.
std::optional<std::int64_t> read_zone(std::string_view text) noexcept {
  take_one(text, ' ');
  if (text.empty() || text == "Z" || text == "z" || text == "UTC" || text == "GMT") return 0;
  constexpr auto kZones = std::to_array<std::pair<std::string_view, int>>({{"PST", -8},
                                                                           {"PDT", -7},
                                                                           {"MST", -7},
                                                                           {"MDT", -6},
                                                                           {"CST", -6},
                                                                           {"CDT", -5},
                                                                           {"EST", -5},
                                                                           {"EDT", -4},
                                                                           {"BST", 1},
                                                                           {"CET", 1},
                                                                           {"CEST", 2},
                                                                           {"JST", 9}});
  for (const auto& [name, hours] : kZones) {
    if (text == name) return kTicksPerSecond * 3600 * hours;
  }
  take_any(text, {"UTC", "GMT"});
  text =
      text.substr(0, std::min({text.find(" ("), text.find(" UTC"), text.find('[')}));  // A name may follow the offset.
  const bool is_behind = text.starts_with('-');
  if (!take_one(text, '-') && !take_one(text, '+')) return std::nullopt;
  const auto hours = take_digits(text, 2, 2);
  take_one(text, ':');
  const auto minutes = text.empty() ? std::optional(0) : take_digits(text, 2, 2);
  if (!hours || !minutes || !text.empty() || *hours > 23 || *minutes > 59) return std::nullopt;
  const std::int64_t ahead = (*hours * 3600 + *minutes * 60) * kTicksPerSecond;
  return is_behind ? -ahead : ahead;
}

/// Parses the optional time of day after a date, and returns it in ticks since midnight UTC. A zone may move it into
/// the previous or the next day.
std::optional<std::int64_t> read_time_of_day(std::string_view text) noexcept {
  if (text.empty()) return 0;
  if (!take_any(text, {" at ", " ", "T", ", "})) return std::nullopt;
  auto hour = take_digits(text, 1, 2);
  if (hour && *hour < 24 && text.empty()) return *hour * (3600 * kTicksPerSecond);
  if (!hour || *hour > 24 || !take_one(text, ':')) return std::nullopt;
  const auto minute = take_digits(text, 2, 2);
  std::optional<int> second = 0;
  if (take_one(text, ':')) second = take_digits(text, 2, 2);
  if (!minute || *minute > 59 || !second || *second > 60) return std::nullopt;
  const std::int64_t fraction = take_one(text, '.') || take_one(text, ',') ? take_fraction(text) : 0;
  if (!take_am_pm(text, *hour)) return std::nullopt;
  const auto zone = read_zone(text);
  if (!zone) return std::nullopt;
  return (*hour * 3600 + *minute * 60 + *second) * kTicksPerSecond + fraction - *zone;
}

/// Consumes a year. Two-digit years stand for 1969 to 2068, as in strptime.
std::optional<int> take_year(std::string_view& text, bool may_be_short) noexcept {
  const std::size_t before = text.size();
  const auto year = take_digits(text, may_be_short ? 2 : 4, 4);
  const std::size_t digits = before - text.size();
  if (!year || digits == 3) return std::nullopt;
  if (digits == 4) return year;
  return *year + (*year < 69 ? 2000 : 1900);
}

/// Parses a numeric date. A date with a two-digit year could also be an id, so it is accepted only with `may_be_short`,
/// which is meant for columns of times.
std::optional<std::int64_t> read_date(std::string_view text, bool may_be_short) noexcept {
  const std::size_t length = text.size();
  const auto first = take_digits(text, 1, 4);
  if (!first || text.empty()) return std::nullopt;
  const char between = text.front();
  if (between != '-' && between != '/' && between != '.') return std::nullopt;
  text.remove_prefix(1);
  const bool is_spaced = between == '.' && take_one(text, ' ');
  const auto second = take_digits(text, 1, 2);
  if (!second || !take_one(text, between) || (is_spaced && !take_one(text, ' '))) return std::nullopt;
  if (*first > kMostDays) {
    const auto day = take_digits(text, 1, 2);
    const auto begin = day ? day_start_ticks(*first, *second, *day) : std::nullopt;
    const auto time = read_time_of_day(text);
    return begin && time ? std::optional(*begin + *time) : std::nullopt;
  }
  const std::size_t before_year = text.size();
  const auto year = take_year(text, may_be_short);
  const bool has_short_year = before_year - text.size() == 2;
  const auto time = read_time_of_day(text);
  if (!year || !time) return std::nullopt;
  const AmbiguousDate date{*first, *second, *year, *time, has_short_year && length - before_year >= 6, between == '.'};
  if (date.is_dotted && !has_short_year) return date.time(kDayFirst);
  return date.time(kDayFirst) || date.time(kMonthFirst) ? std::optional(date.packed()) : std::nullopt;
}

/// Consumes the name of a month in English, German, French, Spanish, Italian, Portuguese or Dutch, or an unambiguous
/// prefix of at least three letters. Returns its number from 1 to 12.
std::optional<int> take_month(std::string_view& text) {
  constexpr std::array<std::string_view, kMostMonths> kMonths = {
      " january janvier enero gennaio janeiro januari",
      " february f\u00e9vrier febrero febbraio fevereiro februari",
      " march m\u00e4rz mrz mars marzo mar\u00e7o maart mrt",
      " aprile avril abril",
      " mayo maggio maio mei",
      " june juin junio giugno junho",
      " july juillet julio luglio julho",
      " augustus ao\u00fbt agosto",
      " september septembre septiembre settembre setembro",
      " october oktober octobre octubre ottobre outubro",
      " november novembre noviembre novembro",
      " december dezember d\u00e9cembre diciembre dicembre dezembro"};
  const std::string word = " " + in_lower_case(text.substr(0, text.find_first_of(" .,-/0123456789")));
  const auto is_meant = [&word](std::string_view names) { return names.contains(word); };
  if (word.size() <= 3 || std::ranges::count_if(kMonths, is_meant) != 1) return std::nullopt;
  text.remove_prefix(word.size() - 1);
  return static_cast<int>(std::ranges::find_if(kMonths, is_meant) - kMonths.begin()) + 1;
}

void skip_weekday(std::string_view& text) noexcept {
  if (!take_any(text, {"Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"})) return;
  take_any(text, {"day", "sday", "nesday", "rsday", "urday"});
  take_any(text, {", ", " "});
}

std::optional<int> take_day(std::string_view& text) noexcept {
  const auto day = take_digits(text, 1, 2);
  if (day) take_any(text, {"st", "nd", "rd", "th", "er", "."});
  return day;
}

/// Parses dates such as "31-Jan-21", "31. Januar 2021", "Jan 31st, 2021", "2021-Jan-31" and "01 31, 2021", with or
/// without a time of day.
std::optional<std::int64_t> read_worded_date(std::string_view text) {
  const auto take_gap = [&text] { return take_any(text, {" de ", " of ", ", ", ",", "-", " ", "/"}); };
  skip_weekday(text);
  auto year = take_digits(text, 4, 4);
  auto day = take_day(text);
  if (year || day) take_gap();
  auto month = take_month(text);
  if (month) {
    take_one(text, '.');
    take_gap();
  } else if (text.find(", ") <= 2) {
    month = std::exchange(day, std::nullopt);
  }
  if (!month) return std::nullopt;
  if (!day) {
    day = take_day(text);
    if (!day || (!year && !take_gap())) return std::nullopt;
  }
  if (!year) year = take_year(text, true);
  const auto begin = year ? day_start_ticks(*year, *month, *day) : std::nullopt;
  const auto time = read_time_of_day(text);
  return begin && time ? std::optional(*begin + *time) : std::nullopt;
}

/// Parses "20210131T102030Z", C's "Sun Jan 31 10:20:30 2021", and Chinese and Japanese dates by rewriting them in a
/// form that the other parsers accept.
std::optional<std::int64_t> read_rewritten_date(std::string_view text) {
  std::string plain(text);
  if (is_compact_date(text.substr(0, 8))) {
    if (text.size() > 8 && text[8] != 'T') plain.insert(8, 1, 'T');
    if (plain.size() >= 15) plain.insert(13, 1, ':').insert(11, 1, ':');
    return read_date(plain.insert(6, 1, '-').insert(4, 1, '-'), false);
  }
  if (text.size() >= 24 && text[13] == ':') {
    if (plain[8] == ' ') plain[8] = '0';
    std::rotate(plain.begin() + 10, plain.end() - 5, plain.end());
    return read_worded_date(plain);
  }
  for (const std::string_view mark : {"\u5e74", "\u6708", "\u65e5"}) {
    if (!plain.contains(mark)) return std::nullopt;
    plain.replace(plain.find(mark), mark.size(), mark == "\u65e5" ? "" : "-");
  }
  return read_date(plain, false);
}

/// Parses eight characters of the form 12-34-56, separated by `between`, into three numbers. Returns 100 for all three
/// if the characters have any other form.
inline std::array<int, 3> read_three_pairs(const char* text, char between) noexcept {
  constexpr std::uint64_t kMarks = 0x0000'0100'0001'0000U;
  constexpr std::uint64_t kDigits = 0x0101'0001'0100'0101U;
  std::uint64_t word = 0;
  std::memcpy(&word, text, sizeof(word));
  word ^= kDigits * '0' + kMarks * static_cast<std::uint64_t>(between);
  if (((word | (word + kDigits * 6)) & ~(kDigits * 15)) != 0) return {100, 100, 100};
  word = word * 10 + (word >> 8U);
  return {static_cast<std::uint8_t>(word), static_cast<std::uint8_t>(word >> 24U),
          static_cast<std::uint8_t>(word >> 48U)};
}

/// A fast path for "2021-01-31" and "2021-01-31T10:20:30", with an optional fraction and zone. Returns nullopt for leap
/// days and for years outside 2000 to 2099, which `read_date` handles.
inline std::optional<std::int64_t> read_iso_time(std::string_view text) noexcept {
  constexpr std::size_t kDateLength = 10;
  constexpr std::size_t kTimeLength = 19;
  if (text.size() < kDateLength || text[0] != '2' || text[1] != '0') return std::nullopt;
  const auto [year, month, day] = read_three_pairs(&text[2], '-');
  static constexpr std::array kDaysBefore{0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
  if (month < 1 || month > kMostMonths || day < 1 || day > kDaysBefore[month] - kDaysBefore[month - 1])
    return std::nullopt;
  constexpr int kDaysBefore2000 = 10'957;
  const int leap_days = (year + (month > 2 ? 4 : 3)) / 4;
  const std::int64_t begin =
      (kDaysBefore2000 + 365 * year + leap_days + kDaysBefore[month - 1] + day - 1) * kTicksPerDay;
  if (text.size() == kDateLength) return begin;
  if (text.size() < kTimeLength || (text[kDateLength] != 'T' && text[kDateLength] != ' ')) return std::nullopt;
  const auto [hour, minute, second] = read_three_pairs(&text[kDateLength + 1], ':');
  if (hour > 23 || minute > 59 || second > 59) return std::nullopt;
  text.remove_prefix(kTimeLength);
  const std::int64_t ticks =
      begin + (hour * 3600 + minute * 60 + second) * kTicksPerSecond + (take_one(text, '.') ? take_fraction(text) : 0);
  if (text.empty() || (text.size() == 1 && text[0] == 'Z') || text == "+00:00") return ticks;
  const std::optional<std::int64_t> zone = read_zone(text);
  return zone ? std::optional(ticks - *zone) : std::nullopt;
}

[[gnu::noinline]] std::optional<std::int64_t> read_any_time(std::string_view text) {
  const auto number = parse_time(text);
  if (!number) {
    if (const auto exact = exact_integer(text)) return number_to_ticks(static_cast<std::int64_t>(*exact));
    if (const auto date = read_date(text, true)) return date;
    const auto date = read_worded_date(text);
    return date ? date : read_rewritten_date(text);
  }
  const std::int64_t ticks = number_to_ticks(*number);
  const std::size_t point = text.find('.');
  if (point == std::string_view::npos || ticks != *number * kTicksPerSecond) return ticks;
  std::string_view decimals = text.substr(point + 1);
  const std::int64_t fraction = take_fraction(decimals);
  return text.front() == '-' ? ticks - fraction : ticks + fraction;
}

}  // namespace

/// Numbers below 10^11 are taken as seconds, which covers dates up to the year 5138.
std::int64_t number_to_ticks(std::int64_t number) noexcept {
  constexpr std::int64_t kMostSeconds = 100'000'000'000;
  const auto is_below = [number](std::int64_t limit) { return number > -limit && number < limit; };
  if (is_below(kMostSeconds)) return number * kTicksPerSecond;
  if (is_below(kMostSeconds * 1000)) return number * 1000;
  return is_below(kMostSeconds * 1'000'000) ? number : number / 1000;
}

std::optional<std::int64_t> parse_date(std::string_view text) noexcept {
  return read_date(text, false);
}

std::optional<std::int64_t> read_time(std::string_view text) {
  const std::optional<std::int64_t> ticks = read_iso_time(text);
  return ticks ? ticks : read_any_time(text);
}

std::optional<std::int64_t> read_time(double number) {
  constexpr double kLargestInteger = 9e18;
  constexpr double kSmallestPlain = 1e-4;  // Smaller numbers would be shown with an exponent.
  if (!(std::fabs(number) < kLargestInteger)) return std::nullopt;
  if (number == std::trunc(number)) return number_to_ticks(static_cast<std::int64_t>(number));
  return read_time(std::fabs(number) < kSmallestPlain ? fmt::format("{:.6f}", number) : fmt::to_string(number));
}

bool is_missing_time_cell(std::string_view text) noexcept {
  return cell_kind(text) != CellKind::kData || text.starts_with("0000-00-00");
}

DateReadings read_date_both_ways(std::string_view text) {
  const bool is_compact = is_compact_date(text);
  if (!is_compact && parse_float(text).kind != NumberKind::kNotANumber && !is_unix_time(text)) return {};
  const auto time = is_compact ? read_rewritten_date(text) : read_time(text);
  if (!time || *time < AmbiguousDate::kBegin) return {time, time};
  return {AmbiguousDate::unpack(*time).time(kDayFirst), AmbiguousDate::unpack(*time).time(kMonthFirst)};
}

bool is_unix_time(std::string_view text) noexcept {
  constexpr std::uint64_t kEarliest = 500'000'000;
  constexpr std::uint64_t kLatest = 5'000'000'000;
  const std::size_t point = std::min(text.find('.'), text.size());
  const bool has_decimals = point == text.size() || is_digits(text.substr(point + 1));
  const auto number =
      has_decimals && is_digits(text.substr(0, point)) ? digits_value(text.substr(0, point)) : exact_integer(text);
  if (!number) return false;
  std::uint64_t unit = 1;
  for (int finer = 0; finer < 4; ++finer, unit *= 1000) {  // Seconds down to nanoseconds.
    if (*number >= unit * kEarliest && *number / unit <= kLatest) return true;
  }
  return false;
}

bool is_compact_date(std::string_view text) noexcept {
  constexpr std::size_t kDigits = 8;
  const bool has_length = text.size() == kDigits || text.size() == kDigits + 6;
  const auto number = has_length && is_digits(text) ? digits_value(text.substr(0, kDigits)) : std::nullopt;
  if (!number) return false;
  const std::uint64_t year = *number / 10000;
  const std::uint64_t month = *number / 100 % 100;
  const std::uint64_t day = *number % 100;
  return year >= 1950 && year < 2100 && month >= 1 && month <= kMostMonths && day >= 1 && day <= kMostDays;
}

}  // namespace concerto::data
