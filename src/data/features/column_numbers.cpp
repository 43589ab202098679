// Detects the number or date format of a feature column, and parses its cells (see column_numbers.hpp).
#include "data/features/column_numbers.hpp"

#include <algorithm>
#include <cmath>
#include <map>

#include <fmt/format.h>

#include "data/features/amounts.hpp"
#include "data/features/cells.hpp"
#include "data/text/missing.hpp"
#include "data/text/times/ambiguous_date.hpp"
#include "data/text/times/times.hpp"
#include "data/text/values.hpp"

namespace concerto {
namespace {

/// Parses a date in both day-first and month-first order. A month such as "2021-03", "03/2021" or "March 2021" stands
/// for its first day.
data::DateReadings parse_cell_date(std::string_view cell) {
  constexpr std::size_t kLongest = 80;
  if (cell.size() > kLongest) return {};
  std::string scratch;
  cell = feature_token(cell, scratch);
  const data::DateReadings date = data::read_date_both_ways(cell);
  if (date || cell.size() < 7 || data::is_number(cell)) return date;
  if (cell[4] == '-') return data::read_date_both_ways(fmt::format("{}-01", cell));
  if (cell[2] == '/') return data::read_date_both_ways(fmt::format("{}-{}-01", cell.substr(3), cell.substr(0, 2)));
  return data::is_digits(cell.substr(cell.size() - 4)) ? data::read_date_both_ways(fmt::format("1 {}", cell)) : date;
}

bool is_year_cell(std::string_view cell) {
  return cell.size() == 4 && data::is_digits(cell);
}

/// Returns whether a column should be parsed as dates. Unix times and compact dates such as 20210301 could also be
/// quantities, so a column whose dates all look like numbers qualifies only if it has no other values.
bool holds_dates(const Vocabulary& texts) {
  std::size_t written = 0;
  std::size_t numeric = 0;
  std::size_t others = 0;
  std::size_t years = 0;
  for (std::uint32_t k = 0; k < texts.size() && 2 * others <= texts.size(); ++k) {
    if (data::cell_kind(texts[k]) != data::CellKind::kData) continue;
    if (parse_cell_date(texts[k])) {
      ++(data::is_number(texts[k]) ? numeric : written);
    } else {
      ++(is_year_cell(texts[k]) ? years : others);
    }
  }
  return written > 0 ? written + numeric > others : numeric > 0 && others + years == 0;
}

void read_column_dates(FeatureColumn& column, DetectedNumberStyle& reading) {
  std::vector<data::DateReadings> dates;
  std::size_t day_first = 0;
  std::size_t month_first = 0;
  std::string_view ambiguous;
  data::YearPositionEvidence years;
  for (std::uint32_t k = 0; k < column.texts.size(); ++k) {
    const std::string_view text = column.texts[k];
    const auto& date =
        dates.emplace_back(is_year_cell(text) ? parse_cell_date(fmt::format("{}-01", text)) : parse_cell_date(text));
    if (const auto ticks = data::read_time(text); ticks >= data::AmbiguousDate::kBegin)
      years.add(data::AmbiguousDate::unpack(*ticks));
    if (date && !date.month_first) ++day_first;
    if (date && !date.day_first) ++month_first;
    if (date.day_first && date.month_first && date.day_first != date.month_first) ambiguous = text;
  }
  NumberStyle& style = reading.style;
  if (day_first != month_first) style.is_day_first = day_first > month_first;
  if (day_first + month_first > 0) style.is_order_known = day_first == 0 || month_first == 0;
  if (!ambiguous.empty() && !style.is_order_known) {
    reading.warning =
        fmt::format("has ambiguous dates such as {}, which are read with the {} first; write them as YYYY-MM-DD",
                    quoted_name(ambiguous), style.is_day_first ? "day" : "month");
  }
  if (years.is_year_first()) {
    reading.warning =
        "has dates that seem to begin with a year of two digits, which are not read; write them as YYYY-MM-DD";
    return;
  }
  for (std::size_t k = 0; k < dates.size(); ++k) {
    const bool is_day_first = dates[k].day_first && (style.is_day_first || !dates[k].month_first);
    if (const auto ticks = is_day_first ? dates[k].day_first : dates[k].month_first)
      column.numbers[k] = static_cast<double>(*ticks) / (86'400.0 * data::kTicksPerSecond);
  }
}

/// Statistics on the distinct amounts of a column, from which its `NumberStyle` is inferred.
struct AmountEvidence {
  std::size_t points = 0;  // The number of amounts that are valid only with a decimal point.
  std::size_t commas = 0;
  std::size_t integers = 0;
  std::size_t unclear_points = 0;  // The number of ambiguous amounts with a point, such as "1.299".
  std::size_t without_unit = 0;
  std::string_view ambiguous;
  std::map<std::string, std::size_t> units;

  void add(const Amount& amount, std::string_view text) {
    if (!amount.unit.empty()) ++units[amount.unit];
    if (amount.unit.empty() && amount.with_point != 0.0) ++without_unit;
    if (!amount.with_comma || !amount.with_point) {
      ++(amount.with_point ? points : commas);
    } else if (amount.with_point == amount.with_comma) {
      ++integers;
    } else {
      ambiguous = text;
      if (std::abs(*amount.with_point) < std::abs(*amount.with_comma)) ++unclear_points;
    }
  }

  void infer_style(bool is_trained, DetectedNumberStyle& reading) const {
    NumberStyle& style = reading.style;
    const auto usual = std::ranges::max_element(units, {}, [](const auto& unit) { return unit.second; });
    if (usual != units.end() && style.unit.empty() &&
        (is_currency(usual->first) || (!is_trained && usual->second > without_unit)))
      style.unit = usual->first;
    if (!is_trained && without_unit > 0 && !style.unit.empty() && !is_currency(style.unit))
      reading.warning =
          fmt::format("has numbers with and without the unit {}, which is assumed for all; write them alike",
                      quoted_name(style.unit));
    bool is_guess = points > 0 && commas > 0;
    if (points != commas) {
      style.has_decimal_comma = commas > points;
      style.has_grouping_point = commas > points;
    } else if (!is_trained && unclear_points > 0) {
      // If integers are mixed with many values that have exactly three digits after the point, the point is probably a
      // thousands separator.
      constexpr std::size_t kBeyondChance = 5;
      style.has_grouping_point = is_currency(style.unit) || (integers > 0 && unclear_points >= kBeyondChance);
      is_guess = integers > 0 && !style.has_grouping_point;
    }
    if (is_guess && !ambiguous.empty()) {
      reading.warning = fmt::format(
          "has ambiguous numbers such as {}, which are read with a decimal {}; remove any thousands separators",
          quoted_name(ambiguous), style.has_decimal_comma ? "comma" : "point");
    }
    const auto is_foreign = [&](const auto& unit) { return unit.first != style.unit && is_currency(unit.first); };
    if (std::ranges::any_of(units, is_foreign))
      reading.warning = "has more than one currency sign, and its amounts are not converted; use one currency";
  }
};

std::optional<double> value_in_style(const Amount& amount, const NumberStyle& style) {
  std::optional<double> value = amount.with_point ? amount.with_point : amount.with_comma;
  if (amount.with_point && amount.with_comma) {
    const bool has_point = std::abs(*amount.with_point) < std::abs(*amount.with_comma);
    if (has_point ? style.has_grouping_point : style.has_decimal_comma) value = amount.with_comma;
  }
  const std::optional<double> factor = unit_factor(amount.unit, style.unit);
  if (!value || !factor || !std::isfinite(static_cast<float>(*value * *factor))) return std::nullopt;
  return *value * *factor;
}

void read_column_amounts(FeatureColumn& column, bool is_trained, DetectedNumberStyle& reading) {
  std::vector<std::optional<Amount>> amounts(column.texts.size());
  AmountEvidence evidence;
  for (std::uint32_t k = 0; k < column.texts.size(); ++k) {
    std::optional<Amount>& amount = amounts[k];
    amount =
        k < column.converted_numbers.size() ? Amount{column.converted_numbers[k], {}} : parse_amount(column.texts[k]);
    if (amount && amount->with_point && column.is_typed) amount->with_comma.reset();
    if (amount) evidence.add(*amount, column.texts[k]);
  }
  evidence.infer_style(is_trained, reading);
  for (std::uint32_t k = 0; k < column.texts.size(); ++k) {
    const std::optional<bool> flag = data::parse_boolean(column.texts[k]);
    // A single letter is not read as a boolean, because "F" may mean female.
    if (flag && column.texts[k].size() > 1) column.numbers[k] = *flag ? 1.0 : 0.0;
    if (const std::optional<Amount>& amount = amounts[k]) column.numbers[k] = value_in_style(*amount, reading.style);
  }
}

}  // namespace

DetectedNumberStyle read_column_numbers(FeatureColumn& column, const NumberStyle* trained, bool is_first_version) {
  DetectedNumberStyle reading{trained != nullptr ? *trained : NumberStyle{holds_dates(column.texts)}};
  column.numbers.assign(column.texts.size(), std::nullopt);
  if (is_first_version) {
    for (std::uint32_t k = 0; k < column.texts.size(); ++k) column.numbers[k] = parse_cell_number(column.texts[k]);
  } else if (reading.style.has_dates) {
    read_column_dates(column, reading);
  } else {
    read_column_amounts(column, trained != nullptr, reading);
  }
  return reading;
}

}  // namespace concerto
