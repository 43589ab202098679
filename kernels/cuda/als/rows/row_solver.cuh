// The kernels that solve rows, one thread block a row, for one padded width.
//
// solve_medium_rows gathers a row's entries, sums their Gram matrix in registers, and solves the system in the same
// kernel. The segments of giant rows write their sums to device memory instead, and solve_giant_rows adds them in
// order. Rows with few entries need no Gram matrix. Conjugate gradient passes over the entries (descend_light_rows),
// and Cholesky solves the system of the entries (solve_light_rows). With Y the n x width matrix of their rows,
//   x = Y^T z,   (Y Y^T + penalty I + (penalty / w) 1 1^T) z = h,
// the last term only with biases, w the bias penalty (the inverse of I - 1 1^T / (n + w) is I + 1 1^T / w).
//
// Roofline of the medium rows (f = 128, bf16, equal weights): n * 256 bytes gathered, n * 128 * 129 flops on tensor
// cores.
#pragma once

#include <algorithm>

#include "als/rows/accumulate.cuh"
#include "als/rows/cholesky.cuh"
#include "als/rows/conjugate_gradient.cuh"
#include "als/rows/register_cg.cuh"
#include "als/rows/row_solver.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {

constexpr unsigned kScalars = 64;

/// A block's shared memory first holds the ring of stages and their facts. Once all entries are summed, the matrix and
/// the vectors take the same place.
template <unsigned Width, class Element>
struct SharedLayout {
  using Shape = TileShape<Width, Element>;
  static constexpr std::size_t kMatrixBytes = (packed_floats(Width + 1) * sizeof(float) + 127) / 128 * 128;
  static constexpr std::size_t kSystemBytes = kMatrixBytes + (5 * Width + kScalars) * sizeof(float);
  static constexpr std::size_t kBytes = std::max(kSystemBytes, Shape::kRingBytes + Shape::kFacts * sizeof(StageFacts));

  __device__ static RowSystemView view() {
    auto* vectors = reinterpret_cast<float*>(dynamic_shared() + kMatrixBytes);
    return {reinterpret_cast<float*>(dynamic_shared()),
            vectors,
            vectors + Width,
            vectors + 2 * Width,
            vectors + 3 * Width,
            vectors + 4 * Width,
            vectors + 5 * Width};
  }
  __device__ static StageFacts* facts() { return reinterpret_cast<StageFacts*>(dynamic_shared() + Shape::kRingBytes); }
};

/// Solves a finished system and writes the row. The vectors first, second, third and, for Cholesky, the matrix are used
/// up.
__device__ inline void solve_and_write(const SystemArguments& a, RowIndex row, const RowSystemView& system,
                                       bool by_cholesky) {
  float* x = system.first;
  if (by_cholesky) {
    for (unsigned c = threadIdx.x; c < a.width; c += blockDim.x) {
      system.matrix[packed_floats(a.width) + c] = system.right[c];
    }
    __syncthreads();
    const bool is_definite = solve_by_cholesky(system.matrix, a.width, system.second, x);
    if (threadIdx.x == 0 && !is_definite) note_failed_row(a.failed_row, row);
  } else {
    const float* present = a.target + row * a.target_stride;
    for (unsigned c = threadIdx.x; c < a.width; c += blockDim.x) x[c] = present[c];
    __syncthreads();
    const auto apply = [&](const float* p, float* out) {
      for (unsigned c = threadIdx.x; c < a.width; c += blockDim.x)
        out[c] = packed_product(system.matrix, p, a.width, c);
      __syncthreads();
    };
    // The image may stand in the row of the right side: products do not read it.
    solve_by_cg(apply, system.right, a.width, a.cg, row, x, system.second, system.third,
                system.matrix + packed_floats(a.width), system.scalars + 1);
  }
  float sum_product = 0.0F;
  if (a.bias_divisors != nullptr) {
    for (unsigned c = threadIdx.x; c < a.width; c += blockDim.x) sum_product += system.sum[c] * x[c];
    sum_product = block_sum(sum_product, system.scalars + 1);
  }
  write_row(a, row, x, system.scalars[0], sum_product);
}

/// Writes the sums of a segment of a giant row as they are, partial_floats(width) of them.
__device__ inline void write_partial(const SystemArguments& a, const RowSystemView& system, float* out) {
  const auto packed = static_cast<unsigned>(packed_floats(a.width));
  for (unsigned i = threadIdx.x; i < packed; i += blockDim.x) out[i] = system.matrix[i];
  for (unsigned c = threadIdx.x; c < a.width; c += blockDim.x) {
    out[packed + c] = system.right[c];
    out[packed + a.width + c] = system.sum[c];
  }
  if (threadIdx.x == 0) out[packed + 2 * a.width] = system.scalars[0];
}

