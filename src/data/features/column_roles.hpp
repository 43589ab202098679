// The roles that a column of a feature file can have, and the parsing of the settings that assign them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace concerto {

/// How a column is interpreted. The numeric values are stored in models, so they must not change.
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

struct RoleOverride {
  std::string column;  ///< The column's name, or its 1-based number in a file without a header.
  FeatureRole role = FeatureRole::kIgnore;

  [[nodiscard]] bool applies_to(std::string_view name) const {
    return name.starts_with(column) && (name.size() == column.size() || name[column.size()] == '.');
  }
};

/// Parses COLUMN=ROLE settings such as "year=number". Throws Error{kBadInput} if a setting is malformed.
[[nodiscard]] std::vector<RoleOverride> parse_column_roles(const std::vector<std::string>& texts);

/// Returns the last role in `roles` that applies to `column`, or nullopt. A role that is assigned to a nested object
/// applies to all its fields.
[[nodiscard]] std::optional<FeatureRole> find_role_override(std::string_view column,
                                                            const std::vector<RoleOverride>& roles);

}  // namespace concerto
