// Measures: the loss of observed entries, penalties, and errors of predictions, from the fp32 masters of both sides.
//
// A warp scores a piece of entries row by row (score_row.cuh). A piece is some entries of an orientation
// (chunk_sums.hpp), or a part of a block of SGD's grid, whose rows are its runs. There are no atomics: every sum is in
// a fixed order.
#include <algorithm>
#include <array>
#include <span>
#include <vector>

#include "base/tree_sum.hpp"
#include "chunk_sums.hpp"
#include "core/cuda_backend.hpp"
#include "core/row_terms.hpp"
#include "core/score_row.cuh"
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "sgd/sgd_buffer.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kBlock = 128;
constexpr unsigned kWarps = kBlock / 32;
constexpr std::uint64_t kPieceEntries = 2048;
constexpr std::uint64_t kPieceRows = 32;

/// Entries of an orientation, or of a batch of it.
struct OrientationEntries {
  static constexpr bool kHasLongRows = true;
  const RowIndex* columns = nullptr;  ///< of entry k: at k - first
  const float* values = nullptr;      ///< null: every value is 1
  EntryIndex first = 0;
  __device__ ScoredEntry at(EntryIndex k) const {
    return {columns[k - first], values != nullptr ? values[k - first] : 1.0F};
  }
};

/// Pieces of an orientation.
struct ScoreArguments {
  ScoreTables tables;
  OrientationEntries entries;
  const ChunkPart* parts = nullptr;
  std::uint64_t part_count = 0;
  std::uint64_t piece_length = 0;
  std::uint64_t first_piece = 0;
  std::uint64_t end_piece = 0;
  const EntryIndex* offsets = nullptr;  ///< of row r: at r - first_row
  RowIndex first_row = 0;
  double* sums = nullptr;  ///< Measure::kSums a piece, of all pieces
};

struct GridEntries {
  static constexpr bool kHasLongRows = false;
  const uint2* pairs = nullptr;  ///< SgdEntry: item, bits of the value
  __device__ ScoredEntry at(EntryIndex k) const {
    const uint2 pair = pairs[k];
    return {pair.x, __uint_as_float(pair.y)};
  }
};

/// Parts of a grid: each is a piece.
struct GridScoreArguments {
  ScoreTables tables;
  GridEntries entries;
  const uint2* runs = nullptr;     ///< SgdRun: user, number of entries
  const SgdPart* parts = nullptr;  ///< and the end
  std::uint64_t first_piece = 0;
  std::uint64_t end_piece = 0;
  double* sums = nullptr;
};

/// The part that a piece belongs to: the last one whose first piece is not behind it.
__device__ inline ChunkPart part_of(const ChunkPart* parts, std::uint64_t count, std::uint64_t piece) {
  std::uint64_t low = 0;
  std::uint64_t high = count;
  while (high - low > 1) {
    const std::uint64_t middle = low + (high - low) / 2;
    if (parts[middle].first_piece <= piece) {
      low = middle;
    } else {
      high = middle;
    }
  }
  return parts[low];
}

/// The row of entry k among rows [low, high), in which it lies.
__device__ inline RowIndex row_of(const ScoreArguments& a, RowIndex low, RowIndex high, EntryIndex k) {
  while (high - low > 1) {
    const RowIndex middle = low + (high - low) / 2;
    if (a.offsets[middle - a.first_row] <= k) {
      low = middle;
    } else {
      high = middle;
    }
  }
  return low;
}

/// Calls visit(user, begin, end) for the rows' shares of a piece, in order.
template <class Visit>
__device__ __forceinline__ void for_each_row(const ScoreArguments& a, std::uint64_t piece, const Visit& visit) {
  const ChunkPart part = part_of(a.parts, a.part_count, piece);
  EntryIndex k = part.begin + (piece - part.first_piece) * a.piece_length;
  const EntryIndex end = part.end - k < a.piece_length ? part.end : k + a.piece_length;
  RowIndex row = row_of(a, part.rows.begin, part.rows.end, k);
  while (k < end) {
    EntryIndex row_end = a.offsets[row + 1 - a.first_row];
    if (row_end == k) {  // rows without entries: past all of them
      row = row_of(a, row + 1, part.rows.end, k);
      row_end = a.offsets[row + 1 - a.first_row];
    }
    if (row_end > end) row_end = end;
    visit(row, k, row_end);
    k = row_end;
    ++row;
  }
}

