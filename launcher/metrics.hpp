// Which launcher serves the job's metrics: launcher 0, its replacement, and with etcd the one that takes over from it.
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
  /// Launcher 0 takes the port now, so that a mistake shows before the job starts.
  explicit LauncherMetrics(const LaunchPlan& plan);

  /// Once the launcher has its place in the job. `services` must outlive stop().
  void begin(JobServices& services);
  /// Serves from now on, or as soon as the port is free.
  void take_over(JobServices& services);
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
