// Determines which privilege (roles.hpp) a request to the store needs.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "comm/embedded/wire.hpp"
#include "comm/roles.hpp"

namespace concerto::embedded {

struct StoreAccess {
  Privilege privilege = Privilege::kWriteAnyKey;
  std::string_view verb{};
  std::string key{};    ///< The key or prefix. Empty if the request concerns no key or all keys.
  std::string value{};  ///< The beginning of the value that is written.
  [[nodiscard]] bool is_read() const noexcept { return verb == "read"; }
};

[[nodiscard]] StoreAccess required_read_access(const std::string& key);
/// Returns the access that a request needs, or nullopt if the request only maintains the connection.
[[nodiscard]] std::optional<StoreAccess> required_access(const Identity& who, const RequestBody& request);
/// Returns a description such as "write 'run/requests/a': leave 2 1".
[[nodiscard]] std::string describe(const StoreAccess& access);

}  // namespace concerto::embedded
