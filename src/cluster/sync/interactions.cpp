// Reads and counts the interactions of a worker's own rows (see interactions.hpp).
#include "cluster/sync/interactions.hpp"

#include <algorithm>
#include <numeric>
#include <ranges>
#include <utility>

#include "compute/row_copies.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

/// Reads the rows a batch at a time, and keeps the interactions of the narrow ones. Writes each row's number of
/// interactions that count toward its penalty to `counts`, by local number. A batch is not read if neither is needed.
CompressedMatrix read_narrow_rows(const TrainingRun& run, Side side, std::span<const RowRange> own,
                                  const LocalRows& numbers, bool keeps_any, std::span<EntryIndex> counts) {
  const RowLengths lengths = run.lengths(side);
  const bool counts_all = run.objective.counts(0.0F) || !run.data.has_values();
  const auto is_kept = [&](RowIndex row) { return keeps_any && !run.is_wide(side, row); };
  CompressedMatrix narrow{0, run.lengths(other_side(side)).rows, {0}, {}, {}};
  for (const RowRange bounds : cut_batches(lengths.rows, 8 * (1 + lengths.entries() / lengths.rows))) {
    for (const RowRange batch : rows_within(own, bounds)) {
      const bool is_read = !counts_all || std::ranges::any_of(std::views::iota(batch.begin, batch.end), is_kept);
      const CompressedMatrix read = is_read ? run.data.local_rows(side, {&batch, 1}) : CompressedMatrix();
      const CompressedRows rows = read.view();
      for (RowIndex k = 0, first = numbers.local(batch.begin); k < batch.size(); ++k) {
        counts[first + k] = is_read ? penalty_entry_count(run.objective, rows, k) : lengths.count(batch.begin + k);
        if (is_kept(batch.begin + k)) {
          narrow.columns.append_range(rows.row_columns(k));
          narrow.values.append_range(rows.row_values(k));
        }
        narrow.offsets.push_back(narrow.columns.size());
      }
      narrow.rows += batch.size();
    }
  }
  return narrow;
}

}  // namespace

void load_interactions(TrainingRun& run, Side side, std::vector<RowRange> own, const LocalRows& numbers) {
  const RowIndex rows = run.lengths(side).rows;
  const bool is_home = side == run.sharding.home;
  const bool circulates = !is_home && run.sharding.is_partitioned && !run.has_mirrors();
  const bool lacks_some = circulates || (!is_home && run.sharding.has_wide_rows());
  std::vector<EntryIndex> counts(lacks_some || run.has_mirrors() ? std::size_t{numbers.count(rows)} + 1 : 0);
  CompressedMatrix taken = numbers.spread(
      lacks_some ? read_narrow_rows(run, side, own, numbers, !circulates, counts) : run.data.local_rows(side, own), own,
      rows);
  for (RowIndex row = 0; !lacks_some && !counts.empty() && row < taken.rows; ++row)
    counts[row] = penalty_entry_count(run.objective, taken.view(), row);

  TrainedTable& mine = run.table(side);
  drop_interactions(mine);
  mine.taken = std::move(taken);
  mine.entries = mine.taken.view();
  mine.own = std::move(own);
  mine.numbers = numbers;
  if (mine.store.exists()) mine.store.renumber(numbers);
  if (!run.has_mirrors()) mine.ratings = run.backend.load_ratings(mine.entries);
  if (counts.empty()) return;
  const RowIndex columns = run.lengths(other_side(side)).rows;
  if (run.device != nullptr) mine.counts = run.device->load_counts(std::span(counts).first(mine.entries.rows), columns);
  std::exclusive_scan(counts.begin(), counts.end(), counts.begin(), EntryIndex{0});
  mine.count_offsets = std::move(counts);
  if (run.device == nullptr)
    mine.counts = run.backend.load_ratings({mine.entries.rows, columns, mine.count_offsets, {}, {}});
}

void drop_interactions(TrainedTable& table) {
  table.ratings.reset();
  table.counts.reset();
  table.own_gram.reset();
  table.count_offsets = std::vector<EntryIndex>();
  table.entries = {};
  table.taken = {};
}

}  // namespace concerto
