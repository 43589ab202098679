// See metrics.hpp. A launcher that takes over retries, because its predecessor may still hold the port.
#include "metrics.hpp"

#include <chrono>
#include <iostream>

#include "http/periodic_task.hpp"
#include "monitor/log/events.hpp"

namespace concerto {
namespace {

void print_metrics_log(LogLevel level, const std::string& line) {
  events::print(std::cerr, line, level == LogLevel::kWarning ? events::Level::kWarning : events::Level::kInfo);
}

}  // namespace

LauncherMetrics::LauncherMetrics(const LaunchPlan& plan)
    : options_(plan.options.metrics), is_first_(plan.assignment.node_rank == 0 && !plan.options.joins) {
  if (options_.listen.empty() || !is_first_) return;
  try {
    server_.emplace(options_, Log(print_metrics_log));
  } catch (const Error& error) {
    // With etcd, this launcher may be replacing a lost launcher 0. The launcher that took over meanwhile may run on
    // this machine and hold the port.
    if (error.code() != ErrorCode::kIo || !is_etcd(plan.assignment.rendezvous)) throw;
    port_taken_ = error;
  }
}

void LauncherMetrics::begin(JobServices& services) {
  if (port_taken_ && services.seat().node == 0) throw Error(*port_taken_);
  if (is_first_) take_over_serving(services);
}

void LauncherMetrics::take_over_serving(JobServices& services) {
  if (options_.listen.empty() || watch_ || services.store_client() == nullptr) return;
  watch_.emplace(services.job(), "launched").start_watching(*services.store_client());
  if (server_) return server_->serve(*watch_);
  starting_ = std::jthread([this](const std::stop_token& stop) {
    constexpr int kWarnAtAttempt = 25;
    for (int attempt = 1; serve::sleep_unless_stopped(std::chrono::milliseconds(200), stop); ++attempt) {
      try {
        return server_.emplace(options_, Log(print_metrics_log)).serve(*watch_);
      } catch (const std::exception& error) {
        if (attempt == kWarnAtAttempt)
          print_metrics_log(LogLevel::kWarning,
                            std::string("this launcher cannot serve the metrics yet: ") + error.what());
      }
    }
  });
}

void LauncherMetrics::stop() noexcept {
  starting_ = {};
  server_.reset();
  watch_.reset();
}

}  // namespace concerto
