// The numerical part of an update: alternating sweeps over the rows that new interactions touch.
#pragma once

#include <array>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// The interactions of an update, by user.
struct UpdateMatrices {
  CompressedRows before;  ///< may lack the last rows and columns
  CompressedRows added;
  CompressedRows all;
  RowLengths item_lengths;  ///< in `all`
};

/// Fills the factors of `model`, whose ids extend those of `old`. Returns the numbers of users and of items that were
/// computed.
std::array<RowIndex, 2> compute_touched_rows(const Model& old, const UpdateMatrices& data, ThreadPool& pool,
                                             Model& model);

}  // namespace concerto
