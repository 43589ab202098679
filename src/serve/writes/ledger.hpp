// The state machine between a server's requests and its event store. It owns no clock, thread or connection. A driver,
// `LiveEvents`, performs the I/O.
//
// Work proceeds in rounds, one at a time. A round commits the queued writes together, and then reads what any server
// has committed since the last round. A read that must be fresh waits for a round that began late enough. Concurrently
// with the rounds, fetches load the earlier events of users who are not in the cache.
#pragma once

#include <cstdint>
#include <deque>
#include <limits>
#include <memory>
#include <set>

#include "serve/writes/event_cache.hpp"

namespace concerto::serve {

/// Queues the writes to the event store, and decides when each read is fresh enough. All times are in seconds.
class Ledger {
 public:
  static constexpr double kAnyTime = -std::numeric_limits<double>::infinity();
  static constexpr std::size_t kMostQueuedEvents = 100'000;
  /// How long a read without a freshness requirement waits for the events of its users.
  static constexpr double kFetchWait = 1.0;
  /// Identifies a waiting read or write. The ticket of a write is its sequence number.
  using Ticket = std::uint64_t;
  using Fetch = EventCache::Fetch;

  struct ReadRequirement {
    EventCursor model{};      ///< The model's position in the store. The read needs the events after it.
    double since = kAnyTime;  ///< The read must see everything that was committed by this time.
    std::optional<WriteToken> write{};
    std::vector<EventCache::Pin> users{};

    [[nodiscard]] bool is_strict() const noexcept { return since > kAnyTime || write; }
  };
  enum class Verdict : std::uint8_t { kDone, kUnavailable, kNotVisible, kLost, kPruned };
  struct Outcome {
    Ticket ticket = 0;
    Verdict verdict = Verdict::kDone;
    /// For a write, the number of events dropped as duplicates, deleted by an erasure, or moved by a merge. It is
    /// `EventStore::kNotMerged` if a merge was refused.
    std::size_t count = 0;
  };
  struct Round {
    double began = 0.0;
    std::vector<std::shared_ptr<const EventWrite>> writes{};
    EventCursor known{};  ///< This and `models` are the arguments of `EventStore::read_changes`.
    std::vector<EventCursor> models{};
    // The results of committing `writes` and of reading the store's changes. The caller sets each one if that operation
    // succeeds.
    std::optional<std::vector<std::size_t>> counts{};
    std::optional<StoreChanges> news{};
  };

  explicit Ledger(std::size_t cache_bytes) : cache_(cache_bytes) {}

  /// Queues a write, or returns nullopt if the queue is full. Only a strong write has a deadline and later gets an
  /// `Outcome`.
  [[nodiscard]] std::optional<Ticket> submit(EventWrite write, std::optional<double> deadline);
  [[nodiscard]] EventCache::Pin pin(const std::string& user) { return cache_.pin(user); }
  /// Decides whether a read can proceed, and schedules the fetches it needs. Returns nullopt if it must wait. After
  /// `kDone`, users with incomplete cache entries are treated as having no events.
  [[nodiscard]] std::optional<Verdict> check_read(const ReadRequirement& need);
  [[nodiscard]] Ticket enqueue_read(ReadRequirement need, double deadline);

  /// Returns the time at which to start the next round, which commits queued writes and reads the store's changes.
  [[nodiscard]] double next_round_time() const;
  [[nodiscard]] Round begin_round(double now);
  [[nodiscard]] std::vector<Outcome> finish_round(Round round);
  /// Returns whether a fetch of uncached users' events should start. A fetch may start and finish while a round is
  /// running.
  [[nodiscard]] bool wants_fetch() const noexcept { return cache_.wants_fetch() && fetch_round_ == 0; }
  [[nodiscard]] Fetch begin_fetch(double now);
  [[nodiscard]] std::vector<Outcome> finish_fetch(Fetch fetch);
  [[nodiscard]] std::vector<Outcome> expire_requests(double now);

  /// Returns the position in the event store up to which the model has learned the events. It is lower than
  /// `model.position` if the database has since lost some of those commits.
  [[nodiscard]] EventPosition learned_position(const EventCursor& model) const;
  /// Returns the latest erasure of a user. Merging the user into another id also counts as an erasure, but only if the
  /// user's cache `entry` is given.
  [[nodiscard]] std::optional<Erasure> latest_erasure(const std::string& user, const EventCache::Entry* entry) const;
  /// Returns whether a read may be answered without events if the store does not deliver them. This holds if the read
  /// has no freshness requirement, or if the model is known to have learned all the events that the read requires.
  [[nodiscard]] bool may_lack_events(const ReadRequirement& need) const;
  /// Returns the last known state of the store. It includes all erasures of users, except those that record a merge
  /// into another id.
  [[nodiscard]] const EventState& state() const noexcept { return state_; }
  [[nodiscard]] std::size_t cached_bytes() const noexcept { return cache_.bytes(); }
  [[nodiscard]] std::size_t queued_events() const noexcept { return queued_events_; }
  [[nodiscard]] double last_refresh_time() const noexcept { return fresh_at_; }
  [[nodiscard]] bool can_read() const noexcept { return can_read_ && !is_stalled_; }
  /// Returns whether the last round of writing to and reading from the store failed. Also returns true if the store can
  /// be read but the last write failed within the past minute.
  [[nodiscard]] bool is_down() const noexcept;
  /// Returns the number of times that the database was found to have lost commits.
  [[nodiscard]] std::uint64_t loss_count() const noexcept { return losses_; }

 private:
  struct QueuedWrite {
    std::shared_ptr<const EventWrite> write;
    bool is_strong;
  };
  struct WaitingRequest {
    double deadline;
    std::optional<ReadRequirement> need{};  // Unset for a write.
  };

  Ticket enqueue(EventWrite write, bool is_strong);
  [[nodiscard]] std::optional<Verdict> check_token(const WriteToken& token) const;
  void handle_lost_commits(const EventState& state, double now);
  void apply_store_changes(Round& round);
  /// Appends an outcome for each waiting read that can be decided. `has_failed` means that reading the store has
  /// failed, in which case all other waiting reads end too.
  void resolve_waiting_reads(bool has_failed, std::vector<Outcome>& outcomes);

  Ticket last_ticket_ = 0;
  std::deque<QueuedWrite> queue_;
  std::size_t queued_events_ = 0;
  std::map<Ticket, WaitingRequest> waiting_;

  EventState state_;
  EventCache cache_;
  std::map<EventCursor, EventPosition> models_;
  // The models whose positions must be looked up when the store's changes are next read.
  std::set<EventCursor> new_models_;
  EventPosition newest_model_ = 1;  // The highest position of any model. A new store starts at 1.
  // The store's latest position at `quiet_at_`, which is the last time at which the newest model had learned all
  // events.
  EventPosition quiet_head_ = 0;
  double quiet_at_ = kAnyTime;
  double fresh_at_ = kAnyTime;
  double last_round_ = kAnyTime;
  std::uint64_t rounds_ = 0;  // The number of calls of `begin_round`.
  // If nonzero, no user's events are fetched until the round with this number has read the store's changes. It is set
  // when a fetch finds an erasure or lost commits that no round has seen yet.
  std::uint64_t fetch_round_ = 0;
  std::optional<double> fetch_began_;
  double write_failed_at_ = kAnyTime;
  bool can_read_ = true;
  bool has_failed_ = false;  // Whether the last round failed to commit its writes or to read the store's changes.
  bool is_stalled_ = false;  // Whether the running fetch of users' events has taken longer than `kFetchWait`.
  std::uint64_t losses_ = 0;
};

}  // namespace concerto::serve
