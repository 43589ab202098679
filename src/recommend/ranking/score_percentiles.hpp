// Converts scores to percentiles, which are easier to interpret: the fraction of all items that score lower for the
// same user.
#pragma once

#include <span>

#include "base/thread_pool.hpp"
#include "recommend/lists.hpp"

namespace concerto {

/// Replaces each score with the fraction of the model's used items that have a lower one. If the lists include own
/// counts, the fraction follows from the list position. Fallback lists are left unchanged. Takes O(lists * items *
/// rank) time.
void convert_to_percentiles(const FactorSource& source, std::span<const ListRequest> requests,
                            std::span<ItemList> lists, ThreadPool& pool);

}  // namespace concerto
