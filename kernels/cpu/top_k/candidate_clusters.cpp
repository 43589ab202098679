// Implements the k-means clustering of ranking candidates (see candidate_clusters.hpp).
#include "top_k/candidate_clusters.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "compute/ranking_index.hpp"
#include "core/row_kernel.hpp"

namespace concerto::cpu {
namespace {

float squared_length(const FactorTable& table, RowIndex row) {
  return squared_norm(table.row(row).data(), table.stride());
}

/// Samples `count` rows in proportion to their squared norm. Rows with a large norm dominate the top-k lists, and this
/// sampling gives them smaller clusters.
FactorTable sample_by_length(const FactorTable& table, RowIndex count) {
  constexpr double kGoldenRatio = 0.6180339887498949;
  std::vector<double> sums(table.rows());
  for (RowIndex row = 0; row < table.rows(); ++row) sums[row] = squared_length(table, row);
  std::partial_sum(sums.begin(), sums.end(), sums.begin());
  FactorTable sample({count, table.rank(), false});
  for (RowIndex k = 0; k < count; ++k) {
    const auto found = std::ranges::lower_bound(sums, sums.back() * std::fmod((k + 1) * kGoldenRatio, 1.0));
    std::ranges::copy(table.row(static_cast<RowIndex>(found - sums.begin())), sample.row(k).begin());
  }
  return sample;
}

FactorTable cluster_means(const FactorTable& table, std::span<const RowIndex> clusters) {
  FactorTable means({std::ranges::max(clusters) + 1, table.rank(), true});
  std::vector<RowIndex> sizes(means.rows());
  for (RowIndex row = 0; row < clusters.size(); ++row) {
    const std::span<float> mean = means.row(clusters[row]);
    const float share = 1.0F / static_cast<float>(++sizes[clusters[row]]);
    std::ranges::transform(mean, table.row(row), mean.begin(),
                           [share](float old, float value) { return old + share * (value - old); });
  }
  return means;
}

/// Returns the cluster of each row, which is that of its nearest center. The non-empty clusters are renumbered from 0.
std::vector<RowIndex> assign_clusters(const FactorTable& table, FactorTable centers, ThreadPool& pool) {
  for (RowIndex k = 0; k < centers.rows(); ++k) centers.biases()[k] = -0.5F * squared_length(centers, k);
  std::vector<RowIndex> clusters =
      RankingIndex({&centers, {}, {}}, nullptr).search(table, {.k = 1, .pool = &pool}).candidates;
  std::vector<RowIndex> numbers(centers.rows(), kNoRow);
  RowIndex next = 0;
  for (RowIndex& cluster : clusters) {
    RowIndex& number = numbers[cluster == kNoRow ? 0 : cluster];
    if (number == kNoRow) number = next++;
    cluster = number;
  }
  return clusters;
}

std::vector<RowIndex> find_clusters(const FactorTable& candidates, RowIndex count, ThreadPool& pool) {
  constexpr RowIndex kSampledPerCluster = 64;
  constexpr int kIterations = 8;
  const FactorTable sample = sample_by_length(candidates, kSampledPerCluster * count);
  std::vector<RowIndex> clusters(count);
  std::iota(clusters.begin(), clusters.end(), RowIndex{0});
  for (int k = 0; k < kIterations; ++k) clusters = assign_clusters(sample, cluster_means(sample, clusters), pool);
  return assign_clusters(candidates, cluster_means(sample, clusters), pool);
}

}  // namespace

CandidateClusters::CandidateClusters(const FactorTable& candidates, RowIndex count, ThreadPool& pool)
    : by_candidate(find_clusters(candidates, count, pool)),
      centers(cluster_means(candidates, by_candidate), candidates, by_candidate) {}

}  // namespace concerto::cpu
