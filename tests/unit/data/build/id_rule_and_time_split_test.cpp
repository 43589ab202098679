// When integer ids are row numbers, and the split at one point in time.
#include <numeric>

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "base/random/rng.hpp"
#include "data/build/split.hpp"
#include "data/dataset.hpp"
#include "support/built_data.hpp"

namespace concerto::test {
namespace {

IdMap user_map_of(std::vector<std::uint32_t> users, const DataSpec& options = {}) {
  RawRatings raw;
  raw.items.values.assign(users.size(), 1);
  raw.users.values = std::move(users);
  ThreadPool pool(1);
  return build_dataset(std::move(raw), options, std::nullopt, std::nullopt, pool).train.users();
}

TEST(IdRule, IntegersFromZeroAreRowNumbersUnlessTheyAreSparse) {
  EXPECT_EQ(user_map_of({0, 9999}).size(), 10'000U);
  EXPECT_EQ(user_map_of({0, 10'000}).size(), 2U);
  EXPECT_EQ(user_map_of({0, 541'000'001, 541'000'002}).number(*user_map_of({0, 541'000'001, 541'000'002}).find("0")),
            0U);
  std::vector<std::uint32_t> ids(200);
  std::iota(ids.begin(), ids.end(), 0U);
  ids.back() = 19'999;
  EXPECT_EQ(user_map_of(ids).size(), 20'000U) << "exactly 1% is used";
  ids.back() = 20'000;
  EXPECT_EQ(user_map_of(ids).size(), 200U);
  ids.back() = 19'999;
  ids.insert(ids.end(), 50'000, 5);
  EXPECT_EQ(user_map_of(ids).size(), 20'000U) << "a sample would miss most ids";
}

TEST(IdRule, SettingsOverrideIt) {
  EXPECT_EQ(user_map_of({0, 50'000}, {.min_value = {}, .declared_users = 60'000}).size(), 60'000U);
  EXPECT_EQ(user_map_of({7, 50'000}, {.min_value = {}, .ids = IdRule::kIndices}).size(), 50'001U);
  EXPECT_EQ(user_map_of({0, 9}, {.min_value = {}, .ids = IdRule::kLabels}).size(), 2U);
}

std::int64_t cut_of(const std::vector<std::int64_t>& times, double share) {
  return first_held_out_time(data::TimeBatches::from_span(times), {share}, Part::kTest);
}

TEST(SplitByTime, CutsAtThePointThatComesClosestToTheShare) {
  Random random(1, 0);
  for (unsigned round = 0; round < 40; ++round) {
    std::vector<std::int64_t> times = {-5, 3};
    const std::int64_t step = round % 2 == 0 ? 1 : 1'000'000'000'007;
    while (times.size() < 200) times.push_back((static_cast<std::int64_t>(random.below(1 + 10 * round)) - 50) * step);
    const std::int64_t wanted = 1 + 5 * round;
    const auto later = [&](std::int64_t cut) {
      return std::ranges::count_if(times, [cut](std::int64_t time) { return time >= cut; });
    };
    const std::int64_t held_out = later(cut_of(times, static_cast<double>(wanted) / 200));
    ASSERT_GT(held_out, 0);
    ASSERT_LT(held_out, 200);
    for (const std::int64_t other : times) {
      if (later(other) < 200) {
        ASSERT_LE(std::abs(held_out - wanted), std::abs(later(other) - wanted)) << round;
      }
    }
  }
}

TEST(SplitByTime, NeedsTwoDifferentTimes) {
  EXPECT_THAT([] { (void)cut_of({}, 0.5); }, testing::ThrowsMessage<Error>(testing::HasSubstr("has none")));
  EXPECT_THAT([] { (void)cut_of({4, 4}, 0.5); }, testing::ThrowsMessage<Error>(testing::HasSubstr("only one")));
}

}  // namespace
}  // namespace concerto::test
