// See values.hpp. A decimal comma is replaced by a point before the number is passed to `parse_float`.
#include "table/text/values.hpp"

#include <algorithm>

#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

/// The digits before and after the only point or comma of a number.
struct DecimalParts {
  std::string_view whole;
  std::string_view decimals;
};

DecimalParts split_at(char mark, std::string_view text) {
  if (text.starts_with('-') || text.starts_with('+')) text.remove_prefix(1);
  const std::size_t place = text.find(mark);
  if (place == std::string_view::npos) return {};
  const DecimalParts parts{text.substr(0, place), text.substr(place + 1)};
  return is_digits(parts.whole) && is_digits(parts.decimals) ? parts : DecimalParts{};
}

/// Returns whether the point or comma between `parts` can only be a decimal mark. A thousands separator would follow
/// one to three digits without a leading zero, and be followed by exactly three.
bool is_unambiguous_decimal(const DecimalParts& parts) {
  constexpr std::size_t kGroup = 3;
  const auto& [whole, decimals] = parts;
  return !whole.empty() && (decimals.size() != kGroup || whole.size() > kGroup || whole[0] == '0');
}

}  // namespace

bool has_decimal_comma(std::string_view text) {
  return is_unambiguous_decimal(split_at(',', text));
}

bool has_decimal_point(std::string_view text) {
  return is_unambiguous_decimal(split_at('.', text));
}

bool has_grouping_point(std::string_view text) {
  const DecimalParts parts = split_at('.', text);
  return !parts.whole.empty() && !is_unambiguous_decimal(parts);
}

bool is_number(std::string_view text) {
  return parse_float(text).kind != NumberKind::kNotANumber || !split_at(',', text).whole.empty();
}

ParsedFloat parse_value(std::string_view text, DecimalMark mark) {
  if (mark == DecimalMark::kPoint) return parse_float(text);
  if (!text.contains(',')) {
    const bool has_groups = mark == DecimalMark::kComma && text.contains('.');
    return has_groups ? ParsedFloat{NumberKind::kNotANumber, 0.0F} : parse_float(text);
  }
  const bool is_decimal = mark == DecimalMark::kComma ? !split_at(',', text).whole.empty() : has_decimal_comma(text);
  if (!is_decimal) return {NumberKind::kNotANumber, 0.0F};
  std::string with_point(text);
  std::ranges::replace(with_point, ',', '.');
  return parse_float(with_point);
}

std::string with_plain_sign(const std::string& text) {
  if (text.starts_with("\u2212")) return '-' + text.substr(3);
  if (text.ends_with('-')) return '-' + text.substr(0, text.size() - 1);
  return text.starts_with('(') && text.ends_with(')') ? '-' + text.substr(1, text.size() - 2) : text;
}

std::optional<bool> parse_boolean(std::string_view text) {
  const auto is = [text](std::string_view word) {
    return std::ranges::equal(text, word, [](char found, char wanted) { return (found | 0x20) == wanted; });
  };
  if (is("true") || is("t") || is("yes") || is("y")) return true;
  if (is("false") || is("f") || is("no") || is("n")) return false;
  return std::nullopt;
}

bool is_boolean(std::string_view text) {
  return parse_boolean(text).has_value();
}

std::string invalid_number_message(std::string_view text) {
  const auto may_group = [](char character) {
    return (character >= '0' && character <= '9') || std::string_view(".,' -\xc2\xa0\xe2\x80\xaf").contains(character);
  };
  const bool begins = !text.empty() && (is_digits(text.substr(0, 1)) || (text.size() > 1 && text[0] == '-'));
  if (!begins || !std::ranges::all_of(text, may_group)) return quote(text) + " is not a number";
  return quote(text) +
         " is not a number, or has thousands separators; remove them, and use one decimal separator in the whole file";
}

}  // namespace concerto::data
