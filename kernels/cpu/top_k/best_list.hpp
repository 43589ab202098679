// One query's list while it is ranked. Private to kernels/cpu.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto::cpu {

inline constexpr float kLowest = -std::numeric_limits<float>::infinity();

struct Scored {
  float score;
  RowIndex row;
};

/// Better first; ties by their order, or to the lower row.
struct Better {
  std::span<const RowIndex> tie_order;
  bool operator()(const Scored& a, const Scored& b) const noexcept {
    if (a.score != b.score) return a.score > b.score;
    return tie_order.empty() ? a.row < b.row : tie_order[a.row] < tie_order[b.row];
  }
};

/// The best k of the scores that are offered. A short list is kept in order. A long one holds some more than k and
/// drops the surplus when full, so that an offer costs constant time on average.
class BestList {
 public:
  BestList(std::uint32_t k, std::span<const RowIndex> tie_order)
      : k_(k), capacity_(k <= kShort ? k : std::size_t{2} * k), is_better_{tie_order} {
    kept_.reserve(capacity_);
  }

  void clear() {
    kept_.clear();
    threshold_ = kLowest;
  }
  /// Only scores above it can still enter.
  [[nodiscard]] float threshold() const noexcept { return threshold_; }
  void offer(float score, RowIndex row) {
    if (k_ <= kShort) {
      insert({score, row});
    } else {
      kept_.push_back({score, row});
      if (kept_.size() < capacity_) return;
      drop_surplus();
    }
    if (kept_.size() == k_) threshold_ = std::nextafter(kept_.back().score, kLowest);  // an equal one may be better
  }
  /// The best k in order; fewer if fewer were offered.
  [[nodiscard]] std::span<const Scored> finish() {
    if (kept_.size() > k_) drop_surplus();
    if (k_ > kShort) std::ranges::sort(kept_, is_better_);
    return kept_;
  }

 private:
  static constexpr std::size_t kShort = 64;

  void insert(const Scored& scored) {
    if (kept_.size() < k_) {
      kept_.push_back(scored);
    } else if (!is_better_(scored, kept_.back())) {
      return;
    }
    std::size_t place = kept_.size() - 1;
    for (; place > 0 && is_better_(scored, kept_[place - 1]); --place) kept_[place] = kept_[place - 1];
    kept_[place] = scored;
  }
  void drop_surplus() {
    std::nth_element(kept_.begin(), kept_.begin() + (k_ - 1), kept_.end(), is_better_);
    kept_.resize(k_);
  }

  std::size_t k_;
  std::size_t capacity_;
  Better is_better_;
  float threshold_ = kLowest;
  std::vector<Scored> kept_;
};

}  // namespace concerto::cpu
