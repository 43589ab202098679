// Runs the threads that drive a `Member` (member.hpp). There is one thread each for the clock, store calls, the
// lease, the watch, polling heartbeats in the store, and checking rollback requests. Each waits for only one thing, so
// a hanging store delays no heartbeat, and a slow write delays no lease renewal.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "concerto/base/log.hpp"

#include "cluster/membership/member.hpp"
#include "comm/mesh/mesh.hpp"
#include "comm/store.hpp"

namespace concerto {

/// Callbacks that are called from the driver's threads. `start()` itself makes the first call of `on_records`.
struct MemberHooks {
  /// Creates the mesh for heartbeats, with no peers yet. It is called once, and throws an `Error` if no mesh can be
  /// created. If it is unset or throws, heartbeats go through the store.
  std::function<std::unique_ptr<Mesh>(MeshEvents)> make_mesh;
  /// Receives new records before any other thread can see them. It must not call the driver.
  std::function<void(const RunRecords&)> on_records;
  /// Called when the membership view, the pause state, the end of the membership or the level request has changed.
  std::function<void()> on_change;
  std::function<std::string(const std::string& snapshot)> rollback_refusal;
};

/// This class is thread-safe. It must be the last user of its store, because its destructor shortens the store's
/// timeouts.
class MemberDriver {
 public:
  /// `store` and `log` must outlive this object.
  MemberDriver(Store& store, const Log& log, const MemberOptions& options, RunRecords records, std::stop_token stop);
  ~MemberDriver();
  MemberDriver(const MemberDriver&) = delete;
  MemberDriver& operator=(const MemberDriver&) = delete;
  void start(MemberHooks hooks);

  void update(const std::function<void(Member&)>& event);
  /// Passes `heartbeat` to the member, after adding the recent activity of the process to it.
  void report(const Heartbeat& heartbeat, std::string place);
  /// Returns when any worker of the job last made progress.
  [[nodiscard]] std::chrono::steady_clock::time_point last_progress() const noexcept {
    return origin_ + last_progress_.load();
  }
  template <class Question>
  auto query(const Question& question) const {
    const std::scoped_lock lock(mutex_);
    return question(member_);
  }
  /// Blocks until `is_so` returns true or `Member::is_over()` does. `is_so` must depend only on state that changes when
  /// the member receives records from the store.
  void await(const std::function<bool(const Member&)>& is_so);
  /// Returns whether the lease is about to expire. This reads the clock directly, so a worker that wakes from
  /// suspension knows it before any of the driver's threads has run.
  [[nodiscard]] bool is_paused() const noexcept { return now() >= works_until_.load(); }

 private:
  using Clock = std::chrono::steady_clock;
  /// The part of the member's state whose changes wake waiting threads.
  struct ObservedState {
    std::uint32_t epoch = 0;
    bool is_paused = false;
    bool is_over = false;
    std::string level_request;  ///< The name of the pending level request.
    friend bool operator==(const ObservedState&, const ObservedState&) = default;
  };

  [[nodiscard]] Tick now() const noexcept { return std::chrono::duration_cast<Tick>(Clock::now() - origin_); }
  void update_records(const std::function<void(Member&)>& event);
  void handle_store_failure(const Failure& failure);
  /// Sleeps until `time`. Returns false if the driver is shutting down, the membership has ended or the run is done.
  [[nodiscard]] bool sleep_until(Tick time);
  [[nodiscard]] bool is_ending() const { return is_closing_ || member_.is_over(); }

  [[nodiscard]] Heartbeat heartbeat_with_activity() const;
  void run_clock_loop();
  void flush_log_lines();
  void run_store_call_loop();
  [[nodiscard]] Result<void> write_to_store(const StoreCall& call);
  void run_lease_loop();
  [[nodiscard]] Result<void> renew_lease();
  void run_watch_loop();
  [[nodiscard]] Result<void> watch_store();
  void run_heartbeat_poll_loop();
  [[nodiscard]] MeshEvents mesh_events();
  void check_rollbacks();

  Store& store_;
  const Log& log_;
  RankLife self_;
  DetectorTimes times_;
  std::stop_token stop_;
  MemberHooks hooks_;
  Clock::time_point origin_ = Clock::now();
  std::atomic<LeaseId> lease_{0};
  std::atomic<Tick> works_until_;
  std::atomic<Tick> last_progress_{Tick{0}};
  std::stop_source closing_;

  mutable std::mutex mutex_;  // Guards the following fields.
  Member member_;
  ObservedState observed_state_;
  Heartbeat reported_;
  bool has_changed_ = false;      ///< Whether `on_change` must be called.
  bool must_wake_clock_ = false;  ///< Whether the clock thread has work to do at once.
  bool has_new_link_ = false;     ///< Whether a new connection needs a heartbeat at once.
  bool is_closing_ = false;
  std::unique_ptr<Mesh> mesh_;
  std::condition_variable changed_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto
