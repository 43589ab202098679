// Predicts how many mirrors a worker holds and how much it sends, from the degrees of the rows alone. A degree is a
// row's number of interactions. Rows are assigned to workers at random, so a row of degree d is named by one of W
// workers with the probability 1 - (1 - 1 / W)^d.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "train/shards.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// A histogram of the degrees of one side.
struct Degrees {
  struct Bin {
    double degree = 0.0;  ///< The mean. No bin reaches across a power of two.
    double rows = 0.0;
  };
  RowIndex rows = 0;
  std::vector<Bin> bins;
};

struct JobShape {
  /// Takes a sample of a long side, so that it reads few pages.
  explicit JobShape(const Dataset& data);
  JobShape(Degrees users, Degrees items, EntryIndex its_entries)
      : sides{std::move(users), std::move(items)}, entries(its_entries) {}

  [[nodiscard]] const Degrees& of(Side side) const { return sides.at(static_cast<std::size_t>(side)); }

  std::array<Degrees, 2> sides;
  EntryIndex entries = 0;
};

/// The expected values for one worker.
struct Traffic {
  double home_mirrors = 0.0;   ///< The rows in its table of mirrors of the home side.
  double other_mirrors = 0.0;  ///< The same for the other side.
  double wide_rows = 0.0;      ///< The wide rows that it takes part in.
  double narrow_share = 1.0;   ///< The share of all interactions that belong to narrow rows.
  double sent_bytes = 0.0;     ///< In the sweeps of an epoch.
  double loss_bytes = 0.0;     ///< For the mirrors that are fetched once more to measure an epoch's loss.

  [[nodiscard]] double bytes_of_epoch() const noexcept { return sent_bytes + loss_bytes; }
};

/// For the solvers that solve rows.
[[nodiscard]] Traffic predict_traffic(const JobShape& shape, const TrainOptions& options, const ShardedOptions& layout,
                                      Rank workers);

/// Returns the floats that a worker sends and receives for a wide row in an epoch, if the sums are whole systems, or
/// else products.
[[nodiscard]] std::size_t wide_row_floats(const TrainOptions& options, bool sums_systems);

}  // namespace concerto
