// Implements the exact scoring of ranking candidates (see candidate_rows.hpp).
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

/// Calls add(j, load) for the offset j of each SIMD vector of a row. load(row) returns that vector, with the lanes
/// beyond the rank set to zero.
template <class Add>
HWY_INLINE void for_each_vector(std::size_t rank, const Add& add) {
  const Tag d;
  const std::size_t whole = rank / kLanes * kLanes;
  for (std::size_t j = 0; j < whole; j += kLanes) {
    add(
        j, [&](const float* row) __attribute__((always_inline)) HWY_ATTR { return hn::LoadU(d, row + j); });
  }
  if (whole == rank) return;
  add(
      whole, [&](const float* row) __attribute__((always_inline))
             HWY_ATTR { return hn::IfThenElseZero(hn::FirstN(d, rank - whole), hn::LoadU(d, row + whole)); });
}

/// Computes the dot products of `kGroup` rows with `query`.
HWY_INLINE void multiply_group(const float* const* rows, std::size_t rank, const float* query, float* products) {
  const Tag d;
  Vec sums[kGroup];
#pragma GCC unroll 8
  for (Vec& sum : sums) sum = hn::Zero(d);
  for_each_vector(
      rank, [&](std::size_t j, const auto& load) __attribute__((always_inline)) HWY_ATTR {
        const Vec part = hn::Load(d, query + j);
#pragma GCC unroll 8
        for (std::size_t k = 0; k < kGroup; ++k) sums[k] = hn::MulAdd(load(rows[k]), part, sums[k]);
      });
  sum_each(sums, products);
}

/// Computes the dot products of four rows with `first` and with `second`, loading each row only once. If `kSquares` is
/// true, the second results are the rows' squared norms instead.
template <bool kSquares>
HWY_INLINE void dot_with_two_vectors(const float* const* rows, std::size_t rank, const float* first,
                                     const float* second, float* first_products, float* second_products) {
  constexpr std::size_t kHalf = kGroup / 2;
  const Tag d;
  Vec sums[kGroup];
#pragma GCC unroll 8
  for (Vec& sum : sums) sum = hn::Zero(d);
  for_each_vector(
      rank, [&](std::size_t j, const auto& load) __attribute__((always_inline)) HWY_ATTR {
        const Vec one = hn::Load(d, first + j);
        const Vec other = kSquares ? one : hn::Load(d, second + j);
#pragma GCC unroll 4
        for (std::size_t k = 0; k < kHalf; ++k) {
          const Vec own = in_register(load(rows[k]));
          sums[k] = hn::MulAdd(own, one, sums[k]);
          sums[kHalf + k] = hn::MulAdd(own, kSquares ? own : other, sums[kHalf + k]);
        }
      });
  HWY_ALIGN float totals[kGroup];
  sum_each(sums, totals);
  hwy::CopyBytes<kHalf * sizeof(float)>(totals, first_products);
  hwy::CopyBytes<kHalf * sizeof(float)>(totals + kHalf, second_products);
}

void multiply_candidates(const CandidateRows& candidates, const float* query, std::span<const RowIndex> rows,
                         float* products) {
  const float* from[kScoredTogether];
  for (std::size_t k = 0; k < kScoredTogether && !rows.empty(); ++k) {
    from[k] = candidates.row(rows[std::min(k, rows.size() - 1)]);
    prefetch_row(from[k], candidates.rank());
  }
  for (std::size_t k = 0; k < rows.size(); k += kGroup)
    multiply_group(from + k, candidates.rank(), query, products + k);
}

/// Converts squared norms to inverse norms in place. Zero stays zero.
HWY_INLINE void to_inverse_norms(float* squares) {
  const Tag d;
  for (std::size_t k = 0; k < kScoredTogether; k += kLanes) {
    const Vec square = hn::Load(d, squares + k);
    const Vec inverse = hn::Div(hn::Set(d, 1.0F), hn::Sqrt(square));
    hn::Store(hn::IfThenElseZero(hn::Gt(square, hn::Zero(d)), inverse), d, squares + k);
  }
}

