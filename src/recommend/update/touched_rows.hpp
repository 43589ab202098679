// The numerical part of an update: alternating sweeps over the rows that new interactions touch.
#pragma once

#include <array>
#include <functional>

#include "concerto/data/ratings.hpp"
#include "concerto/model/model.hpp"

#include "compute/backend.hpp"
#include "load/more_rows.hpp"

namespace concerto {

/// The interactions of an update, by user.
struct UpdateMatrices {
  CompressedRows before;  ///< The earlier interactions. It may lack the new rows and columns.
  CompressedRows added;
  CompressedRows all;
  RowLengths item_lengths;  ///< The number of interactions of each item in `all`.
};

/// Returns the backend for an update that holds the rows of `shape` and takes about `work` multiply-adds.
using BackendForUpdate = std::function<Backend&(const MemoryShape& shape, double work)>;

/// Returns the new, unadjusted factors of the touched users and of the touched items. Reads the users of `old` once, in
/// batches.
[[nodiscard]] std::array<ChangedRows, 2> compute_touched_rows(const Model& old, const UpdateMatrices& data,
                                                              const BackendForUpdate& backend_for);

}  // namespace concerto
