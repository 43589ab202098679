// Turns stored events into interactions for training and updates.
#pragma once

#include <functional>
#include <limits>
#include <span>

#include "concerto/base/log.hpp"
#include "concerto/data/dataset.hpp"

#include "data/event_store/event_store.hpp"

namespace concerto {

/// Gives events the values that a model with these rules learns from.
class EventValues {
 public:
  /// Says for which side the model takes only integer ids.
  struct IntegerIds {
    bool users;
    bool items;
  };
  EventValues(const DatasetOptions& rules, bool needs_ratings, IntegerIds integer_ids = {false, false},
              float limit = std::numeric_limits<float>::max());

  /// Returns why the model cannot use an event, or an empty string.
  [[nodiscard]] std::string problem_of(const StoredEvent& event) const;
  /// The same for learning a stored event, whose ids must fit too.
  [[nodiscard]] std::string obstacle_to_learning(const StoredEvent& event) const;
  [[nodiscard]] bool is_beyond_limit(const StoredEvent& event) const;
  /// Returns nothing for an event that has a problem or is skipped. The magnitude of a value is at most `limit`.
  [[nodiscard]] std::optional<float> value_of(const StoredEvent& event) const;

 private:
  std::string listed_;
  EventWeights weights_;
  bool needs_ratings_;
  IntegerIds integer_ids_;
  float limit_;
  float usual_value_;
};

/// Returns the magnitude beyond which a value would break the solver, or a rating makes no sense, if the others lie
/// between `lowest` and `highest`.
[[nodiscard]] float limit_of_values(float lowest, float highest, bool are_ratings);

struct StoredInteractions {
  RawRatings interactions;     ///< They have values, and times in microseconds.
  EventState state;            ///< It has all erasures.
  std::uint64_t events = 0;    ///< that were read, with those that gave no interaction
  std::uint64_t unusable = 0;  ///< among these
  /// If it is set, it gets the values of the events, and the range of those of the data that they are added to.
  std::function<void(std::span<float>, float lowest, float highest)> cap{};
};

/// Reads the events that follow `known`, up to `last`, and warns of those that cannot be used. If there is an `archive`
/// directory, the pruned events come from there. `merges` is as in EventStore::read.
[[nodiscard]] StoredInteractions read_interactions(EventStore& store, const EventPlace& known, EventPosition last,
                                                   const EventValues& values, const Log& log,
                                                   const std::string& archive = "",
                                                   EventStore::Merges merges = EventStore::Merges::kAll);

/// Returns StoredInteractions::cap for training, which has no model to take the limit from.
[[nodiscard]] decltype(StoredInteractions::cap) cap_by_data(bool are_ratings, const std::string& store, const Log& log);

/// Drops the erased users from `data`, and appends the events as if they were its last lines.
void add_interactions(RawRatings& data, StoredInteractions stored);

// The steps of add_interactions, for data that is not in memory.

/// Returns the value that stands for an id in a column.
[[nodiscard]] std::optional<std::uint32_t> value_in_column(const IdColumn& column, const std::string& id);
/// Lets integer ids stay integers if the new ones are integers too. Returns the shape that then fits all ids.
[[nodiscard]] RowIndex number_like(const IdColumn& known, RowIndex shape, IdColumn& added);
using TimeConversion = std::function<void(std::span<std::int64_t>)>;
/// Converts the times of events to the unit of a file's `times`. If these must change too, the result converts them.
[[nodiscard]] TimeConversion align_times(std::span<const std::int64_t> times, std::vector<std::int64_t>& microseconds);

/// Returns no events, but all erasures of the store at `address`, which may be empty.
[[nodiscard]] StoredInteractions read_erasures(const std::string& address);

}  // namespace concerto
