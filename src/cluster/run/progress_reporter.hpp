// Writes this worker's progress to the job's store, for `job status`, the metrics and the HTML page of `train --page`.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "cluster/control/level_state.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/rendezvous/ranked_inputs.hpp"
#include "monitor/job_watch.hpp"
#include "monitor/worker_meter.hpp"
#include "train/trainer.hpp"

namespace concerto {

class RunSnapshots;

[[nodiscard]] monitor::EpochPoint make_epoch_point(const EpochRecord& record);

/// Adds the facts about this process that a `WorkerMeter` lacks. `began` is when training began, and `snapshots` may be
/// null.
void add_process_facts(monitor::WorkerProgress& progress, const RunSnapshots* snapshots, double began);

/// Reports progress from a background thread. A failed write is not retried, because the next report follows within
/// seconds.
class ProgressReporter {
 public:
  ProgressReporter(Store& store, const WorkerInputs& inputs);

  [[nodiscard]] monitor::WorkerMeter& meter() noexcept { return meter_; }
  /// Starts reporting until the returned handle is destroyed. The handle must not outlive `group`. `dial` is the
  /// setting at the start.
  [[nodiscard]] std::shared_ptr<void> start(const Group& group, const DialSetting& dial);
  /// Makes a last report before the HTML page of `train --page` is written. Does nothing without that option.
  void flush();
  /// Returns the job's history for the HTML page of `train --page`. It is null unless that option is set and this
  /// worker has been the coordinator.
  [[nodiscard]] monitor::JobWatch* job_watch();

 private:
  [[nodiscard]] std::optional<monitor::WorkerProgress> next_report();
  void report();

  Store& store_;
  WorkerInputs inputs_;
  monitor::WorkerMeter meter_;
  double began_ = monitor::seconds_since_1970();
  std::mutex writing_;
  std::mutex mutex_;  // Guards the following fields.
  const Group* group_ = nullptr;
  LevelState level_state_;
  std::uint32_t followed_ = 0;  ///< The epoch of the last membership view that was applied to `level_state_`.
  std::optional<monitor::JobWatch> watch_;
  std::jthread thread_;
};

}  // namespace concerto
