// Calendar dates by the civil calendar's arithmetic, without locales.
//
// A date whose year is last is kept in its parts, far above every other time, until the whole column has been read: one
// day above 12 tells where the day stands in all of them.
#include "data/text/times.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/text/ids.hpp"
#include "data/text/parse_number.hpp"
#include "data/text/time_scale.hpp"

namespace concerto::data {
namespace {

constexpr std::int64_t kDay = 86400 * kTicksPerSecond;
constexpr int kMostMonths = 12;
constexpr int kMostDays = 31;

/// Takes between `least` and `most` digits off the text.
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

/// Takes the first of `choices` with which the text begins.
bool take_any(std::string_view& text, std::initializer_list<std::string_view> choices) noexcept {
  const auto* const found =
      std::ranges::find_if(choices, [text](std::string_view one) { return text.starts_with(one); });
  if (found != choices.end()) text.remove_prefix(found->size());
  return found != choices.end();
}

/// The digits behind a point, as ticks. What is finer than a tick is cut off.
std::int64_t take_fraction(std::string_view& text) noexcept {
  std::int64_t ticks = 0;
  std::int64_t unit = kTicksPerSecond;
  for (; !text.empty() && text.front() >= '0' && text.front() <= '9'; text.remove_prefix(1)) {
    unit /= 10;
    ticks += unit * (text.front() - '0');
  }
  return ticks;
}

/// "AM" or "PM" behind a time of day; moves the hour to the half of the day that it says.
bool take_half_of_day(std::string_view& text, int& hour) noexcept {
  std::string_view rest = text;
  take_any(rest, {" ", "\u202f"});
  if (rest.size() < 2 || (rest[1] | 0x20) != 'm' || rest.starts_with("GMT")) return true;
  const char half = static_cast<char>(rest[0] | 0x20);
  if ((half != 'a' && half != 'p') || hour < 1 || hour > 12) return false;
  hour = hour % 12 + (half == 'p' ? 12 : 0);
  text = rest.substr(2);
  return true;
}

/// What a zone is ahead of UTC. Nothing where the text is something else.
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

/// What stands behind a date: nothing, or a time of day. A zone may put it into the day before or after.
std::optional<std::int64_t> read_time_of_day(std::string_view text) noexcept {
  if (text.empty()) return 0;
  if (!take_any(text, {" at ", " ", "T", ", "})) return std::nullopt;
  auto hour = take_digits(text, 1, 2);
  if (!hour || *hour > 24 || !take_one(text, ':')) return std::nullopt;
  const auto minute = take_digits(text, 2, 2);
  std::optional<int> second = 0;
  if (take_one(text, ':')) second = take_digits(text, 2, 2);
  if (!minute || *minute > 59 || !second || *second > 60) return std::nullopt;
  const std::int64_t fraction = take_one(text, '.') || take_one(text, ',') ? take_fraction(text) : 0;
  if (!take_half_of_day(text, *hour)) return std::nullopt;
  const auto zone = read_zone(text);
  if (!zone) return std::nullopt;
  return (*hour * 3600 + *minute * 60 + *second) * kTicksPerSecond + fraction - *zone;
}

/// Of years in which nobody rated anything there are no dates: "1234-10-12" is an article's number.
std::optional<std::int64_t> first_tick(int year, int month, int day) noexcept {
  if (year < 1800 || year > 2199) return std::nullopt;
  const std::chrono::year_month_day date{std::chrono::year(year), std::chrono::month(static_cast<unsigned>(month)),
                                         std::chrono::day(static_cast<unsigned>(day))};
  if (!date.ok()) return std::nullopt;
  return std::chrono::sys_days(date).time_since_epoch().count() * kDay;
}

/// A date with the year last, as one number above all times that are certain.
struct YearLast {
  int first;
  int second;
  int year;
  std::int64_t time_of_day;  // from -1 to 2 days

  static constexpr std::int64_t kBegin = std::int64_t{1} << 62U;
  static constexpr std::int64_t kRange = 32;

