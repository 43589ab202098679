// Which privilege of roles.hpp a request to the store is.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "concerto/comm/roles.hpp"

#include "comm/embedded/wire.hpp"

namespace concerto::embedded {

struct StoreAccess {
  Privilege privilege = Privilege::kWriteAnyKey;
  std::string_view verb{};
  std::string key{};    ///< or prefix; empty: none, or all
  std::string value{};  ///< the beginning of what is written
  [[nodiscard]] bool is_read() const noexcept { return verb == "read"; }
};

[[nodiscard]] StoreAccess access_of_reading(const std::string& key);
/// Nothing for what only keeps a connection going.
[[nodiscard]] std::optional<StoreAccess> access_of(const Identity& who, const RequestBody& request);
/// "write 'run/requests/a': leave 2 1"
[[nodiscard]] std::string describe(const StoreAccess& access);

}  // namespace concerto::embedded
