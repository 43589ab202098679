// Maps each type of request to the access that it needs. The visitor has no default case, so a missing type is a
// compile error.
#include "comm/embedded/store_access.hpp"

#include <variant>

#include <fmt/format.h>

namespace concerto::embedded {
namespace {

struct RequiredAccessVisitor {
  using Access = std::optional<StoreAccess>;
  const Identity& who;

  [[nodiscard]] Access write_access(const std::string& key, const std::string& value) const {
    constexpr std::size_t kMaxLoggedBytes = 200;
    return StoreAccess{privilege_to_write(who, key), "write", key, value.substr(0, kMaxLoggedBytes)};
  }
  Access operator()(const Hello&) const { return {}; }
  Access operator()(const Ping&) const { return {}; }
  Access operator()(const Cancel&) const { return {}; }
  Access operator()(const Reserved&) const { return {}; }
  Access operator()(const Get& get) const { return required_read_access(get.key); }
  Access operator()(const List& list) const { return required_read_access(list.prefix); }
  Access operator()(const ListMore& more) const { return required_read_access(more.prefix); }
  Access operator()(const Poll& poll) const { return required_read_access(poll.prefix); }
  Access operator()(const Put& put) const { return write_access(put.key, put.value); }
  Access operator()(const Swap& swap) const { return write_access(swap.key, swap.value); }
  Access operator()(const Grant&) const { return StoreAccess{Privilege::kHoldLeases}; }
  Access operator()(const KeepAlive&) const { return StoreAccess{Privilege::kHoldLeases}; }
  Access operator()(const Revoke&) const { return StoreAccess{Privilege::kHoldLeases}; }
  /// The privilege to revoke does not allow undoing a revocation.
  Access operator()(const Erase& erase) const {
    const Privilege privilege = privilege_to_write(who, erase.key);
    return StoreAccess{privilege == Privilege::kRevoke ? Privilege::kWriteAnyKey : privilege, "erase", erase.key};
  }
};

}  // namespace

StoreAccess required_read_access(const std::string& key) {
  return {privilege_to_read(key), "read", key};
}

std::optional<StoreAccess> required_access(const Identity& who, const RequestBody& request) {
  return std::visit(RequiredAccessVisitor{who}, request);
}

std::string describe(const StoreAccess& access) {
  return fmt::format("{} '{}'{}{}", access.verb, access.key, access.value.empty() ? "" : ": ", access.value);
}

}  // namespace concerto::embedded
