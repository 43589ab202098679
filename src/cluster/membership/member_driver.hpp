// The threads around a Member (node/member.hpp). Each waits for one thing, so that a store that hangs delays no beat,
// and a slow write no renewal: the clock, calls, the lease, the watch, beats in the store, a snapshot's check.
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
#include "concerto/comm/mesh.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/node/member.hpp"

namespace concerto {

/// Called from the driver's threads, which begin with start().
struct MemberHooks {
  /// Once: the mesh for beats, with no peers yet. Error where there can be none. Empty: the store serves.
  std::function<std::unique_ptr<Mesh>(MeshEvents)> make_mesh;
  /// Before anybody can see the new records; it must not call the driver.
  std::function<void(const RunRecords&)> on_records;
  /// Roster, pause, end or the request for a level have changed.
  std::function<void()> on_change;
  std::function<std::string(const std::string& snapshot)> refuse_rollback;
};

/// Thread-safe. The last user of its store: it cuts calls short when it ends.
class MemberDriver {
 public:
  /// `store` and `log` outlive this.
  MemberDriver(Store& store, const Log& log, const MemberOptions& options, RunRecords records, std::stop_token stop);
  ~MemberDriver();
  MemberDriver(const MemberDriver&) = delete;
  MemberDriver& operator=(const MemberDriver&) = delete;
  void start(MemberHooks hooks);

  void tell(const std::function<void(Member&)>& event);
  /// The member gets this heartbeat, together with the activity of the process.
  void report(const Heartbeat& heartbeat, std::string place);
  /// Returns when any worker of the job last made progress.
  [[nodiscard]] std::chrono::steady_clock::time_point last_progress() const noexcept {
    return origin_ + last_progress_.load();
  }
  template <class Question>
  auto ask(const Question& question) const {
    const std::scoped_lock lock(mutex_);
    return question(member_);
  }
  /// Until `is_so`, which depends on the records alone, or the member is over.
  void await(const std::function<bool(const Member&)>& is_so);
  /// By the clock, so that a rank that wakes knows it before any thread of the driver has run.
  [[nodiscard]] bool is_paused() const noexcept { return now() >= works_until_.load(); }

 private:
  using Clock = std::chrono::steady_clock;
  /// What those who wait are woken for.
  struct Outline {
    std::uint32_t epoch = 0;
    bool is_paused = false;
    bool is_over = false;
    std::string level_request;  ///< its name
    friend bool operator==(const Outline&, const Outline&) = default;
  };

  [[nodiscard]] Tick now() const noexcept { return std::chrono::duration_cast<Tick>(Clock::now() - origin_); }
  void tell_records(const std::function<void(Member&)>& event);
  void tell_failure(const Failure& failure);
  /// False where the driver's work is over.
  [[nodiscard]] bool rest_until(Tick time);
  [[nodiscard]] bool is_ending() const { return is_closing_ || member_.is_over(); }

  [[nodiscard]] Heartbeat heartbeat_with_activity() const;
  void keep_time();
  void say_lines();
  void make_calls();
  [[nodiscard]] Result<void> write(const StoreCall& call);
  void keep_lease();
  [[nodiscard]] Result<void> renew();
  void keep_watch();
  [[nodiscard]] Result<void> watch();
  void hear_peers();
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

  mutable std::mutex mutex_;  // of what follows
  Member member_;
  Outline outline_;
  Heartbeat reported_;
  bool has_changed_ = false;   ///< since on_change
  bool has_news_ = false;      ///< for the clock's thread
  bool has_new_link_ = false;  ///< which gets a beat at once
  bool is_closing_ = false;
  std::unique_ptr<Mesh> mesh_;
  std::condition_variable changed_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto
