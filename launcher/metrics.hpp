// Serves the job's metrics from a launcher. This is done by launcher 0, by its replacement, or, with etcd, by the
// launcher that takes over its duties.
#pragma once

#include <memory>
#include <optional>
#include <thread>

#include "concerto/base/error.hpp"

#include "monitor/job_watch.hpp"
#include "monitor/metrics_server.hpp"
#include "plan.hpp"
#include "rendezvous/job_services.hpp"

namespace concerto {

/// Does nothing without --metrics-listen.
class LauncherMetrics {
 public:
  /// Launcher 0 binds the port here, so that a wrong address is reported before the job starts.
  explicit LauncherMetrics(const LaunchPlan& plan);

  /// Call this once the launcher has joined the job. `services` must stay alive until `stop` is called.
  void begin(JobServices& services);
  /// Starts serving the metrics, either now or as soon as the port is free.
  void take_over_serving(JobServices& services);
  void stop() noexcept;

 private:
  monitor::MetricsOptions options_;
  bool is_first_;
  std::optional<Error> port_taken_;
  std::optional<monitor::JobWatch> watch_;
  std::optional<monitor::MetricsServer> server_;
  std::jthread starting_;
};

}  // namespace concerto
