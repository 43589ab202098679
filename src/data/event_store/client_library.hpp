// Loads the client library of a database at run time.
#pragma once

#include <dlfcn.h>
#include <fmt/format.h>

#include "concerto/base/error.hpp"

/// Declares a function pointer member in a subclass of `ClientLibrary`, and binds it to the library function `name`.
#define CONCERTO_CLIENT_FUNCTION(name) \
  decltype(&::name) name = reinterpret_cast<decltype(&::name)>(symbol(#name))  // NOLINT(bugprone-macro-parentheses)

namespace concerto {

struct ClientLibrary {
  const char* file;
  const char* package;
  void* handle = ::dlopen(file, RTLD_NOW | RTLD_LOCAL);

  [[nodiscard]] void* symbol(const char* name) const {
    if (void* const found = handle != nullptr ? ::dlsym(handle, name) : nullptr) return found;
    throw Error(ErrorCode::kUnsupported, fmt::format("cannot load {}; install it (Debian: {})", file, package),
                "event store");
  }
};

}  // namespace concerto
