// Predicts what the cpu backend allocates beyond tables and ratings, so that a run that does not fit is refused before
// it starts. An upper estimate in the terms of each solver's own scratch; it does not ask the system what is free.
#include <algorithm>

#include "als/als_cg.hpp"
#include "als/als_exact.hpp"
#include "als/cg_long_rows.hpp"
#include "als/cg_short_rows.hpp"
#include "als/subspace_scratch.hpp"
#include "compute/backends.hpp"
#include "compute/sgd_order.hpp"
#include "core/cpu_backend.hpp"
#include "core/row_system.hpp"
#include "gram_tile.hpp"
#include "sgd/sgd_kernel.hpp"
#include "softmax/anchors.hpp"

namespace concerto {
namespace {

using cpu::system_step;

/// Both sides' Gram matrices, tiles on their way to them, and a preconditioner.
std::uint64_t gram_bytes(std::uint64_t width, unsigned threads) {
  const std::uint64_t tile = std::min<std::uint64_t>(width, cpu::kGramTile);
  constexpr std::uint64_t kTilesOfTask = 24;  // a buffer a level of the tree, and the sums
  const std::uint64_t panels = 2 * cpu::kGramPanelRows * cpu::kGramTile;
  return (3 * width * width + threads * (kTilesOfTask * tile * tile + panels)) * sizeof(float);
}

/// A thread's matrix, factor inverses and gathered panels, for systems of `width`.
std::uint64_t system_bytes(std::uint64_t width) {
  return (width * system_step(width) + 16 * width + 2 * cpu::gram_panel_rows(width) * (width + 1)) * sizeof(float);
}

/// Beside that, a short row's panel, matrix and vectors, and three batches of eight: short, long, and being factored.
std::uint64_t short_and_batched_bytes(std::uint64_t width) {
  const std::uint64_t batched = std::min<std::uint64_t>(width, cpu::kMaxBatchedSize);
  return (2 * width * (width + 16) + 24 * batched * (batched + 3)) * sizeof(float);
}

/// The copies of the fixed matrix in the ALS sweep that needs more. The backend keeps their memory for the next sweep.
std::uint64_t copied_bytes(const MemoryShape& shape, std::uint64_t width) {
  const bool is_exact = shape.solver == MemoryShape::Solver::kCholesky;
  const auto turned = [&](RowIndex rows, RowIndex fixed_rows) -> std::uint64_t {
    const bool is_turned = is_exact ? cpu::should_rotate(rows, fixed_rows, width)
                                    : cpu::should_rotate_for_cg(rows, fixed_rows, width, 3, true);
    return shape.is_implicit && is_turned ? cpu::RotatedFactors::bytes(fixed_rows, width) : 0;
  };
  const std::uint64_t rounded =
      shape.gathers_bf16 ? std::max(shape.users, shape.items) * cpu::rounded_stride(width) : 0;
  return rounded * sizeof(float) + std::max(turned(shape.users, shape.items), turned(shape.items, shape.users));
}

/// A batch of the long rows of conjugate gradient.
std::uint64_t long_row_bytes(const MemoryShape& shape, std::uint64_t width) {
  const EntryIndex shortest = cpu::max_grouped_entries(width);
  if (std::max(shape.users, shape.items) <= shortest) return 0;
  return std::min<std::uint64_t>(
      cpu::LongRowSolver::kBatchBytes,
      shape.entries / shortest * cpu::LongRowSolver::row_bytes(shortest, width, shape.biases));
}

/// A draw's copy of its pool, the affinities of the anchors that are sampled at a time, the samples, and the rows that
/// a step groups.
std::uint64_t draw_bytes(const MemoryShape& shape, std::uint64_t width) {
  const RowIndex rows = std::max(shape.users, shape.items);
  const std::uint64_t pool = std::min(rows, pool_size_for(rows, shape.negatives));
  const std::uint64_t anchors = anchors_for(rows);
  const std::uint64_t lanes = std::min<std::uint64_t>(anchors, shape.threads * cpu::kMostPanelLanes);
  const std::uint64_t grouped = std::min(rows, 1U << 18U);
  return (pool * (width + lanes + 4) + anchors * shape.negatives * 6 + 3 * grouped) * sizeof(float);
}

std::uint64_t scratch_bytes(const MemoryShape& shape, std::uint64_t width) {
  const std::uint64_t longest = std::min<std::uint64_t>(shape.entries, std::max(shape.users, shape.items));
  const std::uint64_t slice = FactorTable::padded(std::min(shape.slice, shape.rank));
  switch (shape.solver) {
    case MemoryShape::Solver::kCholesky:
      return system_bytes(width) + short_and_batched_bytes(width);
    case MemoryShape::Solver::kCg:
      return 4 * cpu::CgGroup::bytes(width) + 2 * cpu::short_cg_bytes(width) +
             cpu::LongRowSolver::row_bytes(longest, width, shape.biases);
    case MemoryShape::Solver::kSubspace:
      return system_bytes(slice) + (std::max<std::uint64_t>(cpu::kSubspaceEntries, longest + 8) +
                                    cpu::kSubspaceRows * (slice + (shape.biases ? width : 0)) + width) *
                                       sizeof(float);
    case MemoryShape::Solver::kSoftmax:
      return (((shape.gathers_bf16 ? 2 * width + 8 : width) + 20) * shape.negatives +
              (4 * width + cpu::kMostStripRows) * cpu::kMostPanelLanes) *
             sizeof(float);
    case MemoryShape::Solver::kSgd:
      return 0;
  }
  return 0;
}

}  // namespace

std::uint64_t cpu_working_bytes(const MemoryShape& shape) {
  const std::uint64_t width = FactorTable::padded(shape.rank);
  std::uint64_t bytes = shape.threads * scratch_bytes(shape, width);
  if (shape.solver == MemoryShape::Solver::kSoftmax) bytes += draw_bytes(shape, width);
  if (shape.is_implicit) bytes += gram_bytes(width, shape.threads);
  const bool is_cg = shape.solver == MemoryShape::Solver::kCg;
  if (is_cg || shape.solver == MemoryShape::Solver::kCholesky) bytes += copied_bytes(shape, width);
  if (is_cg) bytes += long_row_bytes(shape, width);
  if (shape.solver == MemoryShape::Solver::kSgd) {
    // The grid's entries and waves, and the blocks that are being ordered; during an epoch, states of rows.
    const std::uint64_t side =
        sgd_blocks_by_bytes(shape.entries, shape.users, shape.items, shape.items * width * sizeof(float));
    bytes += (sizeof(cpu::SgdEntry) + 1) * shape.entries;
    bytes += 24 * shape.entries / (side * side) * std::min<std::uint64_t>(shape.threads, side);
    bytes += sizeof(cpu::SgdRowState) * (std::uint64_t{shape.users} + shape.items);
  } else {
    bytes += 4096 * std::uint64_t{shape.threads} * sizeof(RowRange);
  }
  return bytes;
}

}  // namespace concerto
