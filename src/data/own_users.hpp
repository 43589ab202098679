// Describes the users for which one worker of a team does the work that follows training. A single process owns all
// users.
//
// The worker's matrices contain only its own users, in ascending order and renumbered from 0. Its model keeps the
// global row numbers, but needs the factors of only these users.
#pragma once

#include <span>
#include <vector>

#include "base/team.hpp"
#include "data/held_out.hpp"
#include "data/local_rows.hpp"

namespace concerto::data {

struct OwnUsers {
  Team team{};
  LocalRows numbers{};

  /// Returns the `OwnUsers` of a worker that owns `rows` out of `users` rows in total. The worker that owns the last
  /// user also owns any rows that are added later, and the held-out interactions of unknown users.
  [[nodiscard]] static OwnUsers from_rows(Team team, std::vector<RowRange> rows, RowIndex users);
  /// Divides the users so that each worker owns about the same number of consecutive chunks of rows.
  [[nodiscard]] static OwnUsers divide_evenly(const Team& team, RowIndex users);

  [[nodiscard]] bool owns_all_users() const { return numbers == LocalRows(); }
  [[nodiscard]] bool owns_last_user() const noexcept {
    return !numbers.ranges().empty() && numbers.ranges().back().end == kNoRow;
  }
  /// Returns this worker's ranges of global rows in a matrix with `users` rows.
  [[nodiscard]] std::vector<RowRange> rows(RowIndex users) const;
  /// Converts a range of local rows to ranges of global rows.
  [[nodiscard]] std::vector<RowRange> to_global_rows(RowRange local) const;
};

/// A range of consecutive rows that this worker holds, in a matrix that is divided among the workers.
struct OwnedRowRange {
  RowRange rows;
  RowRange local;    ///< The range `rows` in the worker's local numbering.
  EntryIndex first;  ///< The number of nonzeros that precede these rows in the whole matrix.
};

/// Locates each range of `rows` in the whole matrix. `own` has the lengths of only these rows. All workers must call
/// this together.
[[nodiscard]] std::vector<OwnedRowRange> locate_owned_rows(std::span<const RowRange> rows, const RowLengths& own,
                                                           const Team& team);
/// Returns the combined statistics of a held-out set of which each worker passes its own part. All workers must call
/// this together.
[[nodiscard]] HeldOutFacts gather_held_out_facts(const HeldOut& own, const Team& team);

}  // namespace concerto::data
