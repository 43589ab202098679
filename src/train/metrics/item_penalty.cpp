// Computes the L2 penalty of items from their interaction counts (see item_penalty.hpp).
#include "train/metrics/item_penalty.hpp"

#include <algorithm>

#include "data/partition.hpp"

namespace concerto {

std::vector<EntryIndex> counted_entries(const Dataset& data, const Objective& objective, std::span<const RowRange> rows,
                                        Side side) {
  const RowLengths lengths = data.lengths(side);
  std::vector<EntryIndex> counts(lengths.rows);
  for (RowIndex r = 0; r < lengths.rows; ++r) counts[r] = lengths.count(r);
  if (lengths.rows == 0 || objective.counts(0.0F) || !data.has_values()) return counts;
  const std::vector<RowRange> chunks = whole_chunks(rows, lengths.rows);
  std::vector<RowRange> batches;
  for (const RowRange batch : cut_batches(lengths.rows, 8 * (1 + lengths.entries() / lengths.rows)))
    std::ranges::copy(rows_within(chunks, batch), std::back_inserter(batches));
  for (const RowRange range : batches) {
    const CompressedMatrix read = data.local_rows(side, std::span(&range, 1));
    for (RowIndex r = 0; r < range.size(); ++r) {
      counts[range.begin + r] = static_cast<EntryIndex>(
          std::ranges::count_if(read.view().row_values(r), [&](float value) { return objective.counts(value); }));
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
