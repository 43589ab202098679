// Predicts what the cuda backend takes, on the device and on the host, so that a run that does not fit is refused
// before it starts. It knows shapes, not the ratings: where the lengths of rows matter it takes the worst. It asks the
// device which kernels fit it, not what is free.
#include "memory.hpp"

#include <algorithm>
#include <bit>

#include "als/large/als_large.hpp"
#include "als/large/large_plan.hpp"
#include "als/large/large_rows.hpp"
#include "als/rows/rotated_rows.hpp"
#include "als/rows/row_solver.hpp"
#include "als/subspace_batch.hpp"
#include "als/systems.hpp"
#include "chunk_sums.hpp"
#include "core/cuda_backend.hpp"
#include "data/partition.hpp"
#include "gram.hpp"
#include "sgd/sgd_grid.hpp"
#include "softmax/batch.hpp"
#include "top_k/top_k.hpp"

namespace concerto::cuda {
namespace {

constexpr std::uint64_t kMiB = std::uint64_t{1} << 20;
/// cuBLAS is documented to keep 32 MiB for each stream on sm_90, and the kernels take as much again.
constexpr std::uint64_t kLibraryBytes = 64 * kMiB;

/// Weights of a row during SGD, and its state (sgd_grid_bytes leaves them out); what its counts take on the host.
constexpr std::uint64_t kSgdWeightBytes = 4;
constexpr std::uint64_t kSgdStateBytes = 16;
constexpr std::uint64_t kSgdHostRowBytes = sizeof(EntryIndex);

/// The state of a row of a batch, of a piece its residual.
constexpr std::uint64_t kLargeFactBytes = 16;

/// Entries and rows that a sum of a measure covers (loss.cu).
constexpr std::uint64_t kEntriesPerSum = 2048;
constexpr std::uint64_t kRowsPerSum = 32;

/// What an array takes of the pool.
std::uint64_t array_bytes(std::uint64_t size, std::size_t element) {
  return MemoryPool::rounded(static_cast<std::size_t>(size * element));
}

/// Vectors are a rank long and padded.
std::uint64_t stride_of(const MemoryShape& shape) {
  return FactorTable::padded(shape.rank);
}

/// One orientation: where rows begin, columns, values.
std::uint64_t ratings_bytes(const MemoryShape& shape, RowIndex rows) {
  return array_bytes(std::uint64_t{rows} + 1, sizeof(EntryIndex)) + array_bytes(shape.entries, sizeof(RowIndex)) +
         (shape.values ? array_bytes(shape.entries, sizeof(float)) : 0);
}

std::uint64_t table_bytes(const MemoryShape& shape, RowIndex rows, Gather gather) {
  const std::uint64_t values = rows * stride_of(shape);
  std::uint64_t bytes = array_bytes(values, sizeof(float));
  if (gather == Gather::kBf16) bytes += array_bytes(values, sizeof(std::uint16_t));
  if (shape.biases) bytes += array_bytes(rows, sizeof(float));
  if (shape.solver == MemoryShape::Solver::kSgd) bytes += array_bytes(rows, sizeof(float));
  return bytes;
}

/// RowTerms: counts and penalties, and with biases two numbers more; solver and loss have one objective.
std::uint64_t terms_bytes(const MemoryShape& shape, RowIndex rows) {
  return (shape.biases ? 4 : 2) * array_bytes(rows, sizeof(float));
}

/// Are the systems of this training solved in one fused pass a row?
bool is_fused(const MemoryShape& shape, std::uint32_t widest) {
  return shape.solver == MemoryShape::Solver::kSubspace ||
         (shape.solver != MemoryShape::Solver::kSgd && shape.rank <= widest);
}

/// Segments of giant rows, as plan_ranges cuts them: the fewest that hold all entries, and one more a row.
std::uint64_t most_segments(const MemoryShape& shape, RowIndex rows) {
  const std::uint64_t giants = std::min<std::uint64_t>(rows, shape.entries / (kSegmentEntries + 1));
  return giants == 0 ? 0 : shape.entries / kSegmentEntries + giants;
}

/// A softmax step gives each row a segment, and a long row several.
std::uint64_t pull_segments(const MemoryShape& shape, RowIndex rows) {
  return rows + shape.entries / kPullSegment;
}

/// A row is in one class of its plan, whose entries take 16 bytes at most; segments come on top.
std::uint64_t plan_bytes(const MemoryShape& shape, RowIndex rows, std::uint32_t widest) {
  if (shape.solver == MemoryShape::Solver::kSoftmax)
    return array_bytes(pull_segments(shape, rows), sizeof(WorkItem)) + array_bytes(rows, sizeof(GiantRow));
  if (is_fused(shape, widest)) return array_bytes(rows + most_segments(shape, rows), sizeof(WorkItem));
  if (shape.solver == MemoryShape::Solver::kSgd) return 0;
  const std::uint64_t full_pieces = shape.entries / kPieceEntries;
  return array_bytes(rows, sizeof(LargeRow)) + array_bytes(rows + full_pieces, sizeof(LargePiece)) +
         array_bytes(std::min<std::uint64_t>(rows, full_pieces), sizeof(std::uint32_t));
}

/// Sums of a batch of segments of giant rows: packed Gram, two vectors, a number each.
std::uint64_t partial_bytes(const MemoryShape& shape, std::uint64_t width) {
  const std::uint64_t all = std::max(most_segments(shape, shape.users), most_segments(shape, shape.items));
  const std::uint64_t segments = std::min<std::uint64_t>(all, most_partial_sums(width));
  return array_bytes(segments * (width * (width + 1) / 2 + 2 * width + 1), sizeof(float));
}

/// A batch of summed systems, packed; with it the sums of their segments, or their matrices.
std::uint64_t summing_bytes(const MemoryShape& shape, std::uint32_t widest) {
  const std::uint64_t rows = std::max(shape.users, shape.items);
  const std::uint64_t systems = std::min<std::uint64_t>(rows, systems_at_a_time(shape.rank, widest));
  const std::uint64_t packed = array_bytes(systems * SystemLayout{shape.rank, shape.biases}.floats(), sizeof(float));
  if (!is_fused(shape, widest)) {
    const std::uint64_t vectors = 6 * stride_of(shape) * sizeof(float);  // of a row and its pieces
    return packed + systems * LargeCholesky::matrix_bytes(shape.rank) + (systems + kMostPieces) * vectors;
  }
  const std::uint64_t segments = rows + most_segments(shape, static_cast<RowIndex>(rows));
  const std::uint64_t sums = std::min<std::uint64_t>(segments, systems_at_a_time(shape.rank, widest));
  const std::uint64_t width = shape.rank;
  return packed + array_bytes(sums * (width * (width + 1) / 2 + 2 * width + 1), sizeof(float)) +
         array_bytes(segments, sizeof(WorkItem)) + array_bytes(rows, sizeof(GiantRow));
}

/// A batch of rows' scores, the changes of their slices, and the products of the windows that they lie in.
std::uint64_t subspace_bytes(const MemoryShape& shape, std::uint64_t width) {
  const RowIndex rows = std::max(shape.users, shape.items);
  const std::uint64_t scores = std::min<std::uint64_t>(shape.entries, std::max<EntryIndex>(kBatchEntries, rows));
  const std::uint64_t values = std::min<std::uint64_t>(rows * width, std::max(kBatchValues, width));
  const std::uint64_t products = std::min<std::uint64_t>(rows * width, values + 2 * width * kSliceWindowRows);
  return array_bytes(scores, sizeof(float)) + array_bytes(values, sizeof(float)) + array_bytes(products, sizeof(float));
}

/// Vectors of a batch's rows and of their pieces, and, for Cholesky, a matrix a row (als_large.cu). A row that needs
/// more than a batch has is a batch of its own.
std::uint64_t large_bytes(const MemoryShape& shape) {
  const LargeScratch scratch;
  const std::uint64_t vector = stride_of(shape) * sizeof(float);
  const std::uint64_t rows = std::max<std::uint64_t>(1, std::max(shape.users, shape.items));
  const std::uint64_t batch_rows = std::min(rows, std::max<std::uint64_t>(1, scratch.vector_bytes / 3 / (6 * vector)));
  const std::uint64_t batch_pieces =
      std::min(rows + shape.entries / kPieceEntries,
               std::max<std::uint64_t>(kMostPieces, scratch.vector_bytes / 3 * 2 / (3 * vector)));
  const std::uint64_t row_vectors = 4 + (shape.is_implicit ? 1 : 0) + (shape.biases ? 1 : 0);
  const std::uint64_t piece_vectors = 2 + (shape.biases ? 1 : 0);
  std::uint64_t bytes =
      batch_rows * (row_vectors * vector + kLargeFactBytes) + batch_pieces * (piece_vectors * vector + kLargeFactBytes);
  if (shape.solver == MemoryShape::Solver::kCholesky) {
    const std::uint64_t matrix = LargeCholesky::matrix_bytes(std::min(shape.rank, kMaxCholeskyRank));
    bytes += std::max(matrix, std::min<std::uint64_t>(scratch.matrix_bytes, rows * matrix));
  }
  return bytes;
}

/// The other side's Gram matrix, held for the loss, and this one on its way (gram.cu): a stack of sums of whole chunks,
/// and where there are several chunks, a batch of theirs.
std::uint64_t gram_bytes(const MemoryShape& shape) {
  const std::uint64_t matrix = array_bytes(stride_of(shape) * stride_of(shape), sizeof(float));
  const RowIndex rows = std::max<RowIndex>(1, std::max(shape.users, shape.items));
  const RowIndex chunk = chunk_rows(rows);
  const std::uint64_t whole = rows / chunk;
  const std::uint64_t chunks = whole + (rows % chunk != 0 ? 1 : 0);
  const std::uint64_t stack = std::bit_width(chunks - 1) + std::uint64_t{1};
  const std::uint64_t batch = whole > 1 ? std::min<std::uint64_t>(kGramBatchBytes, whole * matrix) : 0;
  // While rows are solved, the preconditioner and the two interleaved matrices take the place of the batch.
  const std::uint64_t padded = shape.rank <= kMostSystemWidth ? std::max(32U, std::bit_ceil(shape.rank)) : 0;
  return (1 + stack) * matrix + std::max(batch, array_bytes(3 * padded * padded, sizeof(float)));
}

/// Counts the memory of the eigenbasis if it would pay in the best case, where each row has one entry.
std::uint64_t eigenbasis_bytes(const MemoryShape& shape, const DeviceFacts& facts) {
  const RowIndex users = std::max(shape.users, shape.all_users);
  std::uint64_t bytes = 0;
  for (const auto& [rows, fixed] : {std::pair(users, shape.items), std::pair(shape.items, users)}) {
    const SweepShape sweep{{rows, 1.0, 1.0}, fixed, stride_of(shape)};
    if (is_rotation_faster(facts, sweep)) bytes = std::max(bytes, rotation_bytes(sweep));
  }
  return bytes;
}

/// The room for a sample from a matrix of so many rows.
std::uint32_t capacity_of(const MemoryShape& shape, RowIndex fixed_rows) {
  return sample_capacity(std::min(shape.negatives + 1, fixed_rows));
}

/// The negatives of one side, and the memory with which they are drawn (softmax/draw.cu). The rows are those of the
/// whole job.
std::uint64_t draw_bytes(const MemoryShape& shape, RowIndex fixed_rows, RowIndex moved_rows) {
  constexpr std::uint64_t kClusteredBytes = 1024;  // for each anchor
  const std::uint64_t anchors = anchors_for(moved_rows);
  const std::uint64_t candidates =
      std::bit_ceil(std::uint64_t{std::min(fixed_rows, most_candidates(fixed_rows, shape.negatives))});
  const std::uint64_t negatives =
      array_bytes(anchors * stride_of(shape), sizeof(float)) + array_bytes(anchors, sizeof(float)) +
      2 * array_bytes(std::bit_ceil(anchors * capacity_of(shape, fixed_rows)), sizeof(float));
  // A worker of a job renumbers them twice, which takes two numbers for each candidate.
  return 3 * negatives + 7 * array_bytes(candidates, sizeof(float)) + array_bytes(anchors * candidates, sizeof(float)) +
         anchors * kClusteredBytes;
}

/// A batch of rows (softmax/step.cpp). Batches are largest in the first epochs, whose samples are small.
std::uint64_t softmax_batch_bytes(const MemoryShape& shape) {
  const RowIndex most_rows = std::max(shape.users, shape.items);
  const std::uint64_t most = softmax_batch_segments(static_cast<std::uint32_t>(stride_of(shape)), kSoftmaxTile);
  const std::uint64_t segments = std::min(most, pull_segments(shape, most_rows));
  const std::uint64_t rows = std::min<std::uint64_t>(most, most_rows);
  const RowIndex rows_of_job = std::max({most_rows, shape.all_users, shape.all_items});
  const std::uint64_t anchors = anchors_for(rows_of_job);
  const std::uint64_t capacity = capacity_of(shape, rows_of_job);
  const std::uint64_t words =
      std::min(rows * capacity / 32, std::max<std::uint64_t>(kSoftmaxBatchWords, kMostSegments * capacity / 32));
  return array_bytes(segments * stride_of(shape), sizeof(float)) + array_bytes(rows * stride_of(shape), sizeof(float)) +
         array_bytes(2 * std::bit_ceil(anchors * capacity), sizeof(float)) +
         array_bytes(std::bit_ceil(words), sizeof(std::uint32_t)) +
         array_bytes(4 * rows + segments + anchors, sizeof(std::uint32_t));
}

std::uint64_t solving_bytes(const MemoryShape& shape, std::uint32_t widest) {
  if (shape.solver == MemoryShape::Solver::kSoftmax) {
    const RowIndex users = std::max(shape.users, shape.all_users);
    const RowIndex items = std::max(shape.items, shape.all_items);
    return softmax_batch_bytes(shape) + draw_bytes(shape, users, items) + draw_bytes(shape, items, users);
  }
  std::uint64_t bytes = shape.is_implicit ? gram_bytes(shape) : 0;
  if (is_fused(shape, widest)) {
    const bool is_subspace = shape.solver == MemoryShape::Solver::kSubspace;
    const std::uint64_t width = is_subspace ? std::min(shape.slice, shape.rank) : shape.rank;
    bytes += partial_bytes(shape, width);
    if (is_subspace) bytes += subspace_bytes(shape, width);
  } else if (shape.solver != MemoryShape::Solver::kSgd) {
    bytes += large_bytes(shape);
  }
  if (shape.sums_systems && shape.rank <= kMaxCholeskyRank) bytes += summing_bytes(shape, widest);
  return bytes;
}

/// A sum over the chunks of so many rows, of `units` cut into pieces: chunks, a sum a piece and a sum a chunk.
std::uint64_t sums_bytes(RowIndex rows, std::uint64_t units, std::uint64_t piece, std::uint64_t sums) {
  const std::uint64_t chunks = chunk_count(rows);
  return array_bytes(chunks, sizeof(ChunkPart)) + array_bytes(sums * (chunks + units / piece), sizeof(double)) +
         array_bytes(sums * chunks, sizeof(double));
}

/// The sums that losses and penalties are made of, one after another.
std::uint64_t loss_bytes(const MemoryShape& shape) {
  std::uint64_t bytes = sums_bytes(shape.users, shape.entries, kEntriesPerSum, 1);
  if (shape.solver == MemoryShape::Solver::kSgd) {
    const std::uint32_t side = sgd_blocks_per_side(shape.entries, shape.users, shape.items, cuda_sgd_limits());
    const std::uint64_t parts = std::uint64_t{side} * side * sgd_parts_per_block(side);
    bytes =
        array_bytes(side, sizeof(ChunkPart)) + array_bytes(parts, sizeof(double)) + array_bytes(side, sizeof(double));
  }
  for (const RowIndex rows : {shape.users, shape.items}) {
    bytes = std::max(bytes, sums_bytes(rows, rows, kRowsPerSum, 1));
  }
  return bytes;
}

/// A batch of held-out entries (loss.cu): 16 MiB of offsets, 32 MiB of entries at most; and their sums, for no more of
/// them than there are for training.
std::uint64_t errors_bytes(const MemoryShape& shape) {
  const std::uint64_t rows = std::min<std::uint64_t>(shape.users, 2 * kMiB);
  const std::uint64_t entries = std::min(std::uint64_t{shape.users} * shape.items, 4 * kMiB);
  return array_bytes(rows + 1, sizeof(EntryIndex)) + 2 * array_bytes(entries, sizeof(float)) +
         sums_bytes(shape.users, shape.entries, kEntriesPerSum, 2);
}

/// Of a ranking of all items: scores, the order of ties, biases, and a piece of queries (top_k_plan.cpp). Lists of over
/// 2,048 places take up to 64 MiB more.
std::uint64_t ranking_bytes(const MemoryShape& shape) {
  const std::uint64_t row = score_stride(shape.items);
  const std::uint64_t queries = std::min<std::uint64_t>(shape.users, 65536);
  const std::uint64_t scores = std::min(queries * row, std::max(32 * kMiB, row));
  const std::uint64_t order = 2 * array_bytes(shape.items, sizeof(RowIndex)) + array_bytes(row, sizeof(float));
  const std::uint64_t factors = std::min(queries * stride_of(shape), std::max(8 * kMiB, stride_of(shape)));
  const std::uint64_t excluded = std::min<std::uint64_t>(shape.entries, std::max<std::uint64_t>(4 * kMiB, shape.items));
  const std::uint64_t places = std::min(queries * shape.items, std::max<std::uint64_t>(2 * kMiB, shape.items));
  const std::uint64_t parts = shape.items > kTileColumns ? array_bytes(kMostPartPlaces, sizeof(std::uint64_t)) : 0;
  return array_bytes(scores, sizeof(float)) + order + parts + array_bytes(factors, sizeof(float)) +
         array_bytes(excluded, sizeof(RowIndex)) + array_bytes(queries, sizeof(RowIndex)) +
         array_bytes(queries + 1, sizeof(EntryIndex)) + 2 * array_bytes(places, sizeof(float));
}

}  // namespace

DeviceBytes predict_device_bytes(const MemoryShape& shape, Gather gather, int number) {
  const bool is_sgd = shape.solver == MemoryShape::Solver::kSgd;
  const Availability device = find_device(number);
  const std::uint32_t widest = device.usable ? widest_system(device.facts) : kMostSystemWidth;
  if (device.usable && device.facts.major < 8) gather = Gather::kFp32;  // These chips have no bf16.
  DeviceBytes bytes;
  for (const RowIndex rows : {shape.users, shape.items}) {
    if (!is_sgd) bytes.ratings += ratings_bytes(shape, rows);
    bytes.tables += table_bytes(shape, rows, gather);
    bytes.rows += terms_bytes(shape, rows) + plan_bytes(shape, rows, widest);
    if (is_sgd) bytes.rows += array_bytes(rows, kSgdWeightBytes) + array_bytes(rows, kSgdStateBytes);
  }
  if (is_sgd) bytes.ratings = sgd_grid_bytes(shape.entries, shape.users, shape.items);
  bytes.solving = solving_bytes(shape, widest);
  if (device.usable && shape.is_implicit && shape.solver == MemoryShape::Solver::kCg && is_fused(shape, widest))
    bytes.solving += eigenbasis_bytes(shape, device.facts);
  bytes.measuring = std::max({loss_bytes(shape), errors_bytes(shape), ranking_bytes(shape)});
  if (is_sgd) bytes.measuring = std::max(bytes.measuring, sgd_cutting_bytes(shape.entries, shape.users, shape.items));
  bytes.libraries = kLibraryBytes;
  return bytes;
}

}  // namespace concerto::cuda

namespace concerto {

std::uint64_t cuda_device_bytes(const MemoryShape& shape, Gather gather, int device) {
  return cuda::predict_device_bytes(shape, gather, device).total();
}

std::uint64_t cuda_ranking_bytes(const MemoryShape& shape, Gather gather) {
  return cuda::table_bytes(shape, shape.users, gather) + cuda::table_bytes(shape, shape.items, gather) +
         std::max(cuda::errors_bytes(shape), cuda::ranking_bytes(shape)) + cuda::kLibraryBytes;
}

std::uint64_t cuda_host_bytes(const MemoryShape& shape) {
  // Of each row where its entries begin and how many count, kept; its plan while it is made. SGD keeps only the counts.
  constexpr std::uint64_t kRowBytes = 2 * sizeof(EntryIndex) + sizeof(cuda::WorkItem);
  const std::uint64_t rows = std::uint64_t{shape.users} + shape.items;
  if (shape.solver == MemoryShape::Solver::kSoftmax) return (kRowBytes + 2 * sizeof(cuda::GiantRow)) * rows;
  if (shape.solver != MemoryShape::Solver::kSgd) return kRowBytes * rows;
  return cuda::kSgdHostRowBytes * rows;
}

}  // namespace concerto
