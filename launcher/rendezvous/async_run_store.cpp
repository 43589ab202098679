// Runs four threads: one for store calls, one for credentials, and one for each of the two watches.
#include "rendezvous/async_run_store.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include <sys/eventfd.h>

#include "base/check.hpp"
#include "comm/patient_calls.hpp"
#include "comm/run_keys.hpp"
#include "http/periodic_task.hpp"

namespace concerto {
namespace {

Failure job_ended_failure() {
  return {.kind = FailureKind::kRefused, .message = "the job has ended"};
}

}  // namespace

AsyncRunStore::AsyncRunStore(Store& store, Revision job_revision, IssueCredentials admit)
    : store_(&store),
      job_revision_(job_revision),
      admit_(std::move(admit)),
      wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  CONCERTO_CHECK(static_cast<bool>(wake_), "no descriptor for events");
  threads_.emplace_back([this](const std::stop_token& stop) { run_tasks(calls_, stop); });
  threads_.emplace_back([this](const std::stop_token& stop) { run_tasks(admissions_, stop); });
  threads_.emplace_back([this](const std::stop_token& stop) { keep_watching(false, stop); });
  threads_.emplace_back([this](const std::stop_token& stop) { keep_watching(true, stop); });
}

AsyncRunStore::~AsyncRunStore() {
  stop();
}

void AsyncRunStore::stop() noexcept {
  for (std::jthread& thread : threads_) thread.request_stop();
}

void AsyncRunStore::push_event(RunEvent event) {
  const std::lock_guard lock(mutex_);
  if (events_.empty()) eventfd_write(wake_.get(), 1);
  events_.push_back(std::move(event));
}

std::vector<RunEvent> AsyncRunStore::take_events() {
  eventfd_t count = 0;
  eventfd_read(wake_.get(), &count);
  const std::lock_guard lock(mutex_);
  return std::exchange(events_, {});
}

void AsyncRunStore::enqueue(std::deque<Task>& tasks, Task task) {
  const std::lock_guard lock(mutex_);
  tasks.push_back(std::move(task));
  changed_.notify_all();
}

void AsyncRunStore::run_tasks(std::deque<Task>& tasks, const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (changed_.wait(lock, stop, [&] { return !tasks.empty(); }) && !stop.stop_requested()) {
    const Task task = tasks.front();
    lock.unlock();
    const bool is_done = !should_retry(task(), stop);
    lock.lock();
    if (is_done) tasks.pop_front();
    changed_.notify_all();
  }
}

/// Returns true, after a short pause, if the failure is transient. `LauncherPeerLink` decides when the store has been
/// silent for too long.
bool AsyncRunStore::should_retry(const Result<void>& outcome, const std::stop_token& stop) {
  if (outcome || !may_pass(outcome.failure())) return false;
  serve::sleep_unless_stopped(Tick{100}, stop);
  return true;
}

void AsyncRunStore::flush(Tick limit) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, limit, [this] { return calls_.empty(); });
}

Result<void> AsyncRunStore::check_same_job() {
  const auto found = store_->get(kPolicyKey);
  if (!found) return found.failure();
  const std::optional<StoreEntry>& policy = found.value();
  return policy && policy->created == job_revision_ ? Result<void>() : job_ended_failure();
}

Result<Store::Listing> AsyncRunStore::list_run() {
  auto listing = store_->list(run_keys::kAll);
  const auto is_policy = [this](const StoreEntry& one) {
    return one.key == kPolicyKey && one.created == job_revision_;
  };
  if (listing && std::ranges::none_of(listing.value().entries, is_policy)) return job_ended_failure();
  return listing;
}

void AsyncRunStore::read(const ReadRun& what) {
  {
    const std::lock_guard lock(mutex_);
    last_ticket_ = what.ticket;
  }
  enqueue(calls_, [this, what]() -> Result<void> {
    if (const std::lock_guard lock(mutex_); what.ticket != last_ticket_) return {};  // A later read answers this one.
    auto listing = list_run();
    if (!listing) return listing.failure();
    push_event(KeysFound{.entries = std::move(listing).value().entries, .ticket = what.ticket});
    return {};
  });
}

void AsyncRunStore::create(const CreateKey& what) {
  // If an attempt timed out but succeeded, the retry finds the value that it wrote.
  enqueue(calls_, [this, what]() -> Result<void> {
    if (auto same = check_same_job(); !same) return same;
    const auto outcome = store_->compare_and_swap(what.key, 0, what.value);
    if (!outcome) return outcome.failure();
    push_event(
        KeysFound{.entries = {outcome.value().present.value_or(StoreEntry{.key = what.key, .value = what.value})}});
    return {};
  });
}

void AsyncRunStore::erase(const std::string& key) {
  enqueue(calls_, [this, key]() -> Result<void> {
    if (auto same = check_same_job(); !same) return same;
    const auto erased = store_->erase(key);
    return erased ? Result<void>() : erased.failure();
  });
}

void AsyncRunStore::admit(const StartIncarnation& what) {
  enqueue(admissions_, [this, what]() -> Result<void> {
    try {
      push_event(
          AdmissionResult{.start = what, .credentials = admit_(what.life.first, what.life.second), .refusal = {}});
    } catch (const Error& error) {
      push_event(AdmissionResult{.start = what, .credentials = {}, .refusal = error});
    }
    return {};
  });
}

void AsyncRunStore::follow_heartbeats(bool is_wanted) {
  std::unique_lock lock(mutex_);
  if (std::exchange(wants_heartbeats_, is_wanted) == is_wanted) return;
  changed_.notify_all();
  lock.unlock();
  if (!is_wanted) restart_watches();
}

void AsyncRunStore::restart_watches() {
  std::unique_lock lock(mutex_);
  const std::stop_source present = std::exchange(watch_restart_, {});
  lock.unlock();
  present.request_stop();
}

void AsyncRunStore::keep_watching(bool is_heartbeats, const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    if (const Result<void> ended = watch(is_heartbeats, stop); !ended && !should_retry(ended, stop)) return;
  }
}

Result<void> AsyncRunStore::watch(bool is_heartbeats, const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  if (!changed_.wait(lock, stop, [&] { return !is_heartbeats || wants_heartbeats_; })) return {};
  const std::stop_token renewal = watch_restart_.get_token();
  lock.unlock();
  const auto listing = list_run();
  if (!listing) return listing.failure();
  if (!is_heartbeats) {
    StoreWatch::Batch all{.is_reset = true, .events = {}};
    for (const StoreEntry& entry : listing.value().entries) all.events.push_back({.entry = entry});
    push_event(std::move(all));
  }
  const auto stream = store_->watch(is_heartbeats ? "details/" : run_keys::kAll, listing.value().revision);
  if (!stream) return stream.failure();
  const auto interrupt = [&] { stream.value()->interrupt(); };
  const std::stop_callback on_stop(stop, interrupt);
  const std::stop_callback on_renewal(renewal, interrupt);
  while (!stop.stop_requested() && !renewal.stop_requested()) {
    auto batch = stream.value()->next(std::chrono::minutes(1));
    if (!batch) return batch.failure();
    if (batch.value().is_reset) return {};
    std::vector<StoreEvent>& events = batch.value().events;
    const auto end = std::ranges::find_if(events, [](const StoreEvent& one) { return one.entry.key == kPolicyKey; });
    const bool has_ended = end != events.end();
    events.erase(end, events.end());
    if (!events.empty()) push_event(std::move(batch).value());
    if (has_ended) return job_ended_failure();
  }
  return {};
}

}  // namespace concerto
