// Kernels that pack, unpack and check scattered ranges of rows. The packed form is used to exchange rows between
// workers.
#include <algorithm>
#include <vector>

#include "core/cuda_backend.hpp"
#include "core/shadow.hpp"
#include "resident/row_runs.cuh"

namespace concerto::cuda {
namespace {

/// A view of a factor matrix for packing, in which a row has `floats` values: its factors, then its bias and rate if
/// present. `Float` is const for kernels that only read.
template <class Float>
struct PackedTable {
  Float* master = nullptr;
  Float* biases = nullptr;
  Float* rates = nullptr;
  std::uint64_t stride = 0;
  std::uint32_t rank = 0;
  std::uint32_t floats = 0;
};

template <class Table>
auto packed_table(Table& table, bool has_rates) {
  CONCERTO_CHECK(!has_rates || table.accumulators.size() == table.shape.rows, "the table has no rates");
  using Float = std::remove_pointer_t<decltype(table.master.data())>;
  return PackedTable<Float>{
      table.master.data(),       table.biases.data(),
      table.accumulators.data(), table.stride,
      table.shape.rank,          table.shape.rank + (table.shape.biases ? 1U : 0U) + (has_rates ? 1U : 0U)};
}

/// Calls visit(value, place, rounded) for this thread's values in `rows`. `place` is the value's offset in the packed
/// form of these rows, and `rounded` points to its bf16 copy, or is null.
template <class Float, class Visit>
__device__ __forceinline__ void for_each_value(RowRange rows, const PackedTable<Float>& table, std::uint16_t* shadow,
                                               const Visit& visit) {
  const unsigned lane = threadIdx.x % 32;
  const std::uint64_t first = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 32 * kRowsPerWarp;
  if (first >= rows.size()) return;
  const unsigned count = min(kRowsPerWarp, static_cast<unsigned>(rows.size() - first));
  for (std::uint32_t column = lane; column < table.rank; column += 32) {
    std::uint64_t at = (rows.begin + first) * table.stride + column;
    std::uint64_t place = first * table.floats + column;
    for (unsigned k = 0; k < count; ++k, at += table.stride, place += table.floats) {
      visit(table.master[at], place, shadow != nullptr ? shadow + at : nullptr);
    }
  }
  for (std::uint32_t column = table.rank; column < table.floats && lane < count; ++column) {
    Float* const values = column == table.rank && table.biases != nullptr ? table.biases : table.rates;
    visit(values[rows.begin + first + lane], (first + lane) * table.floats + column, nullptr);
  }
}

__global__ void pack_runs(RunList list, PackedTable<const float> table, float* to) {
  const RowRun run = list.runs[blockIdx.y];
  for_each_value(run.rows, table, nullptr,
                 [&](float value, std::uint64_t place, std::uint16_t*) { to[run.offset + place] = value; });
}

/// Copies packed rows into the matrix. If `from` is null, sets all their values to `constant` instead.
__global__ void unpack_runs(RunList list, PackedTable<float> table, std::uint16_t* shadow, const float* from,
                            float constant) {
  const RowRun run = list.runs[blockIdx.y];
  for_each_value(run.rows, table, shadow, [&](float& value, std::uint64_t place, std::uint16_t* rounded) {
    value = from != nullptr ? from[run.offset + place] : constant;
    if (rounded != nullptr) *rounded = bf16_bits(value);
  });
}

__global__ void find_not_finite(RunList list, PackedTable<const float> table, std::uint32_t* is_found) {
  constexpr std::uint32_t kExponent = 0x7F80'0000U;
  for_each_value(list.runs[blockIdx.y].rows, table, nullptr, [&](float value, std::uint64_t, std::uint16_t*) {
    if ((__float_as_uint(value) & kExponent) == kExponent) *is_found = 1;
  });
}

/// Adds the checksum of each run to digests[run.offset]. The checksum is an integer sum, so the order of the terms is
/// irrelevant.
__global__ void digest_runs(RunList list, PackedTable<const float> table, unsigned long long* digests) {
  const RowRun run = list.runs[blockIdx.y];
  unsigned long long sum = 0;
  for_each_value(run.rows, table, nullptr, [&](float value, std::uint64_t place, std::uint16_t*) {
    // Each step of this hash is invertible, so a single changed value always changes the checksum.
    unsigned long long mixed = (place + 1) * 0x9E37'79B9'7F4A'7C15ULL + __float_as_uint(value);
    mixed = (mixed ^ mixed >> 32U) * 0xD6E8'FEB8'6659'FD93ULL;
    sum += mixed ^ mixed >> 32U;
  });
  for (unsigned step = 16; step > 0; step /= 2) sum += __shfl_xor_sync(0xffffffffU, sum, step);
  if (threadIdx.x % 32 == 0 && sum != 0) atomicAdd(digests + run.offset, sum);
}

/// Calls visit(row, column, place) for this thread's values of the listed rows, which have `width` values each. `place`
/// is the value's offset in the packed form. A warp takes one row.
template <class Visit>
__device__ __forceinline__ void for_each_listed(const RowIndex* rows, std::uint64_t count, std::uint64_t width,
                                                const Visit& visit) {
  const std::uint64_t k = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 32;
  if (k >= count) return;
  const std::uint64_t row = rows[k];
  for (std::uint64_t column = threadIdx.x % 32; column < width; column += 32) visit(row, column, k * width + column);
}

__global__ void pack_list(const RowIndex* rows, std::uint64_t count, PackedTable<const float> table, float* to) {
  for_each_listed(rows, count, table.floats, [&](std::uint64_t row, std::uint64_t column, std::uint64_t place) {
    to[place] = column < table.rank ? table.master[row * table.stride + column] : table.biases[row];
  });
}

__global__ void unpack_list(const RowIndex* rows, std::uint64_t count, PackedTable<float> table, std::uint16_t* shadow,
                            const float* from) {
  for_each_listed(rows, count, table.floats, [&](std::uint64_t row, std::uint64_t column, std::uint64_t place) {
    const std::uint64_t at = row * table.stride + column;
    (column < table.rank ? table.master[at] : table.biases[row]) = from[place];
    if (column < table.rank && shadow != nullptr) shadow[at] = bf16_bits(from[place]);
  });
}

__global__ void pick_list(const RowIndex* rows, std::uint64_t count, std::uint64_t width, const float* from,
                          float* to) {
  for_each_listed(rows, count, width, [&](std::uint64_t row, std::uint64_t column, std::uint64_t place) {
    to[place] = from[row * width + column];
  });
}

__global__ void add_to_list(const RowIndex* rows, std::uint64_t count, std::uint64_t width, const float* from,
                            float* to) {
  for_each_listed(rows, count, width, [&](std::uint64_t row, std::uint64_t column, std::uint64_t place) {
    to[row * width + column] += from[place];
  });
}

template <class Kernel, class... Arguments>
void launch_over_list(const Stream& stream, const char* name, Kernel kernel, std::span<const RowIndex> rows,
                      const Arguments&... arguments) {
  if (rows.empty()) return;
  launch(stream, name, kernel, {.grid_x = blocks_for(rows.size(), kRunBlock / 32), .block = kRunBlock}, rows.data(),
         std::uint64_t{rows.size()}, arguments...);
}

std::vector<RowRun> make_indexed_runs(std::span<const RowRange> ranges) {
  std::vector<RowRun> runs;
  runs.reserve(ranges.size());
  for (const RowRange rows : ranges) runs.push_back({rows, runs.size()});
  return runs;
}

}  // namespace

void pack_factors(const Stream& stream, const TableBuffer& table, RowRange rows, float* to) {
  PackedTable<const float> factors = packed_table(table, false);
  factors.floats = factors.rank;
  const RowRun run{rows, 0};
  launch_over_runs(stream, "pack_runs", pack_runs, table.shape, {&run, 1}, factors, to);
}

void CudaBackend::pack_rows(const Buffer& buffer, std::span<const RowRun> runs, bool has_rates, float* to) {
  const auto& table = buffer_as<TableBuffer>(&buffer);
  // A worker without interactions has not allocated the rates yet. That changes no value, because they count as 1.
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast)
  if (has_rates) require_accumulators(pool_, stream_, const_cast<TableBuffer&>(table));
  launch_over_runs(stream_, "pack_runs", pack_runs, table.shape, runs, packed_table(table, has_rates), to);
}

