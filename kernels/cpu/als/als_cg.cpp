// Decides which rows conjugate gradient solves together, and on which threads (see als_cg.hpp). None of these decisions
// changes a result.
#include "als/als_cg.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <span>
#include <vector>

#include "als/cg_group.hpp"
#include "als/cg_long_rows.hpp"
#include "als/cg_short_rows.hpp"
#include "als/row_work.hpp"

namespace concerto::cpu {
namespace {

/// A soft limit on the total floats of the fixed rows that one `CgGroup` reads, so that they stay in the L2 cache
/// between passes.
constexpr std::size_t kGroupFloats = 65'536;
/// The number of floats that one thread can expect to keep in the L3 cache.
constexpr std::size_t kSharedCacheFloats = 2'097'152;

/// The rows that take the same number of conjugate gradient steps. The last step uses different arithmetic, so only
/// rows of the same class can advance together.
struct StepCountClass {
  RowStep step;
  std::uint32_t most_steps = 0;

  [[nodiscard]] bool contains(RowIndex row) const {
    const bool is_short = step.ratings.count(row) < step.variant.single_step_entries;
    return step.cg_steps == (is_short ? most_steps : step.variant.steps(step.counted(row), most_steps));
  }
};

std::vector<StepCountClass> make_row_classes(const RowStep& step) {
  std::vector<StepCountClass> classes{{step, step.cg_steps}};
  if (step.cg_steps > 1 && step.variant.single_step_entries != CgVariant().single_step_entries)
    classes.emplace_back(StepCountClass{step, step.cg_steps}).step.cg_steps = 1;
  return classes;
}

/// Solves the rows of one `StepCountClass` within a range of rows, on a single thread.
class RowRangeSolver {
 public:
  RowRangeSolver(const StepCountClass& rows, const RotatedFactors* turned)
      : class_(rows),
        step_(rows.step),
        turned_(turned),
        group_(CgGroup::make(step_, turned)),
        long_rows_(step_, turned, nullptr) {}

  void solve(RowRange run) {
    constexpr RowIndex kSortedRows = 1024;
    const EntryIndex most_in_lane = step_.gram == nullptr || turned_ != nullptr ? max_lane_entries(step_.width) : 0;
    while (run.size() > 0) {
      short_rows_.clear();
      for (const RowIndex end = run.begin + std::min(kSortedRows, run.size()); run.begin < end; ++run.begin) {
        if (!class_.contains(run.begin)) continue;
        const EntryIndex count = step_.ratings.count(run.begin);
        if (count != 0 && count <= most_in_lane) {
          short_rows_.push_back(run.begin);
        } else if (count <= max_grouped_entries(step_.width)) {
          add_to_group(run.begin);
        } else {
          long_rows_.solve({&run.begin, 1});
        }
      }
      solve_short_rows_by_cg(step_, turned_, sort_short_rows(most_in_lane), lane_memory_);
    }
    solve_group();
  }

 private:
  /// Returns the short rows sorted by their number of interactions, using a counting sort.
  std::span<const RowIndex> sort_short_rows(EntryIndex most) {
    places_.assign(most + 2, 0);
    for (const RowIndex row : short_rows_) ++places_[step_.ratings.count(row) + 1];
    std::partial_sum(places_.begin(), places_.end(), places_.begin());
    sorted_rows_.resize(short_rows_.size());
    for (const RowIndex row : short_rows_) sorted_rows_[places_[step_.ratings.count(row)]++] = row;
    return sorted_rows_;
  }

  /// Adds a row to the current group, after solving that group if it is full. A group's interactions are limited so
  /// that its fixed rows stay in the L2 cache between passes. With many factors the limit is higher, because the
  /// product with Y^T Y then dominates and needs a full tile of rows to be efficient.
  void add_to_group(RowIndex row) {
    const std::size_t tile = group_->tile_rows();
    const EntryIndex most = std::max<EntryIndex>(kGroupFloats / step_.gathered_stride(), 2 * tile * step_.width);
    if (group_rows_.size() == tile || group_entries_ + step_.ratings.count(row) > most) solve_group();
    group_rows_.push_back(row);
    group_entries_ += step_.ratings.count(row);
  }

