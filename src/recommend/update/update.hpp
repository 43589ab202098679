// Updating a model with new interactions, without training it again.
//
// New users and items get new last rows. Only the rows that the new interactions touch are computed, each from all of
// its interactions. The other rows are copied. If the old model reads its users on demand, so does the new one,
// which then holds only the changed users, the items, the ids and the interactions.
#pragma once

#include <string>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/reader.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// A pass over the old model's files drops their pages from resident memory after so many users.
inline constexpr RowIndex kRowsBetweenDrops = 65'536;

struct UpdateData {
  const RawRatings& added;
  std::string name;                     ///< of `added`, for messages
  const RawRatings* history = nullptr;  ///< all earlier interactions, for a model that does not store them
  bool learns_again = false;            ///< Whether `added` counts even if the model was updated with it before.
  /// As compute.backend, but "auto" starts a GPU only for an update that would take the CPU more than a second.
  std::string backend = "cpu";
};

/// Returns the updated model, which stores the earlier and the new interactions as seen.
///
/// Throws Error{kBadInput} if the earlier interactions are missing or the new ones are invalid, and Error{kUnsupported}
/// for a non-negative model with more than 1,024 factors.
[[nodiscard]] Model updated_model(const Model& old, const UpdateData& data, ThreadPool& pool, const Log& log);

/// The same without the check for known input. The model remembers `digest`, unless it is empty.
[[nodiscard]] Model learn_interactions(const Model& old, const UpdateData& given, const std::string& digest,
                                       ThreadPool& pool, const Log& log);

}  // namespace concerto
