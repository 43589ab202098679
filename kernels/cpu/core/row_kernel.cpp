// See row_kernel.hpp.
#include "core/row_kernel.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "core/row_kernel.cpp"
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {
namespace hn = hwy::HWY_NAMESPACE;

using Tag = hn::ScalableTag<float>;
constexpr std::size_t kLanes = hn::MaxLanes(Tag());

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

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace concerto::cpu {

HWY_EXPORT(norm);

float squared_norm(const float* row, std::size_t stride) {
  return HWY_DYNAMIC_DISPATCH(norm)(row, stride);
}

}  // namespace concerto::cpu
#endif  // HWY_ONCE
