// Schedules work on the compute thread (the lane), one task at a time: steps, block recoveries, and the side jobs of
// services.
#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

#include <fmt/format.h>

#include "cluster/async/driver/asynchronous_loop.hpp"
#include "cluster/exchange/rank_steps.hpp"

namespace concerto {

bool AsynchronousLoop::may_step() const {
  return !is_notifying_services_ && !is_at_side_job_ && side_jobs_.empty() &&
         std::ranges::all_of(run_.services, [this](const RunService* service) { return service->allows_steps(*this); });
}

void AsynchronousLoop::resume_steps() {
  if (are_steps_allowed_ || !may_step()) return;
  dispatch_event([&](AsynchronousEffects& out) {
    are_steps_allowed_ = true;
    node_.allow_steps(true, out);
  });
}

void AsynchronousLoop::run_between_steps(std::function<void()> work, std::function<void()> done) {
  side_jobs_.push_back({std::move(work), std::move(done)});
  if (!is_performing_) start_next_task();
}

void AsynchronousLoop::start_next_task() {
  if (is_lane_busy_ || !lane_) return;
  if (side_jobs_.empty()) {
    if (const auto step = std::exchange(next_step_, std::nullopt)) begin_step(*step);
    return;
  }
  is_at_side_job_ = true;
  run_compute_task([this, job = std::move(side_jobs_.front())] {
    job.work();
    events_.push([this, done = job.done] {
      if (done) done();
      is_at_side_job_ = is_lane_busy_ = false;
    });
  });
  side_jobs_.pop_front();
}

void AsynchronousLoop::stop_compute_thread() {
  // If a step is running, its results will be discarded. Until then the factor matrices must not be read, so the queued
  // work of the services is dropped too.
  if (is_lane_busy_ && !is_at_side_job_) side_jobs_.clear();
  for (SideJob& job : side_jobs_) run_compute_task(std::move(job.work));
  lane_->await_idle(std::chrono::milliseconds(100), [this] { members_.report(heartbeat(true), node_.place()); });
  members_.report(heartbeat(false), "");
  lane_.reset();
}

/// Reports the compute thread's processor time as progress. Only this distinguishes a hung step from a slow one,
/// because messages keep arriving either way, and a step may take arbitrarily long.
Heartbeat AsynchronousLoop::heartbeat(bool owes) {
  const std::uint32_t epoch = node_.sweep() == 0 ? 0 : run_.epochs_before + node_.epoch_of(node_.sweep());
  return {run_.node.replicator.incarnation, epoch, 0, lane_ ? lane_->processor_us() : 0, owes};
}

void AsynchronousLoop::run_compute_task(std::function<void()> work) {
  is_lane_busy_ = true;
  lane_->push([this, work = std::move(work)] {
    try {
      work();
    } catch (const std::exception& error) {
      events_.push([this, text = std::string(error.what()), reason = reason_of(error)] { fail(text, self_, reason); });
    }
  });
}

void AsynchronousLoop::publish_when_leased(std::function<void()> publish) {
  events_.push([this, publish = std::move(publish)] {
    if (node_.replicator().has_lease()) return publish();
    unpublished_ = publish;
  });
}

void AsynchronousLoop::begin_step(const BlockStep& step) {
  trainer_.prepare(step, node_.replicator(), node_.level(step).level);
  if (step.is_recovery) return run_compute_task([this, step] { recover_blocks(step); });
  meter_.step_begins(node_, step);
  const bool resumes =
      node_.is_in_place() && std::exchange(reported_resumed_, membership_epoch()) != membership_epoch();
  run_compute_task([this, step, resumes, record = membership_epoch(), sweep = node_.sweep()] {
    const Clock::time_point began = Clock::now();
    trainer_.load(step);
    if (resumes) events_.push([this, record] { members_.resumed(record); });
    const Clock::time_point loaded = Clock::now();
    run_.watch.paced(sweep, step.table, [&] { trainer_.run(step); });
    publish_when_leased([this, step, began, loaded, ended = Clock::now()] {
      meter_.step_ended(step, std::chrono::duration<double>(ended - began).count());
      step_done(step, std::chrono::duration<double>(ended - loaded).count());
    });
  });
  for (RunService* service : run_.services) service->step_begins(*this, step);
}

void AsynchronousLoop::step_done(const BlockStep& step, double seconds) {
  const SweepClock sweep = node_.sweep();
  is_notifying_services_ = true;
  send_gram_part(step);
  dispatch_event([&](AsynchronousEffects& out) { node_.step_finished(out); });
  for (RunService* service : run_.services) service->step_done(*this, step, seconds);
  if (step.ends_sweep && !step.has_deadline) sweep_done(node_.epoch_of(sweep));
  is_notifying_services_ = is_lane_busy_ = false;
}

void AsynchronousLoop::sweep_done(SweepClock sweep) {
  if (sweep <= swept_) return;
  swept_ = sweep;
  const double began = std::exchange(swept_at_, meter_.seconds());
  if (run_.on_sweep) run_.on_sweep(sweep, swept_at_ - began);
}

/// Restores or recomputes the step's blocks. Runs on the compute thread.
void AsynchronousLoop::recover_blocks(const BlockStep& step) {
  const auto snapshot =
      run_.last_snapshot ? run_.last_snapshot(Side::kUsers, plan_.rows_of(step.blocks, Side::kUsers)) : std::nullopt;
  publish_when_leased([this, table = step.table, made = trainer_.recover(step, snapshot ? &*snapshot : nullptr)] {
    const std::size_t recomputed = made.clocks.size() - made.restored;
    outcome_.recovered.add(self_, run_.node.replicator.incarnation, {made.restored, recomputed});
    for (const auto& [peer, connection] : connections_) send_keep_alive(peer);
    if (run_.on_loss) {
      run_.on_loss(fmt::format(
          "all replicas of {} of the blocks of {} were lost: {} restored from the last checkpoint, {} recomputed",
          made.clocks.size(), table == Side::kUsers ? "users" : "items", made.restored, recomputed));
    }
    is_lane_busy_ = false;
    dispatch_event([&](AsynchronousEffects& out) { node_.recovery_finished(made.clocks, out); });
  });
}

}  // namespace concerto
