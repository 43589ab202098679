// What an event store holds.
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

/// Events and erasures are numbered in the order of their commits. There may be gaps, and 0 comes before all.
using EventPosition = std::uint64_t;

/// How far somebody has read a store. A database that loses commits uses their positions again, but not their stamps.
struct EventPlace {
  EventPosition position = 0;
  std::optional<std::int64_t> stamp{};  ///< The time of the last commit. Models of version 0.4 lack it.

  auto operator<=>(const EventPlace&) const = default;
};

/// How far a model has learned from each store, by the random name of the store.
using EventMark = std::map<std::string, EventPlace>;

/// Such a number is text, as in a file, so it must never be taken for an integer id: "007" is not 7.
[[nodiscard]] inline bool has_leading_zero(std::string_view id) noexcept {
  return id.size() > 1 && id[0] == '0' && id[1] >= '0' && id[1] <= '9' &&
         id.find_first_not_of("0123456789.eE+-") == std::string_view::npos &&
         std::ranges::count(id, '-') < 2;  // A UUID may consist of digits.
}

struct StoredEvent {
  std::string user;
  std::string item;
  std::string type{};
  std::optional<float> value{};
  std::int64_t time = 0;  ///< in microseconds since 1970
  std::string key{};      ///< A later event of the same user with this key is dropped. It is not read back.
  EventPosition position = 0;
  std::int64_t received = 0;  ///< in seconds since 1970
};
using VisitEvent = std::function<void(StoredEvent)>;

/// The last event of each item and type, among the events of a very active user that are no longer held one by one.
struct OlderEvents {
  struct Last {
    EventPosition position = 0;
    std::optional<float> value{};
  };
  std::map<std::pair<std::string, std::string>, Last> by_item_and_type{};
  EventPosition last = 0;
};

/// The latest erasure of a user.
struct Erasure {
  EventPosition position = 0;
  EventPosition returned = 0;  ///< The last position of the first later write with an event of the user, or 0.
  bool is_merge = false;       ///< The id was only merged into another one, and has never been erased on request.

  /// Whether all that a model at this position has of the user must be ignored.
  [[nodiscard]] bool hides_user_at(EventPosition model) const noexcept { return returned == 0 || model < returned; }
};

/// Moves the interactions of an erased visitor to another user.
struct Merge {
  std::string user;
  EventPlace model{};
  /// Gets the visitor's stored events that `model` has learned, and returns what else it has of the visitor.
  std::function<std::vector<StoredEvent>(std::span<const StoredEvent>)> earlier{};
};

/// Either some events, which are stored together, or an erasure.
struct EventWrite {
  std::vector<StoredEvent> events{};
  std::string erased_user{};
  std::optional<Merge> merge{};
  /// Set if the database has lost this erasure, together with everything after this position. Later events stay.
  std::optional<EventPosition> lost_after{};
  std::uint64_t sequence = 0;  ///< Each writer numbers its writes in ascending order.
  double accepted = 0.0;       ///< When the writer accepted it, in seconds on the writer's clock.
  EventPlace known{};          ///< How far the writer had read the store by then.
};

/// Names a write. It is known before the write has a position.
struct WriteToken {
  std::string writer;
  std::uint64_t sequence = 0;
};

/// What the store has of one writer.
struct WriterState {
  std::uint64_t sequence = 0;                     ///< of the last write
  std::map<std::uint64_t, std::uint64_t> lost{};  ///< The first and last sequence of writes that the database has lost.
};

/// The state of a store at one moment, with the erasures and writers that changed after some position.
struct EventState {
  EventPosition head = 0;
  EventPosition pruned = 0;  ///< The events up to here are gone.
  std::int64_t stamp = 0;
  /// The position up to which the reader's place agrees with the store. It is lower if the database has lost commits.
  EventPosition common = 0;
  std::map<std::string, Erasure> erasures{};
  std::map<std::string, WriterState> writers{};

  [[nodiscard]] EventPlace place() const { return {head, stamp}; }
};

/// What a server learns by following a store.
struct EventNews {
  EventState state;  ///< After a loss of commits, it has all erasures and writers. It has merges only with `events`.
  std::optional<std::vector<StoredEvent>> events{};  ///< They are missing after a loss, and if there are too many.
  std::map<EventPlace, EventPosition> models{};      ///< The common position of each model that was asked for.
};

}  // namespace concerto
