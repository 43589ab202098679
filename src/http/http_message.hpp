// Requests and responses of HTTP/1.1, as far as the service looks at them.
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
  std::string target;  ///< path and query
  std::string host{};  ///< in lower case and without the port; empty only with HTTP/1.0
  std::string authorization{};
  std::string body{};
  bool keeps_alive = true;
  std::string client{};          ///< its address, without the port
  bool is_cross_origin = false;  ///< A browser sent it for a page of another site.
  /// Returns whether the client has closed the connection. It may be called by one thread at a time, until the
  /// response.
  std::function<bool()> is_abandoned = [] { return false; };
  /// Runs a function on the server's thread, after the requests that have already arrived were handed over.
  std::function<void(std::function<void()>)> defer = [](const std::function<void()>& step) { step(); };
};

struct HttpResponse {
  unsigned status = 200;
  std::string body{};
  std::string_view content_type = "application/json";
  std::vector<std::pair<std::string, std::string>> headers{};
};

/// What is wrong before there is a request.
struct HttpProblem {
  unsigned status = 400;
  std::string code;
  std::string message;
};

/// "Example.org:80" becomes "example.org".
[[nodiscard]] std::string host_name(std::string_view host);

}  // namespace concerto::serve
