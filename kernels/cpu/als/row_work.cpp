// Runs of rows for threads: see row_work.hpp.
#include "als/row_work.hpp"

#include <algorithm>
#include <functional>
#include <ranges>

namespace concerto::cpu {
namespace {

void add_rows_longer_than(const CompressedRows& ratings, RowRange rows, EntryIndex entries,
                          std::vector<RowIndex>& found) {
  if (ratings.offsets[rows.end] - ratings.offsets[rows.begin] <= entries) return;
  if (rows.size() == 1) return found.push_back(rows.begin);
  const RowIndex middle = rows.begin + rows.size() / 2;
  add_rows_longer_than(ratings, {rows.begin, middle}, entries, found);
  add_rows_longer_than(ratings, {middle, rows.end}, entries, found);
}

}  // namespace

double work_of_rows(const CompressedRows& ratings, RowRange rows, const WorkModel& work) {
  return work.per_entry * static_cast<double>(ratings.offsets[rows.end] - ratings.offsets[rows.begin]) +
         work.per_row * static_cast<double>(rows.size());
}

std::vector<RowIndex> rows_longer_than(const CompressedRows& ratings, RowRange rows, EntryIndex entries) {
  std::vector<RowIndex> found;
  add_rows_longer_than(ratings, rows, entries, found);
  return found;
}

std::vector<RowRange> schedule_rows(const CompressedRows& ratings, RowRange rows, const WorkModel& work,
                                    unsigned threads, EntryIndex most) {
  constexpr double kRunsPerThread = 32.0;
  double total = work_of_rows(ratings, rows, work);
  for (const RowIndex row : rows_longer_than(ratings, rows, most)) total -= work_of_rows(ratings, {row, row + 1}, work);
  // One thread has nothing to balance, and long runs let conjugate gradient find short rows of equal length.
  const double target = threads == 1 ? total : total / (kRunsPerThread * static_cast<double>(threads));
  const auto most_in_run = static_cast<EntryIndex>(std::max(0.0, target - work.per_row) / work.per_entry);
  const std::vector<RowIndex> apart = rows_longer_than(ratings, rows, std::min(most, most_in_run));

  std::vector<RowRange> runs;
  for (const RowIndex row : apart) {
    if (ratings.count(row) <= most) runs.push_back({row, row + 1});
  }
  std::ranges::stable_sort(runs, std::greater(), [&](RowRange run) { return ratings.count(run.begin); });
  RowIndex begin = rows.begin;
  for (std::size_t k = 0; k <= apart.size(); ++k, ++begin) {
    const RowIndex end = k < apart.size() ? apart[k] : rows.end;
    while (begin < end) {
      const auto is_too_early = [&](RowIndex row) { return work_of_rows(ratings, {begin, row}, work) < target; };
      const auto candidates = std::views::iota(begin + 1, end);
      const auto skipped = std::ranges::partition_point(candidates, is_too_early) - candidates.begin();
      runs.push_back({begin, begin + 1 + static_cast<RowIndex>(skipped)});
      begin = runs.back().end;
    }
  }
  return runs;
}

void allocate_system(RowScratch& scratch, const RowStep& step) {
  const std::size_t width = step.width;
  scratch.zero_row.assign(width, 0.0F);
  const std::size_t rows = gram_panel_rows(width);
  scratch.panel.resize(rows * width);
  if (!step.uniform_weights()) scratch.weighted.resize(rows * width);
  scratch.system.resize(width * system_step(width));
  scratch.inverses.resize(width * 16);
  scratch.vectors.resize(2 * width);
  scratch.weights.resize(rows + 16);
  scratch.rights.resize(rows + 16);
}

}  // namespace concerto::cpu
