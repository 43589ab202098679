// See row_kernel.hpp.
#include "core/row_kernel.hpp"

#include <algorithm>

#include <hwy/cache_control.h>

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "core/row_kernel.cpp"
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {
namespace hn = hwy::HWY_NAMESPACE;

using Tag = hn::ScalableTag<float>;
constexpr std::size_t kLanes = hn::MaxLanes(Tag());
/// Rows ahead of the present one that are fetched into the cache.
constexpr std::size_t kPrefetchDistance = 24;

HWY_INLINE float dot(const float* a, const float* b, std::size_t stride) {
  constexpr Tag d;
  auto even = hn::Zero(d);
  auto odd = hn::Zero(d);
  std::size_t c = 0;
  for (; c + 2 * kLanes <= stride; c += 2 * kLanes) {
    even = hn::MulAdd(hn::Load(d, a + c), hn::Load(d, b + c), even);
    odd = hn::MulAdd(hn::Load(d, a + c + kLanes), hn::Load(d, b + c + kLanes), odd);
  }
  if (c < stride) even = hn::MulAdd(hn::Load(d, a + c), hn::Load(d, b + c), even);
  return hn::GetLane(hn::SumOfLanes(d, hn::Add(even, odd)));
}

float norm(const float* row, std::size_t stride) {
  return dot(row, row, stride);
}

void gather(const float* x, const float* table, std::size_t stride, std::span<const RowIndex> rows, std::size_t count,
            float* products) {
  for (std::size_t k = 0; k < count; ++k) {
    if (k + kPrefetchDistance < rows.size()) {
      const float* const next = table + rows[k + kPrefetchDistance] * stride;
      for (std::size_t c = 0; c < stride; c += kCacheLine / sizeof(float)) hwy::Prefetch(next + c);
    }
    products[k] = dot(x, table + rows[k] * stride, stride);
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace concerto::cpu {

HWY_EXPORT(norm);
HWY_EXPORT(gather);

float squared_norm(const float* row, std::size_t stride) {
  return HWY_DYNAMIC_DISPATCH(norm)(row, stride);
}

void gathered_products(const float* x, const float* table, std::size_t stride, std::span<const RowIndex> rows,
                       std::size_t count, float* products) {
  HWY_DYNAMIC_DISPATCH(gather)(x, table, stride, rows, count, products);
}

}  // namespace concerto::cpu
#endif  // HWY_ONCE
