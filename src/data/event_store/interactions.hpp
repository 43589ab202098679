// Turns stored events into interactions for training and updates.
#pragma once

#include <functional>
#include <span>

#include "concerto/base/log.hpp"
#include "concerto/data/dataset.hpp"

#include "data/event_store/event_store.hpp"

namespace concerto {

/// Gives events the values that a model with these rules learns from.
class EventValues {
 public:
  EventValues(const DatasetOptions& rules, bool needs_ratings);

  /// Returns why the model cannot use an event, or an empty string.
  [[nodiscard]] std::string problem_of(const StoredEvent& event) const;
  /// Returns nothing for an event that has a problem or is skipped.
  [[nodiscard]] std::optional<float> value_of(const StoredEvent& event) const;

 private:
  std::string listed_;
  EventWeights weights_;
  bool needs_ratings_;
  float usual_value_;
};

struct StoredInteractions {
  RawRatings interactions;  ///< They have values, and times in microseconds.
  EventState state;         ///< It has all erasures.
};

/// Reads the events in (after, last]. Throws Error{kBadInput} for one that has a problem.
[[nodiscard]] StoredInteractions read_interactions(EventStore& store, EventPosition after, EventPosition last,
                                                   const EventValues& values, const Log& log);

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