  [[nodiscard]] std::int64_t packed() const noexcept {
    return kBegin + ((year * kRange + first) * kRange + second) * 3 * kDay + time_of_day + kDay;
  }
  static YearLast of(std::int64_t packed) noexcept {
    const std::int64_t date = (packed - kBegin) / (3 * kDay);
    return {static_cast<int>(date / kRange % kRange), static_cast<int>(date % kRange),
            static_cast<int>(date / kRange / kRange), (packed - kBegin) % (3 * kDay) - kDay};
  }
  [[nodiscard]] std::optional<std::int64_t> time(bool is_day_first) const noexcept {
    const auto begin = first_tick(year, is_day_first ? second : first, is_day_first ? first : second);
    return begin ? std::optional(*begin + time_of_day) : std::nullopt;
  }
  [[nodiscard]] std::string text() const { return fmt::format("{:02}/{:02}/{}", first, second, year); }
};

/// Years in short are those of 1969 to 2068, as strptime has it.
std::optional<int> take_year(std::string_view& text, bool may_be_short) noexcept {
  const std::size_t before = text.size();
  const auto year = take_digits(text, may_be_short ? 2 : 4, 4);
  const std::size_t digits = before - text.size();
  if (!year || digits == 3) return std::nullopt;
  if (digits == 4) return year;
  return *year + (*year < 69 ? 2000 : 1900);
}

/// Dates of digits. What has a short year may as well be an id, so only a column of times takes it.
std::optional<std::int64_t> read_date(std::string_view text, bool may_be_short) noexcept {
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
    const auto begin = day ? first_tick(*first, *second, *day) : std::nullopt;
    const auto time = read_time_of_day(text);
    return begin && time ? std::optional(*begin + *time) : std::nullopt;
  }
  const auto year = take_year(text, may_be_short && between != '-');  // 21-01-31 has the year first
  const auto time = read_time_of_day(text);
  if (!year || !time) return std::nullopt;
  const YearLast date{*first, *second, *year, *time};
  if (between == '.') return date.time(true);
  return date.time(true) || date.time(false) ? std::optional(date.packed()) : std::nullopt;
}

/// The name of a month in English, German, French, Spanish, Italian, Portuguese or Dutch, or three or more of its
/// first letters.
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
  std::string word = " ";
  for (const char letter : text.substr(0, text.find_first_of(" .,-/0123456789")))
    word += letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter - 'A' + 'a') : letter;
  const auto is_meant = [&word](std::string_view names) { return names.find(word) != std::string_view::npos; };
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

/// "31-Jan-21", "31. Januar 2021", "Jan 31st, 2021", "2021-Jan-31" and "01 31, 2021", with or without a time of day.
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
  const auto begin = year ? first_tick(*year, *month, *day) : std::nullopt;
  const auto time = read_time_of_day(text);
  return begin && time ? std::optional(*begin + *time) : std::nullopt;
}

/// Reads "20210131T102030Z", C's "Sun Jan 31 10:20:30 2021", and Chinese and Japanese dates by rewriting them.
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
    if (plain.find(mark) == std::string::npos) return std::nullopt;
    plain.replace(plain.find(mark), mark.size(), mark == "\u65e5" ? "" : "-");
  }
  return read_date(plain, false);
}

template <class Visit>
void for_each_time(const TimePieces& pieces, const Visit& visit) {
  pieces([&](std::span<std::int64_t> times) { std::ranges::for_each(times, visit); });
}

/// Whether one reading of ambiguous dates puts them all near the end of a log. The other is at least 27 days off.
bool continues_log(const TimePieces& pieces, bool is_day_first, double end_of_log) {
  bool continues = true;
  for_each_time(pieces, [&](std::int64_t time) {
    if (time < YearLast::kBegin) return;
    const auto ticks = static_cast<double>(*YearLast::of(time).time(is_day_first));
    const double days = (ticks / kTicksPerSecond - end_of_log) / 86'400.0;
    continues = continues && days > -7.0 && days < 14.0;
  });
  return continues;
}

