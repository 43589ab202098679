// Parses the bytes of an HTTP connection into requests, and serializes responses. It performs no I/O.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <variant>

#include "http/http_message.hpp"

namespace concerto::serve {

class HttpParser {
 public:
  static constexpr std::size_t kMaxHeaderBytes = std::size_t{32} << 10U;
  struct NeedsMore {};
  /// The client waits for "100 Continue" before it sends the body.
  struct AwaitsContinue {};
  using Step = std::variant<NeedsMore, AwaitsContinue, HttpRequest, HttpProblem>;

  explicit HttpParser(std::size_t most_body_bytes);
  ~HttpParser();

  void feed(std::string_view bytes);
  /// Parses the bytes fed so far, up to the end of the next request. Do not call it again after an `HttpProblem`.
  [[nodiscard]] Step next();
  /// Returns whether any byte of the next request has arrived.
  [[nodiscard]] bool has_partial_request() const noexcept;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

/// Serializes a response. Pass false for `has_body` in response to a HEAD request.
[[nodiscard]] std::string format_response(const HttpResponse& response, bool keeps_alive, bool has_body);

}  // namespace concerto::serve
