// Turns stored events into interactions for training and updates.
#pragma once

#include <functional>
#include <limits>
#include <span>

#include "concerto/base/log.hpp"

#include "data/dataset.hpp"
#include "events/event_store.hpp"

namespace concerto {

namespace builder {
struct Lines;
class Workspace;
}  // namespace builder

/// Computes the training value of each event according to a model's data options.
class EventValues {
 public:
  /// Whether the model accepts only integer ids for users and for items.
  struct IntegerIds {
    bool users;
    bool items;
  };
  EventValues(const DataSpec& rules, bool needs_ratings, IntegerIds integer_ids = {false, false},
              float limit = std::numeric_limits<float>::max());

  /// Returns why the model cannot use an event, or an empty string.
  [[nodiscard]] std::string why_unusable(const StoredEvent& event) const;
  /// Returns why the model cannot be trained on a stored event, or an empty string. This checks the ids in addition to
  /// everything that `why_unusable` checks.
  [[nodiscard]] std::string why_not_trainable(const StoredEvent& event) const;
  [[nodiscard]] bool is_beyond_limit(const StoredEvent& event) const;
  /// Returns the value of an event, or nothing if it is unusable (see `why_unusable`) or its type is skipped. A value
  /// given in the event itself is clamped to the magnitude `limit`.
  [[nodiscard]] std::optional<float> value_of(const StoredEvent& event) const;

 private:
  std::string listed_;
  EventWeights weights_;
  bool needs_ratings_;
  IntegerIds integer_ids_;
  float limit_;
  float default_value_;
};

/// Returns the largest acceptable magnitude of a new value, given that the existing values lie between `lowest` and
/// `highest`. A larger value would break the solver or make no sense as a rating.
[[nodiscard]] float max_value_magnitude(float lowest, float highest, bool are_ratings);

struct StoredInteractions {
  RawRatings interactions;     ///< The interactions, with values and with times in microseconds.
  EventState state;            ///< The state of the store, including its erasures.
  std::uint64_t events = 0;    ///< The number of events read, including those that gave no interaction.
  std::uint64_t unusable = 0;  ///< The number of events read that the model cannot use.
  /// An optional callback that limits the magnitude of the event values in place. `lowest` and `highest` are the value
  /// range of the data that the events are added to.
  std::function<void(std::span<float>, float lowest, float highest)> cap{};
};

/// Reads the events after `known`, up to `last`, and warns about those that cannot be used. Pruned events come from
/// the directory `archive`, or else from the one that the store names. Throws the errors of `Archive::read`. `merges`
/// is passed to `EventStore::read`.
[[nodiscard]] StoredInteractions read_interactions(EventStore& store, const EventCursor& known, EventPosition last,
                                                   const EventValues& values, const Log& log,
                                                   const std::string& archive = "",
                                                   EventStore::Merges merges = EventStore::Merges::kAll);

/// Returns a `StoredInteractions::cap` callback that derives the limit from the data. Training needs this because it
/// has no model to take the limit from.
[[nodiscard]] decltype(StoredInteractions::cap) make_value_capper(bool are_ratings, const std::string& store,
                                                                  const Log& log);

/// Drops the erased users from `file`, and appends the events as if they were its last lines. All workers must call
/// this together, but only the first needs to have read the store.
void add_interactions(builder::Lines& file, StoredInteractions stored, builder::Workspace& space);
/// Does the same for lines in memory, and also removes the ids of the erased users.
void add_interactions(RawRatings& data, StoredInteractions stored);

/// Returns all erasures of the store at `address`, but no events. If `address` is empty, the result is empty.
[[nodiscard]] StoredInteractions read_erasures(const std::string& address);

}  // namespace concerto