  void solve_group() {
    for (group_->begin(group_rows_); !group_->pass_ranges().empty(); group_->advance())
      pass_over_entries(step_, group_->pass_form(), group_->pass_ranges());
    group_rows_.clear();
    group_entries_ = 0;
  }

  const StepCountClass& class_;
  const RowStep& step_;
  const RotatedFactors* turned_;
  std::vector<RowIndex> short_rows_;
  std::vector<RowIndex> sorted_rows_;
  std::vector<std::uint32_t> places_;
  AlignedVector<float> lane_memory_;
  std::unique_ptr<CgGroup> group_;
  std::vector<RowIndex> group_rows_;
  EntryIndex group_entries_ = 0;
  LongRowSolver long_rows_;
};

/// Returns the number of interactions above which all threads solve a row together. That is faster if the row would
/// keep one thread busy for too long, if it does not fit in the cache, or if such rows read the same fixed rows many
/// times.
EntryIndex max_single_thread_entries(const RowStep& step, RowRange rows, const WorkModel& work, unsigned threads) {
  const EntryIndex cached = kSharedCacheFloats / step.gathered_stride();
  const auto balanced = static_cast<EntryIndex>(work_of_rows(step.ratings, rows, work) / (4.0 * threads));
  const EntryIndex most = std::max(max_grouped_entries(step.width), std::min(cached, balanced));
  if (step.fixed_rows <= cached) return most;
  // Rows that are solved together share their reads of the fixed matrix. A row shorter than `dense` reads too few fixed
  // rows to gain from that.
  const EntryIndex dense = std::max<EntryIndex>(max_grouped_entries(step.width), step.fixed_rows / 256);
  if (dense >= most) return most;
  EntryIndex entries = 0;
  for (const RowIndex row : rows_longer_than(step.ratings, rows, dense)) entries += step.ratings.count(row);
  return entries >= 4 * EntryIndex{step.fixed_rows} ? dense : most;
}

}  // namespace

void solve_rows_by_cg(ThreadPool& pool, RowStep step, RowRange rows, const RotatedFactors* turned) {
  if (turned != nullptr) {
    step.fixed = turned->is_rounded() ? nullptr : turned->rows();
    step.rounded = turned->is_rounded() ? turned->rows() : nullptr;
  }
  // The cost of a row is expressed as a multiple of the cost of one interaction.
  const WorkModel work{1.0, step.gram == nullptr ? 8.0 : 8.0 + static_cast<double>(step.width) / 4.0};
  const EntryIndex most = max_single_thread_entries(step, rows, work, pool.size());
  const std::vector<StepCountClass> classes = make_row_classes(step);
  for (const StepCountClass& one : classes) {
    std::vector<RowIndex> longest = rows_longer_than(step.ratings, rows, most);
    std::erase_if(longest, [&](RowIndex row) { return !one.contains(row); });
    LongRowSolver(one.step, turned, &pool).solve(longest);
  }
  const std::vector<RowRange> runs = schedule_rows(step.ratings, rows, work, pool.size(), most);
  std::vector<std::unique_ptr<RowRangeSolver>> solvers(pool.size() * classes.size());
  pool.parallel_for(runs.size(), 1, [&](std::size_t run, std::size_t, unsigned worker) {
    for (std::size_t k = 0; k < classes.size(); ++k) {
      std::unique_ptr<RowRangeSolver>& solver = solvers[worker * classes.size() + k];
      if (!solver) solver = std::make_unique<RowRangeSolver>(classes[k], turned);
      solver->solve(runs[run]);
    }
  });
}

}  // namespace concerto::cpu
