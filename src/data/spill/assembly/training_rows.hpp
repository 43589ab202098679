// Replaces the ids in the training interactions with their rows.
#pragma once

#include "concerto/data/pair_sample.hpp"

#include "data/spill/assembly/unknown_entries.hpp"

namespace concerto::spill {

/// Replaces the ids in `entries` with rows. This is the last step at which a worker has both the interactions and their
/// ids, so it also returns the equivalent of `sample_pairs` for the interactions of all workers. All workers must call
/// this together.
[[nodiscard]] PairSample replace_ids_with_rows(EntryFile& entries, const FileRows& rows, const Workspace& space);

}  // namespace concerto::spill
