// What a column of a feature file holds, and the settings that say so.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace concerto {

/// The numbers are stored in models.
enum class FeatureRole : std::uint8_t {
  kIgnore = 0,
  kCategory = 1,
  kNumber = 2,
  kList = 3,
  kEmbedding = 4,
  kId = 5,
  kText = 6
};

[[nodiscard]] std::string_view role_name(FeatureRole role) noexcept;

struct GivenRole {
  std::string column;  ///< a name, or a number counted from 1 in a file without a header
  FeatureRole role = FeatureRole::kIgnore;

  [[nodiscard]] bool applies_to(std::string_view name) const {
    return name.starts_with(column) && (name.size() == column.size() || name[column.size()] == '.');
  }
};

/// Parses texts such as "year=number". Throws Error{kBadInput} for any other text.
[[nodiscard]] std::vector<GivenRole> parse_column_roles(const std::vector<std::string>& texts);

/// The last role that is given for a column, or for an object that it is a field of.
[[nodiscard]] std::optional<FeatureRole> role_given_for(std::string_view column, const std::vector<GivenRole>& roles);

}  // namespace concerto
