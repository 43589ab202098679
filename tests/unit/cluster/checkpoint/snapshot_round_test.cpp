// The questions of a snapshot over a network that loses, delays and doubles.
#include "cluster/checkpoint/snapshot_round.hpp"

#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

TEST(SnapshotRound, TakesEachAnswerOnceAndNoneOfAnEarlierSnapshot) {
  for (std::uint64_t seed = 0; seed < 100; ++seed) {
    Random random(seed, 0);
    SnapshotRound round(Tick{5});
    std::multimap<Tick, SnapshotRound::Question> answers;
    Tick now{0};
    for (std::uint32_t epoch = 1; epoch <= 3; ++epoch) {
      for (std::uint32_t subject = 0; subject < 7; ++subject) round.add({1 + subject % 3, epoch, subject});
      std::set<std::uint32_t> taken;
      for (; !round.is_over(); ++now) {
        ASSERT_LT(now.count(), 10'000) << seed;
        for (const auto& question : round.due(now)) {
          while (random.uniform() < 0.5) answers.emplace(now + Tick{static_cast<int>(random.uniform() * 99)}, question);
        }
        EXPECT_TRUE(round.due(now).empty());
        for (auto [at, end] = answers.equal_range(now); at != end; ++at) {
          if (!round.answered(at->second)) continue;
          EXPECT_EQ(at->second.epoch, epoch) << seed;
          EXPECT_TRUE(taken.insert(at->second.subject).second) << seed;
        }
      }
      EXPECT_EQ(taken.size(), 7U) << seed;
    }
  }
}

}  // namespace
}  // namespace concerto
