// Sends one worker's progress reports. Large jobs report less often, so that the store gets at most about 80 reports a
// second.
#include "cluster/run/progress_reporter.hpp"

#include <algorithm>
#include <chrono>

#include "base/system/machine_name.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "machine/machine.hpp"

namespace concerto {

monitor::EpochPoint make_epoch_point(const EpochRecord& record) {
  return {record.epoch, record.loss, record.test, record.validation, record.ranked_one_in > 1};
}

void add_process_facts(monitor::WorkerProgress& progress, const RunSnapshots* snapshots, double began) {
  progress.host = machine_name();
  progress.resident_bytes = resident_bytes();
  if (snapshots != nullptr && progress.run)
    progress.run->checkpoint_time = std::max(began, static_cast<double>(snapshots->last_finish_time()));
}

ProgressReporter::ProgressReporter(Store& store, const WorkerInputs& inputs)
    : store_(store), inputs_(inputs), meter_(inputs.options.epochs, inputs.data.train.entries()) {}

std::shared_ptr<void> ProgressReporter::start(const Group& group, const DialSetting& dial) {
  constexpr std::chrono::milliseconds kShortestPause{200};
  constexpr std::size_t kWorkersPerPause = 16;
  const std::scoped_lock lock(mutex_);
  group_ = &group;
  level_state_.setting = dial;
  const auto pause = kShortestPause * (1 + (group.roster().members.size() - 1) / kWorkersPerPause);
  thread_ = std::jthread([this, pause](const std::stop_token& stop) {
    meter_.report_until(stop, std::chrono::milliseconds(pause), [this] { report(); });
  });
  // The thread is joined later, after the group has shortened the store's timeouts.
  return {this, [](ProgressReporter* self) {
            const std::scoped_lock ending(self->mutex_);
            self->group_ = nullptr;
            self->thread_.request_stop();
          }};
}

std::optional<monitor::WorkerProgress> ProgressReporter::next_report() {
  const std::scoped_lock lock(mutex_);
  // A worker that was suspended must not write to a job that has ended meanwhile.
  if (group_ == nullptr || group_->is_paused() || group_->end()) return std::nullopt;
  const Roster roster = group_->roster();
  const JobEnvironment& job = group_->setup().job;
  if (roster.stage == RunStage::kDone) return std::nullopt;
  monitor::WorkerProgress progress = meter_.take_report();
  progress.rank = job.rank;
  progress.incarnation = job.incarnation;
  if (roster.index_of(job.rank) != 0) progress.run.reset();
  add_process_facts(progress, inputs_.snapshots, began_);
  if (!progress.run) return progress;
  for (const Roster& later : group_->rosters_after(followed_)) {
    level_state_.apply_roster(later);
    followed_ = later.epoch;
  }
  progress.run->level = describe(level_state_.setting);
  progress.run->is_synchronous = !level_state_.setting.is_relaxed();
  if (inputs_.has_page && !watch_) watch_.emplace(job.job, "training").start_watching(store_);
  return progress;
}

void ProgressReporter::report() {
  const std::scoped_lock in_order(writing_);
  try {
    if (const auto progress = next_report())
      (void)store_.put(monitor::progress_key(progress->rank), monitor::encode_progress(*progress));
  } catch (const std::exception&) {  // Memory may be short, and training matters more.
    return;
  }
}

void ProgressReporter::flush() {
  if (inputs_.has_page) report();
}

monitor::JobWatch* ProgressReporter::job_watch() {
  const std::scoped_lock lock(mutex_);
  return watch_ ? &*watch_ : nullptr;
}

}  // namespace concerto
