// Implements the passes over interactions, one block at a time (see entry_pass.hpp).
#include "als/entry_pass.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "als/entry_pass.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "als/entry_block-inl.h"
#include "als/rows-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Returns `kMostBlockEntries` column indices starting at `first`. Near the end of `columns`, they are copied to `copy`
/// and padded with index 0.
HWY_INLINE const RowIndex* block_columns(std::span<const RowIndex> columns, EntryIndex first,
                                         RowIndex (&copy)[kMostBlockEntries]) {
  if (HWY_LIKELY(first + kMostBlockEntries <= columns.size())) return &columns[first];
  std::fill(std::ranges::copy(columns.subspan(first), copy).out, std::end(copy), 0);
  return copy;
}

template <class Block>
HWY_INLINE void pass_over_block(const Block& block, ProductForm form, const float* weights, const float* rights,
                                bool sums_errors, EntryPiece& piece) {
  const Tag8 d;
  HWY_ALIGN float dots[kMostBlockEntries];
  for (std::size_t k = 0; k < block.count; k += kGroup) {
    form == ProductForm::kCurvature ? group_dot_products<1>(block, k, piece.vector, dots + k)
                                    : group_dot_products<2>(block, k, piece.vector, dots + k);
  }
  if (form == ProductForm::kCurvature) {
    Vec8 squares = hn::Zero(d);
    for (std::size_t k = 0; k < block.count; k += hn::Lanes(d)) {
      const Vec8 score = hn::Load(d, dots + k);
      const Vec8 square = hn::Mul(hn::Mul(hn::Load(d, weights + k), score), score);
      squares = hn::Add(squares, hn::IfThenElseZero(hn::FirstN(d, block.count - k), square));
    }
    piece.number += hn::GetLane(hn::SumOfLanes(d, squares));
    return;
  }
  if (sums_errors) {
    Vec8 errors = hn::Zero(d);
    for (std::size_t k = 0; k < block.count; k += hn::Lanes(d)) {
      const Vec8 right = hn::Load(d, rights + k);
      const Vec8 error = hn::NegMulAdd(right, hn::Load(d, dots + k), right);
      errors = hn::Add(errors, hn::IfThenElseZero(hn::FirstN(d, block.count - k), error));
    }
    piece.number += hn::GetLane(hn::SumOfLanes(d, errors));
  }
  for (std::size_t k = 0; k < block.count; k += hn::Lanes(d)) {
    const Vec8 weight = hn::Load(d, weights + k);
    const Vec8 score = hn::Load(d, dots + k);
    const bool is_residual = form == ProductForm::kResidual;
    hn::Store(is_residual ? hn::NegMulAdd(weight, score, hn::Load(d, rights + k)) : hn::Mul(weight, score), d,
              dots + k);
  }
  add_weighted_rows<2>(block, dots, piece.sum);
}

