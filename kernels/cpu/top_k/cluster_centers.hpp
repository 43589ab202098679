// The cluster centers of an inverted file (IVF) index. Every query reads all of them, so their directions are quantized
// to bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/model/factors.hpp"

namespace concerto::cpu {

struct ClusterCenters {
  /// The number of clusters in a block. The arrays are padded to whole blocks. Within a block of `directions`, the
  /// bytes of the same factor are adjacent.
  static constexpr std::size_t kClustersPerBlock = 64;

  /// `clusters` gives each candidate's cluster, as a row index into `means`.
  ClusterCenters(const FactorTable& means, const FactorTable& candidates, std::span<const RowIndex> clusters);

  /// Estimates the best score in each cluster, assuming that the cosine between the query and a member exceeds the
  /// cosine to the center by at most some margin. `slack` is that margin times the norm of the query. Returns the
  /// cluster with the highest estimate.
  [[nodiscard]] RowIndex estimate_scores(const float* query, float slack, std::vector<float>& scores) const;

  RowIndex count;
  std::size_t rank;
  std::vector<float> lengths;  ///< The largest norm of a member of each cluster.
  std::vector<float> biases;   ///< The highest bias of a member of each cluster.
  std::vector<float> scales;   ///< The factors that scale the quantized directions to unit length.
  std::vector<std::int8_t> directions;
};

}  // namespace concerto::cpu
