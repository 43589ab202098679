// The factors of a ranking's candidates where they lie, and their exact scores. Private to kernels/cpu.
//
// A score is summed in one order, whatever the layout of the rows and whichever function computes it.
#pragma once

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

/// The functions below take at most so many candidates at a time, and `products` and `scores` need aligned room for as
/// many.
inline constexpr std::size_t kScoredTogether = 32;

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

  /// Writes 1 / |row| for these rows, or 0 for a zero row.
  void find_inverse_norms(RowRange rows, float* inverse_norms) const;
  /// `query` is aligned and padded.
  void multiply(const float* query, std::span<const RowIndex> rows, float* products) const;
  /// Writes the scores of these rows, and returns a mask with a bit for each one that exceeds the threshold.
  [[nodiscard]] std::uint32_t score(const float* query, RowRange rows, const CandidateTerms& terms, float threshold,
                                    float* scores) const;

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
