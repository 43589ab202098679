// Parses interaction values, which may have a decimal point or a decimal comma. Numbers with thousands separators are
// rejected, because "1,234" is ambiguous.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "table/text/parse_number.hpp"

namespace concerto::data {

/// The decimal mark that a file uses.
enum class DecimalMark : std::uint8_t {
  kPoint,
  /// Either a point or a comma. A comma is accepted only if it cannot be a thousands separator, as in "3,5" or "0,125".
  kEither,
  kComma,  ///< Always a comma.
};

/// Returns whether `text` is a number with any `DecimalMark`.
[[nodiscard]] bool is_number(std::string_view text);

/// Returns whether `text` is a number with a comma that can only be a decimal mark. `has_decimal_point` tests the same
/// for a point.
[[nodiscard]] bool has_decimal_comma(std::string_view text);
[[nodiscard]] bool has_decimal_point(std::string_view text);
/// Returns whether `text` is a number with a point that could be a thousands separator, as in "1.200".
[[nodiscard]] bool has_grouping_point(std::string_view text);

/// Parses a number like `parse_float`, but with the given decimal mark.
[[nodiscard]] ParsedFloat parse_value(std::string_view text, DecimalMark mark);

/// Rewrites the negative numbers of accounting programs with a leading "-": `(1)`, `1-`, and those with U+2212.
[[nodiscard]] std::string with_plain_sign(const std::string& text);

/// Parses "true", "t", "yes" and "y" and their opposites, ignoring case. Returns nullopt for any other text.
[[nodiscard]] std::optional<bool> parse_boolean(std::string_view text);
[[nodiscard]] bool is_boolean(std::string_view text);

/// Returns an error message that explains why `text` is not a number.
[[nodiscard]] std::string invalid_number_message(std::string_view text);

}  // namespace concerto::data
