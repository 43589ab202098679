// Operations on rows that are transposed into SIMD lanes: column j of all rows is the vector at j * kLanes. A lane's
// result does not depend on the other lanes. Compiled once for each instruction set.

#if defined(CONCERTO_KERNELS_CPU_LANES_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_LANES_INL_H_
#undef CONCERTO_KERNELS_CPU_LANES_INL_H_
#else
#define CONCERTO_KERNELS_CPU_LANES_INL_H_
#endif

#include <cstddef>

#include "core/bf16-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Returns the floats needed for `kLanes` transposed rows. The extra cache line maps the same column of consecutive
/// such buffers to different cache sets.
constexpr std::size_t lane_floats(std::size_t width) {
  return width * kLanes + 16;
}

HWY_INLINE void rows_to_lanes(const float* const (&rows)[kLanes], std::size_t width, float* HWY_RESTRICT lanes) {
  if constexpr (kLanes < kGroup) {
    for (std::size_t k = 0; k < width * kLanes; ++k) lanes[k] = rows[k % kLanes][k / kLanes];
  }
  for (std::size_t u = 0; u + kGroup <= kLanes; u += kGroup) {
    for (std::size_t j = 0; j < width; j += kGroup) {
      transpose_eight([&](std::size_t r) { return rows[u + r] + j; },
                      [&](std::size_t c) { return lanes + (j + c) * kLanes + u; });
    }
  }
}

/// Transposes bf16 rows into fp32 lanes. Transposing the packed 32-bit words halves the work. They are then widened in
/// place, from the last to the first.
HWY_INLINE void rounded_rows_to_lanes(const float* const (&rows)[kLanes], std::size_t width, float* lanes) {
  const Tag d;
  const std::size_t words = (width + 2 * kLanes - 1) / (2 * kLanes) * kLanes;
  rows_to_lanes(rows, words, lanes);
  for (std::size_t word = words; word-- > 0;) {
    const Vec pairs = hn::Load(d, lanes + word * kLanes);
    const std::size_t j = word / kLanes * 2 * kLanes + word % kLanes;
    hn::Store(unpack_lower_bf16(pairs), d, lanes + j * kLanes);
    if (j + kLanes < width) hn::Store(unpack_upper_bf16(pairs), d, lanes + (j + kLanes) * kLanes);
  }
}

/// Transposes `lanes` back into `kLanes` consecutive rows.
HWY_INLINE void lanes_to_rows(const float* HWY_RESTRICT lanes, std::size_t width, float* HWY_RESTRICT rows) {
  if constexpr (kLanes < kGroup) {
    for (std::size_t k = 0; k < width * kLanes; ++k) rows[k % kLanes * width + k / kLanes] = lanes[k];
  }
  for (std::size_t u = 0; u + kGroup <= kLanes; u += kGroup) {
    for (std::size_t j = 0; j < width; j += kGroup) {
      transpose_eight([&](std::size_t c) { return lanes + (j + c) * kLanes + u; },
                      [&](std::size_t r) { return rows + (u + r) * width + j; });
    }
  }
}

HWY_INLINE Vec lane_dot(const float* HWY_RESTRICT a, const float* HWY_RESTRICT b, std::size_t width) {
  const Tag d;
  Vec sums[4][1];
  for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t) HWY_ATTR { sum = hn::Zero(d); });
  for (std::size_t j = 0; j < width * kLanes; j += 4 * kLanes) {
    for_each_of_tile(sums, [&](Vec& sum, std::size_t k, std::size_t) HWY_ATTR {
      sum = hn::MulAdd(hn::Load(d, a + j + k * kLanes), hn::Load(d, b + j + k * kLanes), sum);
    });
  }
  return hn::Add(hn::Add(sums[0][0], sums[1][0]), hn::Add(sums[2][0], sums[3][0]));
}

/// Computes dots[k] = rows_k . x in each lane. The transposed rows_k are `apart` floats apart.
template <std::size_t kCount>
HWY_INLINE void lane_dots(const float* HWY_RESTRICT rows, std::size_t apart, const float* HWY_RESTRICT x,
                          std::size_t width, Vec (&dots)[kCount]) {
  const Tag d;
  Vec sums[kCount][2];
  for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t) HWY_ATTR { sum = hn::Zero(d); });
  for (std::size_t j = 0; j < width * kLanes; j += 2 * kLanes) {
    const Vec parts[2] = {in_register(hn::Load(d, x + j)), in_register(hn::Load(d, x + j + kLanes))};
    for_each_of_tile(sums, [&](Vec& sum, std::size_t k, std::size_t v) HWY_ATTR {
      sum = hn::MulAdd(hn::Load(d, rows + k * apart + j + v * kLanes), parts[v], sum);
    });
  }
#pragma GCC unroll 8
  for (std::size_t k = 0; k < kCount; ++k) dots[k] = hn::Add(sums[k][0], sums[k][1]);
}

/// Adds factors[k] * rows_k to `out`, in ascending order of k.
template <std::size_t kCount>
HWY_INLINE void add_lane_rows(const float* HWY_RESTRICT rows, std::size_t apart, const Vec (&factors)[kCount],
                              std::size_t width, float* HWY_RESTRICT out) {
  const Tag d;
  for (std::size_t j = 0; j < width * kLanes; j += 4 * kLanes) {
    Vec sums[1][4];
    for_each_of_tile(sums,
                     [&](Vec& sum, std::size_t, std::size_t v) HWY_ATTR { sum = hn::Load(d, out + j + v * kLanes); });
#pragma GCC unroll 8
    for (std::size_t k = 0; k < kCount; ++k) {
      for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t v) HWY_ATTR {
        sum = hn::MulAdd(hn::Load(d, rows + k * apart + j + v * kLanes), factors[k], sum);
      });
    }
    for_each_of_tile(sums,
                     [&](Vec& sum, std::size_t, std::size_t v) HWY_ATTR { hn::Store(sum, d, out + j + v * kLanes); });
  }
}

/// Computes y += factor * x in each lane.
HWY_INLINE void add_lanes(Vec factor, const float* HWY_RESTRICT x, float* HWY_RESTRICT y, std::size_t width) {
  const Vec factors[1] = {factor};
  add_lane_rows(x, 0, factors, width, y);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
