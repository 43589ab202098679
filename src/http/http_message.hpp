// The parts of HTTP/1.1 requests and responses that the request handlers use.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace concerto::serve {

struct HttpRequest {
  std::string method;
  std::string target;  ///< The path and the query string.
  std::string host{};  ///< In lower case and without the port. It may be empty, as with HTTP/1.0.
  std::string authorization{};
  std::string body{};
  bool keeps_alive = true;
  std::string client{};          ///< The client's IP address, without the port.
  bool is_cross_origin = false;  ///< Whether a browser sent the request from a page of another origin.
  /// Returns whether the client has closed the connection. It may be called by one thread at a time, and only before
  /// the response is sent.
  std::function<bool()> is_abandoned = [] { return false; };
  /// Schedules a function on the server's thread, to run after the requests that have already arrived are dispatched.
  std::function<void(std::function<void()>)> defer = [](const std::function<void()>& step) { step(); };
};

struct HttpResponse {
  unsigned status = 200;
  std::string body{};
  std::string_view content_type = "application/json";
  std::vector<std::pair<std::string, std::string>> headers{};
};

/// A protocol error that prevents a request from being parsed, such as a malformed header or a timeout.
struct HttpProblem {
  unsigned status = 400;
  std::string code;
  std::string message;
};

/// Returns the host in lower case and without the port. For example, "Example.org:80" becomes "example.org".
[[nodiscard]] std::string host_name(std::string_view host);

}  // namespace concerto::serve
