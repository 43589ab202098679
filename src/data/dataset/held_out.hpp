// Maps the ids of held-out entries to the rows of the training data.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"

#include "data/dataset/grouping.hpp"
#include "data/dataset/id_ranks.hpp"
#include "data/dataset/pair_hash.hpp"

namespace concerto {

/// Held-out entries with the id numbers of their file, and the lookups from those numbers to training rows.
struct HeldOutSource : Triples {
  const RowLookup* user_rows = nullptr;
  const RowLookup* item_rows = nullptr;
  RowIndex user_count = 0;  ///< The number of users in the training data.
  RowIndex item_count = 0;
  std::function<std::string(Side, std::uint32_t)> id_text;  ///< Returns the id that a number of the file stands for.
  bool names_unknown = false;                               ///< Whether to fill HeldOut::named_unknown.
  const data::ColumnHashes* user_hashes = nullptr;          ///< Optional. Saves calls of `id_text` for HeldOut::visits.
};

/// Sorts entries into known and unknown ones and merges duplicates in both.
[[nodiscard]] HeldOut make_held_out(HeldOutSource source, const MergeRule& rule, ThreadPool& pool);

/// Removes the entries whose pair is also in `train`, and returns their number. The rows of `train` must be sorted by
/// column. With `keeps_shown`, a pair stays if its training value has the mark of EventWeights::is_shown.
EntryIndex drop_known_pairs(HeldOut& part, const CompressedRows& train, bool keeps_shown = false);

/// If any pairs were `dropped`, throws Error{kBadInput} if duplicates are errors or no entries are `left`. `key` is the
/// configuration key of the held-out set.
void check_dropped_pairs(EntryIndex dropped, EntryIndex left, Duplicates duplicates, const char* key);

/// Returns the rows in `map` of the ids of another file. Each distinct id is looked up once.
[[nodiscard]] RowLookup look_up(const IdColumn& column, const IdMap& map, ThreadPool& pool);
[[nodiscard]] IdMatch match_of(const RowLookup& lookup, const IdMap& map);

/// Sorts entries that have neither values nor times, and keeps one of each pair.
void sort_distinct_pairs(RawRatings& pairs);
/// Removes the labels that no entry uses.
void drop_unused_labels(RawRatings& entries, ThreadPool& pool);
/// Takes out the pairs whose user and item have rows, and returns them. The others remain, sorted and distinct.
[[nodiscard]] CompressedMatrix take_known_pairs(RawRatings& pairs, const IdMap& users, const IdMap& items,
                                                ThreadPool& pool);

}  // namespace concerto
