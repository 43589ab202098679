// The factors of a ranking's candidates where they lie, and their exact scores. Private to kernels/cpu.
//
// A score is summed in one order, whatever the layout of the rows and whichever function computes it.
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

/// What products with candidates are multiplied by and raised by; empty: 1 and 0.
struct CandidateTerms {
  std::vector<float> scales;
  std::span<const float> shifts;
};

/// The most candidates that are scored at a time.
inline constexpr std::size_t kScoredTogether = 32;

/// Visits the rows [begin, end) in such groups.
template <class Visit>
void for_each_group(std::size_t begin, std::size_t end, const Visit& visit) {
  for (; begin < end; begin += kScoredTogether)
    visit(RowRange{static_cast<RowIndex>(begin), static_cast<RowIndex>(std::min(end, begin + kScoredTogether))});
}

/// At least one query, and room for the results of a group of candidates.
struct CandidateScan {
  const float* queries;               ///< consecutive rows as in a FactorTable
  std::span<const float> thresholds;  ///< one for each query
  bool cosine;                        ///< whether a product is divided by the candidate's norm, or else gets its bias
  float* scores;                      ///< aligned, kScoredTogether for each query
  std::uint32_t* above;               ///< for each query, a bit for each score that exceeds its threshold
  float* inverse_norms = nullptr;     ///< optional, for cosines
};

class CandidateRows {
 public:
  explicit CandidateRows(const FactorTable& table);
  /// Rows of `rank` floats without padding or alignment.
  CandidateRows(std::span<const float> values, std::uint32_t rank);

  [[nodiscard]] RowIndex rows() const noexcept { return rows_; }
  [[nodiscard]] std::uint32_t rank() const noexcept { return rank_; }
  /// That of a FactorTable of this rank.
  [[nodiscard]] std::size_t width() const noexcept { return FactorTable::padded(rank_); }
  [[nodiscard]] std::span<const float> biases() const noexcept { return biases_; }
  /// width() floats may be read there, but those beyond the rank mean nothing.
  [[nodiscard]] const float* row(RowIndex r) const noexcept {
    return r < first_copied_ ? values_ + r * stride_ : copied_.data() + (r - first_copied_) * stride_;
  }
  /// A row times its scale, aligned and padded as in a FactorTable. It is in `room` unless it is the row itself.
  [[nodiscard]] const float* scaled_row(RowIndex r, const CandidateTerms& terms, AlignedVector<float>& room) const;

  /// Writes 1 / |row|, or 0 for a zero row, to the same places of `inverse_norms`.
  void find_inverse_norms(std::size_t begin, std::size_t end, std::span<float> inverse_norms) const;
  /// For a group of any candidates. `products` is aligned and has room for a whole group.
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
  RowIndex first_copied_;  ///< The last rows are read from a copy, so that no read goes beyond the caller's array.
  std::vector<float> copied_;
};

}  // namespace concerto::cpu
