// Decides whether a sweep uses the eigenbasis, and predicts the memory that it then needs (see rotated_rows.hpp).
#include <algorithm>
#include <bit>

#include "als/rows/rotated_rows.hpp"

namespace concerto::cuda {

RowIndex rotated_batch_rows(RowIndex rows, std::size_t stride) noexcept {
  constexpr std::size_t kMostBytes = std::size_t{16} << 20U;
  constexpr RowIndex kFewestRows = 1024;
  const auto most = static_cast<RowIndex>(kMostBytes / (stride * sizeof(float)));
  return std::clamp(std::bit_floor(rows / 128), kFewestRows, most);
}

std::uint64_t rotation_bytes(const SweepShape& sweep) noexcept {
  const std::size_t row_bytes = sweep.stride * sizeof(float);
  const std::size_t batch_bytes = rotated_batch_rows(sweep.short_rows.all_rows, sweep.stride) * row_bytes;
  // The three terms are the rotated fixed matrix, four batch buffers, and one batch of fixed rows converted to fp32.
  // The solver uses up to three of the four buffers, and the fourth allows for the eigenvectors and the per-row terms.
  return MemoryPool::rounded(sweep.fixed_rows * row_bytes) + MemoryPool::rounded(4 * batch_bytes) +
         MemoryPool::rounded(rotated_batch_rows(sweep.fixed_rows, sweep.stride) * row_bytes);
}

/// The rates in this cost model are per cycle of one multiprocessor. They come from data sheets, and have not been
/// measured on a GPU.
bool is_rotation_faster(const DeviceFacts& facts, const SweepShape& sweep) noexcept {
  constexpr double kCyclesPerSecond = 1.5e9;
  constexpr double kSecondLevelBytes = 24.0;
  constexpr double kMemoryBytes = 5.0;
  constexpr double kBatchSeconds = 12e-6;  // The device idles between the five launches of a batch.
  constexpr double kWaitSeconds = 100e-6;
  constexpr double kHostFlopsPerSecond = 1e10;
  // The assumed number of workers. Each saves time only on its own rows, but rotates the whole fixed matrix.
  constexpr double kWorkers = 8.0;
  const auto width = static_cast<double>(sweep.stride);
  const double row_bytes = width * sizeof(float);
  const double matrix_bytes = width * row_bytes;
  const double batch_rows = rotated_batch_rows(sweep.short_rows.all_rows, sweep.stride);
  const double multiply_adds = 0.75 * (facts.major * 10 + facts.minor > 80 ? 128 : 64);
  const double rotation = width * width / multiply_adds;
  const bool are_matrices_near = 2 * matrix_bytes <= static_cast<double>(facts.shared_bytes_per_block);
  const double matrix_rate = !are_matrices_near ? kSecondLevelBytes : facts.major < 8 ? 64.0 : 128.0;
  const bool are_batches_near = 2 * batch_rows * row_bytes <= static_cast<double>(facts.l2_bytes);
  const double batch_rate = are_batches_near ? kSecondLevelBytes : kMemoryBytes;

  const double saved = std::min(sweep.products, SweepShape().products) * matrix_bytes / matrix_rate;
  // The extra memory traffic per solved row, in rows. The row is read from or written to a batch buffer eight times. On
  // a GPU with bf16, its fixed rows also take twice the bytes, because their rotated copy is in fp32.
  const double more_rows = 8 + (facts.major < 8 ? 0 : sweep.short_rows.mean_length / 2);
  const double spent = 2 * rotation + more_rows * row_bytes / batch_rate;
  const double cycles_per_second = kCyclesPerSecond * facts.multiprocessors;
  const double gain_of_row = (saved - spent) / cycles_per_second - kBatchSeconds / batch_rows;
  const double preparation = kWaitSeconds + 9 * width * width * width / kHostFlopsPerSecond +
                             sweep.fixed_rows * (rotation + 2 * row_bytes / kMemoryBytes) / cycles_per_second;
  return sweep.short_rows.all_rows * sweep.short_rows.share * gain_of_row > kWorkers * preparation;
}

}  // namespace concerto::cuda
