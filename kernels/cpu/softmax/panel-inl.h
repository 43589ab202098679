// The matrix products of the softmax kernels. Compiled once for each instruction set.
//
// A panel holds `kPanel` rows transposed, one row in each SIMD lane. Elements of the other matrix are only broadcast,
// so in fp32 a single layout of that matrix serves both products of a step. A lane's result does not depend on the
// other lanes.

#if defined(CONCERTO_KERNELS_CPU_PANEL_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_PANEL_INL_H_
#undef CONCERTO_KERNELS_CPU_PANEL_INL_H_
#else
#define CONCERTO_KERNELS_CPU_PANEL_INL_H_
#endif

#include <algorithm>
#include <cstddef>
#include <numbers>
#include <span>

#include "compute/softmax.hpp"

#include "core/bf16-inl.h"
#include "core/row_prefetcher.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

inline constexpr std::size_t kPanel = 2 * kLanes;
/// The number of rows of the other matrix that are scored at a time, so that their scores stay in the L1 cache.
inline constexpr std::size_t kStrip = 48;
inline constexpr float kLog2OfE = std::numbers::log2e_v<float>;

/// Computes the sum over k of a[i * row_step + k * depth_step] * b[k] in each lane, for each i < `kRows`. The sum is
/// added to c[i] if `kAdds` is true, and replaces it otherwise.
template <std::size_t kRows, bool kAdds, class Multiply>
HWY_INLINE void panel_tile(std::size_t depth, const float* HWY_RESTRICT a, std::size_t row_step, std::size_t depth_step,
                           const float* HWY_RESTRICT b, float* HWY_RESTRICT c) {
  const Tag d;
  Vec sums[kRows][2];
  for_each_of_tile(sums, [&](Vec& sum, std::size_t i, std::size_t v) {
    sum = kAdds ? hn::Load(d, c + i * kPanel + v * kLanes) : hn::Zero(d);
  });
#pragma GCC unroll 2
  for (std::size_t k = 0; k < depth; ++k, a += depth_step, b += kPanel) {
    const Vec lanes[2] = {in_register(hn::Load(d, b)), in_register(hn::Load(d, b + kLanes))};
    for_each_of_tile(sums, [&](Vec& sum, std::size_t i, std::size_t v) {
      sum = Multiply::add(hn::Set(d, a[i * row_step]), lanes[v], sum);
    });
  }
  for_each_of_tile(sums,
                   [&](Vec& sum, std::size_t i, std::size_t v) { hn::Store(sum, d, c + i * kPanel + v * kLanes); });
}

template <bool kAdds, class Multiply = Products>
HWY_INLINE void panel_product(std::size_t rows, std::size_t depth, const float* a, std::size_t row_step,
                              std::size_t depth_step, const float* b, float* c, RowPrefetcher& ahead) {
  std::size_t i = 0;
  for (; i + 6 <= rows; i += 6) {
    ahead.fetch(ahead.per_tile);
    panel_tile<6, kAdds, Multiply>(depth, a + i * row_step, row_step, depth_step, b, c + i * kPanel);
  }
  for (; i + 4 <= rows; i += 4)
    panel_tile<4, kAdds, Multiply>(depth, a + i * row_step, row_step, depth_step, b, c + i * kPanel);
  for (; i < rows; ++i)
    panel_tile<1, kAdds, Multiply>(depth, a + i * row_step, row_step, depth_step, b, c + i * kPanel);
}

/// Computes the dot products of a panel's rows with `count` rows that are `width` floats apart.
template <class Multiply = Products>
HWY_NOINLINE void score_rows(const float* panel, const float* rows, std::size_t count, std::size_t rank,
                             std::size_t width, float* scores, RowPrefetcher& ahead) {
  panel_product<false, Multiply>(count, rank, rows, width, 1, panel, scores, ahead);
}

HWY_INLINE void score_rows(const float* panel, const float* rows, std::size_t count, std::size_t rank,
                           std::size_t width, float* scores) {
  RowPrefetcher none;
  score_rows(panel, rows, count, rank, width, scores, none);
}

/// Adds a weighted sum of `count` rows to each lane of `panel`. `weights` has one weight for each row and lane.
template <class Multiply = Products>
HWY_NOINLINE void add_rows_to_panel(const float* weights, const float* rows, std::size_t count, std::size_t rank,
                                    std::size_t width, float* panel, RowPrefetcher& ahead) {
  panel_product<true, Multiply>(rank, count, rows, 1, width, weights, panel, ahead);
}

