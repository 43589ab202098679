// Adds the events of an event store to a spilled file. All members of the team call these functions together, but only
// the first one has read the store.
#pragma once

#include "data/event_store/interactions.hpp"
#include "data/spill/spilled_ratings.hpp"

namespace concerto {

/// Removes the lines of the users that have been erased. Returns the labels that these had, if ids are labels.
std::vector<std::string> drop_erased_lines(spill::SpilledRatings& file, const EventState& state,
                                           const spill::Workspace& space);

/// Does what add_interactions does.
void add_spilled_events(spill::SpilledRatings& file, StoredInteractions stored, spill::Workspace& space);

}  // namespace concerto
