// Parses amounts, which are numbers that may have thousands separators, a currency or a unit.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace concerto {

/// A parsed amount. At least one of the two values is set. Both are set but differ for ambiguous text such as "1,299"
/// or "1.299".
struct Amount {
  std::optional<double> with_point;  ///< The value if the decimal mark is a point.
  std::optional<double> with_comma;  ///< The value if the decimal mark is a comma.
  std::string unit{};                ///< The currency or unit, in lower case and without a plural "s".
};

/// Parses an amount, or returns nullopt if `text` is not one. Any short text after the number is taken as a unit. Text
/// before the number must be a currency or "%" unless the number has decimals, because "size 3" and "B12" are names.
[[nodiscard]] std::optional<Amount> parse_amount(std::string_view text);

[[nodiscard]] bool is_currency(std::string_view unit);

/// Returns the factor that converts a value in the unit `from` to the unit `to`, or nullopt if it is unknown. The
/// factor is 1 between any two currencies, and if `from` is empty.
[[nodiscard]] std::optional<double> unit_factor(std::string_view from, std::string_view to);

}  // namespace concerto
