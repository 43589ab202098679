// Initializes a factor matrix with random values. As on the host, each value depends only on the seed, the side, the
// row and the column.
#include "base/random/normal_series.hpp"
#include "base/random/philox.hpp"
#include "resident/row_runs.cuh"

namespace concerto::cuda {
namespace {

__device__ float unscaled_value(const RandomInit& first, RowIndex row, std::uint32_t column) {
  if (first.is_positive)
    return static_cast<std::uint16_t>(rng::positive_init_bits(first.seed, row, column - column % 4) >>
                                      16 * (column % 4));
  const auto words = rng::normal_pair_words(first.seed, static_cast<std::uint32_t>(first.side), row, column / 2);
  const bool is_odd = column % 2 == 1;
  return static_cast<float>(sqrt(rng::box_muller_radius_sq(is_odd ? words[2] : words[0])) *
                            rng::box_muller_cosine(is_odd ? words[3] : words[1]));
}

__global__ void draw_runs(RunList list, RandomInit first, std::uint32_t rank, std::uint64_t stride, float* master,
                          std::uint16_t* shadow) {
  const RowRun run = list.runs[blockIdx.y];
  for_each_row(run.rows, [&](RowIndex row, std::uint64_t k) {
    for (std::uint32_t column = threadIdx.x % 32; column < rank; column += 32) {
      const auto value = static_cast<float>(first.scale * unscaled_value(first, row, column));
      master[(run.offset + k) * stride + column] = value;
      if (shadow != nullptr) shadow[(run.offset + k) * stride + column] = bf16_bits(value);
    }
  });
}

}  // namespace

void CudaBackend::draw_factors(Buffer& buffer, std::span<const RowRun> runs, const RandomInit& values) {
  auto& table = buffer_as<TableBuffer>(&buffer);
  for (const RowRun& run : runs)
    CONCERTO_CHECK(run.offset + run.rows.size() <= table.shape.rows, "rows outside the table");
  launch_over_runs(stream_, "draw_runs", draw_runs, {.rows = kNoRow}, runs, values, table.shape.rank, table.stride,
                   table.master.data(), table.shadow.data());
}

}  // namespace concerto::cuda
