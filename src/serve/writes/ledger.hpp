// The state machine between a server's requests and its event store. It has no clock, thread or connection.
//
// Work proceeds in rounds, one at a time. A round commits all queued writes together, and then reads what any server
// has committed since the last round. A read that must be fresh waits for a round that began late enough.
#pragma once

#include <cstdint>
#include <deque>
#include <limits>
#include <memory>
#include <unordered_map>

#include "data/event_store/event.hpp"

namespace concerto::serve {

/// Times are in seconds.
class Ledger {
 public:
  static constexpr double kAnyTime = -std::numeric_limits<double>::infinity();
  static constexpr std::size_t kMostQueuedEvents = 100'000;
  /// Names a write or a read that waits. That of a write is its sequence number.
  using Ticket = std::uint64_t;

  struct Need {
    EventPosition model = 0;  ///< The read needs the events after this position.
    double since = kAnyTime;  ///< It must see all that was committed by this time.
    std::optional<WriteToken> write{};

    [[nodiscard]] bool is_strict() const noexcept { return since > kAnyTime || write; }
  };
  enum class Verdict : std::uint8_t { kDone, kUnavailable, kNotVisible, kPruned };
  struct Outcome {
    Ticket ticket = 0;
    Verdict verdict = Verdict::kDone;
    std::size_t duplicates = 0;
  };
  struct Round {
    double began = 0.0;
    std::vector<std::shared_ptr<const EventWrite>> writes{};
    EventPosition known = 0;  ///< This and the next are the arguments of EventStore::read.
    EventPosition after = 0;
    // The driver sets these as far as it succeeds.
    std::optional<std::vector<std::size_t>> duplicates{};
    std::optional<EventState> state{};
    std::vector<StoredEvent> events{};
  };

  /// Queues a write, unless the queue is full. A strong one has a deadline, and gets an outcome.
  [[nodiscard]] std::optional<Ticket> submit(EventWrite write, std::optional<double> deadline);
  /// Returns nothing if the read must wait.
  [[nodiscard]] std::optional<Verdict> judge(const Need& need);
  [[nodiscard]] Ticket await(Need need, double deadline);

  /// Returns the time at which the next round is due.
  [[nodiscard]] double next_round() const;
  [[nodiscard]] Round begin(double now);
  [[nodiscard]] std::vector<Outcome> finish(Round round);
  /// It may be called during a round.
  [[nodiscard]] std::vector<Outcome> expire(double now);

  /// By user, in the order of their positions. They may include some that the models have learned.
  [[nodiscard]] const auto& events() const noexcept { return events_; }
  [[nodiscard]] const EventState& state() const noexcept { return state_; }
  [[nodiscard]] std::size_t queued_events() const noexcept { return queued_events_; }
  [[nodiscard]] double fresh_at() const noexcept { return fresh_at_; }
  [[nodiscard]] bool is_down() const noexcept { return is_down_; }

 private:
  struct Queued {
    std::shared_ptr<const EventWrite> write;
    bool is_strong;
  };
  struct Waiting {
    double deadline;
    std::optional<Need> need{};  // A write has none.
  };

  void forget_learned_events(double now);
  void take_changes(Round& round);

  Ticket last_ticket_ = 0;
  std::deque<Queued> queue_;
  std::size_t queued_events_ = 0;
  std::map<Ticket, Waiting> waiting_;

  EventState state_;
  std::unordered_map<std::string, std::vector<StoredEvent>> events_;
  EventPosition floor_ = std::numeric_limits<EventPosition>::max();  // Only later events are held.
  EventPosition needed_ = floor_;                                    // by the oldest model that was read lately
  EventPosition missed_ = 0;  // Events up to here were pruned before they were read.
  double fresh_at_ = kAnyTime;
  double last_round_ = kAnyTime;
  double forgotten_at_ = kAnyTime;
  bool is_down_ = false;
};

}  // namespace concerto::serve
