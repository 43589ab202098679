// What stands in for the sums of a worker that has missed its deadline.
#include "cluster/sync/late_sums.hpp"

#include <array>
#include <cstdint>
#include <vector>

#include <gmock/gmock.h>

#include "cluster/sync/row_codec.hpp"

namespace concerto::test {
namespace {

/// A slice of three rows, with one float each. Worker 0 has 1 and 2 interactions of rows 0 and 1. Worker 1 has 2 and 5
/// of rows 1 and 2. Worker 2 has 3 of row 0.
class LateSumsTest : public ::testing::Test {
 protected:
  using Floats = std::vector<float>;
  using Rows = std::vector<RowIndex>;

  LateSumsTest() {
    sums.add_worker(places[0], Rows{1, 2});
    sums.add_worker(places[1], Rows{2, 5});
    sums.add_worker(places[2], Rows{3});
  }

  /// A worker whose sums are empty is late.
  Floats complete(std::uint32_t pass, const std::array<Floats, 3>& given) {
    std::vector<Payload> current(given.size());
    for (Rank worker = 0; worker < given.size(); ++worker) {
      if (given[worker].empty()) continue;
      current[worker] = make_payload(given[worker]);
      if (pass == 0) sums.keep({.payload = current[worker], .sender = worker});
    }
    return sums.complete(pass, current, 1);
  }

  std::array<Rows, 3> places{{{0, 1}, {1, 2}, {0}}};
  std::array<Floats, 3> all{{{1, 2}, {3, 4}, {5}}};
  LateSums sums{3};
};

TEST_F(LateSumsTest, SumsThatAreInTimeStayAsTheyAre) {
  for (const std::uint32_t pass : {0U, 1U}) EXPECT_EQ(complete(pass, all), (Floats{1, 2, 3, 4, 5}));
  EXPECT_EQ(sums.unsolved_rows(), Rows{});
}

TEST_F(LateSumsTest, AFirstPassReusesTheLastSumsThreeTimes) {
  complete(0, all);
  const std::array<Floats, 3> without_first{{{}, {6, 7}, {8}}};
  for (int reuse = 0; reuse < 3; ++reuse) {
    EXPECT_EQ(complete(0, without_first), (Floats{1, 2, 6, 7, 8}));
    EXPECT_EQ(sums.unsolved_rows(), Rows{});
  }
  complete(0, without_first);
  EXPECT_EQ(sums.unsolved_rows(), (Rows{0, 1}));
  sums.keep({.payload = make_payload(Floats{9, 10}), .sender = 0});  // These have come late.
  EXPECT_EQ(complete(0, without_first), (Floats{9, 10, 6, 7, 8}));
  EXPECT_EQ(sums.unsolved_rows(), Rows{});
}

TEST_F(LateSumsTest, RowsOfAWorkerThatHasNeverSentSumsKeepTheirValues) {
  EXPECT_EQ(complete(0, {{{}, {3, 4}, {5}}}), (Floats{0, 0, 3, 4, 5}));
  EXPECT_EQ(sums.unsolved_rows(), (Rows{0, 1}));
}

TEST_F(LateSumsTest, ALaterPassIsScaledUpByTheMissingInteractions) {
  complete(0, all);
  EXPECT_EQ(complete(1, {{{1, 2}, {3, 4}, {}}}), (Floats{4, 2, 3, 4, 0}));
  EXPECT_EQ(sums.unsolved_rows(), Rows{}) << "a quarter of the interactions is enough";
  EXPECT_THAT(complete(2, {{{}, {3, 4}, {6}}}), ::testing::Pointwise(::testing::FloatEq(), Floats{0, 0, 6, 4, 8}));
}

TEST_F(LateSumsTest, ARowWithTooFewInteractionsInAnyPassKeepsItsValueInThatSweep) {
  complete(0, all);
  EXPECT_EQ(complete(1, {{{1, 2}, {}, {5}}}), (Floats{1, 4, 0, 0, 5}));
  complete(2, all);
  EXPECT_EQ(sums.unsolved_rows(), Rows{2});
  complete(0, all);
  EXPECT_EQ(sums.unsolved_rows(), Rows{});
}

TEST(LateSums, ALateResidualMovesWithThoseThatAreInTime) {
  const std::vector<RowIndex> places{0};
  LateSums sums(1, 1);
  sums.add_worker(places, std::vector<RowIndex>{2});
  sums.add_worker(places, std::vector<RowIndex>{4});
  const auto first_pass = [&](const std::vector<float>& of_first, const Payload& of_second) {
    const Payload given = make_payload(of_first);
    sums.keep({.payload = given, .sender = 0});
    if (of_second != nullptr) sums.keep({.payload = of_second, .sender = 1});
    return sums.complete(0, std::array{given, of_second}, 2);
  };
  (void)first_pass({10, 1}, make_payload(std::vector<float>{21, 2}));
  EXPECT_THAT(first_pass({4, 7}, nullptr), ::testing::ElementsAre(4, 7, 9, 2));
  EXPECT_THAT(first_pass({1, 7}, nullptr), ::testing::ElementsAre(1, 7, 3, 2));
  EXPECT_THAT(sums.unsolved_rows(), ::testing::ElementsAre(0)) << "two interactions are too few for an estimate";
}

TEST(LateSums, ScalesEveryFloatOfARowUnlessLessThanAQuarterTookPart) {
  const std::vector<RowIndex> places{0, 1};
  LateSums sums(2);
  sums.add_worker(places, std::vector<RowIndex>{1, 1});
  sums.add_worker(places, std::vector<RowIndex>{1, 4});
  const Payload given = make_payload(std::vector<float>{1, 2, 3, 4});
  (void)sums.complete(0, std::array{given, given}, 2);
  EXPECT_THAT(sums.complete(1, std::array{given, Payload()}, 2), ::testing::ElementsAre(2, 4, 15, 20, 0, 0, 0, 0));
  EXPECT_THAT(sums.unsolved_rows(), ::testing::ElementsAre(1));
}

}  // namespace
}  // namespace concerto::test
