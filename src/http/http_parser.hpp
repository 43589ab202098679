// The bytes of one connection to requests, and responses to bytes. No sockets.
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
  static constexpr std::size_t kMostHeaderBytes = std::size_t{32} << 10U;
  struct NeedsMore {};
  /// The client waits for "100 Continue" before it sends the body.
  struct AwaitsContinue {};
  using Step = std::variant<NeedsMore, AwaitsContinue, HttpRequest, HttpProblem>;

  explicit HttpParser(std::size_t most_body_bytes);
  ~HttpParser();
  HttpParser(const HttpParser&) = delete;
  HttpParser& operator=(const HttpParser&) = delete;

  void feed(std::string_view bytes);
  /// Nothing follows a problem.
  [[nodiscard]] Step next();
  /// Has any byte of another request come?
  [[nodiscard]] bool has_begun() const noexcept;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

/// `has_body` is false in answer to HEAD.
[[nodiscard]] std::string format_response(const HttpResponse& response, bool keeps_alive, bool has_body);

}  // namespace concerto::serve
