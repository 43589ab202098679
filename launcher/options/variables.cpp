// Reading variables.
#include "options/variables.hpp"

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/codec/decimal.hpp"

namespace concerto {

std::optional<std::string> text_of(const EnvironmentVariables& variables, std::string_view name) {
  const auto found = variables.find(name);
  if (found == variables.end() || found->second.empty()) return std::nullopt;
  return found->second;
}

std::optional<std::uint32_t> whole_number(std::string_view text) noexcept {
  return parse_exactly<std::uint32_t>(text);
}

std::optional<std::uint32_t> number_of(const EnvironmentVariables& variables, std::string_view name,
                                       std::uint32_t lowest, std::uint32_t highest) {
  const auto text = text_of(variables, name);
  if (!text) return std::nullopt;
  const auto number = whole_number(*text);
  if (number && *number >= lowest && *number <= highest) return number;
  throw Error(ErrorCode::kBadInput, fmt::format("must be an integer from {} to {}, not '{}'", lowest, highest, *text),
              std::string(name));
}

std::uint32_t required_number(const EnvironmentVariables& variables, std::string_view name, std::string_view why,
                              std::uint32_t lowest, std::uint32_t highest) {
  const auto number = number_of(variables, name, lowest, highest);
  if (number) return *number;
  throw Error(ErrorCode::kBadInput, fmt::format("must be set when {}", why), std::string(name));
}

}  // namespace concerto
