// Warm-started conjugate gradient on the entries themselves (see als_cg.hpp).
//
// Rows are solved side by side: a few short ones share each pass over Y^T Y, and many long ones go through the table
// together, so that what one fetches from memory is in the cache for the others. A row's sums have the same order in
// any company.
#include "als/als_cg.hpp"

#include <algorithm>
#include <numeric>
#include <span>
#include <vector>

#include "als/row_work.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "als/als_cg.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "als/entry_pass-inl.h"
#include "als/rows-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// What a pass over a row's entries gives.
enum class Pass {
  kResidual,   ///< r += sum of (right - weight y.x) y; with biases also the sums of y and of right
  kProduct,    ///< product += sum of weight (y.p) y
  kCurvature,  ///< only sum of weight (y.p)^2, at half the work: the last step needs no new residual
};

struct CgRow {
  RowIndex row = 0;
  EntryIndex next = 0;  ///< of the present pass
  EntryIndex end = 0;
  float penalty = 0.0F;
  BiasSums bias;
  double curvature = 0.0;
  double squared_residual = 0.0;
  double small_enough = 0.0;  ///< a squared residual
  bool is_active = true;
};

/// Columns [j, j + kVectors kLanes) of p_u G for `count` rows p_u, rounded up to tiles. From G's upper half alone it is
/// another vector, but with the same product with p_u.
template <std::size_t kVectors>
HWY_INLINE void multiply_by_strip(std::size_t count, const float* p, std::size_t width, const float* gram,
                                  std::size_t j, bool is_upper_half, float* out) {
  const Tag d;
  for (std::size_t first = 0; first < count; first += kTileRows, p += kTileRows * width, out += kTileRows * width) {
    Vec sums[kTileRows][kVectors];
    for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t) HWY_ATTR { sum = hn::Zero(d); });
    add_products(is_upper_half ? j : width, p, width, gram + j, width, sums);
    if (is_upper_half) {
      for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t) HWY_ATTR { sum = hn::Add(sum, sum); });
      add_products(kVectors * kLanes, p + j, width, gram + j * width + j, width, sums);
    }
    for_each_of_tile(sums, [&](Vec& sum, std::size_t u, std::size_t v)
                               HWY_ATTR { hn::Store(sum, d, out + u * width + j + v * kLanes); });
  }
}

/// One thread's solver.
class CgSolver {
 public:
  /// For up to `most` rows at a time, which keep within `window` columns of each other.
  CgSolver(const RowStep& step, std::size_t most, std::size_t window, AlignedVector<float>& memory)
      : step_(step),
        width_(step.width),
        window_(window),
        places_((most + kGroup - 1) / kGroup * kGroup),
        memory_(memory) {
    memory.resize(kCgVectors * places_ * width_);
    rows_.reserve(most);
    const Objective::EntryWeights uniform = step.objective.entry_weights(1.0F, 0.0F);
    fill(weights_, kMostBlockEntries, uniform.gram);
    fill(rights_, kMostBlockEntries, uniform.right);
  }

  [[nodiscard]] std::size_t size() const { return rows_.size(); }

  void add(RowIndex row) {
    const double counted = step_.counted(row);
    if (counted == 0.0) return clear_row(step_, row);
    std::copy_n(step_.target + row * width_, width_, x(rows_.size()));
    CgRow& added = rows_.emplace_back();
    added.row = row;
    added.end = step_.ratings.offsets[row + 1];
    added.penalty = static_cast<float>(step_.objective.penalty(counted, step_.fixed_rows));
    if (!has_biases()) return;
    const double bias_penalty = step_.objective.bias_penalty(counted);
    added.bias.weight = counted + bias_penalty;
    if (step_.prior != nullptr) added.bias.residuals = bias_penalty * step_.prior->bias(row);
  }

