// Implements conjugate gradient for short rows in the eigenbasis of Y^T Y (see rotated_rows.hpp).
#include <algorithm>
#include <cmath>
#include <numeric>

#include "als/rows/rotated_rows.hpp"
#include "als/rows/row_solver.hpp"
#include "als/rows/row_system.cuh"
#include "als/rows/row_windows.hpp"
#include "compute/eigenbasis.hpp"
#include "core/shadow.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kBlock = 256;

__global__ void widen_values(const std::uint16_t* from, unsigned count, float* to) {
  const unsigned at = blockIdx.x * blockDim.x + threadIdx.x;
  if (at < count) to[at] = bf16_value(from[at]);
}

/// A batch of rows to solve. `items`, `penalties` and `counts` are indexed by position in the batch.
struct RotatedBatch {
  const WorkItem* listed = nullptr;  ///< The batch's work items, with row indices that refer to the factor matrix.
  unsigned count = 0;
  unsigned stride = 0;
  float* rows = nullptr;  ///< The rows' factors in the model's basis.
  WorkItem* items = nullptr;
  float* penalties = nullptr;
  float* counts = nullptr;
};

/// Fills a batch from a factor matrix. Each thread copies four values, as in `store_batch`.
__global__ void gather_batch(const RotatedBatch batch, const float* table, const float* penalties,
                             const float* counts) {
  const unsigned at = 4 * (blockIdx.x * blockDim.x + threadIdx.x);
  const unsigned k = at / batch.stride;
  if (k >= batch.count) return;
  const RowIndex row = batch.listed[k].row;
  const unsigned column = at % batch.stride;
  *reinterpret_cast<float4*>(batch.rows + at) =
      *reinterpret_cast<const float4*>(table + std::uint64_t{row} * batch.stride + column);
  if (column > 0) return;
  batch.items[k] = {batch.listed[k].begin, k, batch.listed[k].length};
  batch.penalties[k] = penalties[row];
  batch.counts[k] = counts[row];
}

__global__ void store_batch(const RotatedBatch batch, float* master, std::uint16_t* shadow) {
  const unsigned at = 4 * (blockIdx.x * blockDim.x + threadIdx.x);
  if (at >= batch.count * batch.stride) return;
  const std::uint64_t to = std::uint64_t{batch.listed[at / batch.stride].row} * batch.stride + at % batch.stride;
  const float4 four = *reinterpret_cast<const float4*>(batch.rows + at);
  *reinterpret_cast<float4*>(master + to) = four;
  if (shadow != nullptr)
    *reinterpret_cast<uint2*>(shadow + to) = {bf16_pair(four.x, four.y), bf16_pair(four.z, four.w)};
}

}  // namespace

