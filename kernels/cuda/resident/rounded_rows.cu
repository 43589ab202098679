// Converts rows to and from the 16-bit format in which the relaxed levels send them. The format is that of
// compute/quantized_rows.cpp: an exponent, the factors as multiples of 2^(exponent - 15), and the bias.
#include <vector>

#include "core/cuda_backend.hpp"
#include "resident/row_runs.cuh"

namespace concerto::cuda {
namespace {

constexpr int kStepBits = 15;
constexpr int kNotFiniteExponent = 32767;
constexpr int kLeastExponent = -100;
constexpr const char* kRounded = "rounded rows";

/// The view of a factor matrix for the kernels in this file. In their runs, `RowRun::offset` counts rows, not floats.
struct QuantizedTableView {
  explicit QuantizedTableView(TableBuffer& table)
      : master(table.master.data()),
        shadow(table.shadow.data()),
        biases(table.biases.data()),
        stride(table.stride),
        rank(table.shape.rank),
        words_per_row(1 + rank + (table.shape.biases ? 2 : 0)) {}

  __device__ void write(RowIndex row, std::uint32_t column, float value) const {
    master[row * stride + column] = value;
    if (shadow != nullptr) shadow[row * stride + column] = bf16_bits(value);
  }

  float* master;
  std::uint16_t* shadow;
  float* biases;
  std::uint64_t stride;
  std::uint32_t rank;
  std::uint32_t words_per_row;  ///< The number of 16-bit words in an encoded row.
};

__device__ float power_of_two(int exponent) {
  return __uint_as_float(static_cast<unsigned>(exponent + 127) << 23U);
}

__device__ float quantization_step(int exponent) {
  return exponent == kNotFiniteExponent ? __uint_as_float(0x7FC0'0000U) : power_of_two(exponent - kStepBits);
}

/// Returns the smallest e >= `kLeastExponent` with |factor| < 2^e for all factors, or `kNotFiniteExponent` if one is
/// not finite. All lanes of the warp must call this.
__device__ int shared_row_exponent(const float* factors, std::uint32_t rank) {
  unsigned largest = 0;
  for (std::uint32_t c = threadIdx.x % 32; c < rank; c += 32)
    largest = max(largest, __float_as_uint(factors[c]) & 0x7FFF'FFFFU);
  for (unsigned step = 16; step > 0; step /= 2) largest = max(largest, __shfl_xor_sync(0xffffffffU, largest, step));
  const int biased = static_cast<int>(largest >> 23U);
  if (biased == 0xFF) return kNotFiniteExponent;
  return biased - 126 < kLeastExponent ? kLeastExponent : biased - 126;
}

/// Quantizes `value` to a whole number of steps, rounding ties away from zero.
__device__ std::int16_t quantize_to_steps(float value, int exponent) {
  constexpr float kMost = (1 << kStepBits) - 1;
  if (exponent == kNotFiniteExponent) return 0;
  const float steps = fminf(fmaxf(value * power_of_two(kStepBits - exponent), -kMost), kMost);
  return static_cast<std::int16_t>(static_cast<int>(steps + copysignf(0.5F, steps)));
}

__global__ void round_runs(RunList list, QuantizedTableView table, const float* before, std::uint16_t* to,
                           float* moves) {
  const RowRun run = list.runs[blockIdx.y];
  const unsigned lane = threadIdx.x % 32;
  for_each_row(run.rows, [&](RowIndex row, std::uint64_t k) {
    const float* factors = table.master + row * table.stride;
    const float* old = before + (run.offset + k) * (table.rank + (table.biases != nullptr ? 1 : 0));
    std::uint16_t* out = to + (run.offset + k) * table.words_per_row;
    const int exponent = shared_row_exponent(factors, table.rank);
    float distance = 0.0F;
    float norm = 0.0F;
    const auto measure = [&](float value, std::uint32_t column) {
      distance += (value - old[column]) * (value - old[column]);
      norm += value * value;
    };
    for (std::uint32_t c = lane; c < table.rank; c += 32) {
      const std::int16_t steps = quantize_to_steps(factors[c], exponent);
      const float value = quantization_step(exponent) * static_cast<float>(steps);
      out[1 + c] = static_cast<std::uint16_t>(steps);
      table.write(row, c, value);
      measure(value, c);
    }
    if (lane == 0) out[0] = static_cast<std::uint16_t>(exponent);
    if (lane == 0 && table.biases != nullptr) {
      const unsigned bits = __float_as_uint(table.biases[row]);
      out[1 + table.rank] = static_cast<std::uint16_t>(bits);
      out[2 + table.rank] = static_cast<std::uint16_t>(bits >> 16U);
      measure(table.biases[row], table.rank);
    }
    for (unsigned step = 16; step > 0; step /= 2) {
      distance += __shfl_xor_sync(0xffffffffU, distance, step);
      norm += __shfl_xor_sync(0xffffffffU, norm, step);
    }
    if (lane < 2) moves[2 * (run.offset + k) + lane] = lane == 0 ? distance : norm;
  });
}

__global__ void expand_runs(RunList list, QuantizedTableView table, const std::uint16_t* from) {
  const RowRun run = list.runs[blockIdx.y];
  for_each_row(run.rows, [&](RowIndex row, std::uint64_t k) {
    const std::uint16_t* in = from + (run.offset + k) * table.words_per_row;
    const float step = quantization_step(static_cast<std::int16_t>(in[0]));
    for (std::uint32_t c = threadIdx.x % 32; c < table.rank; c += 32) {
      table.write(row, c, step * static_cast<float>(static_cast<std::int16_t>(in[1 + c])));
    }
    if (threadIdx.x % 32 != 0 || table.biases == nullptr) return;
    table.biases[row] = __uint_as_float(in[1 + table.rank] | static_cast<unsigned>(in[2 + table.rank]) << 16U);
  });
}

/// Appends a run for each range, with consecutive offsets counted in rows. Returns the total number of rows.
std::size_t make_consecutive_runs(std::span<const RowRange> ranges, std::vector<RowRun>& runs) {
  std::size_t rows = 0;
  for (const RowRange range : ranges) runs.push_back({range, std::exchange(rows, rows + range.size())});
  return rows;
}

}  // namespace

void CudaBackend::round_rows(Buffer& buffer, std::span<const RowRange> ranges, const float* before,
                             std::span<std::byte> pinned, std::span<float> host_moves) {
  auto& table = buffer_as<TableBuffer>(&buffer);
  const QuantizedTableView rounded(table);
  std::vector<RowRun> runs;
  const std::size_t rows = make_consecutive_runs(ranges, runs);
  CONCERTO_CHECK(pinned.size() == 2 * rows * rounded.words_per_row && host_moves.size() == 2 * rows,
                 "room for other rows");
  std::uint16_t* const halves = rounded_.at_least(pool_, rows * rounded.words_per_row, kRounded);
  float* const moves = moves_.at_least(pool_, 2 * rows, kRounded);
  launch_over_runs(stream_, "round_runs", round_runs, table.shape, runs, rounded, before, halves, moves);
  copy_to_pinned(stream_, pinned.data(), halves, pinned.size());
  begin_download(moves, host_moves);
}

void CudaBackend::upload_rounded(std::span<const std::span<const std::byte>> host, std::span<const RowRange> ranges,
                                 Buffer& buffer) {
  auto& table = buffer_as<TableBuffer>(&buffer);
  const QuantizedTableView rounded(table);
  std::vector<RowRun> runs;
  const std::size_t size = make_consecutive_runs(ranges, runs) * rounded.words_per_row;
  std::uint16_t* const halves = arrived_.at_least(pool_, size, kRounded);
  std::size_t done = 0;
  for (const std::span<const std::byte> part : host) {
    CONCERTO_CHECK(done + part.size() / 2 <= size, "more bytes than rows");
    uploads_.copy(stream_, halves + std::exchange(done, done + part.size() / 2), part.data(), part.size());
  }
  CONCERTO_CHECK(done == size, "fewer bytes than rows");
  launch_over_runs(stream_, "expand_runs", expand_runs, table.shape, runs, rounded, halves);
}

}  // namespace concerto::cuda