/// A block an item: a row, which is solved, or, where `partials` is not null, a segment, whose sums are kept there.
template <unsigned Width, class Element, Weights kWeights>
__global__ void __launch_bounds__((TileShape<Width, Element>::kThreads), (TileShape<Width, Element>::kResidentBlocks))
    solve_medium_rows(const SystemArguments a, const WorkItem* items, float* partials) {
  using Layout = SharedLayout<Width, Element>;
  if constexpr (Layout::Shape::kIsBf16) require_bf16_products();
  const WorkItem item = items[blockIdx.x];
  const RowSystemView system = Layout::view();
  {
    Accumulators<TileShape<Width, Element>> sums;
    Gatherer<Width, Element, kWeights>(a, item.begin, item.length, dynamic_shared(), Layout::facts()).run(sums);
    store_vectors<Width, Element>(sums, a, system);
    if (partials == nullptr && !a.by_cholesky) {
      return solve_in_registers(a, item.row, GramSystem<Width, Element>(a, sums, system), system.first,
                                system.scalars + 1);
    }
    store_matrix<Width, Element>(sums, a, system);
  }
  if (partials != nullptr) {
    write_partial(a, system, partials + blockIdx.x * partial_floats(a.width));
    return;
  }
  finish_system(a, item.row, system);
  solve_and_write(a, item.row, system, true);
}

/// Adds the segments of a giant row in their order, and solves it. `partials` begin with those of segment
/// `first_segment`. Nothing is gathered, so the block has the shape of the fp32 kernels, which need the least memory.
template <unsigned Width>
__global__ void __launch_bounds__((TileShape<Width, float>::kThreads))
    solve_giant_rows(const SystemArguments a, const GiantRow* giants, std::uint32_t first_segment,
                     const float* partials) {
  const GiantRow giant = giants[blockIdx.x];
  const RowSystemView system = SharedLayout<Width, float>::view();
  const auto packed = static_cast<unsigned>(packed_floats(a.width));
  const auto size = static_cast<unsigned>(partial_floats(a.width));
  const float* first = partials + std::uint64_t{giant.first_segment - first_segment} * size;
  for (unsigned i = threadIdx.x; i < size; i += blockDim.x) {
    float sum = 0.0F;
    for (unsigned s = 0; s < giant.segments; ++s) sum += first[std::uint64_t{s} * size + i];
    if (i < packed) {
      system.matrix[i] = sum;
    } else if (i < packed + a.width) {
      system.right[i - packed] = sum;
    } else if (i < packed + 2 * a.width) {
      system.sum[i - packed - a.width] = sum;
    } else {
      system.scalars[0] = sum;
    }
  }
  __syncthreads();
  finish_system(a, giant.row, system);
  solve_and_write(a, giant.row, system, a.by_cholesky);
}

constexpr std::size_t kDescentBytes = (kMostSystemWidth + kPassFloats) * sizeof(float);

/// One warp takes the steps of conjugate gradient for a row.
template <unsigned Width, class Element>
__global__ void __launch_bounds__(32, Width > 128 ? 12 : 16)
    descend_light_rows(const SystemArguments a, const WorkItem* items) {
  using System = EntrySystem<Width, Element>;
  const WorkItem item = items[blockIdx.x];
  auto* const shared = reinterpret_cast<float*>(dynamic_shared());
  for (unsigned c = Width + threadIdx.x; c < System::kPadded; c += 32) shared[c] = 0.0F;
  solve_in_registers(a, item.row, System(a, item, shared + System::kPadded), shared, nullptr);
}

/// The entries of a light row in shared memory.
struct LightRow {
  unsigned count;
  unsigned pitch;   ///< floats from row to row
  float* rows;      ///< the entries' factor vectors, fp32
  float* right;     ///< h
  float* products;  ///< z
  float* system;    ///< packed, count + 1 rows
};

/// z of the system of the entries, then x = Y^T z.
__device__ inline void solve_light_row_exactly(const SystemArguments& a, RowIndex row, const LightRow& light,
                                               float* inverses, float* x) {
  const float penalty = a.penalties[row];
  const float ones = a.bias_penalties != nullptr ? penalty / a.bias_penalties[row] : 0.0F;
  const unsigned lane = threadIdx.x % 32;
  const unsigned warps = blockDim.x / 32;
  for (unsigned k = threadIdx.x / 32; k < light.count; k += warps) {
    for (unsigned l = 0; l <= k; ++l) {
      float product = 0.0F;
      for (unsigned c = lane; c < a.width; c += 32) {
        product += light.rows[k * light.pitch + c] * light.rows[l * light.pitch + c];
      }
      for (unsigned step = 16; step > 0; step /= 2) product += __shfl_xor_sync(0xffffffffU, product, step);
      if (lane == 0) light.system[packed_floats(k) + l] = product + ones + (k == l ? penalty : 0.0F);
    }
  }
  for (unsigned k = threadIdx.x; k < light.count; k += blockDim.x) {
    light.system[packed_floats(light.count) + k] = light.right[k];
  }
  __syncthreads();
  const bool is_definite = solve_by_cholesky(light.system, light.count, inverses, light.products);
  if (threadIdx.x == 0 && !is_definite) note_failed_row(a.failed_row, row);
  for (unsigned c = threadIdx.x; c < a.width; c += blockDim.x) {
    float value = 0.0F;
    for (unsigned k = 0; k < light.count; ++k) value += light.products[k] * light.rows[k * light.pitch + c];
    x[c] = value;
  }
  __syncthreads();
}

