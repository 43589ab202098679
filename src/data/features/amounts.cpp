// Parses amounts and converts between their units (see amounts.hpp).
#include "data/features/amounts.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <limits>
#include <utility>

#include "data/features/cells.hpp"
#include "data/text/ids.hpp"
#include "data/text/values.hpp"

namespace concerto {
namespace {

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
  double value = 0.0;
  const auto [end, status] = std::from_chars(text.begin(), text.end(), value);
  const bool is_valid =
      status == std::errc{} && end == text.end() && std::abs(value) <= std::numeric_limits<float>::max();
  return is_valid ? std::optional(value) : std::nullopt;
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

/// Normalizes the punctuation of an amount. Replaces typographic apostrophes and dashes, the dash in "12,-", and the
/// parentheses that accountants put around a negative number. Also gives "m2" and "m3" a superscript digit.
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
  for (const auto& [from, to] : kReplacements) {
    for (std::size_t at = plain.find(from); at != std::string::npos; at = plain.find(from))
      plain.replace(at, from.size(), to);
  }
  return plain.starts_with('(') && plain.ends_with(')') ? '-' + plain.substr(1, plain.size() - 2) : plain;
}

std::string normalize_unit(std::string_view text) {
  std::string key;
  for (const char letter : text) {
    if (std::string_view(" .+-").find(letter) != std::string_view::npos) continue;
    key += letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter - 'A' + 'a') : letter;
  }
  if (key.size() > 2 && key.ends_with('s') && !is_currency(key)) key.pop_back();
  return key;
}

}  // namespace

bool is_currency(std::string_view unit) {
  // The last two signs are UTF-8 prefixes, of the currency symbols from U+20A0 on and of the full-width symbols.
  constexpr auto kSigns = std::to_array<std::string_view>({"$", "\u00a3", "\u00a5", "\u0e3f", "\xe2\x82", "\xef\xbf"});
  return std::ranges::any_of(kSigns,
                             [unit](std::string_view sign) { return unit.find(sign) != std::string_view::npos; }) ||
         is_word_of(
             unit,
             "usd eur gbp chf jpy cny rmb inr cad aud nzd sek nok dkk isk pln czk huf ron rub uah try brl mxn ars clp "
             "cop zar ngn kes egp aed sar ils pkr krw hkd twd sgd myr thb idr php vnd kr fr rs rp rm z\u0142 k\u010d");
}

std::optional<Amount> parse_amount(std::string_view text) {
  constexpr std::size_t kLongest = 64;
  if (const auto number = parse_plain_amount(text); number && !data::has_grouping_point(text))
    return Amount{number, text.find('.') == std::string_view::npos ? number : std::nullopt};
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
    if (*reading && (before.find('-') != std::string_view::npos || after == "-")) *reading = -**reading;
  }
  return amount;
}

std::optional<double> unit_factor(std::string_view from, std::string_view to) {
  if (from == to || from.empty() || (from == "%" && to.empty())) return 1.0;
  if (is_currency(from) && (to.empty() || is_currency(to))) return 1.0;
  const auto measure = [](std::string_view unit) {
    return std::ranges::find_if(kUnitDefinitions,
                                [unit](const UnitDefinition& one) { return is_word_of(unit, one.names); });
  };
  const auto* const source = measure(from);
  const auto* const target = measure(to);
  if (source == kUnitDefinitions.end() || target == kUnitDefinitions.end() || source->base != target->base)
    return std::nullopt;
  return source->size / target->size;
}

}  // namespace concerto