template <class Visit>
__device__ __forceinline__ void for_each_row(const GridScoreArguments& a, std::uint64_t piece, const Visit& visit) {
  const SgdPart begin = a.parts[piece];
  const SgdPart end = a.parts[piece + 1];
  EntryIndex k = begin.entry;
  for (std::uint64_t r = begin.run; r < end.run; ++r) {
    const uint2 run = a.runs[r];
    visit(run.x, k, k + run.y);
    k += run.y;
  }
}

/// A warp a piece.
template <unsigned kParts, bool kWide, class Source, class Measure>
__device__ __forceinline__ void score_piece(const Source& a, const Measure& measure) {
  const std::uint64_t piece = a.first_piece + std::uint64_t{blockIdx.x} * kWarps + threadIdx.x / 32;
  if (piece >= a.end_piece) return;
  double sums[Measure::kSums] = {};
  for_each_row(a, piece, [&](RowIndex user, EntryIndex begin, EntryIndex end) {
    measure_row<kParts, kWide>(a.tables, a.entries, measure, user, begin, end, sums);
  });
#pragma unroll
  for (unsigned s = 0; s < Measure::kSums; ++s) {
    const double sum = warp_sum(sums[s]);
    if (threadIdx.x % 32 == 0) a.sums[Measure::kSums * piece + s] = sum;
  }
}

/// Without a number of blocks (0), ptxas saves registers for sm_75 until it spills.
template <unsigned kParts, class Source, class Measure>
__global__ void __launch_bounds__(kBlock, kIsSm75 ? 4 : 0) score_pieces(Source a, Measure measure) {
  score_piece<kParts, false>(a, measure);
}

/// For ranks above 256. Two blocks at least: without that number ptxas saves registers until it spills.
template <class Source, class Measure>
__global__ void __launch_bounds__(kBlock, 2) score_wide_pieces(Source a, Measure measure) {
  score_piece<4, true>(a, measure);
}

struct PenaltyArguments {
  const ChunkPart* parts = nullptr;
  std::uint64_t part_count = 0;
  std::uint64_t pieces = 0;
  const float* table = nullptr;
  const float* biases = nullptr;  ///< null without biases
  std::uint64_t stride = 0;
  const float* penalties = nullptr;
  const float* bias_penalties = nullptr;
  double* sums = nullptr;  ///< one a piece
};

/// A warp a piece of rows, whose floats are read one after another, whatever the rank.
__global__ void __launch_bounds__(kBlock) penalty_pieces(PenaltyArguments a) {
  const std::uint64_t piece = std::uint64_t{blockIdx.x} * kWarps + threadIdx.x / 32;
  if (piece >= a.pieces) return;
  const unsigned lane = threadIdx.x % 32;
  const ChunkPart part = part_of(a.parts, a.part_count, piece);
  const std::uint64_t first = part.begin + (piece - part.first_piece) * kPieceRows;
  const auto rows = static_cast<unsigned>(part.end - first < kPieceRows ? part.end - first : kPieceRows);
  const auto row_fours = static_cast<unsigned>(a.stride / 4);
  const auto* fours = reinterpret_cast<const float4*>(a.table + first * a.stride);
  double sum = 0.0;
#pragma unroll 4
  for (unsigned at = lane; at < rows * row_fours; at += 32) {
    const float4 x = fours[at];
    const float squares = x.x * x.x + x.y * x.y + (x.z * x.z + x.w * x.w);
    sum += static_cast<double>(a.penalties[first + at / row_fours]) * static_cast<double>(squares);
  }
  if (a.biases != nullptr && lane < rows) {
    const double bias = a.biases[first + lane];
    sum += static_cast<double>(a.bias_penalties[first + lane]) * bias * bias;
  }
  sum = warp_sum(sum);
  if (lane == 0) a.sums[piece] = sum;
}

/// A warp a part: each lane adds every 32nd piece, in order. blockIdx.y: which of the sums of a piece.
__global__ void __launch_bounds__(kBlock) sum_parts(const ChunkPart* parts, std::uint64_t part_count,
                                                    std::uint64_t pieces, const double* piece_sums, double* part_sums) {
  const std::uint64_t part = std::uint64_t{blockIdx.x} * kWarps + threadIdx.x / 32;
  if (part >= part_count) return;
  const std::uint64_t end = part + 1 < part_count ? parts[part + 1].first_piece : pieces;
  double sum = 0.0;
  for (std::uint64_t piece = parts[part].first_piece + threadIdx.x % 32; piece < end; piece += 32) {
    sum += piece_sums[piece * gridDim.y + blockIdx.y];
  }
  sum = warp_sum(sum);
  if (threadIdx.x % 32 == 0) part_sums[blockIdx.y * part_count + part] = sum;
}

/// Runs the kernel that fits the rank over pieces [first_piece, end_piece).
template <class Source, class Measure>
void score(const Stream& stream, const Source& a, const Measure& measure) {
  if (a.first_piece == a.end_piece) return;
  const LaunchShape shape{.grid_x = blocks_for(a.end_piece - a.first_piece, kWarps), .block = kBlock};
  const std::uint64_t stride = a.tables.stride;
  if (stride <= kGroupFloats) {
    launch(stream, "score_pieces", score_pieces<1, Source, Measure>, shape, a, measure);
  } else if (stride <= 2 * kGroupFloats) {
    launch(stream, "score_pieces", score_pieces<2, Source, Measure>, shape, a, measure);
  } else if (stride <= 4 * kGroupFloats) {
    launch(stream, "score_pieces", score_pieces<4, Source, Measure>, shape, a, measure);
  } else if (stride <= 8 * kGroupFloats) {
    launch(stream, "score_pieces", score_pieces<8, Source, Measure>, shape, a, measure);
  } else {
    launch(stream, "score_wide_pieces", score_wide_pieces<Source, Measure>, shape, a, measure);
  }
}

/// The parts of some groups of rows, one group after another.
struct GroupParts {
  ChunkParts cut;
  std::vector<std::size_t> sizes;  ///< the number of parts of each group
};

GroupParts cut_groups(RowIndex table_rows, std::span<const RowRange> groups, std::span<const EntryIndex> offsets,
                      std::uint64_t piece_length) {
  GroupParts all;
  for (const RowRange rows : groups) {
    CONCERTO_CHECK(rows.begin <= rows.end && rows.end <= table_rows, "rows outside the ratings");
    const ChunkParts cut = cut_chunks(table_rows, rows, offsets, piece_length);
    for (const ChunkPart& part : cut.parts) all.cut.parts.emplace_back(part).first_piece += all.cut.pieces;
    all.cut.pieces += cut.pieces;
    all.sizes.push_back(cut.parts.size());
  }
  return all;
}

/// What sums are computed with.
struct Summing {
  MemoryPool& pool;
  const Stream& stream;
  Uploads& uploads;
  KernelResults& results;
};

/// A sum's parts on the device, with room for its pieces.
struct DeviceSums {
  DeviceSums(const Summing& on, const ChunkParts& cut, unsigned sums)
      : count(sums),
        total_pieces(cut.pieces),
        parts(on.pool, cut.parts.size(), "partial sums"),
        pieces(on.pool, sums * cut.pieces, "partial sums") {
    on.uploads.copy(on.stream, parts.data(), cut.parts.data(), parts.bytes());
  }

  /// Adds up the pieces, once all are written. The parts of the first sum come first, and each of `totals` gets the
  /// next `sizes` of them when the results are delivered.
  void add_up(const Summing& on, std::vector<std::size_t> sizes, std::span<double> totals) {
    auto* leaves = on.results.reserve<double>(
        count * parts.size(), [sizes = std::move(sizes), totals](std::span<const double> rest) {
          for (std::size_t k = 0; k < totals.size(); rest = rest.subspan(sizes[k++])) {
            totals[k] = sizes[k] == 0 ? 0.0 : tree_sum(rest.first(sizes[k]));
          }
        });
    launch(on.stream, "sum_parts", sum_parts,
           {.grid_x = blocks_for(parts.size(), kWarps), .grid_y = count, .block = kBlock}, parts.data(), parts.size(),
           total_pieces, pieces.data(), leaves);
  }

  unsigned count;
  std::uint64_t total_pieces;
  DeviceArray<ChunkPart> parts;
  DeviceArray<double> pieces;
};

ScoreTables score_tables(const TableBuffer& users, const TableBuffer& items, double mean) {
  return {users.master.data(), items.master.data(), users.biases.data(), items.biases.data(), users.stride, mean,
          users.shape.rank};
}

ScoreArguments score_arguments(const ScoreTables& tables, DeviceSums& sums) {
  ScoreArguments a;
  a.tables = tables;
  a.parts = sums.parts.data();
  a.part_count = sums.parts.size();
  a.piece_length = kPieceEntries;
  a.end_piece = sums.total_pieces;
  a.sums = sums.pieces.data();
  return a;
}

/// The penalty of each group of a table's rows.
void sum_penalties(const Summing& on, const TableBuffer& table, std::span<const RowRange> groups, const RowTerms& terms,
                   std::span<double> totals) {
  const auto [cut, sizes] = cut_groups(table.shape.rows, groups, {}, kPieceRows);
  std::ranges::fill(totals, 0.0);
  if (cut.pieces == 0) return;
  DeviceSums sums(on, cut, 1);
  PenaltyArguments a;
  a.parts = sums.parts.data();
  a.part_count = sums.parts.size();
  a.pieces = cut.pieces;
  a.table = table.master.data();
  a.stride = table.stride;
  a.penalties = terms.penalties.data();
  if (terms.objective.biases) {
    a.biases = table.biases.data();
    a.bias_penalties = terms.bias_penalties.data();
  }
  a.sums = sums.pieces.data();
  launch(on.stream, "penalty_pieces", penalty_pieces, {.grid_x = blocks_for(cut.pieces, kWarps), .block = kBlock}, a);
  sums.add_up(on, sizes, totals);
}

const GridTerms& grid_terms(MemoryPool& pool, const Stream& stream, const GridBuffer& grid,
                            const Objective& objective) {
  for (const GridTerms& known : grid.terms) {
    if (same_terms(known.users.objective, objective)) return known;
  }
  const auto users = static_cast<RowIndex>(grid.user_counts.size());
  const auto items = static_cast<RowIndex>(grid.item_counts.size());
  return grid.terms.emplace_back(GridTerms{make_row_terms(pool, stream, grid.user_counts, items, objective),
                                           make_row_terms(pool, stream, grid.item_counts, users, objective)});
}

/// The parts of a grid as the pieces of its user blocks' sums.
ChunkParts grid_pieces(const GridBuffer& grid) {
  ChunkParts cut;
  cut.parts.resize(grid.side);
  const std::uint64_t parts_of_users = std::uint64_t{grid.side} * grid.parts_per_block;
  for (std::size_t p = 0; p < cut.parts.size(); ++p) cut.parts[p].first_piece = p * parts_of_users;
  cut.pieces = grid.side * parts_of_users;
  return cut;
}

void check_shapes(RowIndex rows, RowIndex columns, const TableBuffer& users, const TableBuffer& items) {
  CONCERTO_CHECK(rows <= users.shape.rows && columns <= items.shape.rows && users.shape.rank == items.shape.rank,
                 "the ratings and the tables differ in size");
}

/// Batches of a held-out part that leave most of the memory alone.
std::vector<EntryBatch> held_out_batches(const ChunkParts& cut, std::uint64_t available) {
  constexpr std::uint64_t kMostBytes = std::uint64_t{64} << 20;
  const std::uint64_t bytes = std::min(kMostBytes, available / 2);
  const auto rows = static_cast<RowIndex>(bytes / 4 / sizeof(EntryIndex));
  return cut_batches(cut, bytes / 2 / (sizeof(RowIndex) + sizeof(float)), rows);
}

}  // namespace

double CudaBackend::entry_loss(const Buffer& by_user, RowRange rows, const Buffer& users, const Buffer& items,
                               const Objective& objective) {
  double sum = 0.0;
  measure_entry_loss(by_user, {&rows, 1}, users, items, objective, {&sum, 1});
  finish();
  return sum;
}

void CudaBackend::measure_entry_loss(const Buffer& by_user, std::span<const RowRange> groups, const Buffer& users,
                                     const Buffer& items, const Objective& objective, std::span<double> totals) {
  const auto& ratings = buffer_as<RatingsBuffer>(&by_user);
  const auto& x = buffer_as<TableBuffer>(&users);
  const auto& y = buffer_as<TableBuffer>(&items);
  check_shapes(ratings.rows, ratings.column_count, x, y);
  const auto [cut, sizes] = cut_groups(ratings.rows, groups, ratings.host_offsets, kPieceEntries);
  std::ranges::fill(totals, 0.0);
  if (cut.pieces == 0) return;
  const Summing on{pool_, stream_, uploads_, results_};
  DeviceSums sums(on, cut, LossMeasure::kSums);
  ScoreArguments a = score_arguments(score_tables(x, y, objective.is_implicit() ? 0.0 : objective.mean), sums);
  a.offsets = ratings.offsets.data();
  a.entries = {ratings.columns.data(), ratings.values.data(), 0};
  score(stream_, a, LossMeasure{objective});
  sums.add_up(on, sizes, totals);
}

double CudaBackend::penalty(const Buffer& ratings, RowRange rows, const Buffer& table, const Objective& objective) {
  double sum = 0.0;
  measure_penalty(ratings, {&rows, 1}, table, objective, {&sum, 1});
  finish();
  return sum;
}

void CudaBackend::measure_penalty(const Buffer& buffer, std::span<const RowRange> groups, const Buffer& table_buffer,
                                  const Objective& objective, std::span<double> totals) {
  const auto& ratings = buffer_as<RatingsBuffer>(&buffer);
  const auto& table = buffer_as<TableBuffer>(&table_buffer);
  CONCERTO_CHECK(ratings.rows == table.shape.rows, "the ratings and the table differ in rows");
  sum_penalties({pool_, stream_, uploads_, results_}, table, groups, row_terms(pool_, stream_, ratings, objective),
                totals);
}

double CudaBackend::grid_loss(const Buffer& buffer, const Buffer& users, const Buffer& items,
                              const Objective& objective) {
  CONCERTO_CHECK(!objective.is_implicit(), "SGD serves explicit objectives only");
  const auto& grid = buffer_as<GridBuffer>(&buffer);
  const auto& x = buffer_as<TableBuffer>(&users);
  const auto& y = buffer_as<TableBuffer>(&items);
  check_grid(grid, x, y);
  const GridTerms& terms = grid_terms(pool_, stream_, grid, objective);
  const Summing on{pool_, stream_, uploads_, results_};
  double user_penalty = 0.0;
  double item_penalty = 0.0;
  double entries = 0.0;
  sum_penalties(on, x, std::array{RowRange{0, x.shape.rows}}, terms.users, {&user_penalty, 1});
  sum_penalties(on, y, std::array{RowRange{0, y.shape.rows}}, terms.items, {&item_penalty, 1});
  if (!grid.entries.empty()) {
    const ChunkParts cut = grid_pieces(grid);
    DeviceSums sums(on, cut, SquaredMeasure::kSums);
    GridScoreArguments a;
    a.tables = score_tables(x, y, objective.mean);
    a.entries.pairs = reinterpret_cast<const uint2*>(grid.entries.data());
    a.runs = reinterpret_cast<const uint2*>(grid.runs.data());
    a.parts = grid.parts.data();
    a.end_piece = cut.pieces;
    a.sums = sums.pieces.data();
    score(stream_, a, SquaredMeasure{});
    sums.add_up(on, {cut.parts.size()}, {&entries, 1});
  }
  finish();
  return entries + (user_penalty + item_penalty);
}

