// See sgd_kernel.hpp.
#include "sgd/sgd_kernel.hpp"

#include <algorithm>

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "sgd/sgd_kernel.cpp"
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// One lane for each of four updates.
using Tag4 = hn::CappedTag<float, 4>;
using Vec4 = hn::Vec<Tag4>;
/// Entries ahead of the present one whose rows are prefetched. Users come from memory, and items from the L2 cache.
constexpr std::size_t kUsersAhead = 32;
constexpr std::size_t kItemsAhead = 8;
static_assert(kSgdWave == kGroup && sizeof(SgdRowState) == 4 * sizeof(float));

/// One side of a wave's updates. Each is: new = keep * own + pull * other.
struct WaveSide {
  HWY_ALIGN float states[kSgdWave * 4];  ///< of SgdRowState
  HWY_ALIGN float keep[kSgdWave];
  HWY_ALIGN float pull[kSgdWave];
};

/// SgdRowState of several rows.
struct StateLanes {
  Vec4 accumulator;
  Vec4 bias;
  Vec4 norm;
  Vec4 weight;
};

HWY_INLINE StateLanes load_lanes(const WaveSide& side, std::size_t k) {
  StateLanes lanes;
  hn::LoadInterleaved4(Tag4(), side.states + 4 * k, lanes.accumulator, lanes.bias, lanes.norm, lanes.weight);
  return lanes;
}

/// The factors that move rows, given e, x.y and the other vector's norm; advances their states by the same step.
HWY_INLINE void advance(const SgdPass& pass, const StateLanes& state, Vec4 error, Vec4 dot, Vec4 other_norm,
                        WaveSide& side, std::size_t k) {
  const Tag4 d;
  const Vec4 step = hn::Div(hn::Set(d, pass.rate), hn::Sqrt(state.accumulator));
  const Vec4 decay = hn::Mul(hn::Set(d, pass.regularization), state.weight);
  hn::Store(hn::NegMulAdd(step, decay, hn::Set(d, 1.0F)), d, side.keep + k);
  hn::Store(hn::Mul(step, error), d, side.pull + k);
  const Vec4 own_gradient = hn::MulSub(decay, state.norm, hn::Mul(error, dot));
  const Vec4 square =
      hn::MulAdd(error, hn::MulSub(error, other_norm, hn::Mul(decay, dot)), hn::Mul(decay, own_gradient));
  Vec4 bias = state.bias;
  if (pass.biases) {
    const Vec4 descent = hn::NegMulAdd(hn::Mul(hn::Set(d, pass.bias_regularization), state.weight), bias, error);
    bias = hn::MulAdd(hn::Mul(hn::Set(d, pass.bias_times), step), descent, bias);
  }
  const Vec4 norm = hn::MulAdd(step, hn::MulSub(step, square, hn::Add(own_gradient, own_gradient)), state.norm);
  hn::StoreInterleaved4(hn::MulAdd(square, hn::Set(d, pass.inverse_rank), state.accumulator), bias, norm, state.weight,
                        d, side.states + 4 * k);
}

/// What the lanes of a . b add up from.
HWY_INLINE Vec products(const float* a, const float* b, std::size_t stride) {
  const Tag d;
  Vec even = hn::Mul(hn::Load(d, a), hn::Load(d, b));
  Vec odd = hn::Zero(d);
  std::size_t c = kLanes;
  for (; c + 2 * kLanes <= stride; c += 2 * kLanes) {
    odd = hn::MulAdd(hn::Load(d, a + c), hn::Load(d, b + c), odd);
    even = hn::MulAdd(hn::Load(d, a + c + kLanes), hn::Load(d, b + c + kLanes), even);
  }
  if (c < stride) odd = hn::MulAdd(hn::Load(d, a + c), hn::Load(d, b + c), odd);
  return hn::Add(even, odd);
}

template <bool kNonnegative>
HWY_INLINE void move_rows(const WaveSide& users, const WaveSide& items, std::size_t k, float* HWY_RESTRICT user,
                          float* HWY_RESTRICT item, std::size_t stride) {
  const Tag d;
  const Vec user_keep = hn::Set(d, users.keep[k]);
  const Vec user_pull = hn::Set(d, users.pull[k]);
  const Vec item_keep = hn::Set(d, items.keep[k]);
  const Vec item_pull = hn::Set(d, items.pull[k]);
#pragma GCC unroll 8
  for (std::size_t c = 0; c < stride; c += kLanes) {
    const Vec x = in_register(hn::Load(d, user + c));
    const Vec y = in_register(hn::Load(d, item + c));
    const Vec x_moved = hn::MulAdd(user_pull, y, hn::Mul(user_keep, x));
    const Vec y_moved = hn::MulAdd(item_pull, x, hn::Mul(item_keep, y));
    hn::Store(kNonnegative ? hn::Max(x_moved, hn::Zero(d)) : x_moved, d, user + c);
    hn::Store(kNonnegative ? hn::Max(y_moved, hn::Zero(d)) : y_moved, d, item + c);
  }
}

