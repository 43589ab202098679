// Plain functions around the kernels of kernels/cpu: see vector_kernels.hpp.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "vector_kernels.cpp"  // NOLINT: Highway compiles this file once for each set
#include <algorithm>

#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "als/batched_cholesky-inl.h"
#include "als/cholesky-inl.h"
#include "als/entry_block-inl.h"
#include "als/entry_pass.hpp"
#include "core/row_system.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

void timed_gram(const float* left, const float* right, std::size_t rows, std::size_t width, float* c,
                std::size_t c_step) {
  add_outer_products(rows, left, right, width, width, 1.0F, c, c_step);
}

bool timed_cholesky(float* system, std::size_t width, std::size_t step, float* inverses, float* x) {
  if (!factor(system, width, step, inverses)) return false;
  solve_factored(system, width, step, inverses, x);
  return true;
}

void timed_batch(float* systems, std::size_t width, std::size_t apart, float* memory) {
  SystemBatch(memory, width, 1).solve(systems, apart);
}

template <std::size_t kWidth>
void pass_of_width(const float* table, const std::uint32_t* indices, std::size_t rows, std::size_t width,
                   const float* x, float* out) {
  HWY_ALIGN float dots[kMostBlockEntries];
  for (std::size_t k = 0; k < rows; k += block_entries(width)) {
    const std::size_t most = block_entries(width);
    const EntryBlock<kWidth> block{table, width, indices + k, std::min(most, rows - k), indices + k + most};
    for (std::size_t group = 0; group < block.count; group += kGroup)
      group_dot_products<2>(block, group, x, dots + group);
    add_weighted_rows<2>(block, dots, out);
  }
}

void timed_pass(const float* table, const std::uint32_t* indices, std::size_t rows, std::size_t width, const float* x,
                float* out) {
  if constexpr (kLanes >= 8) {
    if (width == 64) return pass_of_width<64>(table, indices, rows, width, x, out);
    if (width == 128) return pass_of_width<128>(table, indices, rows, width, x, out);
  }
  pass_of_width<0>(table, indices, rows, width, x, out);
}

void timed_product(std::size_t count, const float* vectors, const float* matrix, std::size_t width, float* out) {
  multiply_rows(count, vectors, width, width, matrix, width, width, out, width);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

#include "vector_kernels.hpp"

namespace concerto::cpu {
namespace {
HWY_EXPORT(timed_gram);
HWY_EXPORT(timed_cholesky);
HWY_EXPORT(timed_pass);
HWY_EXPORT(timed_batch);
HWY_EXPORT(timed_product);
}  // namespace
}  // namespace concerto::cpu

namespace concerto::bench {
using namespace concerto::cpu;  // NOLINT: the dispatch tables above

void gram_of_panel(const float* panel, std::size_t rows, std::size_t width, float* c, std::size_t c_step) {
  HWY_DYNAMIC_DISPATCH(timed_gram)(panel, panel, rows, width, c, c_step);
}
void weighted_gram_of_panel(const float* left, const float* panel, std::size_t rows, std::size_t width, float* c,
                            std::size_t c_step) {
  HWY_DYNAMIC_DISPATCH(timed_gram)(left, panel, rows, width, c, c_step);
}
bool factor_and_solve(float* system, std::size_t width, std::size_t step, float* inverses, float* x) {
  return HWY_DYNAMIC_DISPATCH(timed_cholesky)(system, width, step, inverses, x);
}
void solve_batch(float* systems, std::size_t width, std::size_t apart, float* memory) {
  HWY_DYNAMIC_DISPATCH(timed_batch)(systems, width, apart, memory);
}
void cg_pass(const float* table, const std::uint32_t* indices, std::size_t rows, std::size_t width, const float* x,
             float* out) {
  HWY_DYNAMIC_DISPATCH(timed_pass)(table, indices, rows, width, x, out);
}
void multiply_vectors(std::size_t count, const float* vectors, const float* matrix, std::size_t width, float* out) {
  HWY_DYNAMIC_DISPATCH(timed_product)(count, vectors, matrix, width, out);
}

}  // namespace concerto::bench

#endif  // HWY_ONCE