void scan_rows(const CandidateRows& candidates, RowRange rows, const CandidateScan& scan) {
  constexpr std::size_t kHalf = kGroup / 2;
  constexpr std::uintptr_t kAheadBytes = 4096;
  const Tag d;
  const std::size_t rank = candidates.rank();
  const std::size_t width = candidates.width();
  const std::size_t count = scan.thresholds.size();
  const float* from[kScoredTogether];
  for (RowIndex k = 0; k < kScoredTogether; ++k) from[k] = candidates.row(rows.begin + std::min(k, rows.size() - 1));
  const auto prefetch = [&](std::size_t first, std::size_t some) __attribute__((always_inline)) {
    const std::uintptr_t ahead = reinterpret_cast<std::uintptr_t>(from[first]) + kAheadBytes;
    for (std::size_t byte = 0; byte < some * rank * sizeof(float); byte += kCacheLine) {
      // NOLINTNEXTLINE(performance-no-int-to-ptr): the address may be beyond the array
      __builtin_prefetch(reinterpret_cast<const void*>(ahead + byte));
    }
  };
  const auto scores = [&](std::size_t query) { return scan.scores + query * kScoredTogether; };

  HWY_ALIGN float terms[kScoredTogether] = {};
  std::size_t query = 0;
  if (scan.cosine) {
    for (std::size_t k = 0; k < kScoredTogether; k += kHalf) {
      prefetch(k, kHalf);
      dot_with_two_vectors<true>(from + k, rank, scan.queries, nullptr, scores(0) + k, terms + k);
    }
    to_inverse_norms(terms);
    if (scan.inverse_norms != nullptr) std::copy_n(terms, rows.size(), scan.inverse_norms);
    query = 1;
  } else if (!candidates.biases().empty()) {
    std::copy_n(&candidates.biases()[rows.begin], rows.size(), terms);
  }
  for (; query + 2 <= count; query += 2) {
    const float* const first = scan.queries + query * width;
    for (std::size_t k = 0; k < kScoredTogether; k += kHalf) {
      if (query == 0) prefetch(k, kHalf);
      dot_with_two_vectors<false>(from + k, rank, first, first + width, scores(query) + k, scores(query + 1) + k);
    }
  }
  for (std::size_t k = 0; query < count && k < kScoredTogether; k += kGroup) {
    if (query == 0) prefetch(k, kGroup);
    multiply_group(from + k, rank, scan.queries + query * width, scores(query) + k);
  }

  const bool has_biases = !candidates.biases().empty();
  for (query = 0; query < count; ++query) {
    std::uint64_t above = 0;
    for (std::size_t k = 0; k < kScoredTogether; k += kLanes) {
      Vec score = hn::Load(d, scores(query) + k);
      score = scan.cosine  ? hn::Mul(score, hn::Load(d, terms + k))
              : has_biases ? hn::Add(score, hn::Load(d, terms + k))
                           : score;
      hn::Store(score, d, scores(query) + k);
      std::uint8_t bits[8] = {};
      hn::StoreMaskBits(d, hn::Gt(score, hn::Set(d, scan.thresholds[query])), bits);
      above |= (std::uint64_t{bits[0]} | std::uint64_t{bits[1]} << 8U) << k;
    }
    scan.above[query] = static_cast<std::uint32_t>(above & ((std::uint64_t{1} << rows.size()) - 1));
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(multiply_candidates);
HWY_EXPORT(scan_rows);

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
      copied_(values.size() - first_copied_ * stride_ + width()) {
  std::ranges::copy(values.subspan(first_copied_ * stride_), copied_.begin());
}

const float* CandidateRows::scaled_row(RowIndex r, const ScoreAdjustments& terms, AlignedVector<float>& room) const {
  if (is_table_ && terms.scales.empty()) return row(r);
  room.resize(width());
  const float scale = terms.scales.empty() ? 1.0F : terms.scales[r];
  std::transform(row(r), row(r) + rank_, room.begin(), [scale](float value) { return value * scale; });
  return room.data();
}

void CandidateRows::find_inverse_norms(std::size_t begin, std::size_t end, std::span<float> inverse_norms) const {
  const AlignedVector<float> zeros(width());
  alignas(kCacheLine) float scores[kScoredTogether];
  std::uint32_t above = 0;
  for_each_group(begin, end, [&](RowRange rows) {
    scan(rows, {zeros.data(), {zeros.data(), 1}, true, scores, &above, &inverse_norms[rows.begin]});
  });
}

void CandidateRows::multiply(const float* query, std::span<const RowIndex> rows, float* products) const {
  HWY_DYNAMIC_DISPATCH(multiply_candidates)(*this, query, rows, products);
}

void CandidateRows::scan(RowRange rows, const CandidateScan& scan) const {
  HWY_DYNAMIC_DISPATCH(scan_rows)(*this, rows, scan);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