/// Fills a panel with at most `kPanel` rows of `table`, multiplied by `scale`. Unused lanes are set to zero.
HWY_INLINE void load_panel(const FactorTable& table, std::span<const RowIndex> rows, float scale, float* panel) {
  if (rows.size() < kPanel) std::fill_n(panel, table.rank() * kPanel, 0.0F);
  for (std::size_t lane = 0; lane < rows.size(); ++lane) {
    const std::span<const float> row = table.row(rows[lane]);
    for (std::size_t c = 0; c < row.size(); ++c) panel[c * kPanel + lane] = scale * row[c];
  }
}

/// Returns 2^x with a relative error below 4e-6. x is clamped to [-80, kLargestExponent / log(2)]. The lower bound
/// avoids denormal products.
HWY_INLINE Vec bounded_exp2(Vec x) {
  const Tag d;
  const hn::RebindToSigned<Tag> integers;
  x = hn::Min(hn::Max(x, hn::Set(d, -80.0F)), hn::Set(d, kLargestExponent * kLog2OfE));
  const auto whole = hn::NearestInt(x);
  const Vec rest = hn::Sub(x, hn::ConvertTo(d, whole));
  Vec power = hn::MulAdd(rest, hn::Set(d, 0.00966637F), hn::Set(d, 0.0559220F));
  power = hn::MulAdd(rest, power, hn::Set(d, 0.2402235F));
  power = hn::MulAdd(rest, power, hn::Set(d, 0.6931210F));  // NOLINT(modernize-use-std-numbers): a fitted coefficient
  power = hn::MulAdd(rest, power, hn::Set(d, 1.0F));
  return hn::BitCast(d, hn::Add(hn::BitCast(integers, power), hn::ShiftLeft<23>(whole)));
}

/// Writes the index of the nearest anchor for each of `rows`. `scratch` must hold (rank + `kStrip`) * `kPanel` floats.
HWY_NOINLINE inline void find_anchors(const FactorTable& table, std::span<const RowIndex> rows,
                                      const FactorTable& anchors, float* scratch, RowIndex* nearest) {
  const Tag d;
  float* const scores = scratch + table.rank() * kPanel;
  for (std::size_t first = 0; first < rows.size(); first += kPanel) {
    const std::size_t lanes = std::min(kPanel, rows.size() - first);
    load_panel(table, rows.subspan(first, lanes), 1.0F, scratch);
    Vec best[2] = {hn::Set(d, -1e30F), hn::Set(d, -1e30F)};
    Vec found[2] = {hn::Zero(d), hn::Zero(d)};
    for (RowIndex begin = 0; begin < anchors.rows(); begin += kStrip) {
      const std::size_t count = std::min<std::size_t>(kStrip, anchors.rows() - begin);
      score_rows(scratch, anchors.row(begin).data(), count, table.rank(), anchors.stride(), scores);
      for (std::size_t a = 0; a < count; ++a) {
        for (std::size_t v = 0; v < 2; ++v) {
          const Vec score = hn::Load(d, scores + a * kPanel + v * kLanes);
          const auto is_better = hn::Gt(score, best[v]);
          found[v] = hn::IfThenElse(is_better, hn::Set(d, static_cast<float>(begin + a)), found[v]);
          best[v] = hn::IfThenElse(is_better, score, best[v]);
        }
      }
    }
    for (std::size_t v = 0; v < 2; ++v) hn::Store(found[v], d, scores + v * kLanes);
    for (std::size_t lane = 0; lane < lanes; ++lane) nearest[first + lane] = static_cast<RowIndex>(scores[lane]);
  }
}

inline float dot_unaligned(const float* a, const float* b, std::size_t size) {
  const Tag d;
  Vec sums = hn::Zero(d);
  std::size_t c = 0;
  for (; c + kLanes <= size; c += kLanes) sums = hn::MulAdd(hn::LoadU(d, a + c), hn::LoadU(d, b + c), sums);
  float sum = hn::GetLane(hn::SumOfLanes(d, sums));
  for (; c < size; ++c) sum += a[c] * b[c];
  return sum;
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif
