// The merge of own counts, against a direct computation of every item's score.
#include "recommend/own_counts.hpp"

#include <algorithm>
#include <numeric>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

constexpr RowIndex kMergedItems = 120;

std::vector<RowIndex> shuffled_items(Random& random) {
  std::vector<RowIndex> items(kMergedItems);
  std::iota(items.begin(), items.end(), RowIndex{0});
  for (RowIndex k = kMergedItems; k > 1; --k) std::swap(items[k - 1], items[random.below(k)]);
  return items;
}

TEST(OwnCounts, GiveTheBeginningOfOneRankingAtEveryLength) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    Random random(seed, 0);
    const std::vector<RowIndex> ranked = shuffled_items(random);
    const std::vector<RowIndex> order = shuffled_items(random);
    const std::vector<RowIndex> bestsellers = seed % 2 == 0 ? shuffled_items(random) : std::vector<RowIndex>();
    const RepeatSettings settings{0.1 + 2.0 * random.uniform(), 0.0, 0.3};
    std::vector<WeightedItem> counts;
    std::vector<double> added(kMergedItems);
    for (RowIndex item = 0; item < kMergedItems; ++item) {
      while (random.uniform() < 0.15) {
        counts.push_back({item, static_cast<float>(0.01 + random.uniform())});
        added[item] += settings.weight * counts.back().weight;
      }
    }
    for (std::size_t k = 0; k < std::min<std::size_t>(bestsellers.size(), kMergedPlaces); ++k)
      added[bestsellers[k]] += 3.0 / (10.0 + static_cast<double>(k));
    std::vector<double> scores(kMergedItems);
    for (std::uint32_t k = 0; k < kMergedItems; ++k)
      scores[ranked[k]] = added[ranked[k]] + 10.0 / (10.0 + (added[ranked[k]] > 0.0 ? std::min(k, kMergedPlaces) : k));
    std::vector<double> best = scores;
    std::ranges::sort(best, std::greater());

    for (const std::uint32_t top : {1U, 10U, 30U, 31U, 70U, kMergedItems}) {
      std::vector<WeightedItem> list = counts;
      merge_own_counts(settings, std::span(ranked).first(std::max(top, kMergedPlaces)), bestsellers, top, order, list);
      ASSERT_EQ(list.size(), top);
      for (std::uint32_t k = 0; k < top; ++k) {
        ASSERT_NEAR(list[k].weight, best[k], 1e-5) << "seed " << seed << ", place " << k << " of " << top;
        ASSERT_NEAR(list[k].weight, scores[list[k].item], 1e-5);
      }
    }
  }
}

}  // namespace
}  // namespace concerto
