// Held-out parts in the rows of the training data, from whatever names their users and items.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/thread_pool.hpp"
#include "data/build/grouping.hpp"
#include "data/build/id_ranks.hpp"
#include "data/dataset.hpp"
#include "data/pair_hash.hpp"

namespace concerto {

/// Held-out entries as numbers of the file they come from, and the way from those numbers to training rows.
struct HeldOutSource : Triples {
  const RowLookup* user_rows = nullptr;
  const RowLookup* item_rows = nullptr;
  RowIndex user_count = 0;  ///< training rows
  RowIndex item_count = 0;
  std::function<std::string(Side, std::uint32_t)> id_text;  ///< Returns the id that a number of the file stands for.
  bool names_unknown = false;                               ///< Whether to fill HeldOut::named_unknown.
  const data::ColumnHashes* user_hashes = nullptr;          ///< They spare HeldOut::visits the calls of `id_text`.
};

/// Sorts entries into known and unknown ones and merges duplicates in both.
[[nodiscard]] HeldOut make_held_out(HeldOutSource source, const MergeRule& rule, ThreadPool& pool);

/// Leaves out the entries whose pair `train` has too (rows sorted by column in both); returns how many. With
/// `keeps_shown`, a pair stays if its training value has the mark of EventWeights::is_shown.
EntryIndex drop_known_pairs(HeldOut& part, const CompressedRows& train, bool keeps_shown = false);

/// Error{kBadInput} where such pairs are refused as duplicates, or nothing is `left` of the part that `key` asks for.
void check_dropped_pairs(EntryIndex dropped, EntryIndex left, Duplicates duplicates, const char* key);

/// The rows of ids that another file names: each distinct one is looked up once.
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
