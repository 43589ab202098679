// Implements the lookups in the tables of roles.hpp.
#include "comm/roles.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace concerto {
namespace {

constexpr auto kRoleNamesByValue =
    std::to_array<std::string_view>({"launcher", "rank", "operator", "reader", "monitor", "writer"});

bool matches_key_suffix(const Identity& who, KeySpace::Share share, std::string_view rest) {
  const auto is_under = [rest](const std::string& folder) {
    return rest.size() > folder.size() + 1 && rest.starts_with(folder) && rest[folder.size()] == '/';
  };
  switch (share) {
    case KeySpace::Share::kAll:
      return !rest.empty();
    case KeySpace::Share::kOfRank:
      return is_under(std::to_string(who.index));
    case KeySpace::Share::kOfUri:
      return rest == to_uri(who);
    case KeySpace::Share::kOfName:
      return rest == name_in_keys(who);
    case KeySpace::Share::kUnderName:
      return is_under(name_in_keys(who));
  }
  return false;
}

}  // namespace

bool may(Role role, Privilege privilege) noexcept {
  if (role == Role::kMonitor) return privilege == Privilege::kReadMetrics;
  if (role == Role::kWriter) return privilege == Privilege::kQuery || privilege == Privilege::kWriteEvents;
  const auto* const row = std::ranges::find(kPermissions, privilege, &Permission::privilege);
  const auto column = static_cast<std::size_t>(role);
  return row != kPermissions.end() && column < kRoles.size() && row->roles[column];
}

std::string refusal_of(const std::string& who, Privilege privilege) {
  const auto* const row = std::ranges::find(kPermissions, privilege, &Permission::privilege);
  return fmt::format("{} may not {}", who, row != kPermissions.end() ? row->words : "perform this operation");
}

Privilege privilege_to_read(std::string_view key) noexcept {
  const auto has_key = [key](std::string_view prefix) { return key.starts_with(prefix); };
  return std::ranges::any_of(kKeysOfMembers, has_key) ? Privilege::kReadMembers : Privilege::kReadAnyKey;
}

Privilege privilege_to_write(const Identity& who, std::string_view key) {
  for (const KeySpace& space : kKeySpaces) {
    if (key.starts_with(space.prefix) && matches_key_suffix(who, space.share, key.substr(space.prefix.size()))) {
      return space.privilege;
    }
  }
  return Privilege::kWriteAnyKey;
}

std::string_view to_string(Role role) noexcept {
  return kRoleNamesByValue[static_cast<std::size_t>(role)];
}

std::optional<Role> parse_role(std::string_view word) noexcept {
  const auto* const found = std::ranges::find(kRoleNamesByValue, word);
  return found != kRoleNamesByValue.end() ? std::optional(static_cast<Role>(found - kRoleNamesByValue.begin()))
                                          : std::nullopt;
}

std::string name_in_keys(const Identity& identity) {
  const std::string name = fmt::format("{}/{}", to_string(identity.role), identity.index);
  return identity.role == Role::kRank ? fmt::format("{}/{}", name, identity.incarnation) : name;
}

std::optional<Identity> parse_name_in_keys(const std::string& job, std::string_view name) {
  return parse_identity(fmt::format("concerto://{}/{}", job, name));
}

std::string revocation_key(const Identity& identity) {
  return std::string(run_keys::kRevoked) + name_in_keys(identity);
}

bool can_be_revoked(const Identity& identity) noexcept {
  return identity.index != 0 || identity.role == Role::kRank || identity.role == Role::kReader;
}

}  // namespace concerto
