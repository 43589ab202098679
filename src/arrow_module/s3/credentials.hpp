// The AWS credentials of this process.
#pragma once

#include <string>

namespace concerto::arrow_module {

struct Credentials {
  std::string id;
  std::string secret;
  std::string token;
  bool operator==(const Credentials&) const = default;
};

/// The result is empty only if no credentials are configured. If the store has `rejected` the cached ones, their source
/// is asked again. Thread-safe.
[[nodiscard]] Credentials current_credentials(const Credentials* rejected = nullptr);

}  // namespace concerto::arrow_module
