// What an event store holds.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace concerto {

/// Events and erasures are numbered in the order of their commits. There may be gaps, and 0 comes before all.
using EventPosition = std::uint64_t;

/// How far a model has learned from each store, by the random name of the store.
using EventMark = std::map<std::string, EventPosition>;

/// Such an id is text, as in a file, so it must never be taken for an integer id: "007" is not 7.
[[nodiscard]] inline bool has_leading_zero(std::string_view id) noexcept {
  return id.size() > 1 && id[0] == '0' && id[1] >= '0' && id[1] <= '9';
}

struct StoredEvent {
  std::string user;
  std::string item;
  std::string type{};
  std::optional<float> value{};
  std::int64_t time = 0;  ///< in microseconds since 1970
  std::string key{};      ///< A later event of the same user with this key is dropped. It is not read back.
  EventPosition position = 0;
};

/// The latest erasure of a user.
struct Erasure {
  EventPosition position = 0;
  EventPosition returned = 0;  ///< The last position of the first later write with an event of the user, or 0.

  /// Whether all that a model at this position has of the user must be ignored.
  [[nodiscard]] bool hides_user_at(EventPosition model) const noexcept { return returned == 0 || model < returned; }
};

/// Either some events, which are stored together, or an erasure.
struct EventWrite {
  std::vector<StoredEvent> events{};
  std::string erased_user{};
  std::uint64_t sequence = 0;  ///< Each writer numbers its writes in ascending order.
  double accepted = 0.0;       ///< When the writer accepted it, in seconds on the writer's clock.
  EventPosition known = 0;     ///< How far the writer had read the store by then.
};

/// Names a write. It is known before the write has a position.
struct WriteToken {
  std::string writer;
  std::uint64_t sequence = 0;
};

/// The state of a store at one moment, with the erasures and writers that changed after some position.
struct EventState {
  EventPosition head = 0;
  EventPosition pruned = 0;  ///< The events up to here are gone.
  std::map<std::string, Erasure> erasures{};
  std::map<std::string, std::uint64_t> sequences{};  ///< of the last write of each writer
};

}  // namespace concerto