void CudaBackend::measure_errors(const RatingsBuffer& ratings, const TableBuffer& users, const TableBuffer& items,
                                 double mean, const ErrorMeasure& measure, std::span<double> totals) {
  check_shapes(ratings.rows, ratings.column_count, users, items);
  const ChunkParts cut = cut_chunks(ratings.rows, {0, ratings.rows}, ratings.host_offsets, kPieceEntries);
  if (cut.pieces == 0) return;
  const Summing on{pool_, stream_, uploads_, results_};
  DeviceSums sums(on, cut, ErrorMeasure::kSums);
  ScoreArguments a = score_arguments(score_tables(users, items, mean), sums);
  a.offsets = ratings.offsets.data();
  a.entries = {ratings.columns.data(), ratings.values.data(), 0};
  score(stream_, a, measure);
  sums.add_up(on, {cut.parts.size(), cut.parts.size()}, totals);
}

ErrorSums CudaBackend::prediction_errors(const CompressedRows& held_out, const Buffer& users, const Buffer& items,
                                         double mean, float low, float high) {
  const auto& x = buffer_as<TableBuffer>(&users);
  const auto& y = buffer_as<TableBuffer>(&items);
  check_shapes(held_out.rows, held_out.column_count, x, y);
  const ChunkParts cut = cut_chunks(held_out.rows, {0, held_out.rows}, held_out.offsets, kPieceEntries);
  if (cut.pieces == 0) return {};
  const Summing on{pool_, stream_, uploads_, results_};
  DeviceSums sums(on, cut, ErrorMeasure::kSums);
  const std::vector<EntryBatch> batches = held_out_batches(cut, pool_.available_bytes());
  EntryIndex most_entries = 0;
  RowIndex most_rows = 0;
  for (const EntryBatch& batch : batches) {
    most_entries = std::max(most_entries, batch.end - batch.begin);
    most_rows = std::max(most_rows, batch.rows.size());
  }
  DeviceArray<EntryIndex> offsets(pool_, std::size_t{most_rows} + 1, "held-out interactions");
  DeviceArray<RowIndex> columns(pool_, most_entries, "held-out interactions");
  DeviceArray<float> values(pool_, held_out.values.empty() ? 0 : most_entries, "held-out interactions");
  ScoreArguments a = score_arguments(score_tables(x, y, mean), sums);
  a.offsets = offsets.data();
  a.entries = {columns.data(), values.data(), 0};
  for (const EntryBatch& batch : batches) {
    const EntryIndex entries = batch.end - batch.begin;
    a.first_piece = batch.first_piece;
    a.end_piece = batch.end_piece;
    a.first_row = batch.rows.begin;
    a.entries.first = batch.begin;
    uploads_.copy(stream_, offsets.data(), held_out.offsets.data() + batch.rows.begin,
                  (std::size_t{batch.rows.size()} + 1) * sizeof(EntryIndex));
    uploads_.copy(stream_, columns.data(), held_out.columns.data() + batch.begin, entries * sizeof(RowIndex));
    if (!values.empty()) {
      uploads_.copy(stream_, values.data(), held_out.values.data() + batch.begin, entries * sizeof(float));
    }
    score(stream_, a, ErrorMeasure{low, high});
  }
  std::array<double, 2> totals{};
  sums.add_up(on, {cut.parts.size(), cut.parts.size()}, totals);
  finish();
  return {totals[0], totals[1]};
}

}  // namespace concerto::cuda
