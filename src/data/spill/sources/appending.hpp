// Two spilled files as one.
#pragma once

#include "data/spill/spilled_ratings.hpp"

namespace concerto::spill {

/// Does what concerto::append does, except that a split may hold out the added lines. All members call this together.
/// It does not matter which of them has a user of `more`.
void append_spilled(SpilledRatings& file, SpilledRatings more, Workspace& space);

}  // namespace concerto::spill