template <std::size_t kWidth, bool kIsRounded>
HWY_NOINLINE void pass_with_width(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces) {
  const std::span<const RowIndex> columns = step.ratings.columns;
  const std::size_t most = block_entries(kWidth != 0 ? kWidth : step.width);
  const bool has_biases = form == ProductForm::kResidual && step.objective.biases;
  const bool sums_errors = form == ProductForm::kResidual && !step.losses.empty();
  const bool weighs =
      form == ProductForm::kResidual ? !step.ratings.values.empty() || has_biases : !step.uniform_weights();
  HWY_ALIGN float weights[kMostBlockEntries];
  HWY_ALIGN float rights[kMostBlockEntries];
  const Objective::EntryWeights uniform = step.objective.entry_weights(1.0F, 0.0F);
  std::ranges::fill(weights, uniform.gram);
  std::ranges::fill(rights, uniform.right);
  RowIndex copies[2][kMostBlockEntries];
  EntryIndex fetched = columns.size();  // The first interaction of the block that was prefetched last.
  for (std::size_t k = 0; k < pieces.size(); ++k) {
    EntryPiece& piece = pieces[k];
    const EntryIndex following = k + 1 < pieces.size() ? pieces[k + 1].begin : piece.end;
    // The ranges in `pieces` need not be adjacent in memory, so prefetch the inputs of the one after the next.
    if (k + 2 < pieces.size()) {
      const EntryPiece& later = pieces[k + 2];
      for (EntryIndex e = later.begin; e < std::min(later.end, later.begin + 256); e += kLineFloats)
        hwy::Prefetch(&columns[e]);
      if (later.begin < later.end) prefetch_row(later.vector, kWidth != 0 ? kWidth : step.width);
      if (later.begin < later.end) prefetch_row(later.sum, kWidth != 0 ? kWidth : step.width);
    }
    for (EntryIndex first = piece.begin; first < piece.end; first += most) {
      EntryBlock<kWidth, kIsRounded> block{step.gathered(), step.width, block_columns(columns, first, copies[0]),
                                           std::min<EntryIndex>(most, piece.end - first)};
      const EntryIndex next = first + most < piece.end ? first + most : following;
      block.next = block_columns(columns, next, copies[1]);
      // A block prefetches only as many rows of the next block as it has itself, so the rest are prefetched here. The
      // first `known` of them are skipped, because the previous prefetch already covered them.
      const std::size_t known = most - std::min<EntryIndex>(most, next - std::exchange(fetched, next));
      for (std::size_t e = std::max(block.count, known); e < most && k + 1 < pieces.size(); ++e)
        prefetch_row(block.row(block.next[e]), block.stride());
      if (weighs) weigh_entries(step, first, block.count, weights, rights);
      pass_over_block(block, form, weights, rights, sums_errors, piece);
      if (!has_biases) continue;
      // This gives the unweighted sum, because biases imply an explicit objective, whose weights are all 1.
      add_weighted_rows<0>(block, weights, piece.plain_sum);
      piece.number += std::accumulate(rights, rights + block.count, 0.0);
    }
  }
}

template <bool kIsRounded>
void dispatch_pass_by_width(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces) {
  if constexpr (kLanes >= 8) {
    if (step.width == 32) return pass_with_width<32, kIsRounded>(step, form, pieces);
    if (step.width == 64) return pass_with_width<64, kIsRounded>(step, form, pieces);
    if (step.width == 128) return pass_with_width<128, kIsRounded>(step, form, pieces);
  }
  pass_with_width<0, kIsRounded>(step, form, pieces);
}

void dispatch_entry_pass(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces) {
  step.rounded != nullptr ? dispatch_pass_by_width<true>(step, form, pieces)
                          : dispatch_pass_by_width<false>(step, form, pieces);
}

template <std::size_t kWidth>
HWY_INLINE void multiply_with_width(const float* x, const FactorTable& table, std::span<const RowIndex> columns,
                                    std::size_t count, float* products) {
  RowIndex copy[kMostBlockEntries];
  for (std::size_t first = 0; first < count; first += kGroup) {
    const RowIndex* const group = block_columns(columns, first, copy);
    const EntryBlock<kWidth> block{table.data(), table.stride(), group, kGroup, group + kMostBlockEntries - kGroup};
    group_dot_products<1>(block, 0, x, products + first);
  }
}

void multiply_gathered(const float* x, const FactorTable& table, std::span<const RowIndex> columns, std::size_t count,
                       float* products) {
  if constexpr (kLanes >= 8) {
    if (table.stride() == 64) return multiply_with_width<64>(x, table, columns, count, products);
  }
  multiply_with_width<0>(x, table, columns, count, products);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(dispatch_entry_pass);
HWY_EXPORT(multiply_gathered);

void multiply_entries(const float* x, const FactorTable& table, std::span<const RowIndex> columns, std::size_t count,
                      float* products) {
  HWY_DYNAMIC_DISPATCH(multiply_gathered)(x, table, columns, count, products);
}

void pass_over_entries(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces) {
  HWY_DYNAMIC_DISPATCH(dispatch_entry_pass)(step, form, pieces);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
