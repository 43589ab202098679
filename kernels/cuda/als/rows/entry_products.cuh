// A pass of one warp over the interactions of a row. It multiplies a vector by the interactions' term of the row's
// system matrix, without forming a Gram matrix.
//
// A group of lanes shares an interaction, and each lane holds 16 columns of the vector and of the sums in registers.
// With 64 factors, a warp thus reads eight interactions at once, and a dot product takes two shuffles.
#pragma once

#include <bit>

#include "als/rows/row_system.cuh"
#include "core/row_plan.hpp"

namespace concerto::cuda {

/// What a pass computes: one of the `ProductForm` values, or the unweighted sum of the fixed rows, which biases need.
enum class Pass : std::uint8_t { kResidual, kProduct, kCurvature, kPlainSum };

/// The floats of shared memory in which a warp adds up the sums of its lane groups.
inline constexpr unsigned kPassFloats = 32 * 16;

/// `Width` must be a power of two from 32 to 512, and at least the stride of the fixed matrix.
template <unsigned Width, class Element>
class EntryProducts {
 public:
  __device__ EntryProducts(const SystemArguments& arguments, const WorkItem& item, float* shared)
      : a_(arguments), item_(item), shared_(shared) {}

  /// Runs one pass. `vector` must have `Width` floats in shared memory, padded with zeros. Returns the curvature for
  /// `kCurvature`, and the sum of the right sides h_k for `kPlainSum`. After any pass but `kCurvature`, `total` returns
  /// the elements of the resulting vector.
  template <Pass kPass>
  __device__ float run(const float* vector) const {
    float own[kParts][kPartColumns];
    float sums[kParts][kPartColumns] = {};
    const Element* parts[kParts];
#pragma unroll
    for (unsigned part = 0; part < kParts; ++part) {
      // A lane whose columns lie past the end of a row reads the first ones instead, and multiplies them by zero.
      parts[part] =
          static_cast<const Element*>(a_.fixed) + (first_column(part) < a_.fixed_stride ? first_column(part) : 0);
      copy_part(vector + first_column(part), own[part]);
    }
    const auto row_bytes = static_cast<unsigned>(a_.fixed_stride * sizeof(Element));
    float single = 0.0F;
    for (std::uint32_t first = 0; first < item_.length; first += 32) {
      const Entry entry = entry_at<kPass>(first + lane());
      if constexpr (kPass == Pass::kPlainSum) single += entry.right;
#pragma unroll 4
      for (unsigned turn = 0; turn < 32; turn += kGroups) {
        if (first + turn >= item_.length) break;
        const unsigned source = turn + lane() / kLanes;
        const std::uint64_t offset = std::uint64_t{__shfl_sync(0xffffffffU, entry.column, source)} * row_bytes;
        float row[kParts][kPartColumns];
#pragma unroll
        for (unsigned part = 0; part < kParts; ++part) {
          widen<Element>(*reinterpret_cast<const uint4*>(reinterpret_cast<const std::byte*>(parts[part]) + offset),
                         row[part]);
        }
        const float score = kPass == Pass::kPlainSum ? 1.0F : dot_product(row, own);
        float weight = __shfl_sync(0xffffffffU, entry.gram, source) * score;
        if constexpr (kPass == Pass::kResidual) weight = __shfl_sync(0xffffffffU, entry.right, source) - weight;
        if constexpr (kPass == Pass::kCurvature) single += weight * score;
#pragma unroll
        for (unsigned c = 0; c < 16; ++c)
          sums[c / kPartColumns][c % kPartColumns] += weight * row[c / kPartColumns][c % kPartColumns];
      }
    }
    if constexpr (kPass == Pass::kCurvature) return warp_total(single) / kLanes;
    __syncwarp();
#pragma unroll
    for (unsigned part = 0; part < kParts; ++part) {
      // NOLINTNEXTLINE(bugprone-implicit-widening-of-multiplication-result): shared memory has 32-bit addresses
      auto* to = reinterpret_cast<float4*>(shared_ + lane() / kLanes * Width + first_column(part));
#pragma unroll
      for (unsigned c = 0; c < kPartColumns; c += 4)
        to[c / 4] = {sums[part][c], sums[part][c + 1], sums[part][c + 2], sums[part][c + 3]};
    }
    __syncwarp();
    return kPass == Pass::kPlainSum ? warp_total(single) : 0.0F;
  }

  [[nodiscard]] __device__ float total(unsigned column) const {
    float sum = shared_[column];
#pragma unroll
    for (unsigned group = 1; group < kGroups; ++group) sum += shared_[group * Width + column];
    return column < a_.width ? sum : 0.0F;
  }

 private:
  static_assert(std::has_single_bit(Width) && Width >= 32 && Width <= kPassFloats);
  static constexpr unsigned kLanes = Width / 16;
  static constexpr unsigned kGroups = 32 / kLanes;
  static constexpr unsigned kPartColumns = 16 / sizeof(Element);  ///< The number of columns in one 16-byte load.
  static constexpr unsigned kParts = 16 / kPartColumns;

  struct Entry {
    RowIndex column;
    float gram;
    float right;
  };

  __device__ static unsigned lane() {
    return threadIdx.x % 32;
  }
  __device__ static unsigned first_column(unsigned part) {
    return (part * kLanes + lane() % kLanes) * kPartColumns;
  }

  __device__ static void copy_part(const float* from, float (&to)[kPartColumns]) {
#pragma unroll
    for (unsigned c = 0; c < kPartColumns; c += 4) {
      const float4 four = *reinterpret_cast<const float4*>(from + c);
      to[c] = four.x;
      to[c + 1] = four.y;
      to[c + 2] = four.z;
      to[c + 3] = four.w;
    }
  }

  /// Returns the k-th interaction. Beyond the end, returns the last interaction with weights of zero.
  template <Pass kPass>
  [[nodiscard]] __device__ Entry entry_at(std::uint32_t k) const {
    const EntryIndex entry = item_.begin + min(k, item_.length - 1);
    const RowIndex column = a_.columns[entry];
    if (k >= item_.length) return {column, 0.0F, 0.0F};
    const auto weights = a_.objective.entry_weights(a_.values != nullptr ? a_.values[entry] : 1.0F,
                                                    a_.column_biases != nullptr ? a_.column_biases[column] : 0.0F);
    return {column, kPass == Pass::kPlainSum ? 1.0F : weights.gram, weights.right};
  }

  __device__ static float dot_product(const float (&row)[kParts][kPartColumns],
                                      const float (&own)[kParts][kPartColumns]) {
    float score = 0.0F;
#pragma unroll
    for (unsigned c = 0; c < 16; ++c)
      score += row[c / kPartColumns][c % kPartColumns] * own[c / kPartColumns][c % kPartColumns];
#pragma unroll
    for (unsigned step = kLanes / 2; step > 0; step /= 2) score += __shfl_xor_sync(0xffffffffU, score, step);
    return score;
  }

  const SystemArguments& a_;
  WorkItem item_;
  float* shared_;
};

}  // namespace concerto::cuda
