// Records the progress of a single-process run in its `JobHistory`, which feeds the metrics endpoint and the HTML page.
#pragma once

#include <cstdint>
#include <thread>

#include "cluster/run/progress_reporter.hpp"

namespace concerto {

class LocalProgress {
 public:
  /// Call this when training begins. `snapshots` may be null. `watch` and `snapshots` must outlive this object.
  LocalProgress(monitor::JobWatch& watch, std::uint32_t epochs, std::uint64_t interactions,
                const RunSnapshots* snapshots)
      : watch_(watch), snapshots_(snapshots), meter_(epochs, interactions) {
    watch.with_history([](monitor::JobHistory& history) { history.set_stage("training"); });
    report();
    thread_ = std::jthread([this](const std::stop_token& stop) {
      meter_.report_until(stop, std::chrono::milliseconds(100), [this] { report(); });
    });
  }
  ~LocalProgress() {
    thread_ = {};
    report();
  }
  LocalProgress(const LocalProgress&) = delete;
  LocalProgress& operator=(const LocalProgress&) = delete;

  void record_epoch(const EpochRecord& record) {
    meter_.record_step(record.seconds + record.eval_seconds);
    meter_.record_epoch(make_epoch_point(record), record.last_epoch);
  }

 private:
  void report() noexcept {
    try {
      monitor::WorkerProgress progress = meter_.take_report();
      add_process_facts(progress, snapshots_, began_);
      watch_.with_history([&](monitor::JobHistory& history) { history.record(std::move(progress)); });
    } catch (const std::exception&) {  // A failed update, such as from a lack of memory, must not end training.
      return;
    }
  }

  monitor::JobWatch& watch_;
  const RunSnapshots* snapshots_;
  monitor::WorkerMeter meter_;
  double began_ = monitor::seconds_since_1970();
  std::jthread thread_;
};

}  // namespace concerto
