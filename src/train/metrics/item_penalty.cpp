// Computes the L2 penalty of items from their interaction counts (see item_penalty.hpp).
#include "train/metrics/item_penalty.hpp"

#include <algorithm>

#include "data/partition.hpp"

namespace concerto {

std::vector<EntryIndex> counted_entries(const Dataset& data, const Objective& objective, std::span<const RowRange> rows,
                                        Side side, bool are_positive) {
  const RowLengths lengths = data.lengths(side);
  const bool counts_all = are_positive || objective.counts(0.0F) || !data.has_values();
  std::vector<EntryIndex> counts;
  if (rows.empty()) return counts;
  const auto is_counted = [&](float value) { return objective.counts(value); };
  for (const RowRange batch : cut_batches(lengths.rows, 8 * (1 + lengths.entries() / lengths.rows))) {
    for (const RowRange range : rows_within(rows, batch)) {
      const RowRange chunks = whole_chunks({&range, 1}, lengths.rows).front();
      const CompressedMatrix read = counts_all ? CompressedMatrix() : data.local_rows(side, std::span(&chunks, 1));
      for (RowIndex row = range.begin; row < range.end; ++row) {
        counts.push_back(counts_all ? lengths.count(row)
                                    : std::ranges::count_if(read.view().row_values(row - chunks.begin), is_counted));
      }
    }
  }
  return counts;
}

double item_penalty(const FactorTable& items, RowRange rows, std::span<const EntryIndex> counts,
                    const Objective& objective, RowIndex users) {
  double sum = 0.0;
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    double squares = 0.0;
    for (const double factor : items.row(r)) squares += factor * factor;
    const auto count = static_cast<double>(counts[r]);
    const double bias = items.bias(r);
    sum += objective.penalty(count, users) * squares + objective.bias_penalty(count) * bias * bias;
  }
  return sum;
}

}  // namespace concerto