  /// As add, but first solves the others where they would not stay in the L2 cache between passes. Without Y^T Y they
  /// share nothing; the wider it is, the more it matters that they fill the tiles of its product.
  void add_while_cached(RowIndex row) {
    const std::size_t cached = std::max(65'536 / width_, 2 * kTileRows * width_);
    const std::size_t sharing = width_ <= 128 ? kTileRows : kGroup;
    EntryIndex entries = step_.ratings.count(row);
    for (const CgRow& other : rows_) entries += step_.ratings.count(other.row);
    if (size() == (step_.gram == nullptr ? 2 : sharing) || entries > cached) solve();
    add(row);
  }

  /// Solves and stores the rows that were added.
  void solve() {
    if (rows_.empty()) return;
    start();
    for (std::uint32_t left = step_.cg_steps; left != 0 && std::ranges::any_of(rows_, &CgRow::is_active); --left) {
      const bool is_last = left == 1;
      start_products(p(0), is_last, 1.0F, product(0));
      is_last ? pass<Pass::kCurvature>() : pass<Pass::kProduct>();
      for (std::size_t u = 0; u < size(); ++u) {
        if (rows_[u].is_active) advance(u, is_last);
      }
    }
    for (std::size_t u = 0; u < size(); ++u) store_row(step_, rows_[u].row, x(u), has_biases() ? bias(u) : 0.0F);
    rows_.clear();
  }

 private:
  float* x(std::size_t u) { return memory_.data() + u * width_; }
  float* r(std::size_t u) { return x(places_ + u); }
  float* p(std::size_t u) { return x(2 * places_ + u); }
  float* product(std::size_t u) { return x(3 * places_ + u); }
  float* sum(std::size_t u) { return x(4 * places_ + u); }  ///< of the row's y, for an eliminated bias
  [[nodiscard]] bool has_biases() const { return step_.target_biases != nullptr; }

  /// The best one for the present x.
  float bias(std::size_t u) {
    return static_cast<float>((rows_[u].bias.residuals - dot(sum(u), x(u), width_)) / rows_[u].bias.weight);
  }

  /// out_u = sign (base Y^T Y + penalty) in_u, or a vector that has the same product with in_u.
  HWY_NOINLINE void start_products(const float* in, bool is_for_curvature, float sign, float* out) {
    if (step_.gram == nullptr) {
      fill(out, size() * width_, 0.0F);
    } else {
      std::size_t j = 0;
      for (; j + 2 * kLanes <= width_; j += 2 * kLanes) {
        multiply_by_strip<2>(size(), in, width_, step_.gram, j, is_for_curvature, out);
      }
      if (j < width_) multiply_by_strip<1>(size(), in, width_, step_.gram, j, is_for_curvature, out);
    }
    const float base = sign * static_cast<float>(step_.objective.base_weight());
    for (std::size_t u = 0; u < size(); ++u) {
      scale_add(sign * rows_[u].penalty, in + u * width_, base, out + u * width_, width_);
    }
  }

  /// r = p = right side - A x.
  void start() {
    start_products(x(0), false, -1.0F, r(0));
    if (has_biases()) fill(sum(0), size() * width_, 0.0F);
    pass<Pass::kResidual>();
    for (std::size_t u = 0; u < size(); ++u) {
      CgRow& row = rows_[u];
      if (step_.prior != nullptr) scale_add(row.penalty, step_.prior->row(row.row).data(), 1.0F, r(u), width_);
      if (has_biases()) scale_add(-bias(u), sum(u), 1.0F, r(u), width_);
      row.squared_residual = dot(r(u), r(u), width_);
      row.small_enough = std::max(kCgNegligible, step_.cg_tolerance * step_.cg_tolerance) * row.squared_residual;
      row.is_active = row.squared_residual > row.small_enough;
    }
    std::copy_n(r(0), size() * width_, p(0));
  }

  void advance(std::size_t u, bool is_last) {
    CgRow& row = rows_[u];
    if (has_biases()) {
      scale_add(static_cast<float>(-dot(sum(u), p(u), width_) / row.bias.weight), sum(u), 1.0F, product(u), width_);
    }
    const double curvature = row.curvature + dot(p(u), product(u), width_);
    row.is_active = curvature > 0.0;
    if (!row.is_active) return;
    const auto length = static_cast<float>(row.squared_residual / curvature);
    scale_add(length, p(u), 1.0F, x(u), width_);
    if (is_last) return;
    scale_add(-length, product(u), 1.0F, r(u), width_);
    const double squared = dot(r(u), r(u), width_);
    scale_add(1.0F, r(u), static_cast<float>(squared / row.squared_residual), p(u), width_);
    row.squared_residual = squared;
    row.is_active = squared > row.small_enough;
  }

  template <Pass kPass>
  void pass() {
    if constexpr (kLanes >= 8) {
      if (width_ == 32) return pass_of_width<kPass, 32>();
      if (width_ == 64) return pass_of_width<kPass, 64>();
      if (width_ == 128) return pass_of_width<kPass, 128>();
    }
    pass_of_width<kPass, 0>();
  }

  template <Pass kPass, std::size_t kWidth>
  HWY_NOINLINE void pass_of_width() {
    const std::span<const RowIndex> columns = step_.ratings.columns;
    const std::size_t most = block_entries(kWidth != 0 ? kWidth : width_);
    for (CgRow& row : rows_) row.next = row.is_active ? step_.ratings.offsets[row.row] : row.end;
    for (std::size_t first = 0; first < step_.fixed_rows; first += window_) {
      for (std::size_t u = 0; u < size(); ++u) {
        CgRow& row = rows_[u];
        for (; row.next < row.end && columns[row.next] < first + window_; row.next += most) {
          const RowIndex* named =
              HWY_LIKELY(row.next + 2 * most <= columns.size()) ? &columns[row.next] : padded(row.next);
          take<kPass>(u,
                      EntryBlock<kWidth>{step_.fixed, width_, named, std::min<EntryIndex>(most, row.end - row.next)});
        }
      }
    }
  }

  /// The last columns of the matrix, with others behind them.
  HWY_NOINLINE const RowIndex* padded(EntryIndex first) {
    std::ranges::copy(step_.ratings.columns.subspan(first), last_columns_);
    return last_columns_;
  }

  template <Pass kPass, std::size_t kWidth>
  HWY_INLINE void take(std::size_t u, const EntryBlock<kWidth>& block) {
    const Tag8 d;
    CgRow& row = rows_[u];
    if (kPass == Pass::kResidual ? !step_.ratings.values.empty() || has_biases() : !step_.uniform_weights()) {
      weigh_entries(step_, row.next, block.count, weights_, rights_);
    }
    HWY_ALIGN float dots[kMostBlockEntries];
    block_products<kPass == Pass::kCurvature ? 1 : 2>(block, kPass == Pass::kResidual ? x(u) : p(u), dots);
    Vec8 squares = hn::Zero(d);
    for (std::size_t k = 0; k < block.count; k += hn::Lanes(d)) {
      const Vec8 score = hn::Load(d, dots + k);
      const Vec8 weighted = hn::Mul(hn::Load(d, weights_ + k), score);
      if constexpr (kPass == Pass::kCurvature) {
        squares = hn::Add(squares, hn::IfThenElseZero(hn::FirstN(d, block.count - k), hn::Mul(weighted, score)));
      } else {
        hn::Store(kPass == Pass::kResidual ? hn::Sub(hn::Load(d, rights_ + k), weighted) : weighted, d, dots + k);
      }
    }
    if constexpr (kPass == Pass::kCurvature) {
      row.curvature += hn::GetLane(hn::SumOfLanes(d, squares));
    } else {
      add_block<2>(block, dots, kPass == Pass::kResidual ? r(u) : product(u));
    }
    if (kPass == Pass::kResidual && has_biases()) {
      add_block<0>(block, weights_, sum(u));  // explicit: all 1
      row.bias.residuals += std::accumulate(rights_, rights_ + block.count, 0.0);
    }
  }

  HWY_ALIGN float weights_[kMostBlockEntries];  ///< of the present block
  HWY_ALIGN float rights_[kMostBlockEntries];
  RowIndex last_columns_[2 * kMostBlockEntries] = {};
  const RowStep& step_;
  std::size_t width_;
  std::size_t window_;
  std::size_t places_;
  AlignedVector<float>& memory_;
  std::vector<CgRow> rows_;
};

/// The rows of a run that have up to `longest` entries.
void solve_cg_run(const RowStep& step, RowRange run, EntryIndex longest, AlignedVector<float>& memory) {
  CgSolver solver(step, kGroup, step.fixed_rows, memory);
  for (RowIndex row = run.begin; row < run.end; ++row) {
    if (step.ratings.count(row) <= longest) solver.add_while_cached(row);
  }
  solver.solve();
}

void solve_long_cg_rows(const RowStep& step, std::span<const RowIndex> rows, std::size_t window,
                        AlignedVector<float>& memory) {
  EntryIndex entries = 0;
  for (const RowIndex row : rows) entries += step.ratings.count(row);
  // Rows that share little are better solved before the next ones take their place in the cache.
  const bool do_share = entries >= step.fixed_rows;
  CgSolver solver(step, rows.size(), do_share ? window : step.fixed_rows, memory);
  for (const RowIndex row : rows) do_share ? solver.add(row) : solver.add_while_cached(row);
  solver.solve();
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(solve_cg_run);
HWY_EXPORT(solve_long_cg_rows);

void solve_rows_by_cg(ThreadPool& pool, const RowStep& step, RowRange rows) {
  // In floats: the length from which rows go in teams, and their window. Teams keep a table that fits the L3 cache in
  // the L2 cache, and a larger one in the L3 cache.
  const bool is_cached = step.fixed_rows * step.width <= 1'048'576;
  const EntryIndex longest = (is_cached ? 32'768 : 262'144) / step.width;
  const std::size_t window = std::max<std::size_t>(1, (is_cached ? 65'536 : 524'288) / step.width);
  const auto teams = deal_long_rows(step.ratings, rows, longest, most_cg_rows(step.width), pool.size());
  const double per_row = step.gram == nullptr ? 8.0 : 8.0 + static_cast<double>(step.width) / 3.0;  // in entries
  const std::vector<RowRange> runs = schedule_rows(step.ratings, rows, {1.0, per_row}, pool.size());
  std::vector<AlignedVector<float>> memory(pool.size());
  pool.parallel_for(teams.size() + runs.size(), 1, [&](std::size_t task, std::size_t, unsigned worker) {
    if (task < teams.size()) {
      HWY_DYNAMIC_DISPATCH(solve_long_cg_rows)(step, teams[task], window, memory[worker]);
    } else {
      HWY_DYNAMIC_DISPATCH(solve_cg_run)(step, runs[task - teams.size()], longest, memory[worker]);
    }
  });
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
