// A list of any length has the best of its offers, as sorting all of them would give.
#include "top_k/best_list.hpp"

#include <algorithm>
#include <numeric>
#include <random>
#include <vector>

#include <gtest/gtest.h>

namespace concerto::cpu {
namespace {

TEST(BestList, AgreesWithSortingForAllLengthsAndTies) {
  std::mt19937 random(1);  // NOLINT: seeded on purpose
  std::vector<RowIndex> order(300);
  std::iota(order.begin(), order.end(), RowIndex{0});
  std::ranges::shuffle(order, random);
  for (std::uint32_t k = 1; k <= 70; ++k) {
    BestList list(k, order);
    for (const int spread : {0, 2, 40, 100'000}) {
      for (const RowIndex count : {k / 2, k, 2 * k, RowIndex{300}}) {
        list.clear();
        std::vector<ScoredCandidate> all;
        for (RowIndex row = 0; row < count; ++row) {
          all.push_back({static_cast<float>(std::uniform_int_distribution(-spread, spread)(random)), row});
          if (all.back().score > list.threshold()) list.offer(all.back().score, row);
        }
        std::ranges::sort(all, CandidateOrder{order});
        all.resize(std::min(count, k));
        ASSERT_TRUE(std::ranges::equal(list.finish(), all, {}, &ScoredCandidate::row, &ScoredCandidate::row))
            << "k " << k << ", spread " << spread << ", " << count << " offers";
      }
    }
  }
}

}  // namespace
}  // namespace concerto::cpu
