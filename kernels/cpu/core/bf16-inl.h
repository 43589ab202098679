// Conversion of rows to and from bf16, and products of bf16 pairs. Compiled once for each instruction set.
//
// A bf16 ("rounded") row packs two SIMD vectors into one: vector 2q in the lower halves of the 32-bit words, and vector
// 2q + 1 in the upper halves. A single shift or mask then yields either vector in fp32. The packed words are stored and
// passed as floats.

#if defined(CONCERTO_KERNELS_CPU_BF16_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_BF16_INL_H_
#undef CONCERTO_KERNELS_CPU_BF16_INL_H_
#else
#define CONCERTO_KERNELS_CPU_BF16_INL_H_
#endif

#include <cstddef>
#include <cstdint>

#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

using WordTag = hn::RebindToUnsigned<Tag>;

HWY_INLINE Vec unpack_lower_bf16(Vec pairs) {
  return hn::BitCast(Tag(), hn::ShiftLeft<16>(hn::BitCast(WordTag(), pairs)));
}

HWY_INLINE Vec unpack_upper_bf16(Vec pairs) {
  return hn::BitCast(Tag(), hn::And(hn::BitCast(WordTag(), pairs), hn::Set(WordTag(), 0xFFFF0000U)));
}

/// Rounds both vectors to the nearest bf16 values, with ties to even, and packs them into one vector.
HWY_INLINE Vec pack_bf16_pair(Vec lower, Vec upper) {
  const WordTag d;
  const auto raised = [&](Vec value) HWY_ATTR {
    const auto bits = hn::BitCast(d, value);
    return hn::Add(hn::Add(bits, hn::Set(d, 0x7FFFU)), hn::And(hn::ShiftRight<16>(bits), hn::Set(d, 1U)));
  };
  return hn::BitCast(Tag(), hn::Or(hn::ShiftRight<16>(raised(lower)), hn::And(raised(upper), hn::Set(d, 0xFFFF0000U))));
}

/// Returns SIMD vector `v` of a row in fp32. For speed, the parity of `v` should be known at compile time.
template <bool kIsRounded>
HWY_INLINE Vec load_vector(const float* row, std::size_t v) {
  if constexpr (!kIsRounded) return hn::Load(Tag(), row + v * kLanes);
  const Vec pairs = hn::Load(Tag(), row + v / 2 * kLanes);
  return v % 2 == 0 ? unpack_lower_bf16(pairs) : unpack_upper_bf16(pairs);
}

HWY_INLINE void round_row(const float* HWY_RESTRICT row, std::size_t width, float* HWY_RESTRICT rounded) {
  const Tag d;
  for (std::size_t j = 0; j < width; j += 2 * kLanes) {
    const Vec upper = j + kLanes < width ? hn::Load(d, row + j + kLanes) : hn::Zero(d);
    hn::Store(pack_bf16_pair(hn::Load(d, row + j), upper), d, rounded + j / 2);
  }
}

/// Converts `width` columns of a bf16 row to fp32.
HWY_INLINE void widen_row(const float* HWY_RESTRICT rounded, std::size_t width, float* HWY_RESTRICT row) {
  const Tag d;
  for (std::size_t j = 0; j < width; j += 2 * kLanes) {
    const Vec pairs = hn::Load(d, rounded + j / 2);
    hn::Store(unpack_lower_bf16(pairs), d, row + j);
    if (j + kLanes < width) hn::Store(unpack_upper_bf16(pairs), d, row + j + kLanes);
  }
}

/// Packs rows 2k and 2k + 1 of `from` as bf16 pairs into row k of `to`, and returns the number of rows written. `to`
/// may equal `from`.
HWY_INLINE std::size_t pack_row_pairs(const float* from, std::size_t count, std::size_t width, float* to) {
  const Tag d;
  for (std::size_t k = 0; k < count; k += 2, from += 2 * width, to += width) {
    for (std::size_t j = 0; j < width; j += kLanes) {
      const Vec upper = k + 1 < count ? hn::Load(d, from + width + j) : hn::Zero(d);
      hn::Store(pack_bf16_pair(hn::Load(d, from + j), upper), d, to + j);
    }
  }
  return (count + 1) / 2;
}

/// Replaces `Products` in a tile whose operands are bf16 pairs. It adds both products of each lane to an fp32 sum. With
/// AVX-512 this is one instruction of the BF16 extension, whose presence the caller must check. Other instruction sets
/// emulate it, so that the surrounding code can be tested on any CPU.
struct PairProducts {
  static HWY_INLINE Vec add(Vec a, Vec b, Vec sum) {
#if HWY_ARCH_X86 && HWY_TARGET <= HWY_AVX3
    asm("vdpbf16ps %2, %1, %0" : "+v"(sum.raw) : "v"(a.raw), "v"(b.raw));
    return sum;
#else
    return hn::MulAdd(unpack_lower_bf16(a), unpack_lower_bf16(b), hn::MulAdd(unpack_upper_bf16(a), unpack_upper_bf16(b), sum));
#endif
  }
};

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
