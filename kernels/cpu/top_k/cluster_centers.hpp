// The centers of an inverted file. Every query reads them all, so their directions are rounded to bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/model/factors.hpp"

namespace concerto::cpu {

struct ClusterCenters {
  /// The arrays are padded to whole blocks of so many clusters. In a block, the bytes of one factor are adjacent.
  static constexpr std::size_t kTogether = 64;

  /// `clusters` has the row of `means` for each candidate.
  ClusterCenters(const FactorTable& means, const FactorTable& candidates, std::span<const RowIndex> clusters);

  /// Estimates the best score in each cluster, if its members' cosine to the query exceeds that of its center by at
  /// most a margin. `slack` is that margin times the length of the query. Returns the cluster with the highest
  /// estimate.
  [[nodiscard]] RowIndex estimate(const float* query, float slack, std::vector<float>& scores) const;

  RowIndex count;
  std::size_t rank;
  std::vector<float> lengths;  ///< of the longest member
  std::vector<float> biases;   ///< the highest of a member
  std::vector<float> scales;   ///< They give the directions the length 1.
  std::vector<std::int8_t> directions;
};

}  // namespace concerto::cpu
