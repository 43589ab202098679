// Adds the events of an event store to a file that was spilled to disk. These functions are collectives, but only the
// first worker of the team needs to have read the store.
#pragma once

#include "data/event_store/interactions.hpp"
#include "data/spill/spilled_ratings.hpp"

namespace concerto {

/// Removes the lines of erased users. If the ids are strings, returns the sorted ids of these users as the file spells
/// them.
std::vector<std::string> drop_erased_lines(spill::SpilledRatings& file, const EventState& state,
                                           const spill::Workspace& space);

/// Drops the erased users from `file` and appends the events, as `add_interactions` does in memory.
void add_spilled_events(spill::SpilledRatings& file, StoredInteractions stored, spill::Workspace& space);

}  // namespace concerto
