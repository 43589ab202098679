// See turned_rows.hpp.
#include <algorithm>
#include <cmath>
#include <numeric>

#include "als/rows/row_solver.hpp"
#include "als/rows/row_system.cuh"
#include "als/rows/row_windows.hpp"
#include "als/rows/turned_rows.hpp"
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

/// Copies the listed rows of a window to the table and its bf16 copy. A thread takes four of a row's `stride` values.
__global__ void store_listed_rows(const WorkItem* items, unsigned count, unsigned stride, const float* window,
                                  float* master, std::uint16_t* shadow) {
  const unsigned first = 4 * (blockIdx.x * blockDim.x + threadIdx.x);
  if (first >= count * stride) return;
  const unsigned at = items[first / stride].row * stride + first % stride;
  const float4 four = *reinterpret_cast<const float4*>(window + at);
  *reinterpret_cast<float4*>(master + at) = four;
  if (shadow != nullptr)
    *reinterpret_cast<uint2*>(shadow + at) = {bf16_pair(four.x, four.y), bf16_pair(four.z, four.w)};
}

}  // namespace

/// The rates are from data sheets, in cycles of one multiprocessor. They have not been measured on a GPU.
bool pays_to_turn(const DeviceFacts& facts, const SweepShape& sweep) noexcept {
  constexpr double kCyclesPerSecond = 1.5e9;
  constexpr double kSecondLevelBytes = 24.0;
  constexpr double kMemoryBytes = 5.0;
  constexpr double kWindowSeconds = 10e-6;  // The device idles between the four launches of a window.
  constexpr double kWaitSeconds = 100e-6;
  constexpr double kHostFlopsPerSecond = 1e10;
  constexpr double kWorkers = 8.0;  // So many may share the gain, while each of them repeats the preparation.
  const auto width = static_cast<double>(sweep.stride);
  const double matrix_bytes = width * width * sizeof(float);
  const double row_bytes = width * sizeof(float);
  const bool has_wide_multiprocessors = facts.major * 10 + facts.minor > 80;
  const double rotation = width * width / (0.75 * (has_wide_multiprocessors ? 128 : 64));
  const bool are_matrices_near = 2 * matrix_bytes <= static_cast<double>(facts.shared_bytes_per_block);
  const double matrix_rate = !are_matrices_near ? kSecondLevelBytes : facts.major < 8 ? 64.0 : 128.0;
  const double window_rate = 2 * kTurnedWindowBytes <= facts.l2_bytes ? kSecondLevelBytes : kMemoryBytes;

  // A short row no longer reads the matrices, but the rows that it gathers are twice as large as in bf16.
  const double saved = std::min(sweep.products, SweepShape().products) * matrix_bytes / matrix_rate -
                       sweep.moved.mean_length * row_bytes / 2 / window_rate;
  const double spent = 2 * rotation + 6 * row_bytes / window_rate;  // Every row crosses the windows six times.
  const double cycles_per_second = kCyclesPerSecond * facts.multiprocessors;
  const double gain = sweep.moved.all_rows * ((sweep.moved.share * saved - spent) / cycles_per_second -
                                              kWindowSeconds * row_bytes / kTurnedWindowBytes);
  const double preparation = kWaitSeconds + 9 * width * width * width / kHostFlopsPerSecond +
                             sweep.fixed_rows * (rotation + 2 * row_bytes / kMemoryBytes) / cycles_per_second;
  return gain > kWorkers * preparation;
}

