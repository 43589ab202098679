// Builds the block grid for SGD (sgd_grid.hpp) on the device, from the interactions ordered by user.
//
// A warp builds one block, 32 users at a time. A run is one user's interactions within a block. Each user's items are
// sorted, so a run is found by binary search, and nothing needs sorting. The first pass counts the interactions and
// runs, and the second writes them.
#include "core/search.cuh"
#include "device/launch.cuh"
#include "sgd/sgd_buffer.cuh"

namespace concerto::cuda {
namespace {

constexpr const char* kGrid = "the SGD block grid";
/// The SGD kernels index a block's interactions with 32 bits, and compute indices slightly past its end.
constexpr EntryIndex kMostBlockEntries = EntryIndex{1} << 31;

struct GridBuildArguments {
  const RowRange* user_blocks = nullptr;
  const RowRange* item_blocks = nullptr;
  /// For each item block, the number of parts into which its grid blocks are split (see `sgd_parts_used`).
  const unsigned* parts_used = nullptr;
  unsigned parts_per_block = 0;
  const EntryIndex* offsets = nullptr;
  /// The first pass writes each block's size here. In the second pass, it holds each block's start, followed by the end
  /// of the last block.
  SgdPart* blocks = nullptr;

  // The batch of user blocks that is currently on the device.
  std::uint32_t first_user_block = 0;
  EntryIndex first_entry = 0;
  const RowIndex* columns = nullptr;
  const float* values = nullptr;

  // The outputs, which are null in the first pass.
  SgdEntry* entries = nullptr;
  SgdRun* runs = nullptr;
  SgdPart* parts = nullptr;
};

/// Counts or writes one grid block per warp. Each block is split into `used` parts with about equal numbers of
/// interactions: part w begins after the user whose interactions complete the fraction w / `used` of the block. The
/// remaining parts are empty.
__global__ void cut_grid_blocks(GridBuildArguments a) {
  const unsigned lane = threadIdx.x;
  const RowRange users = a.user_blocks[a.first_user_block + blockIdx.y];
  const RowRange items = a.item_blocks[blockIdx.x];
  const std::uint64_t block = std::uint64_t{a.first_user_block + blockIdx.y} * gridDim.x + blockIdx.x;
  const unsigned used = a.parts_used[blockIdx.x];
  const bool writes = a.parts != nullptr;
  const SgdPart begin = writes ? a.blocks[block] : SgdPart{};
  const SgdPart end = writes ? a.blocks[block + 1] : SgdPart{};
  if (writes && lane < a.parts_per_block) a.parts[block * a.parts_per_block + lane] = lane == 0 ? begin : end;
  __syncwarp();
  SgdPart done{};
  for (std::uint64_t first = users.begin; first < users.end; first += 32) {
    const std::uint64_t user = first + lane;
    EntryIndex from = 0;
    EntryIndex length = 0;
    if (user < users.end) {
      const EntryIndex row_end = a.offsets[user + 1] - a.first_entry;
      from = lower_bound_column(a.columns, a.offsets[user] - a.first_entry, row_end, items.begin);
      length = lower_bound_column(a.columns, from, row_end, items.end) - from;
    }
    const unsigned with_runs = __ballot_sync(0xffffffffU, length > 0);
    if (with_runs == 0) continue;
    // The prefix sum below turns this into the offset within the block at which this user's interactions end.
    EntryIndex through = length + (lane == 0 ? done.entry : 0);
    for (unsigned step = 1; step < 32; step *= 2) {
      const EntryIndex earlier = __shfl_sync(0xffffffffU, through, (lane - step) % 32);
      if (lane >= step) through += earlier;
    }
    if (writes && length > 0) {
      const EntryIndex run = begin.run + done.run + __popc(with_runs & ((1U << lane) - 1));
      a.runs[run] = {static_cast<RowIndex>(user), static_cast<std::uint32_t>(length)};
      SgdEntry* const to = a.entries + (begin.entry + through - length);
      for (EntryIndex k = 0; k < length; ++k)
        to[k] = {a.columns[from + k], a.values != nullptr ? a.values[from + k] : 1.0F};
      const EntryIndex all = end.entry - begin.entry;
      for (EntryIndex part = (through - length) * used / all + 1; part < used && part * all <= through * used; ++part) {
        a.parts[block * a.parts_per_block + part] = {begin.entry + through, run + 1};
      }
    }
    done = {__shfl_sync(0xffffffffU, through, 31), done.run + __popc(with_runs)};
  }
  if (!writes && lane == 0) a.blocks[block] = done;
}

void run_grid_pass(MemoryPool& pool, const Stream& stream, const CompressedRows& by_user,
                   std::span<const RowRange> blocks, EntryIndex batch_entries, GridBuildArguments a) {
  const auto side = static_cast<std::uint32_t>(blocks.size());
  for (std::uint32_t end = 0; end < side; a.first_user_block = end) {
    a.first_entry = by_user.offsets[blocks[end++].begin];
    while (end < side && by_user.offsets[blocks[end].end] - a.first_entry <= batch_entries) ++end;
    const EntryIndex size = by_user.offsets[blocks[end - 1].end] - a.first_entry;
    const bool needs_values = a.parts != nullptr && !by_user.values.empty();
    const DeviceArray<RowIndex> columns(pool, stream, by_user.columns.subspan(a.first_entry, size), kGrid);
    const DeviceArray<float> values(
        pool, stream, needs_values ? by_user.values.subspan(a.first_entry, size) : std::span<const float>(), kGrid);
    a.columns = columns.data();
    a.values = values.data();
    launch(stream, "cut_grid_blocks", cut_grid_blocks, {.grid_x = side, .grid_y = end - a.first_user_block}, a);
  }
}

/// Fills in each row's interaction count, and whether the row occurs in the grid. `whole` has the counts in the full
/// dataset, or is empty if `matrix` is the full dataset.
void count_grid_rows(const CompressedRows& matrix, std::span<const EntryIndex> whole, std::vector<EntryIndex>& counts,
                     std::vector<bool>& is_in_grid) {
  CONCERTO_CHECK(whole.empty() || whole.size() == matrix.rows, "counts of other rows than the grid's");
  counts.resize(matrix.rows);
  is_in_grid.resize(matrix.rows);
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    counts[row] = whole.empty() ? matrix.count(row) : whole[row];
    if (matrix.count(row) > 0) is_in_grid[row] = true;
  }
}

}  // namespace

