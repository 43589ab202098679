// Drives a Ledger with threads and a real store.
#pragma once

#include <condition_variable>
#include <thread>

#include "http/prometheus_text.hpp"
#include "http/workers.hpp"
#include "serve/requests/write_requests.hpp"
#include "serve/writes/gathering.hpp"

namespace concerto::serve {

/// These do the work of a round and of a fetch, and return the first error, or an empty string.
[[nodiscard]] std::string perform_round(EventStore& store, const std::string& writer, Ledger::Round& round,
                                        const EventStore::Clock& clock);
[[nodiscard]] std::string perform_fetch(EventStore& store, Ledger::Fetch& fetch);

/// Thread-safe. Functions that are passed in may be called on any thread, and must not throw or wait.
class LiveEvents {
 public:
  /// Gets a refusal, or else null and the body of the response.
  using Done = std::function<void(const Refusal* refusal, const std::string& body)>;

  /// Connects, and creates the store if there is none. Throws the errors of EventStore.
  LiveEvents(const std::string& address, const SharedKey& key, std::size_t cache_bytes, Log log);

  /// Reads the erasures, and starts to follow the store. It comes before all other calls.
  void start(const View& first);
  /// Has the next round find the served model's position, which the metrics need even if nobody reads.
  void follow(const View& served);
  /// Waits until the queue is empty, and stops. Throws Error{kIo} if the store fails for longer than `patience`.
  void flush(std::chrono::milliseconds patience);

  /// `model` is the one for which the request was parsed. Throws Refusal if the queue is full.
  void write(WriteRequest request, const EventMark& model, Deadline deadline, Done done);
  /// Fills `reading.live` for a query that arrived at `began`. Returns false if that takes waiting, and calls `done`
  /// later.
  [[nodiscard]] bool complete(const Query& query, Reading& reading, Deadline began, Deadline deadline, Done done);

  [[nodiscard]] bool is_stale() const;
  /// `served` is null while the model is being loaded.
  void add_metrics(PrometheusText& text, const View* served) const;

 private:
  /// It is called with the lock, and what it returns is called without.
  using Waiter = std::function<std::function<void()>(const Ledger::Outcome&)>;
  struct Read {
    Gathering gathering;
    Ledger::Need need;
    Deadline deadline;
    Done done;
    bool may_lack_events = false;
  };
  using SharedRead = std::shared_ptr<Read>;

  void warn_of_other_shop(const View& view);
  void run_rounds(const std::stop_token& stop);
  void run_fetches(const std::stop_token& stop);
  void deliver(const std::vector<Ledger::Outcome>& outcomes, std::unique_lock<std::mutex>& lock);
  void wake_threads();
  /// Returns whether the read needs a scan too.
  [[nodiscard]] bool gather(Read& read);
  void scan(const std::vector<SharedRead>& reads, unsigned worker);

  EventStore store_;
  EventStore fetching_store_ = store_.other_connection();
  EventStore scanning_store_ = store_.other_connection();
  Log log_;
  std::string writer_ = draw_event_name();
  mutable std::mutex mutex_;
  std::condition_variable_any round_wanted_;
  std::condition_variable_any fetch_wanted_;
  double round_due_ = Ledger::kAnyTime;  // until which the thread of the rounds sleeps
  Ledger ledger_;
  std::map<Ledger::Ticket, Waiter> waiters_;
  double fetch_failed_at_ = Ledger::kAnyTime;  // unless a later one has succeeded
  struct {
    std::uint64_t events = 0;
    std::uint64_t duplicates = 0;
    std::uint64_t erasures = 0;
    std::uint64_t merges = 0;
    std::uint64_t commits = 0;
    std::uint64_t fetched_users = 0;
    std::uint64_t incomplete_reads = 0;
  } counts_;
  std::optional<Workers<SharedRead>> scans_;
  std::jthread rounds_;
  std::jthread fetches_;
  std::jthread expiring_;
};

}  // namespace concerto::serve
