// Drives a Ledger with threads and a real store.
#pragma once

#include <condition_variable>
#include <thread>

#include "data/event_store/event_store.hpp"
#include "http/prometheus_text.hpp"
#include "serve/requests/write_requests.hpp"
#include "serve/views/view.hpp"
#include "serve/writes/ledger.hpp"

namespace concerto::serve {

/// Does the work of a round, and returns the first error, or an empty string.
[[nodiscard]] std::string perform_round(EventStore& store, const std::string& writer, Ledger::Round& round,
                                        const EventStore::Clock& clock);

/// Thread-safe. Functions that are passed in may be called on any thread, and must not throw or wait.
class LiveEvents {
 public:
  /// Gets a refusal, or else null and the body of the response.
  using Done = std::function<void(const Refusal* refusal, const std::string& body)>;

  /// Connects, and creates the store if there is none. Throws the errors of EventStore.
  LiveEvents(const std::string& address, const SharedKey& key, Log log);

  /// Reads the events that the first model lacks, and starts to follow the store. It comes before all other calls.
  void start(const EventMark& model);
  /// Says which model is served, so that its events are in memory before a request needs them.
  void follow(const EventMark& model);
  /// Waits until the queue is empty, and stops. Throws Error{kIo} if the store fails for longer than `patience`.
  void flush(std::chrono::milliseconds patience);

  /// Throws Refusal if the queue is full.
  void write(WriteRequest request, Deadline deadline, Done done);
  /// Fills `reading.live` for a query that arrived at `began`. Returns false if that takes waiting, and calls `done`
  /// later.
  [[nodiscard]] bool complete(const Query& query, Reading& reading, Deadline began, Deadline deadline, Done done);

  [[nodiscard]] bool is_stale() const;
  void add_metrics(PrometheusText& text) const;

 private:
  /// It is called with the lock, and what it returns is called without.
  using Waiter = std::function<std::function<void()>(const Ledger::Outcome&)>;

  void run_rounds(const std::stop_token& stop);
  void deliver(const std::vector<Ledger::Outcome>& outcomes, std::unique_lock<std::mutex>& lock);
  [[nodiscard]] LiveUsers gather(const Query& query, const View& view, bool wants_events) const;

  EventStore store_;
  Log log_;
  std::string writer_ = draw_event_name();
  mutable std::mutex mutex_;
  std::condition_variable_any changed_;
  Ledger ledger_;
  std::map<Ledger::Ticket, Waiter> waiters_;
  EventPosition served_ = 0;
  struct {
    std::uint64_t events = 0;
    std::uint64_t duplicates = 0;
    std::uint64_t erasures = 0;
    std::uint64_t commits = 0;
  } counts_;
  std::jthread rounds_;
  std::jthread expiring_;
};

}  // namespace concerto::serve
