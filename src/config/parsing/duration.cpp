// Parses durations such as "90 days", held-out periods, and checkpoint intervals.
#include <array>
#include <charconv>
#include <cmath>
#include <string_view>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/config/config.hpp"

#include "config/parsing/period.hpp"
#include "config/parsing/snapshot_interval.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

struct Unit {
  std::string_view letter;
  std::string_view name;
  double seconds;
};
constexpr double kDay = 86'400.0;
constexpr std::array kUnits = {
    Unit{"s", "second", 1.0},         Unit{"m", "minute", 60.0},   Unit{"h", "hour", 3'600.0},
    Unit{"d", "day", kDay},           Unit{"w", "week", 7 * kDay}, Unit{"", "month", 30.4375 * kDay},
    Unit{"y", "year", 365.25 * kDay},
};

}  // namespace

double parse_duration(const std::string& text, const std::string& where) {
  double count = 0.0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, count, std::chars_format::fixed);
  std::string_view unit(stop, static_cast<std::size_t>(end - stop));
  while (unit.starts_with(' ')) unit.remove_prefix(1);
  for (const Unit& known : kUnits) {
    const bool is_named = unit == known.name || (unit.ends_with('s') && unit.substr(0, unit.size() - 1) == known.name);
    const bool is_it = is_named || (!known.letter.empty() && unit == known.letter);
    const double seconds = count * known.seconds;
    if (error == std::errc{} && is_it && count > 0.0 && std::isfinite(seconds)) return seconds;
  }
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("\"{}\" is not a positive duration such as \"90 days\"; the units are seconds (s), minutes (m), "
                  "hours (h), days (d), weeks (w), months and years (y)",
                  text),
      where);
}

std::optional<SplitOptions> config::parse_period(const std::string& text) try {
  SplitOptions split{.by = SplitBy::kTime};
  if (text.find_first_not_of("0123456789") != 4 || text[4] != '-') {
    split.last_seconds = parse_duration(text, "");
    return split;
  }
  const std::optional<std::int64_t> ticks = data::parse_date(text);
  if (!ticks) return std::nullopt;
  split.from_seconds = static_cast<double>(*ticks) / static_cast<double>(data::kTicksPerSecond);
  return split;
} catch (const Error&) {
  return std::nullopt;
}

SnapshotInterval parse_snapshot_interval(const std::string& text) {
  if (text.find_first_not_of("-.0123456789") != std::string::npos) return {.seconds = parse_duration(text, "")};
  std::uint32_t epochs = 0;
  const char* const end = text.data() + text.size();
  if (std::from_chars(text.data(), end, epochs).ptr == end && epochs > 0) return {.epochs = epochs};
  throw Error(ErrorCode::kBadInput,
              fmt::format(R"("{}" is neither a positive number of epochs nor a duration such as "60s")", text));
}

}  // namespace concerto
