// Drawn silences of a store that ends leases by the clock: the living are never suspected, the dead always.
#include "supervise/launcher_failure_detector.hpp"

#include <gmock/gmock.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

constexpr Tick kLease{5'000};
constexpr Tick kSilenceLimit{60'000};

TEST(LauncherFailureDetector, ASilenceOfTheStoreBlamesOnlyTheDead) {
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    Random random(seed);
    const Tick begin(1'000 + random.below(1'000));
    const Tick end = begin + Tick(random.below(seed % 2 == 0 ? 8'000 : 54'000));
    // Calls that hang bring this launcher and launcher 1 back at different times. Launcher 2 dies at `begin`.
    const Tick longest_hang = std::min(end - begin, Tick{5'000}) / 2;
    const Tick own_return = end + Tick(random.below(longest_hang.count() + 1));
    const Tick peer_return = end + Tick(random.below(longest_hang.count() + 1));
    const Tick leases_end = std::max(end, begin - Tick(random.below(1'000)) + kLease);
    LauncherFailureDetector judge(kLease, kSilenceLimit, {});
    Tick renewed{0};
    Tick now{0};
    for (; now < own_return + Tick{12'000}; now += Tick{100}) {
      if ((now < begin || now >= own_return) && now - renewed >= judge.renewal_interval())
        judge.note_store_answer(renewed = now);
      if (now >= leases_end) judge.note_vanished(2, now);
      now >= leases_end&& now < peer_return ? judge.note_vanished(1, now) : judge.forget(1);
      ASSERT_EQ(std::ranges::count(judge.suspects(now), 1U), 0) << "seed " << seed;
      ASSERT_NE(judge.store_health(now), StoreHealth::kLost) << "seed " << seed;
    }
    ASSERT_THAT(judge.suspects(now), ::testing::ElementsAre(2)) << "seed " << seed;
  }
}

TEST(LauncherFailureDetector, WhileTheStoreAnswersTheEndOfALeaseIsEnough) {
  LauncherFailureDetector judge(kLease, kSilenceLimit, {});
  judge.note_vanished(1, Tick{900});
  EXPECT_THAT(judge.suspects(Tick{900}), ::testing::ElementsAre(1));
}

TEST(LauncherFailureDetector, ItsOwnStandstillIsHeldAgainstNobody) {
  LauncherFailureDetector judge(kLease, std::nullopt, {});
  const Tick woken = 3 * kLease;
  judge.note_vanished(1, woken);
  Tick now = woken;
  for (; now < woken + kLease; now += Tick{200}) {
    judge.note_running(now);
    ASSERT_EQ(judge.store_health(now), StoreHealth::kAnswering);
    ASSERT_THAT(judge.suspects(now), ::testing::IsEmpty());
  }
  judge.note_running(now += Tick{200});
  EXPECT_EQ(judge.store_health(now), StoreHealth::kLost);
  EXPECT_THAT(judge.suspects(now), ::testing::ElementsAre(1));
}

TEST(LauncherFailureDetector, EachStoreHasItsLimit) {
  const LauncherFailureDetector etcd(kLease, kSilenceLimit, {});
  EXPECT_EQ(etcd.store_health(Tick{2'000}), StoreHealth::kAnswering);
  EXPECT_EQ(etcd.store_health(kSilenceLimit), StoreHealth::kSilent);
  EXPECT_EQ(etcd.store_health(kSilenceLimit + Tick{1'001}), StoreHealth::kLost);
  const LauncherFailureDetector embedded(kLease, std::nullopt, {});
  EXPECT_EQ(embedded.store_health(kLease), StoreHealth::kAnswering);
  EXPECT_EQ(embedded.store_health(kLease + Tick{1}), StoreHealth::kLost);
}

}  // namespace
}  // namespace concerto
