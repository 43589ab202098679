// The records of an event store: events, erasures of users, and merges of visitors into users.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace concerto {

/// The position of an event or erasure in commit order. There may be gaps, and 0 precedes all positions.
using EventPosition = std::uint64_t;

/// How far a reader has read a store. A database that loses commits, as in a failover, reuses their positions but never
/// their timestamps, so `stamp` reveals the loss.
struct EventCursor {
  EventPosition position = 0;
  /// The time of the last commit that was read, in microseconds since 1970. Unset for models written by Concerto 0.4.
  std::optional<std::int64_t> stamp{};

  auto operator<=>(const EventCursor&) const = default;
};

/// How far a model has been trained on each store, keyed by the store's random name.
using EventCursorsByStore = std::map<std::string, EventCursor>;

/// Returns whether `id` looks like a number with a leading zero. As in data files, such an id is a string and must
/// never be treated as an integer: "007" is not 7.
[[nodiscard]] inline bool has_leading_zero(std::string_view id) noexcept {
  return id.size() > 1 && id[0] == '0' && id[1] >= '0' && id[1] <= '9' &&
         id.find_first_not_of("0123456789.eE+-") == std::string_view::npos &&
         std::ranges::count(id, '-') < 2;  // Exclude UUIDs, which can also consist only of digits and hyphens.
}

struct StoredEvent {
  std::string user;
  std::string item;
  std::string type{};
  std::optional<float> value{};
  std::int64_t time = 0;  ///< The time of the event in microseconds since 1970.
  /// An idempotency key. A later event of the same user with this key is dropped. Reads do not return the key.
  std::string key{};
  EventPosition position = 0;
  std::int64_t received = 0;  ///< When the store received the event, in seconds since 1970.
};
using EventVisitor = std::function<void(StoredEvent)>;

/// Summarizes the older events of a very active user, which are no longer cached individually. It keeps the last event
/// for each item and type, up to a size limit.
struct OlderEvents {
  struct LastEvent {
    EventPosition position = 0;
    std::optional<float> value{};
  };
  std::map<std::pair<std::string, std::string>, LastEvent> by_item_and_type{};
  EventPosition last = 0;
};

/// The latest erasure of a user.
struct Erasure {
  EventPosition position = 0;
  /// 0 if the user has had no events since the erasure. Otherwise, the position at which the user returned. This is the
  /// end of the batch that contained the user's first new event.
  EventPosition returned = 0;
  /// Whether the id was erased only because it was merged into another user, and never by an erasure request.
  bool is_merge = false;

  /// Returns whether a model trained up to the position `model` must ignore everything that it knows about the user.
  [[nodiscard]] bool hides_user_at(EventPosition model) const noexcept { return returned == 0 || model < returned; }
};

/// A request to erase the id of an anonymous visitor and move the visitor's interactions to `user`.
struct Merge {
  std::string user;
  EventCursor model{};
  /// A callback that returns the visitor's interactions that exist only in the model. Its argument is the visitor's
  /// events in the store that `model` was trained on.
  std::function<std::vector<StoredEvent>(std::span<const StoredEvent>)> earlier{};
};

/// One write, which is either a group of events that are stored atomically, or an erasure.
struct EventWrite {
  std::vector<StoredEvent> events{};
  std::string erased_user{};
  std::optional<Merge> merge{};
  /// Set if this write repeats an erasure that the database lost. The database lost all commits after this position.
  /// Events of the user that were stored after this position are kept.
  std::optional<EventPosition> lost_after{};
  std::uint64_t sequence = 0;  ///< Each writer numbers its writes in ascending order.
  double accepted = 0.0;       ///< When the writer accepted this write, in seconds on the writer's clock.
  EventCursor known{};         ///< How far the writer had read the store when it accepted this write.
};

/// Identifies a write, even before the write has a position.
struct WriteToken {
  std::string writer;
  std::uint64_t sequence = 0;
};

/// The store's record of one writer.
struct WriterState {
  std::uint64_t sequence = 0;  ///< The sequence number of the last committed write.
  /// The writes that the database has lost, as ranges from first to last sequence number.
  std::map<std::uint64_t, std::uint64_t> lost{};
};

/// The state of a store at one moment, with the erasures and writers that changed after some position.
struct EventState {
  EventPosition head = 0;
  EventPosition pruned = 0;  ///< The events up to this position have been pruned.
  std::int64_t stamp = 0;
  /// The position up to which the reader's history agrees with the store. It is below the reader's position if the
  /// database has lost commits.
  EventPosition common = 0;
  std::map<std::string, Erasure> erasures{};
  std::map<std::string, WriterState> writers{};

  [[nodiscard]] EventCursor head_cursor() const { return {head, stamp}; }
};

/// The changes that a server receives when it polls a store.
struct StoreChanges {
  /// The state of the store. If commits were lost, it lists all erasures and writers instead of only the changed ones.
  /// The erasures include merged visitors only if `events` is set.
  EventState state;
  /// The new events. Unset if the reader is at position 0, if commits were lost, or if the events are too many or
  /// partly pruned.
  std::optional<std::vector<StoredEvent>> events{};
  /// The common position (see `EventState::common`) of each requested model.
  std::map<EventCursor, EventPosition> models{};
};

}  // namespace concerto