void CudaBackend::turn_fixed_side(const SolveStep& step) {
  const auto& gram = buffer_as<GramBuffer>(step.gram);
  TurnedSide& turned = gram.turned;
  if (turned.table == step.fixed && gram.inverted_weight == step.variant.gram_weight) return;
  const std::size_t stride = gram.stride;
  std::vector<float> matrix(stride * stride);
  gram_downloads_.begin(stream_, matrix.data(), gram.values.data(), gram.values.bytes());
  gram_downloads_.finish();
  const auto [values, vectors] = cpu::eigenbasis_of(matrix.data(), gram.rank, stride);
  const double weight = step.variant.weight(std::reduce(values.begin(), values.end()));
  turned.eigenvalues.assign(kMostSystemWidth, 0.0F);
  turned.inverse.assign(kMostSystemWidth, 0.0F);
  for (std::size_t k = 0; k < stride; ++k) {
    turned.eigenvalues[k] = static_cast<float>(values[k]);
    turned.inverse[k] = static_cast<float>(1.0 / (1.0 + weight * values[k]));
    for (std::size_t c = 0; c < stride; ++c)
      matrix[k * stride + c] = std::sqrt(turned.inverse[k]) * vectors[k * stride + c];
  }
  turned.basis = DeviceArray<float>(pool_, vectors.size(), "the eigenbasis");
  upload(vectors, turned.basis.data());

  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  const RowWindows windows{fixed.shape.rows, turned_window_rows(stride)};
  const std::size_t window_floats = std::max(windows.of(0).size() * stride, matrix.size());
  float* const scratch = windows_.at_least(pool_, window_floats, "rows in the eigenbasis");
  if (step.variant.is_preconditioned()) {  // The longer rows need M^-1 in the model's basis.
    gram.inverse = DeviceArray<float>(pool_, matrix.size(), "the preconditioner");
    upload(matrix, scratch);
    dense_.grams(1, stride, stride, {scratch, Element::kFp32, stride}, gram.inverse.data());
  }
  gram.inverted_weight = step.variant.gram_weight;

  // The turned rows stay in fp32, because rounding them again would part them from the Gram matrix.
  turned.rows = DeviceArray<float>(pool_, fixed.master.size(), "rows in the eigenbasis");
  for (RowRange rows; rows.end < fixed.shape.rows;) {
    rows = windows.of(rows.end);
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

void CudaBackend::solve_turned_rows(const SystemArguments& all, const TurnedSide& turned, RowIndex table_rows,
                                    const DeviceRowPlan& plan) {
  std::vector<float> diagonals = turned.eigenvalues;
  for (float& value : diagonals) value *= all.base;
  diagonals.insert(diagonals.end(), turned.inverse.begin(), turned.inverse.end());
  const std::size_t stride = all.target_stride;
  const RowWindows windows{table_rows, turned_window_rows(stride)};
  const std::size_t window_floats = windows.of(0).size() * stride;
  float* const scratch = windows_.at_least(pool_, 2 * window_floats + diagonals.size(), "rows in the eigenbasis");
  float* const other = scratch + window_floats;  // It holds the priors, and then the results.
  upload(diagonals, other + window_floats);

  SystemArguments a = all;
  a.is_turned = true;
  a.fixed = turned.rows.data();
  a.dense_part = other + window_floats;
  if (a.cg.inverse != nullptr) a.preconditioner = a.dense_part + kMostSystemWidth;
  a.target = scratch;
  a.target_shadow = nullptr;
  if (a.prior.factors != nullptr) a.prior.factors = other;
  const auto view = [stride](const float* matrix) { return MatrixView{matrix, Element::kFp32, stride}; };
  const MatrixView basis = view(turned.basis.data());
  for (const LightWindow& window : plan.windows) {
    const RowIndex rows = windows.of(window.first_row).size();
    const std::size_t first = window.first_row * stride;
    const WorkItem* const items = plan.light.data() + window.first_item;
    dense_.product_transposed(rows, stride, stride, view(all.target + first), basis, scratch, stride);
    if (a.prior.factors != nullptr)
      dense_.product_transposed(rows, stride, stride, view(all.prior.factors + first), basis, other, stride);
    a.penalties = all.penalties + window.first_row;
    a.cg.counts = all.cg.counts + window.first_row;
    descend_rows(stream_, a, false, items, window.items);
    dense_.product(rows, stride, stride, view(scratch), basis, other, stride);
    launch(stream_, "store_listed_rows", store_listed_rows,
           {.grid_x = blocks_for(window.items * stride / 4, kBlock), .block = kBlock}, items, window.items, stride,
           other, all.target + first, all.target_shadow != nullptr ? all.target_shadow + first : nullptr);
  }
}

}  // namespace concerto::cuda
