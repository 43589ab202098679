// Drawn silences of a store that ends leases by the clock: the living are never suspected, the dead always.
#include "supervise/peer_judge.hpp"

#include <gmock/gmock.h>

#include "concerto/base/rng.hpp"

namespace concerto {
namespace {

constexpr Tick kLease{5'000};
constexpr Tick kSilenceLimit{60'000};

TEST(PeerJudge, ASilenceOfTheStoreBlamesOnlyTheDead) {
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    Random random(seed);
    const Tick begin(1'000 + random.below(1'000));
    const Tick end = begin + Tick(random.below(seed % 2 == 0 ? 8'000 : 54'000));
    // Calls that hang bring this launcher and launcher 1 back at different times. Launcher 2 dies at `begin`.
    const Tick longest_hang = std::min(end - begin, Tick{5'000}) / 2;
    const Tick own_return = end + Tick(random.below(longest_hang.count() + 1));
    const Tick peer_return = end + Tick(random.below(longest_hang.count() + 1));
    const Tick leases_end = std::max(end, begin - Tick(random.below(1'000)) + kLease);
    PeerJudge judge(kLease, kSilenceLimit, {});
    Tick renewed{0};
    Tick now{0};
    for (; now < own_return + Tick{12'000}; now += Tick{100}) {
      if ((now < begin || now >= own_return) && now - renewed >= judge.renewal()) judge.answered(renewed = now);
      if (now >= leases_end) judge.vanished(2, now);
      now >= leases_end&& now < peer_return ? judge.vanished(1, now) : judge.forget(1);
      ASSERT_EQ(std::ranges::count(judge.suspects(now), 1U), 0) << "seed " << seed;
      ASSERT_NE(judge.store(now), StoreHealth::kLost) << "seed " << seed;
    }
    ASSERT_THAT(judge.suspects(now), ::testing::ElementsAre(2)) << "seed " << seed;
  }
}

TEST(PeerJudge, WhileTheStoreAnswersTheEndOfALeaseIsEnough) {
  PeerJudge judge(kLease, kSilenceLimit, {});
  judge.vanished(1, Tick{900});
  EXPECT_THAT(judge.suspects(Tick{900}), ::testing::ElementsAre(1));
}

TEST(PeerJudge, ItsOwnStandstillIsHeldAgainstNobody) {
  PeerJudge judge(kLease, std::nullopt, {});
  const Tick woken = 3 * kLease;
  judge.vanished(1, woken);
  Tick now = woken;
  for (; now < woken + kLease; now += Tick{200}) {
    judge.running(now);
    ASSERT_EQ(judge.store(now), StoreHealth::kAnswering);
    ASSERT_THAT(judge.suspects(now), ::testing::IsEmpty());
  }
  judge.running(now += Tick{200});
  EXPECT_EQ(judge.store(now), StoreHealth::kLost);
  EXPECT_THAT(judge.suspects(now), ::testing::ElementsAre(1));
}

TEST(PeerJudge, EachStoreHasItsLimit) {
  const PeerJudge etcd(kLease, kSilenceLimit, {});
  EXPECT_EQ(etcd.store(Tick{2'000}), StoreHealth::kAnswering);
  EXPECT_EQ(etcd.store(kSilenceLimit), StoreHealth::kSilent);
  EXPECT_EQ(etcd.store(kSilenceLimit + Tick{1'001}), StoreHealth::kLost);
  const PeerJudge embedded(kLease, std::nullopt, {});
  EXPECT_EQ(embedded.store(kLease), StoreHealth::kAnswering);
  EXPECT_EQ(embedded.store(kLease + Tick{1}), StoreHealth::kLost);
}

}  // namespace
}  // namespace concerto
