// Connections of HTTP clients, with or without TLS, on one thread that waits for none of them.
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
  std::string address = "127.0.0.1:8080";  ///< "HOST:PORT"; port 0: any
  std::string certificate{};               ///< PEM files; empty: no TLS
  std::string private_key{};
  bool may_leave_machine = false;  ///< else an address that is no loopback is refused
  std::size_t most_body_bytes = std::size_t{1} << 20U;
  std::size_t most_connections = 1024;               ///< for one more, the one that has waited longest is closed
  std::chrono::milliseconds transfer_limit{10'000};  ///< to send a request, or to take a response
  std::chrono::milliseconds idle_limit{75'000};      ///< between two requests
  std::string option_prefix = "--";                  ///< of the options that errors name
};

/// On the server's thread; neither may wait.
class HttpHandler {
 public:
  /// Exactly once, from any thread.
  using Respond = std::function<void(HttpResponse)>;
  virtual ~HttpHandler() = default;
  virtual void handle(HttpRequest request, Respond respond) = 0;
  [[nodiscard]] virtual HttpResponse refuse(const HttpProblem& problem) = 0;
};

class HttpServer {
 public:
  /// Takes the port; connections wait until run(). Error{kBadInput, kIo} naming the option.
  explicit HttpServer(const HttpOptions& options);
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  /// "http://127.0.0.1:8080", with the port that was really taken.
  [[nodiscard]] std::string url() const;
  [[nodiscard]] bool is_loopback() const;
  /// Reads the certificate and its key again if their files have changed, or if `is_forced`. New connections then use
  /// them. If they cannot be read, this warns and keeps the old ones. For one thread at a time.
  void reload_certificate(bool is_forced, const Log& log);
  /// In seconds since 1970; nothing without TLS. Thread-safe.
  [[nodiscard]] std::optional<std::int64_t> certificate_expiry() const;
  /// Until `stop`, and then until the requests that have begun are answered.
  void run(HttpHandler& handler, const std::stop_token& stop);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto::serve
