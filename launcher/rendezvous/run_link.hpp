// A launcher's way to the keys of its job's run, and to credentials for new lives: threads that wait for the store, so
// that the launcher's loop never does.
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
#include "concerto/comm/store.hpp"

#include "process/descriptor.hpp"
#include "supervise/recovery.hpp"

namespace concerto {

/// Keys as a reading or a write has found them; they may be ahead of the watch.
struct KeysFound {
  std::vector<StoreEntry> entries;
  std::uint64_t ticket = 0;  ///< of the ReadRun that this answers, with all before it; 0: none
};
/// For a StartLife.
struct LifeAdmitted {
  StartLife start;
  Descriptor credentials;
  std::optional<Error> refusal;
};
/// A batch that is a reset has all keys of the run.
using RunEvent = std::variant<StoreWatch::Batch, KeysFound, LifeAdmitted>;

/// From one thread. What is asked is done in order, and again until the store has answered. Nothing is read or written
/// once the store holds another job than at the beginning.
class RunLink {
 public:
  using Admission = std::function<Descriptor(Rank, Incarnation)>;

  /// `store` outlives it. `job_revision`: at which kPolicyKey was made. `admit` may block, and throw Error.
  RunLink(Store& store, Revision job_revision, Admission admit);
  /// Drops what is not done, and waits for calls that are under way.
  ~RunLink();
  RunLink(const RunLink&) = delete;
  RunLink& operator=(const RunLink&) = delete;

  void read(const ReadRun& what);
  void create(const CreateKey& what);
  void erase(const std::string& key);
  void admit(const StartLife& what);
  /// Waits until all that was asked of the store is done, but at most for `limit`.
  void flush(Tick limit);
  /// Whether the ranks' heartbeats are among the events.
  void follow_heartbeats(bool is_wanted);
  /// After a silence of the store, which the connection of a watch may not have noticed.
  void watch_anew();
  /// Begins no further call.
  void stop() noexcept;

  /// Readable when take_events() has something.
  [[nodiscard]] int wake_descriptor() const noexcept { return wake_.get(); }
  [[nodiscard]] std::vector<RunEvent> take_events();

 private:
  using Task = std::function<Result<void>()>;

  void tell(RunEvent event);
  void enqueue(std::deque<Task>& tasks, Task task);
  void work(std::deque<Task>& tasks, const std::stop_token& stop);
  [[nodiscard]] bool is_worth_repeating(const Result<void>& outcome, const std::stop_token& stop);
  [[nodiscard]] Result<void> confirm_job();
  [[nodiscard]] Result<Store::Listing> list_run();
  void keep_watching(bool is_heartbeats, const std::stop_token& stop);
  [[nodiscard]] Result<void> watch(bool is_heartbeats, const std::stop_token& stop);

  Store* store_;
  Revision job_revision_;
  Admission admit_;
  Descriptor wake_;

  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::deque<Task> calls_;
  std::deque<Task> admissions_;  ///< apart, so that no death waits for a certificate
  std::vector<RunEvent> events_;
  std::uint64_t last_ticket_ = 0;
  bool wants_heartbeats_ = false;
  std::stop_source renewal_;  ///< ends the present watches

  std::vector<std::jthread> threads_;
};

}  // namespace concerto
