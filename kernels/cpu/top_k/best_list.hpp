// Maintains the top-k list of one query during a ranking. Private to kernels/cpu.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto::cpu {

inline constexpr float kLowest = -std::numeric_limits<float>::infinity();

struct ScoredCandidate {
  float score;
  RowIndex row;
};

/// Orders candidates by descending score. Ties are broken by `tie_order`, or by the lower row if it is empty.
struct CandidateOrder {
  std::span<const RowIndex> tie_order;
  bool operator()(const ScoredCandidate& a, const ScoredCandidate& b) const noexcept {
    if (a.score != b.score) return a.score > b.score;
    return tie_order.empty() ? a.row < b.row : tie_order[a.row] < tie_order[b.row];
  }
};

/// The k highest scores so far, in sorted order. Insertion has no data-dependent branches.
///
/// The score at position p is stored in block p % blocks, in lane p / blocks. The predecessors of a block's scores are
/// therefore in the previous block, and only the first block needs a shift of lanes.
class HighestScores {
 public:
  /// `k` may be 0 if nothing is added.
  explicit HighestScores(std::size_t k)
      : blocks_((k + kLanes - 1) / kLanes),
        last_block_(k > 0 ? (k - 1) % blocks_.size() : 0),
        last_lane_(k > 0 ? (k - 1) / blocks_.size() : 0) {
    clear();
  }

  void clear() { std::ranges::fill(blocks_, Block{} + kLowest); }

  /// Inserts a score. Returns the k-th highest score, or `kLowest` if there are fewer than k.
  float add(float score) {
    const Block added = Block{} + score;
    const Block last = blocks_.back();
    Block before{-kLowest, last[0], last[1], last[2]};
    for (Block& block : blocks_) {
      const Block entering = before < added ? before : added;
      before = block;
      block = before > entering ? before : entering;
    }
    return blocks_[last_block_][last_lane_];
  }

  [[nodiscard]] std::size_t count_above(float score) const {
    Mask counts{};
    for (const Block& block : blocks_) counts -= block > score;
    const std::int32_t count = counts[0] + counts[1] + counts[2] + counts[3];
    return static_cast<std::size_t>(count);
  }

 private:
  static constexpr std::size_t kLanes = 4;
  using Block = float __attribute__((vector_size(kLanes * sizeof(float))));
  using Mask = std::int32_t __attribute__((vector_size(kLanes * sizeof(float))));

  std::vector<Block> blocks_;
  std::size_t last_block_;
  std::size_t last_lane_;
};

/// Collects the best k of the offered candidates. It buffers up to 2k of them in any order, and drops the surplus when
/// the buffer is full. For k <= `kShort`, the threshold is updated after every offer. For larger k, it is updated only
/// when the surplus is dropped.
class BestList {
 public:
  BestList(std::uint32_t k, std::span<const RowIndex> tie_order)
      : k_(k), is_better_{tie_order}, highest_(has_small_k() ? k : 0) {
    kept_.reserve(2 * k_);
  }

  void clear() {
    kept_.clear();
    highest_.clear();
    threshold_ = kLowest;
  }
  /// Returns the score that a candidate must exceed to enter the list, or `kLowest` if there is no limit yet. The
  /// threshold is set just below the k-th best score, because a candidate with an equal score may win the tie. It may
  /// lag behind the latest offers.
  [[nodiscard]] float threshold() const noexcept { return threshold_; }
  void offer(float score, RowIndex row) {
    kept_.push_back({score, row});
    if (has_small_k()) threshold_ = next_below(highest_.add(score));
    if (kept_.size() == 2 * k_) drop_surplus();
  }
  /// Returns the best k candidates in order, or all of them if fewer were offered.
  [[nodiscard]] std::span<const ScoredCandidate> finish() {
    drop_surplus();
    has_small_k() ? sort_short() : std::sort(kept_.begin(), kept_.end(), is_better_);
    return kept_;
  }

 private:
  static constexpr std::size_t kShort = 64;

  [[nodiscard]] bool has_small_k() const noexcept { return k_ <= kShort; }

  /// Returns std::nextafter(score, kLowest), without the cost of a library call.
  static float next_below(float score) {
    if (score == kLowest) return kLowest;
    if (score == 0.0F) return -std::numeric_limits<float>::denorm_min();
    return std::bit_cast<float>(std::bit_cast<std::int32_t>(score) + (score > 0.0F ? -1 : 1));
  }

  void drop_surplus() {
    auto end = kept_.begin();
    for (const ScoredCandidate scored : kept_) {
      *end = scored;
      end += static_cast<std::ptrdiff_t>(scored.score >= threshold_);
    }
    kept_.erase(end, kept_.end());
    if (kept_.size() <= k_) return;
    std::nth_element(kept_.begin(), kept_.begin() + (k_ - 1), kept_.end(), is_better_);
    kept_.resize(k_);
    threshold_ = next_below(kept_.back().score);
  }

  /// Sorts a short list. A candidate's position follows from the number of higher scores, so only ties need
  /// comparisons.
  void sort_short() {
    std::array<ScoredCandidate, kShort> sorted;
    std::array<std::uint8_t, kShort> ties{};
    for (const ScoredCandidate& scored : kept_) {
      const std::size_t first = highest_.count_above(scored.score);
      std::size_t place = first + ties[first]++;
      for (; place > first && is_better_(scored, sorted[place - 1]); --place) sorted[place] = sorted[place - 1];
      sorted[place] = scored;
    }
    std::copy_n(sorted.begin(), kept_.size(), kept_.begin());
  }

  std::size_t k_;
  CandidateOrder is_better_;
  HighestScores highest_;
  float threshold_ = kLowest;
  std::vector<ScoredCandidate> kept_;
};

}  // namespace concerto::cpu
