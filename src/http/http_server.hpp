// An HTTP server with optional TLS. One thread handles all connections with non-blocking I/O.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

#include "concerto/base/log.hpp"

#include "http/http_message.hpp"

namespace concerto::serve {

struct HttpOptions {
  std::string address = "127.0.0.1:8080";  ///< "HOST:PORT". Port 0 picks a free port.
  std::string certificate{};               ///< This and `private_key` are PEM files. Both are empty to disable TLS.
  std::string private_key{};
  bool allows_non_loopback = false;  ///< Whether `address` may be other than a loopback address.
  std::size_t max_body_bytes = std::size_t{1} << 20U;
  /// At this limit, a new connection replaces one that is waiting for its client. If every connection has a request in
  /// progress, the new one is closed.
  std::size_t max_connections = 1024;
  /// The time a client has to send a request or to receive a response.
  std::chrono::milliseconds transfer_limit{10'000};
  std::chrono::milliseconds idle_limit{75'000};  ///< The longest idle time between two requests.
  std::string option_prefix = "--";              ///< The prefix of the option names in error messages.
};

/// Handles the requests of an `HttpServer`. Both methods are called on the server's thread and must not block.
class HttpHandler {
 public:
  /// Sends the response. It must be called exactly once, from any thread.
  using Respond = std::function<void(HttpResponse)>;
  virtual ~HttpHandler() = default;
  virtual void handle(HttpRequest request, Respond respond) = 0;
  [[nodiscard]] virtual HttpResponse handle_problem(const HttpProblem& problem) = 0;
};

class HttpServer {
 public:
  /// Binds the port. Connections wait until `run` is called. Throws Error{kBadInput, kIo}, naming the option at fault.
  explicit HttpServer(const HttpOptions& options);
  ~HttpServer();

  /// Returns a URL such as "http://127.0.0.1:8080", with the port that was actually bound.
  [[nodiscard]] std::string url() const;
  [[nodiscard]] bool is_loopback() const;
  /// Reloads the certificate and its key if their files have changed, or if `is_forced` is set. New connections then
  /// use them. If they cannot be read, logs a warning and keeps the old ones. Only one thread may call this at a time.
  void reload_certificate(bool is_forced, const Log& log);
  /// Returns when the certificate expires, in seconds since 1970, or nullopt without TLS. Thread-safe.
  [[nodiscard]] std::optional<std::int64_t> certificate_expiry() const;
  /// Serves requests until `stop` is requested, and then returns once the requests in progress are answered.
  void run(HttpHandler& handler, const std::stop_token& stop);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto::serve