constexpr unsigned kLightThreads = 64;
/// Vectors of a light row: s and x; then scalars.
constexpr unsigned kLightVectors = 2;

/// How much shared memory light rows of up to `most` entries take.
constexpr std::size_t light_bytes(std::size_t width, std::size_t most) {
  return (kLightVectors * width + kScalars + most * (width + 1) + 3 * most + packed_floats(most + 1)) * sizeof(float);
}

template <class Element>
__global__ void __launch_bounds__(kLightThreads)
    solve_light_rows(const SystemArguments a, const WorkItem* items, unsigned most) {
  const WorkItem item = items[blockIdx.x];
  auto* vectors = reinterpret_cast<float*>(dynamic_shared());
  float* sum = vectors;
  float* x = vectors + a.width;
  float* scalars = vectors + kLightVectors * a.width;
  LightRow light{};
  light.count = item.length;
  light.pitch = a.width + 1;
  light.rows = scalars + kScalars;
  light.right = light.rows + std::size_t{most} * light.pitch;
  light.products = light.right + most;
  float* inverses = light.products + most;
  light.system = inverses + most;

  const unsigned lane = threadIdx.x % 32;
  for (unsigned k = threadIdx.x / 32; k < light.count; k += kLightThreads / 32) {
    const RowIndex column = a.columns[item.begin + k];
    const auto* from = static_cast<const Element*>(a.fixed) + column * a.fixed_stride;
    for (unsigned c = lane; c < a.width; c += 32) light.rows[k * light.pitch + c] = element_value(from[c]);
    if (lane == 0) {
      const float value = a.values != nullptr ? a.values[item.begin + k] : 1.0F;
      const float bias = a.column_biases != nullptr ? a.column_biases[column] : 0.0F;
      light.right[k] = a.objective.entry_weights(value, bias).right;
    }
  }
  __syncthreads();
  float residual_sum = 0.0F;
  for (unsigned k = 0; k < light.count; ++k) residual_sum += light.right[k];
  for (unsigned c = threadIdx.x; c < a.width; c += kLightThreads) {
    float plain = 0.0F;
    for (unsigned k = 0; k < light.count; ++k) plain += light.rows[k * light.pitch + c];
    sum[c] = plain;
  }
  solve_light_row_exactly(a, item.row, light, inverses, x);
  float sum_product = 0.0F;
  if (a.bias_divisors != nullptr) {
    for (unsigned c = threadIdx.x; c < a.width; c += kLightThreads) sum_product += sum[c] * x[c];
    sum_product = block_sum(sum_product, scalars);
  }
  write_row(a, item.row, x, residual_sum, sum_product);
}

/// The kernels for one width, element and kind of weights, and the shape of their blocks.
struct RowKernels {
  void (*medium)(SystemArguments, const WorkItem*, float*) = nullptr;  ///< solve_medium_rows
  void (*giant)(SystemArguments, const GiantRow*, std::uint32_t, const float*) = nullptr;
  void (*light)(SystemArguments, const WorkItem*) = nullptr;  ///< descend_light_rows
  unsigned width = 0;
  unsigned threads = 0;
  std::size_t shared_bytes = 0;
};

template <unsigned Width, class Element, Weights kWeights>
RowKernels row_kernels() {
  return {solve_medium_rows<Width, Element, kWeights>, solve_giant_rows<Width>,
          descend_light_rows<Width, Element>,          Width,
          TileShape<Width, Element>::kThreads,         SharedLayout<Width, Element>::kBytes};
}

/// The same with the element and the weights chosen at run time. Defined for each width in row_solver_*.cu.
template <unsigned Width>
RowKernels row_kernels_of_width(bool is_bf16, bool equal_weights) {
  if (is_bf16) {
    return equal_weights ? row_kernels<Width, std::uint16_t, Weights::kEqual>()
                         : row_kernels<Width, std::uint16_t, Weights::kSigned>();
  }
  return equal_weights ? row_kernels<Width, float, Weights::kEqual>() : row_kernels<Width, float, Weights::kSigned>();
}

extern template RowKernels row_kernels_of_width<32>(bool, bool);
extern template RowKernels row_kernels_of_width<64>(bool, bool);
extern template RowKernels row_kernels_of_width<96>(bool, bool);
extern template RowKernels row_kernels_of_width<128>(bool, bool);
extern template RowKernels row_kernels_of_width<192>(bool, bool);
extern template RowKernels row_kernels_of_width<256>(bool, bool);

}  // namespace concerto::cuda
