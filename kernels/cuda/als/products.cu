// The two products of a conjugate gradient step for rows whose interactions are spread over workers (see
// `ProductForm`).
//
// A warp sums one segment of a row (entry_products.cuh). A second kernel adds the segments of each row in order, so no
// atomics are needed.
#include "als/rows/entry_products.cuh"
#include "als/rows/row_solver.hpp"
#include "als/systems.hpp"
#include "compute/system_checks.hpp"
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
  SystemArguments entries;
  const WorkItem* segments = nullptr;
  RowIndex first_row = 0;
  std::uint32_t floats = 0;  ///< The number of floats in a segment's sums.
  ProductForm form = ProductForm::kProduct;
  const float* vectors = nullptr;
  float* sums = nullptr;
};

/// Computes the sums of one segment per thread block. A thread block is a single warp.
template <unsigned Width, class Element>
__global__ void __launch_bounds__(32, 16) sum_product_segments(const ProductArguments a) {
  const WorkItem segment = a.segments[blockIdx.x];
  const unsigned rank = a.entries.width;
  auto* const vector = reinterpret_cast<float*>(dynamic_shared());
  const float* const given = a.vectors + std::uint64_t{segment.row - a.first_row} * rank;
  bool is_zero = true;
  for (unsigned c = threadIdx.x; c < Width; c += 32) {
    vector[c] = c < rank ? given[c] : 0.0F;
    is_zero = is_zero && vector[c] == 0.0F;
  }
  // An item that has finished its steps has a zero direction, so its interactions need not be read.
  const bool is_done = __ballot_sync(0xffffffffU, !is_zero) == 0 && a.form != ProductForm::kResidual;
  __syncwarp();
  const EntryProducts<Width, Element> entries(a.entries, is_done ? WorkItem() : segment, vector + Width);
  float* const sums = a.sums + std::uint64_t{blockIdx.x} * a.floats;
  if (a.form == ProductForm::kCurvature) {
    const float curvature = entries.template run<Pass::kCurvature>(vector);
    if (threadIdx.x == 0) sums[0] = curvature;
    return;
  }
  a.form == ProductForm::kResidual ? entries.template run<Pass::kResidual>(vector)
                                   : entries.template run<Pass::kProduct>(vector);
  for (unsigned c = threadIdx.x; c < rank; c += 32) sums[c] = entries.total(c);
  if (a.floats == rank) return;
  const float ratings = entries.template run<Pass::kPlainSum>(vector);
  for (unsigned c = threadIdx.x; c < rank; c += 32) sums[rank + c] = entries.total(c);
  if (threadIdx.x == 0) sums[a.floats - 1] = ratings;
}

/// Computes the sums of one segment if the factors do not fit in a warp's registers. Each lane writes only the sums of
/// its own columns.
template <class Element>
__global__ void __launch_bounds__(32) sum_wide_segments(const ProductArguments a) {
  const SystemArguments& in = a.entries;
  const WorkItem segment = a.segments[blockIdx.x];
  const float* vector = a.vectors + std::uint64_t{segment.row - a.first_row} * in.width;
  float* sums = a.sums + std::uint64_t{blockIdx.x} * a.floats;
  const bool has_biases = a.floats > in.width;
  for (std::uint32_t c = threadIdx.x; c < a.floats; c += 32) sums[c] = 0.0F;
  __syncwarp();
  float single = 0.0F;
  for (EntryIndex e = segment.begin; e < segment.begin + segment.length; ++e) {
    const Element* row = static_cast<const Element*>(in.fixed) + in.columns[e] * in.fixed_stride;
    float score = 0.0F;
    for (std::uint32_t c = threadIdx.x; c < in.width; c += 32) score += element_value(row[c]) * vector[c];
    score = warp_total(score);
    const Objective::EntryWeights weights =
        in.objective.entry_weights(in.values != nullptr ? in.values[e] : 1.0F,
                                   in.column_biases != nullptr ? in.column_biases[in.columns[e]] : 0.0F);
    const float weighted = weights.gram * score;
    if (a.form == ProductForm::kCurvature) {
      single += weighted * score;
      continue;
    }
    const float coefficient = a.form == ProductForm::kResidual ? weights.right - weighted : weighted;
    for (std::uint32_t c = threadIdx.x; c < in.width; c += 32) {
      sums[c] += coefficient * element_value(row[c]);
      if (has_biases) sums[in.width + c] += element_value(row[c]);
    }
    single += weights.right;
  }
  if (threadIdx.x == 0 && (has_biases || a.form == ProductForm::kCurvature)) sums[a.floats - 1] = single;
}

template <class Element>
auto product_kernel(std::size_t stride) -> void (*)(ProductArguments) {
  if (stride <= 32) return sum_product_segments<32, Element>;
  if (stride <= 64) return sum_product_segments<64, Element>;
  if (stride <= 128) return sum_product_segments<128, Element>;
  if (stride <= 256) return sum_product_segments<256, Element>;
  if (stride <= 512) return sum_product_segments<512, Element>;
  return sum_wide_segments<Element>;
}

/// Adds up the segments of each row in order. Each thread computes one element of `sums`.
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

/// Multiplies each vector by `matrix`. Each thread computes one element of `products`.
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

void add_segments(const Stream& stream, const DeviceRowPlan& plan, const float* partials, std::span<float> sums) {
  launch(stream, "add_product_segments", add_product_segments,
         {.grid_x = blocks_for(sums.size(), kProductBlock), .block = kProductBlock}, partials, plan.giants.data(),
         sums.size() / plan.giants.size(), sums.size(), sums.data());
}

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
  a.entries = entry_arguments(ratings, fixed, step.objective);
  a.floats = static_cast<std::uint32_t>(product_floats(step.form, fixed.shape.rank, step.objective.biases));
  a.form = step.form;
  a.vectors = step.vectors.data();
  a.sums = partials_.at_least(pool_, segments.size() * a.floats, kProducts);
  launch(stream_, "sum_product_segments",
         fixed.shadow.empty() ? product_kernel<float>(fixed.stride) : product_kernel<std::uint16_t>(fixed.stride),
         {.grid_x = static_cast<unsigned>(segments.size()), .shared_bytes = 2 * sizeof(float) * kPassFloats}, a);
  add_segments(stream_, plan, a.sums, sums);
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
