// Sends signed requests to S3 and STS over connections that stay open.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "arrow_module/s3/signing.hpp"

namespace concerto::arrow_module {

struct Request {
  std::string method;
  std::string address;  ///< s3://BUCKET/KEY
  Fields query{};
  Fields headers{};
  std::string_view body{};
  std::span<std::byte> into{};  ///< If not empty, this receives the body of a successful response.
  bool is_for_bucket = false;   ///< The key is then left out of the path.
  bool is_sent_once = false;    ///< The caller must know of every attempt, so libcurl may not repeat it.
};

struct Response {
  long status = 0;
  Fields headers;  ///< with names in lower case
  std::string body;
  std::size_t received = 0;  ///< the bytes in Request::into

  /// The text of the first XML element with this name, or nothing.
  [[nodiscard]] std::string element(const std::string& name) const;
  /// The error code or else the status, for messages.
  [[nodiscard]] std::string reason() const;
  [[nodiscard]] bool is_for_other_region() const;
  [[nodiscard]] bool has_expired_token() const;
};

/// Follows a bucket to its region, follows redirects, and renews rejected credentials. Thread-safe. Throws
/// storage::TemporaryError if no complete response arrives.
[[nodiscard]] Response send(const Request& request);
/// `place` is the place of errors.
[[nodiscard]] Response send_to_sts(const Fields& form, const Credentials& caller, const std::string& place);

[[nodiscard]] std::string key_of(const std::string& address);
[[nodiscard]] std::string url_decoded(std::string text);

}  // namespace concerto::arrow_module
