// A few values or times far outside all others are outliers. Long tails and whole groups are not.
#include <cmath>
#include <functional>

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "base/random/rng.hpp"
#include "data/dataset.hpp"
#include "data/outliers/extremes.hpp"
#include "support/built_data.hpp"

namespace concerto::test {
namespace {

std::vector<float> drawn_values(std::size_t count, std::uint64_t seed,
                                const std::function<double(double)>& of_uniform) {
  Random random(seed, 0);
  std::vector<float> values(count);
  for (float& value : values) value = static_cast<float>(of_uniform(1.0 - random.uniform()));
  return values;
}

std::vector<float> stars(std::size_t count) {
  return drawn_values(count, 1, [](double share) { return std::ceil(5.0 * share); });
}

TEST(Outliers, AFewFarRatingsAreFoundOnBothSides) {
  for (const std::size_t count : {40, 1000, 50'000}) {
    for (const std::vector<float>& odd : {std::vector{45.0F}, {99.0F, 9999.0F}, {-99.0F}, {3e38F, -3e38F, 999.0F}}) {
      std::vector<float> values = stars(count);
      EXPECT_FALSE(data::ordinary_range(values, true).has_outliers);
      values.insert(values.begin() + 7, odd.begin(), odd.end());
      const data::OrdinaryRange range = data::ordinary_range(values, true);
      EXPECT_TRUE(range.has_outliers) << odd.front() << " among " << count;
      EXPECT_EQ(std::pair(range.low, range.high), std::pair(1.0F, 5.0F));
    }
  }
}

TEST(Outliers, NearbyValuesAndWholeGroupsAreOrdinary) {
  for (const std::vector<float>& more : {std::vector{10.0F}, {0.0F, -1.0F}, std::vector(100, 99.0F)}) {
    std::vector<float> values = stars(1000);
    values.insert(values.end(), more.begin(), more.end());
    EXPECT_FALSE(data::ordinary_range(values, true).has_outliers) << more.front();
  }
  EXPECT_FALSE(data::ordinary_range({}, true).has_outliers);
  EXPECT_FALSE(data::ordinary_range(std::vector{1.0F, 2.0F, 9999.0F}, true).has_outliers) << "too few to tell";
}

TEST(Outliers, TyposOfSeveralSizesBeyondAScaleAreFound) {
  std::vector<float> values = stars(1000);
  values.insert(values.end(), {11.0F, 44.0F, 55.0F, 99.0F});
  EXPECT_EQ(data::ordinary_range(values, true).high, 5.0F);
}

TEST(Outliers, TheWeightsOfARareEventAreOrdinary) {
  std::vector<float> weights(20'000, 1.0F);
  weights.insert(weights.end(), 150, 100.0F);
  EXPECT_FALSE(data::ordinary_range(weights, false).has_outliers);
  weights.push_back(5e6F);
  EXPECT_EQ(data::ordinary_range(weights, false).high, 100.0F);
}

TEST(Outliers, HeavyTailedCountsAreOrdinary) {
  for (const double exponent : {0.5, 1.0, 2.0}) {
    unsigned alarms = 0;
    for (std::uint64_t seed = 0; seed < 200; ++seed) {
      const auto pareto = [exponent](double share) { return std::floor(std::pow(share, -1.0 / exponent)); };
      alarms += data::ordinary_range(drawn_values(3000, seed, pareto), false).has_outliers ? 1 : 0;
    }
    EXPECT_LE(alarms, 2U) << exponent;
  }
}

TEST(Outliers, AFarCountIsFoundBesideALongTailButADislikeStays) {
  std::vector<float> counts = drawn_values(20'000, 1, [](double share) { return std::floor(std::pow(share, -0.5)); });
  const float most = std::ranges::max(counts);
  counts.push_back(5e6F);
  counts.push_back(-5e6F);
  const data::OrdinaryRange range = data::ordinary_range(counts, false);
  EXPECT_EQ(range.high, most);
  EXPECT_EQ(range.low, -5e6F);
}

class OddLineTest : public testing::Test {
 protected:
  static constexpr std::int64_t kStart = 1'700'000'000;
  static constexpr std::int64_t kHour = 3600;

  /// 40 users have rated 10 items each, an hour apart. Then user 77 adds item 88.
  BuiltDataset built_with(float value, std::int64_t time) {
    RawRatings raw;
    raw.values = stars(400);
    for (std::uint32_t k = 0; k <= 400; ++k) {
      raw.users.values.push_back(k < 400 ? 1 + k / 10 : 77);
      raw.items.values.push_back(k < 400 ? 1 + k % 10 : 88);
      raw.times.push_back(k < 400 ? kStart + k * kHour : time);
    }
    raw.values.push_back(value);
    return build_dataset(std::move(raw), options_, std::nullopt, std::nullopt, pool_);
  }

  static float value_of_user(const BuiltDataset& data, std::uint64_t user) {
    return std::ranges::max(data.train.by_user().row_values(*data.train.users().find(user)));
  }

  ThreadPool pool_{1};
  DataSpec options_{.min_value = {}, .outliers = OutlierAction::kCap};
};

TEST_F(OddLineTest, AValueIsCappedKeptRejectedOrDropped) {
  const BuiltDataset capped = built_with(9999, kStart);
  EXPECT_EQ(value_of_user(capped, 77), 5.0F);
  EXPECT_THAT(capped.counts.outliers, testing::ElementsAre(testing::HasSubstr("value 9999 of user 77 and item 88")));
  options_.outliers = OutlierAction::kKeep;
  EXPECT_EQ(value_of_user(built_with(9999, kStart), 77), 9999.0F);
  options_.outliers = OutlierAction::kError;
  EXPECT_THAT([&] { built_with(9999, kStart); }, testing::ThrowsMessage<Error>(testing::HasSubstr("9999 of user 77")));
  options_.max_value = 5.0;
  EXPECT_EQ(built_with(9999, kStart).counts.above_max_value, 1U);
}

TEST_F(OddLineTest, AValueThatIsWrittenLikeALimitIsWithinIt) {
  options_.min_value = options_.max_value = 4.1;
  EXPECT_EQ(built_with(4.1F, kStart).train.entries(), 1U);
}

TEST_F(OddLineTest, AgesAreMeasuredFromTheNewestOrdinaryTime) {
  options_.half_life_seconds = 240.0 * kHour;
  options_.use_values = false;
  const BuiltDataset late = built_with(1, 2'147'483'647);
  EXPECT_EQ(value_of_user(late, 40), 1.0F);
  EXPECT_EQ(value_of_user(late, 77), 1.0F);
  EXPECT_NEAR(value_of_user(late, 16), 0.5F, 1e-6F);
  EXPECT_THAT(late.counts.outliers,
              testing::ElementsAre(testing::HasSubstr("2038-01-19 03:14:07 (2147483647) of user 77 and item 88")));
  const BuiltDataset soon = built_with(1, kStart + (399 + 120) * kHour);
  EXPECT_NEAR(value_of_user(soon, 40), std::sqrt(0.5F), 1e-6F);
  EXPECT_THAT(soon.counts.outliers, testing::IsEmpty());
}

}  // namespace
}  // namespace concerto::test
