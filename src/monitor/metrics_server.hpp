// Serves the /metrics endpoint of a process and, on a loopback address, the live progress page of a training run.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "concerto/base/log.hpp"

#include "http/prometheus_text.hpp"
#include "monitor/job_watch.hpp"

namespace concerto::monitor {

struct MetricsOptions {
  std::string listen;  ///< "HOST:PORT", or just a port on 127.0.0.1. Empty disables the server.
  std::string certificate;
  std::string private_key;
  std::string tokens;

  /// Declares the four options by calling `add(name, type, value, help)`.
  template <class Add>
  void declare(const Add& add) {
    add("--metrics-listen", "[HOST:]PORT", listen,
        "Serve /metrics for Prometheus and a live page. The default host is 127.0.0.1");
    add("--metrics-certificate", "FILE", certificate, "TLS certificate chain for --metrics-listen (PEM)");
    add("--metrics-private-key", "FILE", private_key, "Private key of that certificate (PEM)");
    add("--metrics-tokens", "FILE", tokens,
        "Token file for --metrics-listen. Other hosts than loopback need all three files");
  }
  /// Throws Error{kBadInput} if files are given without an address.
  void check() const;
};

class MetricsServer {
 public:
  /// Binds the port. Connections wait until `serve` is called. Throws Error{kIo} if the port cannot be bound, and
  /// Error{kBadInput} for invalid options.
  MetricsServer(const MetricsOptions& options, Log log);
  ~MetricsServer();

  /// Logs the address and starts serving on a background thread. `watch` must outlive this object. Call it only once.
  void serve(JobWatch& watch);
  /// Starts serving the metrics that `write` produces on a background thread, without a progress page.
  void serve(std::function<void(serve::PrometheusText&)> write);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto::monitor