/// Decides where the day stands in dates with the year last.
void settle_days(const TimePieces& pieces, const std::string& file, std::optional<double> end_of_log,
                 const Team& team) {
  std::optional<YearLast> with_day_first;
  std::optional<YearLast> with_month_first;
  std::optional<YearLast> unclear;
  bool has_any = false;
  for_each_time(pieces, [&](std::int64_t time) {
    if (time < YearLast::kBegin) return;
    has_any = true;
    const YearLast date = YearLast::of(time);
    if (date.first > kMostMonths && !with_day_first) with_day_first = date;
    if (date.second > kMostMonths && !with_month_first) with_month_first = date;
    const bool is_clear = date.first > kMostMonths || date.second > kMostMonths || date.first == date.second;
    if (!is_clear && !unclear) unclear = date;
  });
  if (!team.any(has_any)) return;
  for (std::optional<YearLast>* date : {&with_day_first, &with_month_first, &unclear}) *date = team.first(*date);
  constexpr const char* kRemedy = "write dates as YYYY-MM-DD";
  if (with_day_first && with_month_first) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("file mixes dates with the day first, such as {}, and with the month first, such as {}; {}",
                            with_day_first->text(), with_month_first->text(), kRemedy),
                file);
  }
  if (end_of_log && !with_day_first && !with_month_first) {
    if (continues_log(pieces, true, *end_of_log)) with_day_first = unclear;
    if (continues_log(pieces, false, *end_of_log)) with_month_first = unclear;
  }
  if (unclear && !with_day_first && !with_month_first) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("the date {} is ambiguous, and no other date shows whether the day or the month comes first; {}",
                    unclear->text(), kRemedy),
        file);
  }
  for_each_time(pieces, [&](std::int64_t& time) {
    if (time >= YearLast::kBegin) time = *YearLast::of(time).time(!with_month_first);
  });
}

}  // namespace

/// Numbers too large for seconds are of smaller units: 10^11 seconds end in the year 5138.
std::int64_t ticks_of(std::int64_t number) noexcept {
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
  const auto number = parse_time(text);
  if (!number) {
    if (const auto exact = exact_integer(text)) return ticks_of(static_cast<std::int64_t>(*exact));
    if (const auto date = read_date(text, true)) return date;
    const auto date = read_worded_date(text);
    return date ? date : read_rewritten_date(text);
  }
  const std::int64_t ticks = ticks_of(*number);
  const std::size_t point = text.find('.');
  if (point == std::string_view::npos || ticks != *number * kTicksPerSecond) return ticks;
  std::string_view decimals = text.substr(point + 1);
  const std::int64_t fraction = take_fraction(decimals);
  return text.front() == '-' ? ticks - fraction : ticks + fraction;
}

DateReadings read_date_both_ways(std::string_view text) {
  const bool is_compact = is_compact_date(text);
  if (!is_compact && parse_float(text).kind != NumberKind::kNotANumber && !is_unix_time(text)) return {};
  const auto time = is_compact ? read_rewritten_date(text) : read_time(text);
  if (!time || *time < YearLast::kBegin) return {time, time};
  return {YearLast::of(*time).time(true), YearLast::of(*time).time(false)};
}

void settle_times(std::vector<std::int64_t>& times, const std::string& file, std::optional<double> end_of_log) {
  settle_times([&times](const auto& visit) { visit(times); }, file, end_of_log);
}

void settle_times(const TimePieces& pieces, const std::string& file, std::optional<double> end_of_log,
                  const Team& team) {
  settle_days(pieces, file, end_of_log, team);
  std::int64_t unit = kTicksPerSecond;
  std::uint64_t positive = 0;
  std::uint64_t day_numbers = 0;
  for_each_time(pieces, [&](std::int64_t time) {
    while (unit > 1 && time % unit != 0) unit /= 1000;
    positive += time > 0 ? 1 : 0;
    day_numbers += is_day_number(time / kTicksPerSecond) ? 1 : 0;
  });
  unit = team.least(unit);
  positive = team.sum(positive);
  day_numbers = team.sum(day_numbers);
  // In thousandths, a spreadsheet's 45292.5 could not be told from a number of seconds later on (see TimeScale).
  if (unit == 1000 && day_numbers > 0 && 10 * day_numbers >= 9 * positive) unit = 1;
  if (unit > 1) for_each_time(pieces, [unit](std::int64_t& time) { time /= unit; });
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
  for (int finer = 0; finer < 4; ++finer, unit *= 1000) {  // down to nanoseconds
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
