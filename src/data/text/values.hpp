// Values as files write them, with a point or a comma before decimals. What has separators between thousands is
// refused, because "1,234" may be either.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "data/text/parse_number.hpp"

namespace concerto::data {

/// What a file has before decimals.
enum class DecimalMark : std::uint8_t {
  kPoint,
  kEither,  ///< a comma where it cannot stand between thousands: "3,5", "0,125"
  kComma,   ///< always
};

/// Is it a number in any of these ways?
[[nodiscard]] bool is_number(std::string_view text);

/// Does it have a comma, or a point, that can only stand before decimals?
[[nodiscard]] bool has_decimal_comma(std::string_view text);
[[nodiscard]] bool has_decimal_point(std::string_view text);
/// "1.200": a point that may stand between thousands.
[[nodiscard]] bool has_grouping_point(std::string_view text);

/// As parse_float, for a file with this mark.
[[nodiscard]] ParsedFloat parse_value(std::string_view text, DecimalMark mark);

/// True or false as programs write them, in any case: "true", "t", "yes" and "y", and their opposites.
[[nodiscard]] std::optional<bool> parse_boolean(std::string_view text);
[[nodiscard]] bool is_boolean(std::string_view text);

/// Why `text` is no number, for a message.
[[nodiscard]] std::string why_no_number(std::string_view text);

}  // namespace concerto::data
