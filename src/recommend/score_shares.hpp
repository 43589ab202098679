// Scores that can be read: the share of all items that score lower for the same user.
#pragma once

#include <cstdint>
#include <span>

#include "concerto/base/thread_pool.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Puts in place of each score of `lists`, which has `k` places for each of `rows` of `queries`, the share of the
/// model's used items with a lower one. O(rows * items * rank).
void put_shares(const Model& model, const FactorTable& queries, std::span<const RowIndex> rows, std::uint32_t k,
                TopKResult& lists, ThreadPool& pool);

}  // namespace concerto
