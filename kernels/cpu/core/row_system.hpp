// What solving a run of rows needs to know and the memory it works in, free of vector types, so that code compiled for
// one instruction set and code compiled for all of them can share it. Private to kernels/cpu.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "concerto/base/aligned.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/objective.hpp"

#include "compute/backend.hpp"

namespace concerto::cpu {

struct Preconditioner;

/// The floats that a row of this width takes in bf16 (see bf16-inl.h): whole cache lines.
[[nodiscard]] constexpr std::size_t rounded_stride(std::size_t width) noexcept {
  return (width + 31) / 32 * 16;
}

/// One side's update: pointers into the buffers of a step. `width` is the stride of every row.
struct RowStep {
  CompressedRows ratings;
  Objective objective;
  const float* fixed = nullptr;         ///< Y
  const float* rounded = nullptr;       ///< Y in bf16, or null
  const float* fixed_biases = nullptr;  ///< null without biases
  const float* gram = nullptr;          ///< Y^T Y, width x width; null for explicit objectives
  float* target = nullptr;
  float* target_biases = nullptr;      ///< null without biases
  const FactorTable* prior = nullptr;  ///< as in SolveStep
  RowIndex fixed_rows = 0;
  RowIndex penalized_rows = 0;  ///< See SolveStep::fixed_rows.
  std::size_t width = 0;
  std::uint32_t rank = 0;
  std::uint32_t cg_steps = 0;
  double cg_tolerance = 0.0;
  CgVariant variant;
  const Preconditioner* preconditioner = nullptr;
  float momentum = 0.0F;
  bool multiplies_pairs = false;  ///< whether products of rounded rows use PairProducts
  std::span<float> losses;        ///< as in SolveStep, or empty
  RowIndex first_row = 0;         ///< of `losses`

  /// With the residual r and the right sides h_k of an implicit objective, the loss of a row x is
  /// sum_k h_k (1 - x . y_k) - x . r. Each step of conjugate gradient lowers it by its length times r . M^-1 r. The
  /// steps end at the lowest point of a parabola, which momentum climbs again.
  void note_loss(RowIndex row, double before, double decrease) const noexcept {
    if (!losses.empty()) losses[row - first_row] = static_cast<float>(before - (1.0 - momentum * momentum) * decrease);
  }

  /// The rows that passes over entries read.
  [[nodiscard]] const float* gathered() const noexcept { return rounded != nullptr ? rounded : fixed; }
  [[nodiscard]] std::size_t gathered_stride() const noexcept {
    return rounded != nullptr ? rounded_stride(width) : width;
  }

  [[nodiscard]] float other_bias(RowIndex column) const noexcept {
    return fixed_biases == nullptr ? 0.0F : fixed_biases[column];
  }
  /// All entries of all rows weigh the same in the Gram matrix.
  [[nodiscard]] bool uniform_weights() const noexcept {
    return objective.kind == ObjectiveKind::kExplicit || ratings.values.empty();
  }
  /// n of the row as the penalty counts it.
  [[nodiscard]] double counted(RowIndex row) const noexcept {
    if (objective.kind != ObjectiveKind::kImplicitAlpha || ratings.values.empty()) {
      return static_cast<double>(ratings.count(row));
    }
    EntryIndex positive = 0;
    for (const float value : ratings.row_values(row)) positive += objective.counts(value) ? 1 : 0;
    return static_cast<double>(positive);
  }
};

/// A step's view of its buffers; a mismatch of kinds or shapes is the caller's bug.
[[nodiscard]] RowStep make_row_step(const Buffer* ratings, const Buffer* fixed, const Buffer* gram, Buffer* target,
                                    RowRange rows, const Objective& objective, RowIndex fixed_rows);

/// A view of what sums of entries read; it has no target.
[[nodiscard]] RowStep make_sum_step(const SumStep& step);

/// One thread's memory, allocated once a step.
struct RowScratch {
  AlignedVector<float> panel;     ///< gathered rows
  AlignedVector<float> weighted;  ///< the same rows times their weights
  AlignedVector<float> system;    ///< the row's matrix, then its factor
  AlignedVector<float> inverses;  ///< of the factor's diagonal blocks
  AlignedVector<float> vectors;   ///< right sides, CG state
  AlignedVector<float> weights;   ///< of entries, in the Gram
  AlignedVector<float> rights;    ///< of entries, on the right side
  AlignedVector<float> zero_row;  ///< stands in for missing rows of a group
};

/// Rows gathered at a time for a Gram matrix: 16 or 32 KB of narrow ones, else 128 KB; at least 32, at most 256.
[[nodiscard]] constexpr std::size_t gram_panel_rows(std::size_t width) noexcept {
  const std::size_t rows = (width <= 64 ? 4096 : width <= 128 ? 8192 : 32768) / width / 8 * 8;
  return rows < 32 ? 32 : rows > 256 ? 256 : rows;
}
/// Rows of a system apart in memory: off powers of two, so that a column does not fall into one cache set.
[[nodiscard]] constexpr std::size_t system_step(std::size_t width) noexcept {
  return width % 128 == 0 ? width + 16 : width;
}

}  // namespace concerto::cpu
