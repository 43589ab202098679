// Gives a launcher asynchronous access to the store keys of its run, and to credentials for new worker incarnations.
// Background threads wait for the store, so that the launcher's event loop never blocks on it.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <variant>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/system/descriptor.hpp"
#include "comm/store.hpp"
#include "supervise/recovery.hpp"

namespace concerto {

/// The keys that a read or a write has returned. They may be newer than what the watch has delivered.
struct KeysFound {
  std::vector<StoreEntry> entries;
  /// The ticket of the `ReadRun` that this result answers. It also answers all earlier reads. 0 for a write.
  std::uint64_t ticket = 0;
};
/// The result of a `StartIncarnation`: the credentials, or the reason why they were denied.
struct AdmissionResult {
  StartIncarnation start;
  Descriptor credentials;
  std::optional<Error> refusal;
};
/// An event for the launcher's loop. A watch batch that is marked as a reset contains all keys of the run.
using RunEvent = std::variant<StoreWatch::Batch, KeysFound, AdmissionResult>;

/// Must be used from one thread. Store calls are performed in order, and are retried until the store answers. Once the
/// store holds a different job than at the start, nothing more is read or written.
class AsyncRunStore {
 public:
  using IssueCredentials = std::function<Descriptor(Rank, Incarnation)>;

  /// `store` must outlive this object. `job_revision` is the revision at which `kPolicyKey` was created. `admit` may
  /// block and may throw `Error`.
  AsyncRunStore(Store& store, Revision job_revision, IssueCredentials admit);
  /// Drops pending requests, and waits for the calls that are in progress.
  ~AsyncRunStore();

  void read(const ReadRun& what);
  void create(const CreateKey& what);
  void erase(const std::string& key);
  void admit(const StartIncarnation& what);
  /// Waits until all requested store calls are done, for at most `limit`.
  void flush(Tick limit);
  /// Sets whether the events include the workers' heartbeats.
  void follow_heartbeats(bool is_wanted);
  /// Restarts the watches. Call this after a store outage, which the connection of a watch may not have noticed.
  void restart_watches();
  /// Prevents any further calls from starting.
  void stop() noexcept;

  /// Returns a descriptor that is readable when `take_events` has events.
  [[nodiscard]] int wake_descriptor() const noexcept { return wake_.get(); }
  [[nodiscard]] std::vector<RunEvent> take_events();

 private:
  using Task = std::function<Result<void>()>;

  void push_event(RunEvent event);
  void enqueue(std::deque<Task>& tasks, Task task);
  void run_tasks(std::deque<Task>& tasks, const std::stop_token& stop);
  [[nodiscard]] static bool should_retry(const Result<void>& outcome, const std::stop_token& stop);
  [[nodiscard]] Result<void> check_same_job();
  [[nodiscard]] Result<Store::Listing> list_run();
  void keep_watching(bool is_heartbeats, const std::stop_token& stop);
  [[nodiscard]] Result<void> watch(bool is_heartbeats, const std::stop_token& stop);

  Store* store_;
  Revision job_revision_;
  IssueCredentials admit_;
  Descriptor wake_;

  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::deque<Task> calls_;
  std::deque<Task> admissions_;  ///< A separate queue, so that reporting a death never waits for a certificate.
  std::vector<RunEvent> events_;
  std::uint64_t last_ticket_ = 0;
  bool wants_heartbeats_ = false;
  std::stop_source watch_restart_;  ///< Interrupts the current watches.

  std::vector<std::jthread> threads_;
};

}  // namespace concerto
