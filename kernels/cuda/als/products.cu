// The two products of a conjugate gradient step whose entries are spread over workers (see ProductForm).
//
// A warp sums one segment of a row, with its lanes across the columns. A second kernel adds the segments of each row in
// order, so there are no atomics.
#include "concerto/compute/system_checks.hpp"

#include "core/bf16.cuh"
#include "core/cuda_backend.hpp"
#include "core/row_terms.hpp"
#include "core/shadow.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kProductBlock = 128;
constexpr std::uint32_t kProductSegment = 1024;
constexpr const char* kProducts = "conjugate gradient products";

struct ProductArguments {
  const WorkItem* segments = nullptr;
  RowIndex first_row = 0;
  std::uint64_t segment_count = 0;
  const RowIndex* columns = nullptr;
  const float* values = nullptr;  ///< null: every value is 1
  const float* fixed = nullptr;
  const std::uint16_t* shadow = nullptr;  ///< read instead of `fixed` unless it is null
  const float* fixed_biases = nullptr;
  std::uint64_t stride = 0;
  std::uint32_t rank = 0;
  std::uint32_t floats = 0;  ///< of a segment's sums
  Objective objective;
  ProductForm form = ProductForm::kProduct;
  const float* vectors = nullptr;
  float* sums = nullptr;  ///< zeros at first

  [[nodiscard]] __device__ float factor(RowIndex column, std::uint32_t c) const {
    return shadow != nullptr ? bf16_value(shadow[column * stride + c]) : fixed[column * stride + c];
  }
};

/// Each lane writes only the sums of its own columns.
__global__ void __launch_bounds__(kProductBlock) sum_product_segments(ProductArguments a) {
  const std::uint64_t number = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 32;
  if (number >= a.segment_count) return;
  const unsigned lane = threadIdx.x % 32;
  const WorkItem segment = a.segments[number];
  const float* vector = a.vectors + std::uint64_t{segment.row - a.first_row} * a.rank;
  float* sums = a.sums + number * a.floats;
  const bool has_biases = a.floats > a.rank;
  float single = 0.0F;
  for (EntryIndex e = segment.begin; e < segment.begin + segment.length; ++e) {
    const RowIndex column = a.columns[e];
    float score = 0.0F;
    for (std::uint32_t c = lane; c < a.rank; c += 32) score += a.factor(column, c) * vector[c];
    for (unsigned step = 16; step > 0; step /= 2) score += __shfl_xor_sync(0xffffffffU, score, step);
    const Objective::EntryWeights weights = a.objective.entry_weights(
        a.values != nullptr ? a.values[e] : 1.0F, a.fixed_biases != nullptr ? a.fixed_biases[column] : 0.0F);
    const float weighted = weights.gram * score;
    if (a.form == ProductForm::kCurvature) {
      single += weighted * score;
      continue;
    }
    const float coefficient = a.form == ProductForm::kResidual ? weights.right - weighted : weighted;
    for (std::uint32_t c = lane; c < a.rank; c += 32) {
      const float factor = a.factor(column, c);
      sums[c] += coefficient * factor;
      if (has_biases) sums[a.rank + c] += factor;
    }
    single += weights.right;
  }
  if (lane == 0 && (has_biases || a.form == ProductForm::kCurvature)) sums[a.floats - 1] = single;
}

/// A thread adds one number of a row.
__global__ void add_product_segments(const float* partials, const GiantRow* rows, std::uint32_t floats,
                                     std::uint64_t size, float* sums) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at >= size) return;
  float sum = 0.0F;
  const GiantRow row = rows[at / floats];
  for (std::uint64_t s = row.first_segment; s < row.first_segment + row.segments; ++s)
    sum += partials[s * floats + at % floats];
  sums[at] = sum;
}

/// A thread computes one number of a product.
__global__ void multiply_by_matrix(const float* matrix, std::uint32_t rank, const float* vectors, std::uint64_t size,
                                   float* products) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at >= size) return;
  const float* vector = vectors + at / rank * rank;
  float sum = 0.0F;
  for (std::uint32_t k = 0; k < rank; ++k) sum += vector[k] * matrix[std::uint64_t{k} * rank + at % rank];
  products[at] = sum;
}

}  // namespace

void CudaBackend::sum_products(const ProductStep& step, std::span<float> sums) {
  check_products(step, buffer_as<RatingsBuffer>(step.ratings).rows, buffer_as<TableBuffer>(step.fixed).shape.rank,
                 sums);
  if (sums.empty()) return;
  const DeviceArray<float> vectors(pool_, stream_, step.vectors, kProducts);
  ProductStep on_device = step;
  on_device.vectors = {vectors.data(), vectors.size()};
  float* const added = systems_.at_least(pool_, sums.size(), kProducts);
  sum_products_into(on_device, {added, sums.size()});
  copy_to_host(stream_, sums.data(), added, sums.size_bytes());
}

void CudaBackend::sum_products_into(const ProductStep& step, std::span<float> sums) {
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  const DeviceRowPlan& plan = sum_plan(pool_, stream_, ratings, {&step.rows, 1}, kProductSegment);
  const DeviceArray<WorkItem>& segments = plan.segments;
  ProductArguments a;
  a.segments = segments.data();
  a.first_row = step.rows.begin;
  a.segment_count = segments.size();
  a.columns = ratings.columns.data();
  a.values = ratings.values.empty() ? nullptr : ratings.values.data();
  a.fixed = fixed.master.data();
  a.shadow = fixed.shadow.empty() ? nullptr : fixed.shadow.data();
  a.fixed_biases = step.objective.biases ? fixed.biases.data() : nullptr;
  a.stride = fixed.stride;
  a.rank = fixed.shape.rank;
  a.floats = static_cast<std::uint32_t>(product_floats(step.form, a.rank, step.objective.biases));
  a.objective = step.objective;
  a.form = step.form;
  a.vectors = step.vectors.data();
  a.sums = partials_.at_least(pool_, segments.size() * a.floats, kProducts);
  fill_zero(stream_, a.sums, segments.size() * a.floats * sizeof(float));
  launch(stream_, "sum_product_segments", sum_product_segments,
         {.grid_x = blocks_for(32 * segments.size(), kProductBlock), .block = kProductBlock}, a);
  launch(stream_, "add_product_segments", add_product_segments,
         {.grid_x = blocks_for(sums.size(), kProductBlock), .block = kProductBlock}, a.sums, plan.giants.data(),
         a.floats, sums.size(), sums.data());
}

void CudaBackend::multiply_vectors(std::span<const float> matrix, std::uint32_t rank, std::span<const float> vectors,
                                   std::span<float> products) {
  if (products.empty()) return;
  const DeviceArray<float> device_matrix(pool_, stream_, matrix, kProducts);
  const DeviceArray<float> device_vectors(pool_, stream_, vectors, kProducts);
  float* const out = systems_.at_least(pool_, products.size(), kProducts);
  launch(stream_, "multiply_by_matrix", multiply_by_matrix,
         {.grid_x = blocks_for(products.size(), kProductBlock), .block = kProductBlock}, device_matrix.data(), rank,
         device_vectors.data(), products.size(), out);
  copy_to_host(stream_, products.data(), out, products.size_bytes());
}

}  // namespace concerto::cuda
