// Serves a run's /metrics, and on loopback its live page, for the launcher and for training in one process.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "concerto/base/log.hpp"

#include "http/prometheus_text.hpp"
#include "monitor/job_watch.hpp"

namespace concerto::monitor {

struct MetricsOptions {
  std::string listen;  ///< "HOST:PORT", or a port of 127.0.0.1; empty: nothing is served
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
  /// Takes the port; connections wait until serve(). Throws Error{kIo} if the port is taken, and otherwise kBadInput.
  MetricsServer(const MetricsOptions& options, Log log);
  ~MetricsServer();
  MetricsServer(const MetricsServer&) = delete;
  MetricsServer& operator=(const MetricsServer&) = delete;

  /// Logs the address, and answers on a thread of its own. `watch` must outlive this. Call it once.
  void serve(JobWatch& watch);
  /// The same for other metrics, without a page.
  void serve(std::function<void(serve::PrometheusText&)> write);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto::monitor
