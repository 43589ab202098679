// Removes users and items from a model, with everything that the model stores about them.
#pragma once

#include <span>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "base/thread_pool.hpp"
#include "load/provenance.hpp"

namespace concerto {

/// Returns the model without these ids, their factors, features and interactions. The other rows keep their factors
/// and their order. An unknown id gets a warning. Throws Error{kBadInput} if no user or no item would remain.
///
/// With `is_lasting`, the model records the ids, so that no feature file, stored event or retraining by a follower
/// brings them back. This includes unknown ids, which a running training may already have read. It also throws if
/// an unknown id that was not removed before differs from a remaining one only in leading zeros or case.
[[nodiscard]] Model without_ids(const Model& old, std::span<const std::string> users,
                                std::span<const std::string> items, ThreadPool& pool, const Log& log,
                                bool is_lasting = true);

/// Takes the ids in `removals` out of a model that stores its seen items, and returns whether it had any. Unless
/// `removals` is empty, this hashes every id of the model.
bool apply_removals(Model& model, const Removals& removals, ThreadPool& pool, const Log& log);

}  // namespace concerto
