// The candidates of a ranking, quantized and packed into strips for the 8-bit prefilter (byte_screen.hpp). They are
// sorted by descending norm. Large norms score highest for most queries, so a scan can stop once no remaining candidate
// can enter a list.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/base/ids.hpp"

#include "base/thread_pool.hpp"
#include "top_k/byte_screen.hpp"
#include "top_k/candidate_rows.hpp"

namespace concerto::cpu {

class CandidateStrips {
 public:
  /// If `clusters` is not empty, it gives the cluster of each candidate. Each cluster is then sorted separately and
  /// gets its own strips.
  CandidateStrips(const CandidateRows& candidates, const ScoreAdjustments& terms, ThreadPool& pool,
                  std::span<const RowIndex> clusters = {});

  [[nodiscard]] RowRange cluster_strips(RowIndex cluster) const noexcept {
    return {first_strips_[cluster], first_strips_[cluster + 1]};
  }
  /// Prefetches what a scan of the cluster reads first.
  void prefetch(RowIndex cluster) const noexcept;
  /// Returns the candidates in a strip. There are at most `screen_width()`.
  [[nodiscard]] std::span<const RowIndex> rows(std::size_t strip) const noexcept {
    return {rows_.data() + first_rows_[strip], rows_.data() + first_rows_[strip + 1]};
  }
  [[nodiscard]] const ScreenStrip& operator[](std::size_t strip) const noexcept { return strips_[strip]; }
  /// Returns an upper bound on the scores in this strip and the later strips of its cluster, for a query whose norm is
  /// `length`.
  [[nodiscard]] float score_upper_bound(std::size_t strip, float length) const noexcept {
    return length * strips_[strip].range.length + highest_shifts_[strip];
  }

 private:
  void store_shifts(std::span<const float> shifts, RowRange strips);

  std::vector<RowIndex> rows_;
  std::vector<RowIndex> first_rows_;    ///< The index in `rows_` at which each strip begins.
  std::vector<RowIndex> first_strips_;  ///< The first strip of each cluster.
  AlignedVector<std::int8_t> bytes_;
  AlignedVector<float> shifts_;
  std::vector<ScreenStrip> strips_;
  /// For each strip, the highest score offset (see `ScoreAdjustments`) of the candidates in it and in the later strips
  /// of its cluster, plus a rounding margin.
  std::vector<float> highest_shifts_;
};

}  // namespace concerto::cpu
