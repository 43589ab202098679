// Sends signed requests to S3 and STS over persistent connections.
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
  bool is_for_bucket = false;   ///< Whether the request addresses the bucket, so that the key is left out of the URL.
  /// Whether to prevent libcurl from resending the request, because the caller must know of every attempt.
  bool is_sent_once = false;
};

struct Response {
  long status = 0;
  Fields headers;  ///< The names are in lower case.
  std::string body;
  std::size_t received = 0;  ///< The number of bytes written to `Request::into`.

  /// Returns the text of the first XML element with this name, or an empty string.
  [[nodiscard]] std::string xml_element(const std::string& name) const;
  /// Returns the S3 error code, or else the HTTP status, for use in messages.
  [[nodiscard]] std::string reason() const;
  [[nodiscard]] bool is_for_other_region() const;
  [[nodiscard]] bool has_expired_token() const;
};

/// Sends a request to S3. Switches to the bucket's region, follows safe redirects, and renews rejected credentials as
/// needed. Thread-safe. If no complete response arrives, throws `storage::TemporaryError`, or a plain Error if a retry
/// cannot help, as with an untrusted certificate.
[[nodiscard]] Response send(const Request& request);
/// Posts `form` to STS, signed with the credentials of `caller`. `place` is the location reported in errors.
[[nodiscard]] Response send_to_sts(const Fields& form, const Credentials& caller, const std::string& place);

[[nodiscard]] std::string object_key(const std::string& address);
[[nodiscard]] std::string url_decoded(std::string text);

}  // namespace concerto::arrow_module
