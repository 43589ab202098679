// Entries that count less the older they are.
#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "data/dataset.hpp"
#include "support/built_data.hpp"
#include "table/text/times.hpp"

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
std::vector<float> weights_of(RawRatings raw, DataSpec options, double half_life_seconds = 10.0 * kDay) {
  ThreadPool pool(2);
  options.half_life_seconds = half_life_seconds;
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

DataSpec clicks() {
  DataSpec options;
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

/// The weights of two items whose times a file writes as `newer` and `older`.
std::vector<float> weights_of_texts(std::string_view newer, std::string_view older) {
  std::vector<std::int64_t> times = {data::read_time(newer).value(), data::read_time(older).value()};
  data::finalize_times(times, "file", {});
  return weights_of(raw_of({0, 0}, {0, 1}, times), clicks());
}

TEST(HalfLife, FindsTheUnitOfNumbers) {
  const std::vector<std::pair<std::string_view, std::string_view>> ten_days_apart = {
      {"45302", "45292"},
      {"45302.5", "45292.5"},
      {"45302.4375127", "45292.4375127"},
      {"20240105", "20231226"},
      {"202401051030", "202312261030"},
      {"20240105103015", "20231226103015"},
      {"20240105103000", "20231226103000"},
      {"20240105000000", "20231226000000"},
      {"20240105103015123", "20231226103015123"},
      {"1704450615.5", "1703586615.5"},
      {"864001", "1"}};
  for (const auto& [newer, older] : ten_days_apart) {
    EXPECT_THAT(weights_of_texts(newer, older), testing::ElementsAre(1.0F, testing::FloatNear(0.5F, 1e-5F))) << newer;
  }
}

TEST(HalfLife, RejectsNumbersOfAnUnknownUnit) {
  EXPECT_THROW((void)weights_of_texts("365", "1"), Error);
  EXPECT_THROW((void)weights_of_texts("202403", "202311"), Error);
}

TEST(HalfLife, ReadsSecondsIfTheHalfLifeIsShorterThanADay) {
  EXPECT_THAT(weights_of(raw_of({0, 0}, {0, 1}, {43'600, 40'000}), clicks(), 3600.0), testing::ElementsAre(1.0F, 0.5F));
}

TEST(HalfLife, AMissingTimeDoesNotChangeTheUnit) {
  const std::vector<std::int64_t> times = {20'240'105, 20'231'226, data::kMissingTime / data::kTicksPerSecond};
  EXPECT_THAT(weights_of(raw_of({0, 0, 0}, {0, 1, 2}, times), clicks()), testing::ElementsAre(1.0F, 0.5F, 0.0F));
}

TEST(HalfLife, OfRepeatedClicksTheNewestCountsAndPlaysAreAddedUp) {
  const std::vector<std::int64_t> times = {kNow - 10 * kDay, kNow, kNow - 20 * kDay};
  EXPECT_THAT(weights_of(raw_of({0, 0, 0}, {0, 0, 1}, times), clicks()), testing::ElementsAre(1.0F, 0.25F));
  DataSpec plays = clicks();
  plays.use_values = true;
  EXPECT_THAT(weights_of(raw_of({0, 0, 0}, {0, 0, 1}, times, {4.0F, 1.0F, 8.0F}), plays),
              testing::ElementsAre(3.0F, 2.0F));
}

}  // namespace
}  // namespace concerto
