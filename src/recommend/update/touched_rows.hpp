// The numerical part of an update: alternating sweeps over the rows that new interactions touch.
#pragma once

#include <array>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Fills the factors of `model`, whose ids extend those of `old`. `added` has the new interactions by user, and `all`
/// has the earlier ones too. Returns the numbers of users and of items that were computed.
std::array<RowIndex, 2> compute_touched_rows(const Model& old, const CompressedRows& added, const CompressedRows& all,
                                             const RowLengths& item_lengths, ThreadPool& pool, Model& model);

}  // namespace concerto
