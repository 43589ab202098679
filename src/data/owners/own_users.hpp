// The users for whom one member of a team does the work that follows training. One process has all of them.
//
// A member's matrices have only its own users, in ascending order and numbered from 0. Its model keeps the rows of the
// whole run, and needs to have only the factors of these users.
#pragma once

#include <span>
#include <vector>

#include "concerto/data/held_out.hpp"
#include "concerto/data/local_rows.hpp"

#include "data/team/team.hpp"

namespace concerto::data {

struct OwnUsers {
  Team team{};
  LocalRows numbers{};

  /// `rows` are the member's share of so many `users`. The member that has the last user also gets the rows that are
  /// added later, and the held-out interactions of unknown users.
  [[nodiscard]] static OwnUsers of(Team team, std::vector<RowRange> rows, RowIndex users);
  /// Gives each member about equally many consecutive chunks.
  [[nodiscard]] static OwnUsers evenly(const Team& team, RowIndex users);

  [[nodiscard]] bool has_all() const { return numbers == LocalRows(); }
  [[nodiscard]] bool has_last() const noexcept {
    return !numbers.ranges().empty() && numbers.ranges().back().end == kNoRow;
  }
  /// Returns the member's ranges in a matrix of so many rows.
  [[nodiscard]] std::vector<RowRange> rows(RowIndex users) const;
  /// Returns the ranges that some rows of the member's matrices stand for.
  [[nodiscard]] std::vector<RowRange> rows_of(RowRange local) const;
};

/// Consecutive rows of a matrix that is divided among the members.
struct OwnRun {
  RowRange rows;
  RowRange local;    ///< The same rows in the member's matrix.
  EntryIndex first;  ///< The number of entries that the whole matrix has before them.
};

/// All members call the next two together. `own` has just the `rows`.
[[nodiscard]] std::vector<OwnRun> place_rows(std::span<const RowRange> rows, const RowLengths& own, const Team& team);
/// Returns the facts of a held-out set of which each member has its part.
[[nodiscard]] HeldOutFacts facts_of_team(const HeldOut& own, const Team& team);

}  // namespace concerto::data
