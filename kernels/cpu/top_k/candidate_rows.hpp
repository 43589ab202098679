// A view of the factors of a ranking's candidates, with functions that compute exact scores. Private to kernels/cpu.
//
// A score is always summed in the same order, regardless of the layout of the rows and of the function that computes
// it.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"

namespace concerto::cpu {

/// Per-candidate adjustments: score = dot product * scale + shift. Empty arrays mean a scale of 1 and a shift of 0.
struct ScoreAdjustments {
  std::vector<float> scales;
  std::span<const float> shifts;
};

/// The maximum number of candidates that are scored at a time.
inline constexpr std::size_t kScoredTogether = 32;

/// Calls `visit` for the rows [begin, end), in groups of at most `kScoredTogether`.
template <class Visit>
void for_each_group(std::size_t begin, std::size_t end, const Visit& visit) {
  for (; begin < end; begin += kScoredTogether)
    visit(RowRange{static_cast<RowIndex>(begin), static_cast<RowIndex>(std::min(end, begin + kScoredTogether))});
}

/// The queries (at least one) and the output buffers for scanning a group of candidates.
struct CandidateScan {
  const float* queries;               ///< Consecutive rows, padded as in a `FactorTable`.
  std::span<const float> thresholds;  ///< One threshold per query.
  /// If true, a dot product is divided by the candidate's norm. Otherwise, the candidate's bias is added.
  bool cosine;
  float* scores;                   ///< Receives `kScoredTogether` scores per query. Must be aligned.
  std::uint32_t* above;            ///< Receives a bit mask per query that marks the scores above its threshold.
  float* inverse_norms = nullptr;  ///< If not null and `cosine` is set, receives the candidates' inverse norms.
};

class CandidateRows {
 public:
  explicit CandidateRows(const FactorTable& table);
  /// Creates a view of consecutive rows of `rank` floats, which need no padding or alignment.
  CandidateRows(std::span<const float> values, std::uint32_t rank);

  [[nodiscard]] RowIndex rows() const noexcept { return rows_; }
  [[nodiscard]] std::uint32_t rank() const noexcept { return rank_; }
  /// Returns the padded row width of a `FactorTable` with this rank.
  [[nodiscard]] std::size_t width() const noexcept { return FactorTable::padded(rank_); }
  [[nodiscard]] std::span<const float> biases() const noexcept { return biases_; }
  /// Returns row `r`. It is safe to read `width()` floats, but the values beyond the rank are unspecified.
  [[nodiscard]] const float* row(RowIndex r) const noexcept {
    return r < first_copied_ ? values_ + r * stride_ : copied_.data() + (r - first_copied_) * stride_;
  }
  /// Returns row `r` multiplied by its scale, aligned and padded as in a `FactorTable`. The result is stored in `room`
  /// unless the original row can be used.
  [[nodiscard]] const float* scaled_row(RowIndex r, const ScoreAdjustments& terms, AlignedVector<float>& room) const;

  /// Sets inverse_norms[r] to 1 / |row r| for each r in [begin, end), or to 0 for a zero row.
  void find_inverse_norms(std::size_t begin, std::size_t end, std::span<float> inverse_norms) const;
  /// Computes the dot products of `query` with up to `kScoredTogether` arbitrary rows. `products` must be aligned and
  /// have room for `kScoredTogether` values.
  void multiply(const float* query, std::span<const RowIndex> rows, float* products) const;
  /// Scores a group of consecutive candidates, and prefetches the following ones.
  void scan(RowRange rows, const CandidateScan& scan) const;

 private:
  const float* values_;
  RowIndex rows_;
  std::uint32_t rank_;
  std::size_t stride_;
  bool is_table_;
  std::span<const float> biases_;
  /// Rows from this index on are read from a padded copy, so that no read goes beyond the caller's array.
  RowIndex first_copied_;
  std::vector<float> copied_;
};

}  // namespace concerto::cpu
