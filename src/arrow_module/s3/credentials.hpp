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

/// Returns the current credentials, which are empty only if none are configured. Pass `rejected` if the store rejected
/// some credentials. If these are the cached ones, they are fetched again from their source. Thread-safe.
[[nodiscard]] Credentials current_credentials(const Credentials* rejected = nullptr);

}  // namespace concerto::arrow_module
