// Detects the number or date format of a feature column, and parses its cells (see column_numbers.hpp).
#include "data/features/column_numbers.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <ranges>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/codec/decimal.hpp"
#include "data/features/cells.hpp"
#include "table/text/ambiguous_date.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/times.hpp"
#include "table/text/values.hpp"

namespace concerto {
namespace {

// Parses amounts, which are numbers that may have thousands separators, a currency or a unit.

/// A parsed amount. At least one of the two values is set. Both are set but differ for ambiguous text such as "1,299"
/// or "1.299".
struct Amount {
  std::optional<double> with_point;  ///< The value if the decimal mark is a point.
  std::optional<double> with_comma;  ///< The value if the decimal mark is a comma.
  std::string unit{};                ///< The currency or unit, in lower case and without a plural "s".
};

constexpr std::string_view kAmountDigits = "0123456789";

struct UnitDefinition {
  std::string_view names;
  std::string_view base;
  double size;
};
constexpr auto kUnitDefinitions = std::to_array<UnitDefinition>({{"mg", "g", 1e-3},
                                                                 {"g gram", "g", 1},
                                                                 {"kg kilogram", "g", 1e3},
                                                                 {"oz ounce", "g", 28.349523125},
                                                                 {"lb pound", "g", 453.59237},
                                                                 {"mm", "m", 1e-3},
                                                                 {"cm", "m", 1e-2},
                                                                 {"m", "m", 1},
                                                                 {"km", "m", 1e3},
                                                                 {"in inch inche", "m", 0.0254},
                                                                 {"ft feet", "m", 0.3048},
                                                                 {"ml", "l", 1e-3},
                                                                 {"cl", "l", 1e-2},
                                                                 {"l liter litre", "l", 1},
                                                                 {"mb", "gb", 1e-3},
                                                                 {"gb", "gb", 1},
                                                                 {"tb", "gb", 1e3}});

std::optional<double> parse_plain_amount(std::string_view text) {
  const std::optional<double> value = parse_exactly<double>(text);
  return value && std::abs(*value) <= std::numeric_limits<float>::max() ? value : std::nullopt;
}

/// Parses a number that may have thousands separators. Each group after the first has three digits. The Indian style,
/// in which all groups but the last have two digits, is also accepted.
std::optional<double> parse_grouped_amount(std::string_view text, char decimal_mark) {
  std::string_view whole = text.substr(0, text.find(decimal_mark));
  const std::string_view decimals = text.substr(std::min(whole.size() + 1, text.size()));
  std::string plain(whole.substr(0, whole.find_first_of(",.' ")));
  whole.remove_prefix(plain.size());
  if (!whole.empty() && (plain.empty() || plain.size() > 3 || plain.front() == '0')) return std::nullopt;
  while (!whole.empty()) {
    const char mark = whole.front();
    const std::string_view group = whole.substr(1, whole.find(mark, 1) - 1);
    whole.remove_prefix(group.size() + 1);
    const bool is_indian = mark == ',' && group.size() == 2 && !whole.empty();
    if (!data::is_digits(group) || (group.size() != 3 && !is_indian)) return std::nullopt;
    plain += group;
  }
  return parse_plain_amount(decimals.empty() ? plain : plain + '.' + std::string(decimals));
}

/// Normalizes the punctuation of an amount. Replaces full-width digits and marks, typographic apostrophes and dashes,
/// the dash in "12,-", and the parentheses that accountants put around a negative number. Also gives "m2" and "m3" a
/// superscript digit.
std::string normalize_punctuation(std::string_view text) {
  using Replacement = std::pair<std::string_view, std::string_view>;
  constexpr auto kReplacements = std::to_array<Replacement>({{"\u2019", "'"},
                                                             {"\u2212", "-"},
                                                             {"\u2013", "-"},
                                                             {",-", ",00"},
                                                             {".-", ".00"},
                                                             {"m2", "m\u00b2"},
                                                             {"m3", "m\u00b3"}});
  std::string scratch;
  std::string plain(data::normalize_id(text, scratch));
  constexpr std::string_view kFullWidth = "\xef\xbc";  // In UTF-8, the next byte is the ASCII code plus 0x60.
  for (std::size_t at = 0; (at = plain.find(kFullWidth, at)) != std::string::npos;)
    plain.replace(at, 3, 1, static_cast<char>(plain[at + 2] - 0x60));
  for (const auto& [from, to] : kReplacements) {
    for (std::size_t at = plain.find(from); at != std::string::npos; at = plain.find(from))
      plain.replace(at, from.size(), to);
  }
  return data::with_plain_sign(plain);
}

bool is_currency(std::string_view unit) {
  // The last two entries are incomplete UTF-8 sequences. They match the currency symbols from U+20A0 on and the
  // full-width symbols.
  constexpr auto kSigns = std::to_array<std::string_view>({"$", "\u00a3", "\u00a5", "\u0e3f", "\xe2\x82", "\xef\xbf"});
  return std::ranges::any_of(kSigns, [unit](std::string_view sign) { return unit.contains(sign); }) ||
         is_in_word_list(
             unit,
             "usd eur gbp chf jpy cny rmb inr cad aud nzd sek nok dkk isk pln czk huf ron rub uah try brl mxn ars clp "
             "cop zar ngn kes egp aed sar ils pkr krw hkd twd sgd myr thb idr php vnd kr fr rs rp rm z\u0142 k\u010d");
}

/// Returns whether two currencies may be the same, as "$" and "usd" are, or "$" and "from$".
bool may_be_same_currency(std::string_view one, std::string_view other) {
  constexpr auto kSpellings = std::to_array<std::string_view>(
      {"$ us$ usd", "$ cad", "$ aud", "r$ brl", "\u20ac eur", "\u00a3 gbp", "\u00a5 jpy", "\u00a5 cny rmb",
       "\u20b9 rs inr", "kr sek", "kr nok", "kr dkk", "fr chf", "z\u0142 pln"});
  if (one.size() < other.size()) std::swap(one, other);
  return one == other || (one.size() > 3 && one.contains(other)) ||
         std::ranges::any_of(kSpellings, [&](std::string_view names) {
           return is_in_word_list(one, names) && is_in_word_list(other, names);
         });
}

std::string normalize_unit(std::string_view text) {
  std::string key = data::in_lower_case(text);
  std::erase_if(key, [](char letter) { return std::string_view(" .+-").contains(letter); });
  if (key.size() > 2 && key.ends_with('s') && !is_currency(key)) key.pop_back();
  return key;
}

/// Parses an amount, or returns nullopt if `text` is not one. Any short text after the number is taken as a unit. Text
/// before the number must be a currency or "%" unless the number has decimals, because "size 3" and "B12" are names.
std::optional<Amount> parse_amount(std::string_view text) {
  constexpr std::size_t kLongest = 64;
  if (const auto number = parse_plain_amount(text); number && !data::has_grouping_point(text))
    return Amount{number, text.contains('.') ? std::nullopt : number};
  if (text.size() > kLongest) return std::nullopt;
  const std::string plain = normalize_punctuation(text);
  text = plain;
  std::size_t begin = text.find_first_of(kAmountDigits);
  if (begin == std::string_view::npos) return std::nullopt;
  // The point belongs to the number in "$.99", but not in "Rs.99".
  const bool follows_mark = begin > 0 && (text[begin - 1] == '.' || text[begin - 1] == ',');
  if (follows_mark && (begin == 1 || text[begin - 2] < 'A' || text[begin - 2] > 'z')) --begin;
  const std::string_view before = text.substr(0, begin);
  const std::string_view digits = text.substr(begin, text.find_last_of(kAmountDigits) + 1 - begin);
  const std::string_view after = text.substr(begin + digits.size());
  const std::string prefix = normalize_unit(before);
  Amount amount{parse_grouped_amount(digits, '.'), parse_grouped_amount(digits, ','), prefix + normalize_unit(after)};
  const bool is_name =
      !prefix.empty() && prefix != "%" && !is_currency(prefix) && amount.with_point == amount.with_comma;
  if ((!amount.with_point && !amount.with_comma) || is_name || after.starts_with('.') ||
      amount.unit.find_first_of("[{|") != std::string::npos) {
    return std::nullopt;
  }
  for (std::optional<double>* reading : {&amount.with_point, &amount.with_comma}) {
    if (*reading && before.contains('-')) *reading = -**reading;
  }
  return amount;
}

/// Returns the factor that converts a value in the unit `from` to the unit `to`, or nullopt if it is unknown. The
/// factor is 1 between any two currencies, and if `from` is empty.
std::optional<double> unit_factor(std::string_view from, std::string_view to) {
  if (from == to || from.empty() || (from == "%" && to.empty())) return 1.0;
  if (is_currency(from) && (to.empty() || is_currency(to))) return 1.0;
  const auto measure = [](std::string_view unit) {
    return std::ranges::find_if(kUnitDefinitions,
                                [unit](const UnitDefinition& one) { return is_in_word_list(unit, one.names); });
  };
  const auto* const source = measure(from);
  const auto* const target = measure(to);
  if (source == kUnitDefinitions.end() || target == kUnitDefinitions.end() || source->base != target->base)
    return std::nullopt;
  return source->size / target->size;
}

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

/// Returns whether the cells that speak for one reading outnumber those for the other so far that the rest are slips.
bool is_clear_majority(std::size_t one, std::size_t other) {
  return std::max(one, other) > 10 * std::min(one, other);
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
  if (day_first + month_first > 0) style.is_order_known = is_clear_majority(day_first, month_first);
  if (!ambiguous.empty() && !style.is_order_known)
    reading.doubt = fmt::format("has ambiguous dates such as {}; write them as YYYY-MM-DD", quoted_name(ambiguous));
  if (years.is_year_first()) {
    reading.doubt = "has dates that seem to begin with a year of two digits; write them as YYYY-MM-DD";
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
  double largest_integer = 0.0;
  std::string_view ambiguous;
  std::map<std::string, std::size_t> units;

  void add(const Amount& amount, std::string_view text) {
    if (!amount.unit.empty()) ++units[amount.unit];
    if (amount.unit.empty() && amount.with_point != 0.0) ++without_unit;
    if (!amount.with_comma || !amount.with_point) {
      ++(amount.with_point ? points : commas);
    } else if (amount.with_point == amount.with_comma) {
      ++integers;
      largest_integer = std::max(largest_integer, std::abs(*amount.with_point));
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
    bool is_guess = points > 0 && commas > 0 && !is_clear_majority(points, commas);
    if (points != commas) {
      style.has_decimal_comma = commas > points;
      style.has_grouping_point = commas > points;
    } else if (!is_trained && unclear_points > 0) {
      // If integers are mixed with many values that have exactly three digits after the point, the point is probably a
      // thousands separator. Among small integers, a few such values are fractions.
      constexpr std::size_t kBeyondChance = 5;
      style.has_grouping_point = is_currency(style.unit) || (integers > 0 && unclear_points >= kBeyondChance);
      is_guess = is_guess || (largest_integer >= 100 && !style.has_grouping_point);
    }
    if (is_guess && !ambiguous.empty())
      reading.doubt =
          fmt::format("has ambiguous numbers such as {}; write them like 1299 or 1.2990", quoted_name(ambiguous));
    for (const std::string& unit : std::views::keys(units)) {
      if (is_currency(unit) && is_currency(style.unit) && !may_be_same_currency(unit, style.unit)) {
        reading.doubt = fmt::format("has amounts in {} and in {}; convert them to one currency",
                                    quoted_name(style.unit), quoted_name(unit));
      } else if (without_unit > 0 && unit_factor(unit, style.unit).value_or(1.0) != 1.0) {
        reading.doubt = fmt::format("has amounts in {}, in {} and without a unit; give each its unit",
                                    quoted_name(style.unit), quoted_name(unit));
      }
    }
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