void CudaBackend::unpack_rows(const float* from, std::span<const RowRun> runs, bool has_rates, Buffer& buffer) {
  auto& table = buffer_as<TableBuffer>(&buffer);
  if (has_rates) require_accumulators(pool_, stream_, table);
  launch_over_runs(stream_, "unpack_runs", unpack_runs, table.shape, runs, packed_table(table, has_rates),
                   table.shadow.data(), from, 0.0F);
}

void CudaBackend::pack_listed(const Buffer& buffer, std::span<const RowIndex> rows, float* to) {
  launch_over_list(stream_, "pack_list", pack_list, rows, packed_table(buffer_as<TableBuffer>(&buffer), false), to);
}

void CudaBackend::unpack_listed(const float* from, std::span<const RowIndex> rows, Buffer& buffer) {
  auto& table = buffer_as<TableBuffer>(&buffer);
  launch_over_list(stream_, "unpack_list", unpack_list, rows, packed_table(table, false), table.shadow.data(), from);
}

void CudaBackend::pick_listed(const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) {
  launch_over_list(stream_, "pick_list", pick_list, rows, std::uint64_t{width}, from, to);
}

void CudaBackend::add_to_listed(const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) {
  launch_over_list(stream_, "add_to_list", add_to_list, rows, std::uint64_t{width}, from, to);
}

void CudaBackend::fill_factors(Buffer& buffer, RowRange rows, float value) {
  auto& table = buffer_as<TableBuffer>(&buffer);
  PackedTable<float> factors = packed_table(table, false);
  factors.floats = factors.rank;
  const RowRun run{rows, 0};
  launch_over_runs(stream_, "unpack_runs", unpack_runs, table.shape, {&run, 1}, factors, table.shadow.data(), nullptr,
                   value);
}

void CudaBackend::measure_finiteness(const Buffer& buffer, std::span<const RowRange> ranges, bool& is_finite) {
  const auto& table = buffer_as<TableBuffer>(&buffer);
  auto* is_found = results_.reserve<std::uint32_t>(
      1, [&is_finite](std::span<const std::uint32_t> found) { is_finite = is_finite && found.front() == 0; });
  launch_over_runs(stream_, "find_not_finite", find_not_finite, table.shape, make_indexed_runs(ranges),
                   packed_table(table, false), is_found);
}

void CudaBackend::measure_digests(const Buffer& buffer, std::span<const RowRange> blocks, bool has_rates,
                                  std::span<std::uint64_t> digests) {
  const auto& table = buffer_as<TableBuffer>(&buffer);
  CONCERTO_CHECK(blocks.size() == digests.size(), "one digest for each block");
  auto* sums = results_.reserve<unsigned long long>(
      digests.size(), [digests](std::span<const unsigned long long> all) { std::ranges::copy(all, digests.begin()); });
  launch_over_runs(stream_, "digest_runs", digest_runs, table.shape, make_indexed_runs(blocks),
                   packed_table(table, has_rates), sums);
}

}  // namespace concerto::cuda
