// Parses and looks up the settings that assign roles to feature columns (see column_roles.hpp).
#include "data/features/column_roles.hpp"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/text/text_fields.hpp"

namespace concerto {
namespace {

constexpr std::array<std::string_view, 7> kRoleNames{"ignore", "category", "number", "list", "embedding", "id", "text"};

}  // namespace

std::string_view role_name(FeatureRole role) noexcept {
  return kRoleNames[static_cast<std::size_t>(role)];
}

std::vector<RoleOverride> parse_column_roles(const std::vector<std::string>& texts) {
  std::vector<RoleOverride> roles;
  for (const std::string& text : texts) {
    const std::size_t equals = text.rfind('=');
    const auto* const found = std::ranges::find(kRoleNames, std::string_view(text).substr(equals + 1));
    if (equals == std::string::npos || found == kRoleNames.end()) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("{} is not COLUMN=ROLE; the roles are id, category, number, list, text and ignore",
                              data::quote(text)));
    }
    roles.push_back({text.substr(0, equals), static_cast<FeatureRole>(found - kRoleNames.begin())});
  }
  return roles;
}

std::optional<FeatureRole> find_role_override(std::string_view column, const std::vector<RoleOverride>& roles) {
  const auto found = std::ranges::find_if(roles.rbegin(), roles.rend(),
                                          [column](const RoleOverride& one) { return one.applies_to(column); });
  return found == roles.rend() ? std::nullopt : std::optional(found->role);
}

}  // namespace concerto