void CudaBackend::turn_fixed_side(const SolveStep& step) {
  const auto& gram = buffer_as<GramBuffer>(step.gram);
  TurnedSide& turned = gram.turned;
  const double base_weight = step.objective.base_weight();
  if (turned.table == step.fixed && turned.base_weight == base_weight &&
      gram.inverted_weight == step.variant.gram_weight)
    return;
  const std::size_t stride = gram.stride;
  std::vector<float> matrix(stride * stride);
  gram_downloads_.begin(stream_, matrix.data(), gram.values.data(), gram.values.bytes());
  gram_downloads_.finish();
  const auto [values, vectors] = cpu::compute_eigenbasis(matrix.data(), gram.rank, stride);
  const double weight = step.variant.weight(std::reduce(values.begin(), values.end()));
  std::vector<float> diagonals(std::size_t{2} * kMostSystemWidth);
  for (std::size_t k = 0; k < stride; ++k) {
    diagonals[k] = static_cast<float>(base_weight * values[k]);
    const float inverse = diagonals[kMostSystemWidth + k] = static_cast<float>(1.0 / (1.0 + weight * values[k]));
    for (std::size_t c = 0; c < stride; ++c) matrix[k * stride + c] = std::sqrt(inverse) * vectors[k * stride + c];
  }
  turned.base_weight = base_weight;
  turned.diagonals = DeviceArray<float>(pool_, diagonals.size(), "the eigenbasis");
  upload(diagonals, turned.diagonals.data());
  turned.basis = DeviceArray<float>(pool_, vectors.size(), "the eigenbasis");
  upload(vectors, turned.basis.data());

  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  const RowWindows windows{fixed.shape.rows, rotated_batch_rows(fixed.shape.rows, stride)};
  const std::size_t window_floats = std::max(windows.window_of(0).size() * stride, matrix.size());
  float* const scratch = batches_.at_least(pool_, window_floats, "rows in the eigenbasis");
  // Longer rows are not rotated, so they need the inverse preconditioner in the model's basis.
  if (step.variant.is_preconditioned()) {
    gram.inverse = DeviceArray<float>(pool_, matrix.size(), "the preconditioner");
    upload(matrix, scratch);
    dense_.grams(1, stride, stride, {scratch, Element::kFp32, stride}, gram.inverse.data());
  }
  gram.inverted_weight = step.variant.gram_weight;

  // The rotated rows stay in fp32, because rounding them again would make them inconsistent with the Gram matrix.
  turned.rows = DeviceArray<float>(pool_, fixed.master.size(), "rows in the eigenbasis");
  for (RowRange rows; rows.end < fixed.shape.rows;) {
    rows = windows.window_of(rows.end);
    const std::size_t first = rows.begin * stride;
    const float* from = fixed.master.data() + first;
    if (!fixed.shadow.empty()) {
      launch(stream_, "widen_values", widen_values,
             {.grid_x = blocks_for(rows.size() * stride, kBlock), .block = kBlock}, fixed.shadow.data() + first,
             rows.size() * stride, scratch);
      from = scratch;
    }
    dense_.product_transposed(rows.size(), stride, stride, {from, Element::kFp32, stride},
                              {turned.basis.data(), Element::kFp32, stride}, turned.rows.data() + first, stride);
  }
  turned.table = step.fixed;
}

void CudaBackend::solve_turned_rows(const SystemArguments& all, const TurnedSide& turned, RowIndex batch_rows,
                                    const DeviceArray<WorkItem>& rows) {
  constexpr const char* kWhat = "rows in the eigenbasis";
  const auto stride = static_cast<unsigned>(all.target_stride);
  const std::size_t floats = std::size_t{batch_rows} * stride;
  float* const scratch = batches_.at_least(pool_, (all.prior.factors != nullptr ? 3 : 2) * floats, kWhat);
  DeviceArray<WorkItem> items(pool_, batch_rows, kWhat);
  DeviceArray<float> terms(pool_, std::size_t{2} * batch_rows, kWhat);
  RotatedBatch batch{nullptr, 0, stride, scratch, items.data(), terms.data(), terms.data() + batch_rows};

  SystemArguments a = all;
  a.is_turned = true;
  a.fixed = turned.rows.data();
  a.dense_part = turned.diagonals.data();
  if (a.cg.inverse != nullptr) a.preconditioner = turned.diagonals.data() + kMostSystemWidth;
  a.penalties = batch.penalties;
  a.cg.counts = batch.counts;
  a.target = scratch + floats;
  a.target_shadow = nullptr;
  if (a.prior.factors != nullptr) a.prior.factors = scratch + 2 * floats;
  const auto view = [stride](const float* matrix) { return MatrixView{matrix, Element::kFp32, stride}; };
  const MatrixView basis = view(turned.basis.data());
  for (std::size_t first = 0; first < rows.size(); first += batch_rows) {
    batch.listed = rows.data() + first;
    batch.count = static_cast<unsigned>(std::min<std::size_t>(batch_rows, rows.size() - first));
    const LaunchShape shape{.grid_x = blocks_for(std::size_t{batch.count} * stride / 4, kBlock), .block = kBlock};
    const auto turn = [&](const float* table, float* to) {
      launch(stream_, "gather_batch", gather_batch, shape, batch, table, all.penalties, all.cg.counts);
      dense_.product_transposed(batch_rows, stride, stride, view(batch.rows), basis, to, stride);
    };
    turn(all.target, a.target);
    if (all.prior.factors != nullptr) turn(all.prior.factors, scratch + 2 * floats);
    descend_rows(stream_, a, false, batch.items, batch.count);
    dense_.product(batch_rows, stride, stride, view(a.target), basis, batch.rows, stride);
    launch(stream_, "store_batch", store_batch, shape, batch, all.target, all.target_shadow);
  }
}

}  // namespace concerto::cuda
