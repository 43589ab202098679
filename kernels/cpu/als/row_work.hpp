// How rows are handed to threads when their work differs by orders of magnitude. Private to kernels/cpu.
#pragma once

#include <limits>
#include <vector>

#include "concerto/data/ratings.hpp"

#include "core/row_system.hpp"
#include "data/partition.hpp"

namespace concerto::cpu {

/// Cuts `rows` into runs of consecutive rows of about equal predicted work, a few dozen for each of several threads. A
/// row heavier than a run stands alone; such rows come first, the heaviest at the front, so that none is left for the
/// end while other threads idle. Every row with at most `most` entries is in exactly one run, and the others in none.
[[nodiscard]] std::vector<RowRange> schedule_rows(const CompressedRows& ratings, RowRange rows, const WorkModel& work,
                                                  unsigned threads,
                                                  EntryIndex most = std::numeric_limits<EntryIndex>::max());

[[nodiscard]] double work_of_rows(const CompressedRows& ratings, RowRange rows, const WorkModel& work);

/// In ascending order. Like schedule_rows, it bisects the offsets, so that one thread need not visit every row.
[[nodiscard]] std::vector<RowIndex> rows_longer_than(const CompressedRows& ratings, RowRange rows, EntryIndex entries);

/// The memory of forming and solving one system at a time.
void allocate_system(RowScratch& scratch, const RowStep& step);

}  // namespace concerto::cpu
