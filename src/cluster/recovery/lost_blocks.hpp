// Restores rows of which the owner is lost, if both matrices are partitioned.
//
// A row of the side that may have wide rows comes from a mirror if any is left, which is almost certain if it has many
// interactions. All other rows are solved again, against the rows that their interactions name, which are fetched in
// batches. Rows that name each other may both be lost, so the two sides are solved in turn.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <vector>

#include "base/team.hpp"
#include "train/training_run.hpp"

namespace concerto {

struct LostRowProblem {
  Backend& backend;      // NOLINT(*-ref-data-members): an argument
  const Dataset& data;   // NOLINT(*-ref-data-members): an argument
  TrainOptions options;  ///< With the mean of the values.
  Side home = Side::kUsers;
};

/// What one member of a team has of the factors.
struct SpreadFactors {
  ShardPlan plan;                               ///< Its owners are positions in the team.
  std::array<std::vector<RowRange>, 2> lost{};  ///< By side, the blocks that this member owns but lacks.
  /// Returns one of its other blocks.
  std::function<FactorTable(Side side, std::uint32_t block)> read_block{};
  MirrorCopy mirrors{};
  /// Returns the priors of some rows, if their side has any.
  std::function<std::unique_ptr<FactorTable>(Side side, std::span<const RowIndex> rows)> priors_of =
      [](Side, std::span<const RowIndex>) { return nullptr; };

  [[nodiscard]] std::vector<RowRange>& lost_rows(Side side) { return lost.at(static_cast<std::size_t>(side)); }
};

/// Returns, by side, a partial matrix of this member's lost blocks. All members call this together.
[[nodiscard]] std::array<FactorTable, 2> recompute_lost_blocks(const LostRowProblem& problem,
                                                               const SpreadFactors& factors, const data::Team& team);

/// For a sole survivor: returns the whole matrix of the side that is not the home side, from its partial matrices of
/// both sides and its mirrors. It has rows of the home side solved on the way if others lack mirrors.
[[nodiscard]] FactorTable complete_alone(const LostRowProblem& problem, const FactorTable& home,
                                         const FactorTable& other, const MirrorCopy& mirrors);

}  // namespace concerto