/// kStride is the stride where the compiler knows it, else 0.
template <std::size_t kStride, bool kNonnegative>
HWY_NOINLINE void run_waves(const SgdPass pass, std::span<const std::uint8_t> waves, const SgdEntry* entry,
                            const SgdEntry* end) {
  const Tag4 d;
  const std::size_t stride = kStride != 0 ? kStride : pass.stride;
  for (const std::size_t count : waves) {
    WaveSide users;
    WaveSide items;
    HWY_ALIGN float values[kSgdWave];
    HWY_ALIGN float dots[kGroup];
    Vec sums[kGroup];
#pragma GCC unroll 8
    for (std::size_t k = 0; k < kGroup; ++k) {
      const SgdEntry& own = entry[k < count ? k : 0];  // lanes without an update repeat the first, to no effect
      hwy::CopyBytes<sizeof(SgdRowState)>(pass.user_states + own.user, users.states + 4 * k);
      hwy::CopyBytes<sizeof(SgdRowState)>(pass.item_states + own.item, items.states + 4 * k);
      values[k] = own.value;
      sums[k] = products(pass.users + own.user * stride, pass.items + own.item * stride, stride);
    }
    sum_each(sums, dots);
#pragma GCC unroll 2
    for (std::size_t k = 0; k < kSgdWave; k += hn::Lanes(d)) {
      const StateLanes user = load_lanes(users, k);
      const StateLanes item = load_lanes(items, k);
      const Vec4 score = hn::Load(d, dots + k);
      const Vec4 centered = hn::Sub(hn::Load(d, values + k), hn::Set(d, pass.mean));
      const Vec4 error = hn::Sub(hn::Sub(hn::Sub(centered, item.bias), user.bias), score);
      advance(pass, user, error, score, item.norm, users, k);
      advance(pass, item, error, score, user.norm, items, k);
    }
    for (std::size_t k = 0; k < count; ++k, ++entry) {
      if (static_cast<std::size_t>(end - entry) > kUsersAhead) {
        prefetch_row(pass.users + entry[kUsersAhead].user * stride, stride);
        hwy::Prefetch(pass.user_states + entry[kUsersAhead].user);
        prefetch_row(pass.items + entry[kItemsAhead].item * stride, stride);
      }
      float* user = pass.users + entry->user * stride;
      float* item = pass.items + entry->item * stride;
      SgdRowState& user_state = pass.user_states[entry->user];
      SgdRowState& item_state = pass.item_states[entry->item];
      move_rows<kNonnegative>(users, items, k, user, item, stride);
      hwy::CopyBytes<sizeof(SgdRowState)>(users.states + 4 * k, &user_state);
      hwy::CopyBytes<sizeof(SgdRowState)>(items.states + 4 * k, &item_state);
      if constexpr (kNonnegative) {
        user_state.norm = dot(user, user, stride);
        item_state.norm = dot(item, item, stride);
      }
    }
  }
}

void block(const SgdPass& pass, std::span<const std::uint8_t> waves, const SgdEntry* entry, const SgdEntry* end) {
  if (pass.nonnegative) return run_waves<0, true>(pass, waves, entry, end);
  if constexpr (kLanes >= 8) {
    if (pass.stride == 16) return run_waves<16, false>(pass, waves, entry, end);
    if (pass.stride == 32) return run_waves<32, false>(pass, waves, entry, end);
    if (pass.stride == 64) return run_waves<64, false>(pass, waves, entry, end);
    if (pass.stride == 128) return run_waves<128, false>(pass, waves, entry, end);
  }
  run_waves<0, false>(pass, waves, entry, end);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace concerto::cpu {

HWY_EXPORT(block);

void sgd_block(const SgdPass& pass, std::span<const std::uint8_t> waves, std::span<const SgdEntry> entries) {
  HWY_DYNAMIC_DISPATCH(block)(pass, waves, entries.data(), entries.data() + entries.size());
}

}  // namespace concerto::cpu
#endif  // HWY_ONCE
