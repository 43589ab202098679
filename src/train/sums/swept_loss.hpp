// Collects the users' share of the loss as a by-product of their sweep. This saves a pass over the interactions and the
// computation of a Gram matrix.
#pragma once

#include <algorithm>
#include <cstddef>
#include <limits>
#include <numeric>
#include <span>
#include <vector>

#include "concerto/model/objective.hpp"

#include "base/tree_sum.hpp"
#include "data/partition.hpp"

namespace concerto {

[[nodiscard]] inline double zero_factor_loss(const CompressedRows& entries, const Objective& objective) {
  if (entries.values.empty()) return objective.entry_loss(1.0F, 0.0) * static_cast<double>(entries.entries());
  double sum = 0.0;
  for (const float value : entries.values) sum += objective.entry_loss(value, 0.0);
  return sum;
}

/// Returns whether a loss from a sweep can be trusted. It is a difference of fp32 terms, so it is inaccurate if it is
/// tiny compared with `of_zeros`, the loss of all-zero factors.
[[nodiscard]] inline bool is_swept_loss_accurate(double loss, double of_zeros) {
  return loss > 0.01 * of_zeros;
}

/// Accumulates the losses of rows. It keeps one sum per chunk of rows, so that the total does not depend on the number
/// of threads or workers.
class SweptLoss {
 public:
  static constexpr float kUnknown = std::numeric_limits<float>::quiet_NaN();

  /// Records the losses of `rows`, which must be whole chunks of a factor matrix with `table_rows` rows.
  void record(RowIndex table_rows, RowRange rows, std::span<const float> losses) {
    chunk_rows_ = chunk_rows(table_rows);
    sums_.resize(chunk_count(table_rows), kUnknown);
    for (std::size_t chunk = rows.begin / chunk_rows_; !losses.empty(); ++chunk) {
      const std::span<const float> part = losses.first(std::min(chunk_rows_, losses.size()));
      sums_[chunk] = std::accumulate(part.begin(), part.end(), 0.0);
      losses = losses.subspan(part.size());
    }
  }

  /// Returns the loss of `rows`, which must be whole chunks, or NaN if the loss of any of them is unknown.
  [[nodiscard]] double total(RowRange rows) const {
    if (sums_.empty()) return kUnknown;
    return tree_sum(std::span(sums_).subspan(rows.begin / chunk_rows_, (rows.size() + chunk_rows_ - 1) / chunk_rows_));
  }

 private:
  std::size_t chunk_rows_ = 1;
  std::vector<double> sums_;
};

}  // namespace concerto
