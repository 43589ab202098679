// Connects a server to its event store. Background threads perform the database reads and writes that a `Ledger`
// schedules.
#pragma once

#include <condition_variable>
#include <thread>

#include "http/fair_thread_pool.hpp"
#include "http/prometheus_text.hpp"
#include "serve/requests/write_requests.hpp"
#include "serve/writes/event_collector.hpp"

namespace concerto::serve {

/// These perform the database calls of a round (committing writes and reading the store's changes) and of a fetch
/// (loading users' events). They return an error message, or an empty string on success.
[[nodiscard]] std::string perform_round(EventStore& store, const std::string& writer, Ledger::Round& round,
                                        const EventStore::Clock& clock);
[[nodiscard]] std::string perform_fetch(EventStore& store, Ledger::Fetch& fetch);

/// Records events in the event store, and supplies reads with the users' recent events. Thread-safe. Callbacks may run
/// on any thread, and must not throw or block.
class LiveEvents {
 public:
  /// The completion callback. It gets a refusal on failure, or null and the response body on success.
  using Done = std::function<void(const Refusal* refusal, const std::string& body)>;

  /// Connects to the store, and creates it if it does not exist. Throws the errors of `EventStore`.
  LiveEvents(const std::string& address, const SharedKey& key, std::size_t cache_bytes, Log log);

  [[nodiscard]] const EventStore& store() const noexcept { return store_; }

  /// Reads the erasures and starts the background threads. `first` is the initial model. Call it before `write` and
  /// `attach_events`.
  void start(const View& first);
  /// Schedules a lookup of the served model's position in the store, which the metrics need even if there are no reads.
  void track_model(const View& served);
  /// Waits until all queued writes are committed, and stops the threads. Throws Error{kIo} if the queue makes no
  /// progress for `patience`.
  void flush(std::chrono::milliseconds patience);

  /// Queues a write, and calls `done` with the response. `model` identifies the model for which the request was parsed.
  /// Throws Refusal if the queue is full.
  void write(WriteRequest request, const EventCursorsByStore& model, Deadline deadline, Done done);
  /// Fills `reading.live` with the users' recent events, for a query that arrived at `began`. Returns true if this
  /// finishes at once. Otherwise returns false and calls `done` later. Throws Refusal if it is already known that the
  /// query cannot be served.
  [[nodiscard]] bool attach_events(const Query& query, Reading& reading, Deadline began, Deadline deadline, Done done);

  [[nodiscard]] bool is_stale() const;
  /// Adds the metrics of the event store to `text`. `served` is null while the model is being loaded.
  void add_metrics(PrometheusText& text, const View* served) const;

 private:
  /// Handles the outcome of a waiting read or write. It is called with the lock held, and returns a function to call
  /// after unlocking.
  using Waiter = std::function<std::function<void()>(const Ledger::Outcome&)>;
  struct Read {
    EventCollector gathering;
    Ledger::ReadRequirement need;
    Deadline deadline;
    Done done;
    bool may_lack_events = false;
  };
  using SharedRead = std::shared_ptr<Read>;

  /// Refuses a store that looks like another shop's. This guards a model that has learned from no store yet.
  void require_known_items(const View& view);
  void run_rounds(const std::stop_token& stop);
  void run_fetches(const std::stop_token& stop);
  void deliver_outcomes(const std::vector<Ledger::Outcome>& outcomes, std::unique_lock<std::mutex>& lock);
  void wake_threads();
  /// Copies the cached events that `read` needs. Returns whether it also needs a database scan.
  [[nodiscard]] bool collect_cached(Read& read);
  void scan_for_reads(const std::vector<SharedRead>& reads, unsigned worker);

  EventStore store_;
  EventStore fetching_store_ = store_.clone_connection();
  EventStore scanning_store_ = store_.clone_connection();
  Log log_;
  std::string writer_ = random_hex_name();
  mutable std::mutex mutex_;
  std::condition_variable_any round_wanted_;
  std::condition_variable_any fetch_wanted_;
  double round_due_ = Ledger::kAnyTime;  // The time until which the thread `rounds_` sleeps.
  Ledger ledger_;
  std::map<Ledger::Ticket, Waiter> waiters_;
  // When the last fetch of users' events failed, or `kAnyTime` if it succeeded.
  double fetch_failed_at_ = Ledger::kAnyTime;
  struct {
    std::uint64_t events = 0;
    std::uint64_t duplicates = 0;
    std::uint64_t erasures = 0;
    std::uint64_t merges = 0;
    std::uint64_t commits = 0;
    std::uint64_t fetched_users = 0;
    std::uint64_t incomplete_reads = 0;
  } counts_;
  std::optional<FairThreadPool<SharedRead>> scans_;
  std::jthread rounds_;
  std::jthread fetches_;
  std::jthread expiring_;
};

}  // namespace concerto::serve
