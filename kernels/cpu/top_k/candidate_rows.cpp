// See candidate_rows.hpp.
#include "top_k/candidate_rows.hpp"

#include <algorithm>
#include <cmath>

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE \
  "top_k/candidate_rows.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// The products of `count` rows with `query`, or with themselves if kSquares, rounded up to whole groups.
template <bool kSquares, class RowAt>
HWY_INLINE void multiply_groups(const CandidateRows& candidates, const float* HWY_RESTRICT query, std::size_t count,
                                const RowAt& row_at, float* HWY_RESTRICT products) {
  const Tag d;
  const std::size_t rank = candidates.rank();
  const std::size_t whole = rank / kLanes * kLanes;
  for (std::size_t first = 0; first < count; first += kGroup) {
    const float* rows[kGroup];
    Vec sums[kGroup];
#pragma GCC unroll 8
    for (std::size_t k = 0; k < kGroup; ++k) {
      rows[k] = row_at(std::min(first + k, count - 1));
      sums[k] = hn::Zero(d);
    }
    const auto add = [&](std::size_t j, const auto& keep) __attribute__((always_inline)) HWY_ATTR {
      const Vec part = kSquares ? hn::Zero(d) : hn::Load(d, query + j);
#pragma GCC unroll 8
      for (std::size_t k = 0; k < kGroup; ++k) {
        const Vec own = keep(hn::LoadU(d, rows[k] + j));
        sums[k] = hn::MulAdd(own, kSquares ? own : part, sums[k]);
      }
    };
    for (std::size_t j = 0; j < whole; j += kLanes) add(j, [](Vec all) HWY_ATTR { return all; });
    if (whole < rank)
      add(whole, [&](Vec all) HWY_ATTR { return hn::IfThenElseZero(hn::FirstN(d, rank - whole), all); });
    sum_each(sums, products + first);
  }
}

HWY_INLINE auto rows_from(const CandidateRows& candidates, RowIndex first) {
  return [&candidates, first](std::size_t k) { return candidates.row(first + static_cast<RowIndex>(k)); };
}

void inverse_norms_of(const CandidateRows& candidates, RowRange rows, float* inverse_norms) {
  const Tag8 d;
  HWY_ALIGN float squares[kScoredTogether];
  multiply_groups<true>(candidates, nullptr, rows.size(), rows_from(candidates, rows.begin), squares);
  for (std::size_t k = 0; k < rows.size(); k += hn::Lanes(d)) {
    const Vec8 square = hn::Load(d, squares + k);
    hn::Store(hn::IfThenElseZero(hn::Gt(square, hn::Zero(d)), hn::Div(hn::Set(d, 1.0F), hn::Sqrt(square))), d,
              squares + k);
  }
  std::copy_n(squares, rows.size(), inverse_norms);
}

void products_of(const CandidateRows& candidates, const float* query, std::span<const RowIndex> rows, float* products) {
  for (const RowIndex row : rows) prefetch_row(candidates.row(row), candidates.rank());
  const auto row_at = [&](std::size_t k) { return candidates.row(rows[k]); };
  multiply_groups<false>(candidates, query, rows.size(), row_at, products);
}

std::uint32_t scores_of(const CandidateRows& candidates, const float* query, RowRange rows, const CandidateTerms& terms,
                        float threshold, float* HWY_RESTRICT scores) {
  const std::size_t count = rows.size();
  multiply_groups<false>(candidates, query, count, rows_from(candidates, rows.begin), scores);
  for (std::size_t k = 0; k < count && !terms.scales.empty(); ++k) scores[k] *= terms.scales[rows.begin + k];
  for (std::size_t k = 0; k < count && !terms.shifts.empty(); ++k) scores[k] += terms.shifts[rows.begin + k];
  const Tag8 d;
  std::uint64_t above = 0;
  for (std::size_t k = 0; k < count; k += hn::Lanes(d)) {
    std::uint8_t bits[8] = {};
    hn::StoreMaskBits(d, hn::Gt(hn::Load(d, scores + k), hn::Set(d, threshold)), bits);
    above |= std::uint64_t{bits[0]} << k;
  }
  return static_cast<std::uint32_t>(above & ((std::uint64_t{1} << count) - 1));
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(inverse_norms_of);
HWY_EXPORT(products_of);
HWY_EXPORT(scores_of);

CandidateRows::CandidateRows(const FactorTable& table)
    : values_(table.data()),
      rows_(table.rows()),
      rank_(table.rank()),
      stride_(table.stride()),
      is_table_(true),
      biases_(table.biases()),
      first_copied_(rows_) {}

CandidateRows::CandidateRows(std::span<const float> values, std::uint32_t rank)
    : values_(values.data()),
      rows_(static_cast<RowIndex>(values.size() / rank)),
      rank_(rank),
      stride_(rank),
      is_table_(false),
      first_copied_(rows_ - std::min(rows_, static_cast<RowIndex>((width() - 1) / rank))),
      copied_(values.begin() + static_cast<std::ptrdiff_t>(first_copied_ * stride_), values.end()) {
  copied_.resize(copied_.size() + width());
}

const float* CandidateRows::scaled_row(RowIndex r, const CandidateTerms& terms, AlignedVector<float>& room) const {
  if (is_table_ && terms.scales.empty()) return row(r);
  room.resize(width());
  const float scale = terms.scales.empty() ? 1.0F : terms.scales[r];
  std::transform(row(r), row(r) + rank_, room.begin(), [scale](float value) { return value * scale; });
  return room.data();
}

void CandidateRows::find_inverse_norms(RowRange rows, float* inverse_norms) const {
  HWY_DYNAMIC_DISPATCH(inverse_norms_of)(*this, rows, inverse_norms);
}

void CandidateRows::multiply(const float* query, std::span<const RowIndex> rows, float* products) const {
  HWY_DYNAMIC_DISPATCH(products_of)(*this, query, rows, products);
}

std::uint32_t CandidateRows::score(const float* query, RowRange rows, const CandidateTerms& terms, float threshold,
                                   float* scores) const {
  return HWY_DYNAMIC_DISPATCH(scores_of)(*this, query, rows, terms, threshold, scores);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