std::unique_ptr<GridBuffer> cut_sgd_grid(MemoryPool& pool, const Stream& stream, const CompressedRows& by_user,
                                         const CompressedRows& by_item, EntryIndex batch_entries) {
  CONCERTO_CHECK(by_user.rows == by_item.column_count && by_item.rows == by_user.column_count &&
                     by_user.entries() == by_item.entries(),
                 "the two orientations are not of one matrix");
  auto grid = std::make_unique<GridBuffer>();
  grid->side = sgd_blocks_per_side(by_user.entries(), by_user.rows, by_item.rows, cuda_sgd_limits());
  grid->parts_per_block = sgd_parts_per_block(grid->side);
  const std::vector<RowRange> users = sgd_cut(by_user, grid->side);
  const std::vector<RowRange> items = sgd_cut(by_item, grid->side);
  const DeviceArray<RowRange> user_blocks(pool, stream, users, kGrid);
  const DeviceArray<RowRange> item_blocks(pool, stream, items, kGrid);
  const DeviceArray<unsigned> used(pool, stream, sgd_parts_used(by_item, items, grid->parts_per_block), kGrid);
  const DeviceArray<EntryIndex> offsets(pool, stream, by_user.offsets, kGrid);
  std::vector<SgdPart> begins(users.size() * items.size() + 1);
  DeviceArray<SgdPart> blocks(pool, stream, begins, kGrid);
  GridBuildArguments a{user_blocks.data(),    item_blocks.data(), used.data(),
                       grid->parts_per_block, offsets.data(),     blocks.data()};
  run_grid_pass(pool, stream, by_user, users, batch_entries, a);

  copy_to_host(stream, begins.data(), blocks.data(), blocks.bytes());
  SgdPart end{};
  for (SgdPart& begin : begins) {
    const SgdPart size = std::exchange(begin, end);
    CONCERTO_CHECK(size.entry <= kMostBlockEntries, "an SGD block has more than 2^31 interactions");
    end = {end.entry + size.entry, end.run + size.run};
  }
  copy_to_device(stream, blocks.data(), begins.data(), blocks.bytes());
  grid->entries = DeviceArray<SgdEntry>(pool, by_user.entries(), kGrid);
  grid->runs = DeviceArray<SgdRun>(pool, end.run, kGrid);
  grid->parts = DeviceArray<SgdPart>(pool, (begins.size() - 1) * grid->parts_per_block + 1, kGrid);
  a.entries = grid->entries.data();
  a.runs = grid->runs.data();
  a.parts = grid->parts.data();
  copy_to_device(stream, a.parts + grid->parts.size() - 1, &end, sizeof end);
  run_grid_pass(pool, stream, by_user, users, batch_entries, a);
  return grid;
}

std::unique_ptr<Buffer> CudaBackend::load_grid(const CompressedRows& by_user, const CompressedRows& by_item,
                                               const RowCounts& counts) {
  std::unique_ptr<GridBuffer> grid = cut_sgd_grid(pool_, stream_, by_user, by_item, kSgdBatchEntries);
  count_grid_rows(by_user, counts.users, grid->user_counts, grid->has_user);
  count_grid_rows(by_item, counts.items, grid->item_counts, grid->has_item);
  return grid;
}

}  // namespace concerto::cuda
