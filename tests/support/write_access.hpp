// The decision of the built-in store on a write, without a store.
#pragma once

#include <string_view>

#include "comm/identity.hpp"
#include "comm/roles.hpp"

namespace concerto {

inline bool may_write(const Identity& who, std::string_view key) {
  return may(who.role, privilege_to_write(who, key));
}

}  // namespace concerto
