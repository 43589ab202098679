// The numerical part of an update: alternating sweeps over the rows that new interactions touch.
#pragma once

#include <array>
#include <functional>

#include "concerto/compute/backend.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/model.hpp"

#include "setup/model/more_rows.hpp"

namespace concerto {

/// The interactions of an update, by user.
struct UpdateMatrices {
  CompressedRows before;  ///< may lack the last rows and columns
  CompressedRows added;
  CompressedRows all;
  RowLengths item_lengths;  ///< in `all`
};

/// Returns the backend for an update that holds the rows of `shape`, and takes about so many multiply-adds.
using BackendForUpdate = std::function<Backend&(const MemoryShape& shape, double work)>;

/// Returns the new trained rows of the users and of the items. It reads the users of `old` once, a batch at a time.
[[nodiscard]] std::array<ChangedRows, 2> compute_touched_rows(const Model& old, const UpdateMatrices& data,
                                                              const BackendForUpdate& backend_for);

}  // namespace concerto
