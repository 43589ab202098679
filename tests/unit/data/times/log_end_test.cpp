// The end of logs with and without stray dates.
#include "data/times/log_end.hpp"

#include <algorithm>
#include <cmath>
#include <functional>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto::data {
namespace {

constexpr double kStart = 1'700'006'400.0;  // a midnight

/// Draws about `lines(day)` times in the opening hours of each day. Orders have `basket` lines with one time.
std::vector<double> log_of(int days, const std::function<double(int)>& lines, std::uint64_t seed, int basket = 1) {
  Random random(seed, 0);
  std::vector<double> seconds;
  for (int day = 0; day < days; ++day) {
    for (auto orders = static_cast<int>(lines(day) / basket + random.uniform()); orders > 0; --orders)
      seconds.insert(seconds.end(), basket, kStart + kDayInSeconds * (day + 0.3 + 0.5 * random.uniform()));
  }
  return seconds;
}

double end_of(const std::vector<double>& seconds) {
  return HourlyCounts(seconds).end().seconds;
}

TEST(LogEnd, IsTheLastLineOfALogWithoutStrayDates) {
  const std::vector<std::function<double(int)>> shapes{
      [](int) { return 300.0; },
      [](int) { return 0.5; },
      [](int day) { return day % 7 < 2 ? 0.0 : 300.0; },
      [](int day) { return day == 199  ? 3.0
                           : day > 195 ? 0.0
                                       : 300.0; },  // The export follows a long weekend.
      [](int day) { return day > 185 && day < 198 ? 0.0 : 300.0; },        // The shop has reopened.
      [](int day) { return 300.0 * std::exp2(-std::max(day - 100, 0) / 7.0); },
      [](int day) { return 300.0 * std::exp2(-std::max(day - 150, 0) / 3.0); },
      [](int day) { return 20'000.0 / std::pow(day + 1.0, 2.0); },
      [](int day) { return day < 180 ? 300.0 : 30.0; },
      [](int day) { return 300.0 - 1.5 * day; },
      [](int day) { return std::exp2(day / 20.0); }};
  for (std::size_t shape = 0; shape < shapes.size(); ++shape) {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
      const std::vector<double> seconds = log_of(200, shapes[shape], seed, seed % 2 == 0 ? 1 : 5);
      EXPECT_EQ(end_of(seconds), std::ranges::max(seconds)) << "shape " << shape << ", seed " << seed;
    }
  }
}

TEST(LogEnd, IgnoresAFewLaterLinesHoweverTheyAreSpread) {
  for (const int days : {7, 60, 400}) {
    for (const double share : {0.0001, 0.001, 0.005}) {
      for (const auto& [first, last] : {std::pair(0.0, 90.0), {0.0, 3650.0}, {30.0, 30.0}, {20'000.0, 20'000.0}}) {
        if (last == 30.0 && share * days > 1.0) continue;  // A day with the usual activity resumes the log.
        std::vector<double> seconds = log_of(
            days, [days](int) { return 100'000.0 / days; }, 1);
        const double end = std::ranges::max(seconds);
        Random random(2, 0);
        for (int line = 0; line < share * 100'000.0; ++line)
          seconds.push_back(end + kDayInSeconds * (first + (last - first) * random.uniform()));
        EXPECT_NEAR(end_of(seconds), end, kDayInSeconds) << days << " days, " << share << " up to day " << last;
      }
    }
  }
}

TEST(LogEnd, FindsAWrongYearAfterALogThatThinsOut) {
  std::vector<double> seconds = log_of(
      200, [](int day) { return 300.0 * std::exp2(-day / 20.0); }, 1);
  const double end = std::ranges::max(seconds);
  seconds.insert(seconds.end(), {end + 3650.0 * kDayInSeconds, kUndated, 0.0});
  EXPECT_EQ(end_of(seconds), end);
}

TEST(LogEnd, IsUndatedWithoutTimes) {
  EXPECT_EQ(end_of({}), kUndated);
  EXPECT_EQ(end_of(std::vector(100, kUndated)), kUndated);
}

}  // namespace
}  // namespace concerto::data
