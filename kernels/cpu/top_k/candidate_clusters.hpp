// Divides the candidates of a ranking into clusters by k-means, for an inverted file.
#pragma once

#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/model/factors.hpp"

namespace concerto::cpu {

class CandidateClusters {
 public:
  /// The result does not depend on the number of threads. No cluster is empty, so there may be fewer than `count`.
  CandidateClusters(const FactorTable& candidates, RowIndex count, ThreadPool& pool);

  [[nodiscard]] RowIndex size() const noexcept { return centers_.rows(); }
  [[nodiscard]] std::span<const RowIndex> by_candidate() const noexcept { return by_candidate_; }
  /// Estimates the best score in each cluster, if its members' cosine to the query exceeds that of its center by at
  /// most a margin. `slack` is that margin times the length of the query.
  /// Returns the cluster with the highest estimate.
  [[nodiscard]] RowIndex estimate(const float* query, float slack, std::span<float> scores) const;

 private:
  std::vector<RowIndex> by_candidate_;
  FactorTable centers_;  // Each has the length of the longest member, and the highest bias.
  std::vector<float> lengths_;
};

}  // namespace concerto::cpu
