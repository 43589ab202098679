// Divides the candidates of a ranking into clusters by k-means, for an inverted file (IVF) index.
#pragma once

#include <vector>

#include "concerto/model/factors.hpp"

#include "base/thread_pool.hpp"
#include "top_k/cluster_centers.hpp"

namespace concerto::cpu {

struct CandidateClusters {
  /// The result does not depend on the number of threads. No cluster is empty, so there may be fewer than `count`.
  CandidateClusters(const FactorTable& candidates, RowIndex count, ThreadPool& pool);

  std::vector<RowIndex> by_candidate;
  ClusterCenters centers;
};

}  // namespace concerto::cpu
