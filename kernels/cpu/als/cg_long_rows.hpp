// Conjugate gradient for rows with many interactions. Private to kernels/cpu.
//
// A long row is split into segments that depend only on its length, and the segments' sums are added in order. The
// result is therefore the same whether one thread solves the row alone, or all threads solve it together with other
// rows.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "als/cg_group.hpp"
#include "base/thread_pool.hpp"

namespace concerto::cpu {

/// Returns the largest number of interactions that a `CgGroup` processes without splitting the row. Longer rows need a
/// `LongRowSolver`.
[[nodiscard]] constexpr EntryIndex max_grouped_entries(std::size_t width) noexcept {
  return std::max<EntryIndex>(512, 131'072 / width);
}

/// Processes all interactions of `pieces`, one cache-sized range of fixed rows at a time. The work is split only
/// between blocks of interactions, so the result is the same as with `pass_over_entries`.
void pass_by_column_ranges(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces);

class LongRowSolver {
 public:
  /// The approximate memory limit for the rows that are solved at the same time.
  static constexpr std::size_t kBatchBytes = std::size_t{24} << 20U;
  /// Returns the memory in bytes that is needed to solve a row with `entries` interactions.
  [[nodiscard]] static std::size_t row_bytes(EntryIndex entries, std::size_t width, bool has_biases);

  /// `step` and `turned` are as in `CgGroup::make`. If `pool` is null, the calling thread does all the work.
  LongRowSolver(const RowStep& step, const RotatedFactors* turned, ThreadPool* pool)
      : step_(step), turned_(turned), pool_(pool) {}

  /// Solves `rows`. IDs are randomly permuted, so the k-th segments of all rows cover about the same columns. With a
  /// pool, a thread processes many such segments together, one range of columns at a time, and so loads each fixed row
  /// from memory only once for all of them.
  void solve(std::span<const RowIndex> rows);

 private:
  struct Segment {
    std::size_t row = 0;  ///< The index of the row in the batch.
    EntryIndex begin = 0;
    EntryIndex end = 0;
    /// The segment's index into `numbers_` and `sums_`. A row's segments have consecutive indices.
    std::size_t place = 0;
  };

  void solve_batch(std::span<const RowIndex> rows);
  void split_into_segments(std::size_t groups);
  void split_into_tasks();
  void sum_segments(ProductForm form, std::span<const Segment> segments);
  void merge_segment_sums(std::size_t group);
  template <class Body>
  void for_each(std::size_t count, const Body& body);
  [[nodiscard]] std::size_t threads() const { return pool_ != nullptr ? pool_->size() : 1; }
  [[nodiscard]] std::size_t sum_floats() const { return step_.objective.biases ? 2 * step_.width : step_.width; }

  const RowStep& step_;
  const RotatedFactors* turned_;
  ThreadPool* pool_;
  std::vector<std::unique_ptr<CgGroup>> groups_;
  /// The rows per group. A row's index is its group's index times this, plus its position in the group.
  std::size_t group_rows_ = 1;
  std::vector<std::size_t> first_places_;  ///< The `Segment::place` of each row's first segment.
  std::vector<Segment> segments_;          ///< Sorted roughly by column.
  std::vector<std::span<const Segment>> tasks_;
  std::vector<double> numbers_;  ///< The `EntryPiece::number` of each segment, indexed by `Segment::place`.
  std::vector<float, UninitializedAllocator<float>> sums_;
};

}  // namespace concerto::cpu
