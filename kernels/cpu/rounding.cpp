// Creates the bf16 copy of a sweep's fixed factor matrix, and detects whether the CPU can multiply pairs of bf16
// values.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "rounding.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/bf16-inl.h"
#include "core/row_system.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

void round_rows(const FactorTable& table, std::size_t begin, std::size_t end, float* rounded) {
  const std::size_t width = table.stride();
  for (std::size_t row = begin; row < end; ++row)
    round_row(table.data() + row * width, width, rounded + row * rounded_stride(width));
}

/// Compares PairProducts with scalar arithmetic. The operands are small integers, so both must be exact.
HWY_NOINLINE bool are_pair_products_correct() {
  const Tag d;
  HWY_ALIGN float terms[5][kLanes];
  for (std::size_t k = 0; k < 5 * kLanes; ++k) terms[k / kLanes][k % kLanes] = static_cast<float>(k * 37 % 101) - 50.0F;
  const auto pairs = [&](std::size_t k)
                         HWY_ATTR { return pack_bf16_pair(hn::Load(d, terms[k]), hn::Load(d, terms[k + 1])); };
  HWY_ALIGN float sums[kLanes];
  hn::Store(PairProducts::add(pairs(0), pairs(2), hn::Load(d, terms[4])), d, sums);
  for (std::size_t k = 0; k < kLanes; ++k) {
    if (sums[k] != terms[0][k] * terms[2][k] + terms[1][k] * terms[3][k] + terms[4][k]) return false;
  }
  return true;
}

/// Returns true if `PairProducts` is available and passes its self-test. Otherwise, products are computed in fp32.
bool has_bf16_dot([[maybe_unused]] bool may_imitate) {
#if HWY_ARCH_X86 && HWY_TARGET <= HWY_AVX3
  if (!__builtin_cpu_supports("avx512bf16")) return false;
#else
  if (!may_imitate) return false;
#endif
  static const bool is_right = are_pair_products_correct();
  return is_right;
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

#include "core/cpu_backend.hpp"

namespace concerto::cpu {

HWY_EXPORT(round_rows);
HWY_EXPORT(has_bf16_dot);

bool CpuBackend::multiplies_pairs() const {
  return gather_ == Gather::kBf16 && HWY_DYNAMIC_DISPATCH(has_bf16_dot)(imitates_pairs_);
}

std::unique_ptr<Buffer> CpuBackend::prepare_fixed(const Buffer& table, const Objective& objective) {
  if (gather_ != Gather::kBf16) return Backend::prepare_fixed(table, objective);
  const FactorTable& factors = buffer_as<TableBuffer>(&table).factors;
  auto prepared = std::make_unique<GramBuffer>(objective.needs_gram() ? factors.rank() : 0);
  add_rounded_copy(factors, *prepared);
  if (objective.needs_gram()) sum_gram(factors, *prepared);
  return prepared;
}

std::unique_ptr<Buffer> CpuBackend::prepare_part(const Buffer& table, std::uint32_t rank,
                                                 std::span<const float> packed) {
  auto prepared = std::make_unique<GramBuffer>(rank, packed);
  if (gather_ == Gather::kBf16) add_rounded_copy(buffer_as<TableBuffer>(&table).factors, *prepared);
  return prepared;
}

void CpuBackend::add_rounded_copy(const FactorTable& factors, GramBuffer& prepared) {
  prepared.rounded = {factors.data(), spare_.acquire(factors.rows() * rounded_stride(factors.stride())),
                      multiplies_pairs()};
  pool_.parallel_for(factors.rows(), 1024, [&](std::size_t begin, std::size_t end, unsigned) {
    HWY_DYNAMIC_DISPATCH(round_rows)(factors, begin, end, prepared.rounded.rows->data());
  });
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
