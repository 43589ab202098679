// Maps each type of request to the access that it needs. The visitor has no default case, so a missing type is a
// compile error.
#include "comm/embedded/store_access.hpp"

#include <variant>

#include <fmt/format.h>

namespace concerto::embedded {
namespace {

struct AccessOfRequest {
  using Access = std::optional<StoreAccess>;
  const Identity& who;

  [[nodiscard]] Access writing(const std::string& key, const std::string& value) const {
    constexpr std::size_t kMostTold = 200;
    return StoreAccess{privilege_to_write(who, key), "write", key, value.substr(0, kMostTold)};
  }
  Access operator()(const Hello&) const { return {}; }
  Access operator()(const Ping&) const { return {}; }
  Access operator()(const Cancel&) const { return {}; }
  Access operator()(const Get& get) const { return access_of_reading(get.key); }
  Access operator()(const List& list) const { return access_of_reading(list.prefix); }
  Access operator()(const ListMore& more) const { return access_of_reading(more.prefix); }
  Access operator()(const Poll& poll) const { return access_of_reading(poll.prefix); }
  Access operator()(const Put& put) const { return writing(put.key, put.value); }
  Access operator()(const Swap& swap) const { return writing(swap.key, swap.value); }
  Access operator()(const Lock& lock) const { return writing("locks/" + lock.name, ""); }
  Access operator()(const Unlock& unlock) const { return writing("locks/" + unlock.name, ""); }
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

StoreAccess access_of_reading(const std::string& key) {
  return {privilege_to_read(key), "read", key};
}

std::optional<StoreAccess> access_of(const Identity& who, const RequestBody& request) {
  return std::visit(AccessOfRequest{who}, request);
}

std::string describe(const StoreAccess& access) {
  return fmt::format("{} '{}'{}{}", access.verb, access.key, access.value.empty() ? "" : ": ", access.value);
}

}  // namespace concerto::embedded
