// Numbers with marks between thousands, a currency or a unit.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace concerto {

/// An amount has at least one of the two readings. They differ for "1,299" and "1.299".
struct Amount {
  std::optional<double> with_point;  ///< Its value if decimals follow a point.
  std::optional<double> with_comma;  ///< Its value if decimals follow a comma.
  std::string unit{};                ///< In lower case, and without the ending of a plural.
};

/// Any short text after the number is a unit. A text before it must be a currency unless the number has decimals,
/// because "size 3" and "B12" are names.
[[nodiscard]] std::optional<Amount> parse_amount(std::string_view text);

[[nodiscard]] bool is_currency(std::string_view unit);

/// The factor that converts between two units, if it is known. It is 1 between currencies, and from no unit.
[[nodiscard]] std::optional<double> unit_factor(std::string_view from, std::string_view to);

}  // namespace concerto
