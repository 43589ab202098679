// The state machine between a server's requests and its event store. It has no clock, thread or connection.
//
// Work proceeds in rounds, one at a time. A round commits all queued writes together, and then reads what any server
// has committed since the last round. A read that must be fresh waits for a round that began late enough. Beside the
// rounds, fetches bring the earlier events of the users who are not in the cache.
#pragma once

#include <cstdint>
#include <deque>
#include <limits>
#include <memory>
#include <set>

#include "serve/writes/event_cache.hpp"

namespace concerto::serve {

/// Times are in seconds.
class Ledger {
 public:
  static constexpr double kAnyTime = -std::numeric_limits<double>::infinity();
  static constexpr std::size_t kMostQueuedEvents = 100'000;
  /// A read that is not strict waits so long for the events of its users.
  static constexpr double kFetchWait = 1.0;
  /// Names a write or a read that waits. That of a write is its sequence number.
  using Ticket = std::uint64_t;
  using Fetch = EventCache::Fetch;

  struct Need {
    EventPlace model{};       ///< The read needs the events that this model lacks.
    double since = kAnyTime;  ///< It must see all that was committed by this time.
    std::optional<WriteToken> write{};
    std::vector<EventCache::Pin> users{};

    [[nodiscard]] bool is_strict() const noexcept { return since > kAnyTime || write; }
  };
  enum class Verdict : std::uint8_t { kDone, kUnavailable, kNotVisible, kLost, kPruned };
  struct Outcome {
    Ticket ticket = 0;
    Verdict verdict = Verdict::kDone;
    std::size_t count = 0;  ///< as from EventStore::append
  };
  struct Round {
    double began = 0.0;
    std::vector<std::shared_ptr<const EventWrite>> writes{};
    EventPlace known{};  ///< This and the next are the arguments of EventStore::follow.
    std::vector<EventPlace> models{};
    // The driver sets these as far as it succeeds.
    std::optional<std::vector<std::size_t>> counts{};
    std::optional<EventNews> news{};
  };

  explicit Ledger(std::size_t cache_bytes) : cache_(cache_bytes) {}

  /// Queues a write, unless the queue is full. A strong one has a deadline, and gets an outcome.
  [[nodiscard]] std::optional<Ticket> submit(EventWrite write, std::optional<double> deadline);
  [[nodiscard]] EventCache::Pin pin(const std::string& user) { return cache_.pin(user); }
  /// Returns nothing if the read must wait. After kDone, its incomplete entries count as having no events.
  [[nodiscard]] std::optional<Verdict> judge(const Need& need);
  [[nodiscard]] Ticket await(Need need, double deadline);

  /// Returns the time at which the next round is due.
  [[nodiscard]] double next_round() const;
  [[nodiscard]] Round begin(double now);
  [[nodiscard]] std::vector<Outcome> finish(Round round);
  /// These may be called during a round.
  [[nodiscard]] bool wants_fetch() const noexcept { return cache_.wants_fetch() && fetch_round_ == 0; }
  [[nodiscard]] Fetch begin_fetch(double now);
  [[nodiscard]] std::vector<Outcome> finish_fetch(Fetch fetch);
  [[nodiscard]] std::vector<Outcome> expire(double now);

  /// Returns the position up to which a model has learned the history that the store has now.
  [[nodiscard]] EventPosition position_of(const EventPlace& model) const;
  /// Returns the latest erasure of a user. Merges count only if the user's `entry` is given.
  [[nodiscard]] std::optional<Erasure> erasure_of(const std::string& user, const EventCache::Entry* entry) const;
  /// Whether a read needs no events, or may do without those that the store does not deliver.
  [[nodiscard]] bool may_lack_events(const Need& need) const;
  /// It has all erasures except merges.
  [[nodiscard]] const EventState& state() const noexcept { return state_; }
  [[nodiscard]] std::size_t cached_bytes() const noexcept { return cache_.bytes(); }
  [[nodiscard]] std::size_t queued_events() const noexcept { return queued_events_; }
  [[nodiscard]] double fresh_at() const noexcept { return fresh_at_; }
  [[nodiscard]] bool can_read() const noexcept { return can_read_ && !is_stalled_; }
  /// Whether the last round has failed, or the last write has failed lately although the store can be read.
  [[nodiscard]] bool is_down() const noexcept;
  /// Returns how often the database has turned out to have lost commits.
  [[nodiscard]] std::uint64_t losses() const noexcept { return losses_; }

 private:
  struct Queued {
    std::shared_ptr<const EventWrite> write;
    bool is_strong;
  };
  struct Waiting {
    double deadline;
    std::optional<Need> need{};  // A write has none.
  };

  Ticket enqueue(EventWrite write, bool is_strong);
  [[nodiscard]] std::optional<Verdict> judge_token(const WriteToken& token) const;
  void take_loss(const EventState& state, double now);
  void take_news(Round& round);
  /// Ends the waiting reads that can be judged. If the store `has_failed`, it ends the others too.
  void judge_waiting(bool has_failed, std::vector<Outcome>& outcomes);

  Ticket last_ticket_ = 0;
  std::deque<Queued> queue_;
  std::size_t queued_events_ = 0;
  std::map<Ticket, Waiting> waiting_;

  EventState state_;
  EventCache cache_;
  std::map<EventPlace, EventPosition> models_;
  std::set<EventPlace> new_models_;  // whose positions the next round finds
  EventPosition newest_model_ = 1;   // A new store is at 1.
  EventPosition quiet_head_ = 0;     // The head at `quiet_at_`, when the newest model last lacked nothing.
  double quiet_at_ = kAnyTime;
  double fresh_at_ = kAnyTime;
  double last_round_ = kAnyTime;
  std::uint64_t rounds_ = 0;       // that have begun
  std::uint64_t fetch_round_ = 0;  // Fetches wait until this round has ended, because one has seen a later erasure.
  std::optional<double> fetch_began_;
  double write_failed_at_ = kAnyTime;
  bool can_read_ = true;
  bool has_failed_ = false;  // the last round
  bool is_stalled_ = false;  // the running fetch
  std::uint64_t losses_ = 0;
};

}  // namespace concerto::serve
