// All candidates of a ranking, made ready for the screen (byte_screen.hpp): the longest first, as they score highest
// for most queries, and what follows can at some point enter no list any more.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/base/thread_pool.hpp"

#include "top_k/byte_screen.hpp"
#include "top_k/candidate_rows.hpp"

namespace concerto::cpu {

class CandidateStrips {
 public:
  /// With `clusters`, which has one for each candidate, each cluster gets strips of its own and is sorted apart.
  CandidateStrips(const CandidateRows& candidates, const CandidateTerms& terms, ThreadPool& pool,
                  std::span<const RowIndex> clusters = {});

  [[nodiscard]] RowRange of_cluster(RowIndex cluster) const noexcept {
    return {first_strips_[cluster], first_strips_[cluster + 1]};
  }
  /// Prefetches what a scan of the cluster reads first.
  void prefetch(RowIndex cluster) const noexcept;
  /// Up to screen_width() of them.
  [[nodiscard]] std::span<const RowIndex> rows(std::size_t strip) const noexcept {
    return {rows_.data() + first_rows_[strip], rows_.data() + first_rows_[strip + 1]};
  }
  [[nodiscard]] const ScreenStrip& operator[](std::size_t strip) const noexcept { return strips_[strip]; }
  /// No candidate of this strip or a later one of its cluster scores higher for a query of this length.
  [[nodiscard]] float reach(std::size_t strip, float length) const noexcept {
    return length * strips_[strip].range.length + highest_shifts_[strip];
  }

 private:
  void take_shifts(std::span<const float> shifts, RowRange strips);

  std::vector<RowIndex> rows_;
  std::vector<RowIndex> first_rows_;    ///< by strip, in `rows_`
  std::vector<RowIndex> first_strips_;  ///< by cluster
  AlignedVector<std::int8_t> bytes_;
  AlignedVector<float> shifts_;
  std::vector<ScreenStrip> strips_;
  std::vector<float> highest_shifts_;  ///< of a strip and all later ones, rounding included
};

}  // namespace concerto::cpu
