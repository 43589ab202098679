// Conjugate gradient for rows with many entries. Private to kernels/cpu.
//
// A long row is cut into segments by its length alone, and their sums are added in order. Its result is therefore the
// same whether one thread solves it alone, or all threads solve it together with other rows.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"

#include "als/cg_group.hpp"

namespace concerto::cpu {

/// A CgGroup passes over rows of up to this length whole. Longer rows go to a LongRowSolver.
[[nodiscard]] constexpr EntryIndex most_grouped_entries(std::size_t width) noexcept {
  return std::max<EntryIndex>(512, 131'072 / width);
}

class LongRowSolver {
 public:
  /// The rows that are solved at a time take about this much memory.
  static constexpr std::size_t kBatchBytes = std::size_t{24} << 20U;
  /// The memory for a row with this many entries.
  [[nodiscard]] static std::size_t row_bytes(EntryIndex entries, std::size_t width, bool has_biases);

  /// The arguments are those of CgGroup::make. Without a pool, the calling thread does all the work.
  LongRowSolver(const RowStep& step, const TurnedTable* turned, ThreadPool* pool)
      : step_(step), turned_(turned), pool_(pool) {}

  /// Ids are permuted, so the k-th segments of all rows cover about the same columns. A thread takes many of them
  /// through one window of columns after another, and so reads a fixed row from memory only once for all of them.
  void solve(std::span<const RowIndex> rows);

 private:
  struct Segment {
    std::size_t row = 0;  ///< its number in the batch
    EntryIndex begin = 0;
    EntryIndex end = 0;
    std::size_t place = 0;  ///< of its sums; those of a row are consecutive
  };

  void solve_batch(std::span<const RowIndex> rows);
  void cut_segments(std::size_t groups);
  void cut_tasks();
  void sum_segments(ProductForm form, std::span<const Segment> segments);
  void add_segments(std::size_t group);
  template <class Body>
  void for_each(std::size_t count, const Body& body);
  [[nodiscard]] std::size_t threads() const { return pool_ != nullptr ? pool_->size() : 1; }
  [[nodiscard]] std::size_t sum_floats() const { return step_.objective.biases ? 2 * step_.width : step_.width; }

  const RowStep& step_;
  const TurnedTable* turned_;
  ThreadPool* pool_;
  std::vector<std::unique_ptr<CgGroup>> groups_;
  std::size_t group_rows_ = 1;             ///< A row's number is its group's times this, plus its position there.
  std::vector<std::size_t> first_places_;  ///< by row
  std::vector<Segment> segments_;          ///< roughly in the order of their columns
  std::vector<std::span<const Segment>> tasks_;
  std::vector<double> numbers_;  ///< by place, like the sums
  std::vector<float, UninitializedAllocator<float>> sums_;
};

}  // namespace concerto::cpu
