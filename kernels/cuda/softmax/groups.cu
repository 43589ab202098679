// Groups the rows of a batch by their nearest anchors, with a counting sort.
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "softmax/anchors.hpp"
#include "softmax/batch.hpp"

namespace concerto::cuda {
namespace {

constexpr unsigned kGroupBlock = 128;

__global__ void list_batch_rows(SoftmaxBatch b) {
  const std::uint32_t k = blockIdx.x * blockDim.x + threadIdx.x;
  if (k >= b.row_count) return;
  const GiantRow row = b.rows[k];
  b.table_rows[k] = row.row;
  for (std::uint32_t s = 0; s < row.segments; ++s) b.owners[row.first_segment - b.first_segment + s] = k;
}

__global__ void count_groups(SoftmaxBatch b) {
  const std::uint32_t k = blockIdx.x * blockDim.x + threadIdx.x;
  if (k < b.row_count) b.places[k] = atomicAdd(&b.group_sizes[b.nearest[k]], 1U);
}

__global__ void fill_groups(SoftmaxBatch b) {
  const std::uint32_t k = blockIdx.x * blockDim.x + threadIdx.x;
  if (k >= b.row_count) return;
  const std::uint32_t anchor = b.nearest[k];
  std::uint32_t place = b.places[k];
  for (std::uint32_t a = 0; a < anchor; ++a) place += b.group_sizes[a];
  b.grouped[place] = k;
}

}  // namespace

void group_by_anchor(const Stream& stream, const SoftmaxBatch& batch, const NegativesBuffer& negatives,
                     const TableBuffer& target) {
  const LaunchShape shape{.grid_x = blocks_for(batch.row_count, kGroupBlock), .block = kGroupBlock};
  launch(stream, "list_batch_rows", list_batch_rows, shape, batch);
  find_nearest_anchors(stream, negatives, target, batch.table_rows, batch.row_count, batch.nearest);
  fill_zero(stream, batch.group_sizes, batch.anchor_count * sizeof(std::uint32_t));
  launch(stream, "count_groups", count_groups, shape, batch);
  launch(stream, "fill_groups", fill_groups, shape, batch);
}

}  // namespace concerto::cuda
