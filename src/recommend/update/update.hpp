// Updates a model with new interactions, without training it again.
//
// New users and items are appended as new rows. Only the rows that the new interactions touch are recomputed, each from
// all of its interactions. The other rows are copied. If the old model reads its users on demand, so does the new one,
// which then holds only the changed users, the items, the ids and the interactions.
#pragma once

#include <string>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "base/thread_pool.hpp"
#include "table/reader.hpp"

namespace concerto {

/// A pass over the old model's files releases their resident pages each time it has read this many users.
inline constexpr RowIndex kRowsBetweenDrops = 65'536;

struct UpdateData {
  const RawRatings& added;
  std::string name;                     ///< The name of `added` in messages.
  const RawRatings* history = nullptr;  ///< All earlier interactions, for a model that does not store them.
  /// Like compute.backend, but "auto" uses a GPU only for an update that would take the CPU more than a second.
  std::string backend = "cpu";
  EntryIndex events = 0;  ///< How many of the last lines of `added` are stored events, which are always new.
};

/// Returns the updated model, which stores the earlier and the new interactions as seen. Returns a plain copy if the
/// input changes nothing.
///
/// Throws Error{kBadInput} if the earlier interactions are missing or the new ones are invalid, and Error{kUnsupported}
/// for a non-negative model with more than 1,024 factors.
[[nodiscard]] Model updated_model(const Model& old, const UpdateData& data, ThreadPool& pool, const Log& log);

/// Updates a model like `updated_model`, but leaves its record of removals unchanged.
[[nodiscard]] Model learn_interactions(const Model& old, const UpdateData& data, ThreadPool& pool, const Log& log);

/// Updates a model from the event store at `address`. Removes the erased users, and learns the events that the model
/// lacks together with `data.added`, which may be empty. The result records how far the store was read, and is a plain
/// copy if there was nothing to do. Unusable events are skipped, and if `data.added` is empty, duplicates and outliers
/// cause no failure either. Throws Error{kBadInput} if events after the model's position in the store were pruned.
[[nodiscard]] Model updated_from_events(const Model& old, const std::string& address, const UpdateData& data,
                                        ThreadPool& pool, const Log& log);

}  // namespace concerto
