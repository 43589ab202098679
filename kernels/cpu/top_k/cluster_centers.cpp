// Quantizes and scores the cluster centers of an inverted file index (see cluster_centers.hpp).
#include "top_k/cluster_centers.hpp"

#include <algorithm>
#include <cmath>

#include "core/row_kernel.hpp"
#include "top_k/best_list.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "top_k/cluster_centers.cpp"  // NOLINT: Highway compiles it for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Writes the estimated best score of each cluster to `scores`, and returns the highest.
float score_centers(const ClusterCenters& centers, const float* query, float slack, float* scores) {
  constexpr std::size_t kSums = 4;
  constexpr std::size_t kCenters = ClusterCenters::kClustersPerBlock;
  const Tag d;
  const hn::Rebind<std::int8_t, Tag> d8;
  const hn::RebindToSigned<Tag> d32;
  Vec highest = hn::Set(d, kLowest);
  for (std::size_t first = 0; first < centers.count; first += kSums * kLanes) {
    const std::int8_t* bytes = &centers.directions[first / kCenters * kCenters * centers.rank + first % kCenters];
    Vec sums[kSums] = {hn::Zero(d), hn::Zero(d), hn::Zero(d), hn::Zero(d)};
    for (std::size_t k = 0; k < centers.rank; ++k) {
#pragma GCC unroll 4
      for (std::size_t v = 0; v < kSums; ++v) {
        const Vec values = hn::ConvertTo(d, hn::PromoteTo(d32, hn::LoadU(d8, bytes + k * kCenters + v * kLanes)));
        sums[v] = hn::MulAdd(values, hn::Set(d, query[k]), sums[v]);
      }
    }
#pragma GCC unroll 4
    for (std::size_t v = 0; v < kSums; ++v) {
      const std::size_t at = first + v * kLanes;
      const Vec along = hn::MulAdd(sums[v], hn::LoadU(d, &centers.scales[at]), hn::Set(d, slack));
      const Vec score = hn::MulAdd(along, hn::LoadU(d, &centers.lengths[at]), hn::LoadU(d, &centers.biases[at]));
      hn::StoreU(score, d, scores + at);
      highest = hn::Max(highest, score);
    }
  }
  return hn::GetLane(hn::MaxOfLanes(d, highest));
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace concerto::cpu {

HWY_EXPORT(score_centers);

ClusterCenters::ClusterCenters(const FactorTable& means, const FactorTable& candidates,
                               std::span<const RowIndex> clusters)
    : count(means.rows()),
      rank(means.rank()),
      lengths((count + kClustersPerBlock - 1) / kClustersPerBlock * kClustersPerBlock),
      biases(lengths.size(), kLowest),
      scales(lengths.size()),
      directions(lengths.size() * rank) {
  for (RowIndex row = 0; row < candidates.rows(); ++row) {
    const RowIndex cluster = clusters[row];
    const float length = std::sqrt(squared_norm(candidates.row(row).data(), candidates.stride()));
    lengths[cluster] = std::max(lengths[cluster], length);
    biases[cluster] = std::max(biases[cluster], candidates.bias(row));
  }
  for (RowIndex cluster = 0; cluster < count; ++cluster) {
    float peak = 0.0F;
    for (const float value : means.row(cluster)) peak = std::max(peak, std::abs(value));
    if (!std::isnormal(peak)) continue;
    float square = 0.0F;
    for (std::size_t k = 0; k < rank; ++k) {
      const auto byte = static_cast<std::int8_t>(std::lround(means.row(cluster)[k] / peak * 127.0F));
      directions[(cluster / kClustersPerBlock * rank + k) * kClustersPerBlock + cluster % kClustersPerBlock] = byte;
      square += static_cast<float>(byte * byte);
    }
    scales[cluster] = 1.0F / std::sqrt(square);
  }
}

RowIndex ClusterCenters::estimate_scores(const float* query, float slack, std::vector<float>& scores) const {
  scores.resize(lengths.size());
  const float highest = HWY_DYNAMIC_DISPATCH(score_centers)(*this, query, slack, scores.data());
  scores.resize(count);
  // The modulo yields cluster 0 if all scores are NaN.
  return static_cast<RowIndex>(std::ranges::find(scores, highest) - scores.begin()) % count;
}

}  // namespace concerto::cpu
#endif  // HWY_ONCE
