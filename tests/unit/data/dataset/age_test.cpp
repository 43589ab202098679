// Entries that count less the older they are.
#include <gmock/gmock.h>

#include "concerto/data/dataset.hpp"

namespace concerto {
namespace {

constexpr std::int64_t kDay = 86'400;
constexpr std::int64_t kNow = 1'700'000'000;

RawRatings raw_of(std::vector<std::uint32_t> users, std::vector<std::uint32_t> items, std::vector<std::int64_t> times,
                  std::vector<float> values = {}) {
  RawRatings raw;
  raw.users.values = std::move(users);
  raw.items.values = std::move(items);
  raw.times = std::move(times);
  raw.values = std::move(values);
  return raw;
}

/// The weight of each item of the only user.
std::vector<float> weights_of(RawRatings raw, DatasetOptions options) {
  ThreadPool pool(2);
  options.half_life_seconds = 10.0 * kDay;
  const BuiltDataset built = build_dataset(std::move(raw), options, std::nullopt, std::nullopt, pool);
  std::vector<float> weights;
  const CompressedRows rows = built.train.by_user();
  for (RowIndex item = 0; item < built.train.items().size(); ++item) {
    const RowIndex row = built.train.items().row_order()[item];
    const auto columns = rows.row_columns(0);
    weights.push_back(rows.row_values(0)[static_cast<std::size_t>(std::ranges::find(columns, row) - columns.begin())]);
  }
  return weights;
}

DatasetOptions clicks() {
  DatasetOptions options;
  options.duplicates = Duplicates::kSum;
  options.use_values = false;
  return options;
}

TEST(HalfLife, HalvesTheWeight) {
  const std::vector<std::int64_t> times = {kNow, kNow - 10 * kDay, kNow - 20 * kDay};
  EXPECT_THAT(weights_of(raw_of({0, 0, 0}, {0, 1, 2}, times), clicks()), testing::ElementsAre(1.0F, 0.5F, 0.25F));
}

TEST(HalfLife, KnowsMillisecondsAndWrittenDates) {
  const std::vector<std::int64_t> times = {kNow * 1000, (kNow - 10 * kDay) * 1000};
  EXPECT_THAT(weights_of(raw_of({0, 0}, {0, 1}, times), clicks()), testing::ElementsAre(1.0F, 0.5F));
  EXPECT_THAT(weights_of(raw_of({0, 0}, {0, 1}, {20'210'305, 20'210'223}), clicks()), testing::ElementsAre(1.0F, 0.5F));
}

TEST(HalfLife, OfRepeatedClicksTheNewestCountsAndPlaysAreAddedUp) {
  const std::vector<std::int64_t> times = {kNow - 10 * kDay, kNow, kNow - 20 * kDay};
  EXPECT_THAT(weights_of(raw_of({0, 0, 0}, {0, 0, 1}, times), clicks()), testing::ElementsAre(1.0F, 0.25F));
  DatasetOptions plays = clicks();
  plays.use_values = true;
  EXPECT_THAT(weights_of(raw_of({0, 0, 0}, {0, 0, 1}, times, {4.0F, 1.0F, 8.0F}), plays),
              testing::ElementsAre(3.0F, 2.0F));
}

}  // namespace
}  // namespace concerto
