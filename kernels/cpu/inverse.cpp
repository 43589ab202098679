// Inverts a symmetric positive definite matrix in place with the blocked sweep operator (Goodnight 1979).
//
// Let W be the columns of block K, and P the inverse of its diagonal block. Sweeping block K replaces the diagonal
// block by -P, the rest of the block's columns by W P, and all other blocks by A - W P W^T. After all blocks have been
// swept, the matrix holds -A^-1. Only the lower triangle is needed. The part that has not been swept stays positive
// definite, so no pivot search is necessary.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "inverse.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <algorithm>

#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Computes c = left^T right. All three matrices are `size` x `size`, with a row stride of `step` floats.
void multiply_blocks(const float* left, const float* right, std::size_t size, std::size_t step, float* c) {
  std::fill(c, c + size * step, 0.0F);
  for (std::size_t i = 0; i < size; i += kTileRows) {
    outer_tile_row<kTileRows>(size, left + i, step, right, step, size / kLanes, 1.0F, c + i * step, step);
  }
}

/// Replaces a matrix by its negated inverse, sweeping one row at a time. Returns false if it is not positive definite.
bool sweep_rows(double* matrix, std::size_t size) {
  for (std::size_t p = 0; p < size; ++p) {
    double* const pivot_row = matrix + p * size;
    const double pivot = pivot_row[p];
    if (!(pivot > 0.0)) return false;
    for (std::size_t r = 0; r < size; ++r) {
      if (r == p) continue;
      double* const row = matrix + r * size;
      const double factor = row[p] / pivot;
      for (std::size_t c = 0; c < size; ++c) row[c] -= factor * pivot_row[c];
      row[p] = factor;
    }
    for (std::size_t c = 0; c < size; ++c) pivot_row[c] /= pivot;
    pivot_row[p] = -1.0 / pivot;
  }
  return true;
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

#include <atomic>
#include <vector>

#include "concerto/base/aligned.hpp"

#include "base/check.hpp"
#include "compute/dense.hpp"

namespace concerto {
namespace cpu {
namespace {

HWY_EXPORT(multiply_blocks);
HWY_EXPORT(sweep_rows);

/// The number of rows and columns of a block. Three blocks fit in the L2 cache.
constexpr std::size_t kBlock = 128;
/// The row stride of a block in floats. It is an odd number of cache lines, so that a column is spread over all cache
/// sets.
constexpr std::size_t kBlockStride = kBlock + kCacheLine / sizeof(float);
constexpr std::size_t kBlockFloats = kBlock * kBlockStride;

class BlockSweepInverter {
 public:
  BlockSweepInverter(std::span<float> matrix, std::size_t size, ThreadPool& pool)
      : a_(matrix),
        size_(size),
        blocks_((size + kBlock - 1) / kBlock),
        pool_(pool),
        inverse_(kBlockFloats),
        columns_(blocks_ > 1 ? blocks_ * kBlockFloats : 0),
        solved_(columns_.size()),
        products_(pool.size(), AlignedVector<float>(blocks_ > 1 ? kBlockFloats : 0)) {}

  bool run() {
    for (std::size_t block = 0; block < blocks_; ++block) {
      if (!invert_diagonal(block)) return false;
      read_columns(block);
      update_other_blocks(block);
      write_columns(block);
    }
    finish();
    return true;
  }

 private:
  [[nodiscard]] std::size_t rows(std::size_t block) const { return std::min(kBlock, size_ - block * kBlock); }
  /// Returns the address of element (r, c) of a block. Requires `row_block >= column_block`.
  [[nodiscard]] float* at(std::size_t row_block, std::size_t r, std::size_t column_block, std::size_t c = 0) {
    return a_.data() + (row_block * kBlock + r) * size_ + column_block * kBlock + c;
  }

  /// Inverts a diagonal block into `inverse_`, in double precision. Returns false if it is not positive definite.
  bool invert_diagonal(std::size_t block) {
    const std::size_t count = rows(block);
    AlignedVector<double> part(count * count);
    for (std::size_t r = 0; r < count; ++r) {
      for (std::size_t c = 0; c <= r; ++c) part[r * count + c] = part[c * count + r] = *at(block, r, block, c);
    }
    if (!HWY_DYNAMIC_DISPATCH(sweep_rows)(part.data(), count)) return false;
    std::ranges::fill(inverse_, 0.0F);
    for (std::size_t r = 0; r < count; ++r) {
      for (std::size_t c = 0; c < count; ++c) inverse_[r * kBlockStride + c] = static_cast<float>(-part[r * count + c]);
    }
    return true;
  }

  /// Stores W^T in `columns_` and (W P)^T in `solved_`, as zero-padded blocks. W is the columns of `block`, and P is
  /// the inverse of its diagonal block.
  void read_columns(std::size_t block) {
    pool_.parallel_for(blocks_, 1, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
      for (std::size_t other = begin; other < end; ++other) {
        if (other == block) continue;
        float* const to = columns_.data() + other * kBlockFloats;
        std::fill_n(to, kBlockFloats, 0.0F);
        for (std::size_t k = 0; k < rows(block); ++k) {
          for (std::size_t r = 0; r < rows(other); ++r) {
            to[k * kBlockStride + r] = other > block ? *at(other, r, block, k) : *at(block, k, other, r);
          }
        }
        HWY_DYNAMIC_DISPATCH(multiply_blocks)
        (inverse_.data(), to, kBlock, kBlockStride, solved_.data() + other * kBlockFloats);
      }
    });
  }

  void update_other_blocks(std::size_t block) {
    pool_.parallel_for(blocks_ * blocks_, 1, [&](std::size_t begin, std::size_t end, unsigned worker) {
      for (std::size_t pair = begin; pair < end; ++pair) {
        const std::size_t i = pair / blocks_;
        const std::size_t j = pair % blocks_;
        if (j > i || i == block || j == block) continue;
        float* const product = products_[worker].data();
        HWY_DYNAMIC_DISPATCH(multiply_blocks)
        (solved_.data() + i * kBlockFloats, columns_.data() + j * kBlockFloats, kBlock, kBlockStride, product);
        for (std::size_t r = 0; r < rows(i); ++r) {
          float* const row = at(i, r, j);
          for (std::size_t c = 0; c < rows(j); ++c) row[c] -= product[r * kBlockStride + c];
        }
      }
    });
  }

  void write_columns(std::size_t block) {
    pool_.parallel_for(blocks_, 1, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
      for (std::size_t other = begin; other < end; ++other) {
        const float* const from = solved_.data() + other * kBlockFloats;
        for (std::size_t k = 0; k < rows(block); ++k) {
          for (std::size_t r = 0; r < rows(other); ++r) {
            if (other == block) {
              *at(block, k, block, r) = -inverse_[k * kBlockStride + r];
            } else {
              (other > block ? *at(other, r, block, k) : *at(block, k, other, r)) = from[k * kBlockStride + r];
            }
          }
        }
      }
    });
  }

  /// Negates the lower triangle and mirrors it into the upper triangle.
  void finish() {
    const auto for_rows = [&](const auto& change) {
      pool_.parallel_for(size_, kBlock, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
        for (std::size_t r = begin; r < end; ++r) change(r);
      });
    };
    for_rows([&](std::size_t r) {
      for (std::size_t c = 0; c <= r; ++c) a_[r * size_ + c] = -a_[r * size_ + c];
    });
    for_rows([&](std::size_t r) {
      for (std::size_t c = r + 1; c < size_; ++c) a_[r * size_ + c] = a_[c * size_ + r];
    });
  }

  std::span<float> a_;
  std::size_t size_;
  std::size_t blocks_;
  ThreadPool& pool_;
  AlignedVector<float> inverse_;
  AlignedVector<float> columns_;
  AlignedVector<float> solved_;
  std::vector<AlignedVector<float>> products_;  // One scratch block per thread.
};

}  // namespace
}  // namespace cpu

bool invert_positive_definite(std::span<float> matrix, std::size_t size, ThreadPool& pool) {
  CONCERTO_CHECK(matrix.size() == size * size, "a square matrix");
  return size == 0 || cpu::BlockSweepInverter(matrix, size, pool).run();
}

}  // namespace concerto

#endif  // HWY_ONCE
