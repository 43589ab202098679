// Replaces the ids of the training entries with their rows.
#pragma once

#include "concerto/data/pair_sample.hpp"

#include "data/spill/assembly/unknown_entries.hpp"

namespace concerto::spill {

/// All members call this together. This is the last time that a member has both the entries and their ids, so it also
/// returns what sample_pairs would for the entries of all members.
[[nodiscard]] PairSample put_into_rows(EntryFile& entries, const FileRows& rows, const Workspace& space);

}  // namespace concerto::spill
