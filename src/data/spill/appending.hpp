// Concatenates two sets of interactions on disk.
#pragma once

#include "data/spill/spilled_ratings.hpp"

namespace concerto::spill {

/// Appends `more` to `file` like `concerto::append`, except that a split may hold out the added interactions. The
/// interactions of `more` may be on any worker. All workers must call this together.
void append_spilled(SpilledRatings& file, SpilledRatings more, Workspace& space);

}  // namespace concerto::spill
