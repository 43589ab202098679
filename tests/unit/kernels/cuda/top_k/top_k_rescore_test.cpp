// With bf16 gathers, lists must be those of the reference backend, which reads the fp32 factors.
#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "compute/backends.hpp"
#include "conformance/rounded_gathers.hpp"
#include "faults.hpp"
#include "machine.hpp"
#include "memory.hpp"
#include "top_k/top_k.hpp"

namespace concerto {
namespace {

constexpr RowIndex kQueries = 20;

FactorTable normal_table(const TableShape& shape, std::uint64_t stream) {
  Random random(7, stream);
  FactorTable table(shape);
  for (RowIndex r = 0; r < shape.rows; ++r) {
    for (float& value : table.row(r)) value = static_cast<float>(random.normal());
  }
  for (float& bias : table.biases()) bias = static_cast<float>(random.normal());
  return table;
}

/// Makes each run of `size` rows nearly equal, so that bf16 cannot order their scores but fp32 can.
FactorTable clustered(FactorTable table, RowIndex size) {
  const FactorTable centers = table;
  for (RowIndex r = 0; r < table.rows(); ++r) {
    const RowIndex center = (r / size * size + size) % table.rows();
    for (std::uint32_t f = 0; f < table.rank(); ++f)
      table.row(r)[f] = centers.row(center)[f] + 0.003F * table.row(r)[f];
    if (table.shape().biases) table.biases()[r] = centers.bias(center);
  }
  return table;
}

struct Ranking {
  FactorTable queries;
  FactorTable candidates;
  std::uint32_t k = 10;
  bool cosine = false;
  CompressedMatrix exclude = {};
  std::vector<RowIndex> tie_order = {};

  /// Ranks for all queries, last first.
  [[nodiscard]] TopKResult on(Backend& backend) const {
    const auto query_table = backend.create_table(queries.shape());
    const auto candidate_table = backend.create_table(candidates.shape());
    backend.write_rows(*query_table, {0, queries.rows()}, queries);
    backend.write_rows(*candidate_table, {0, candidates.rows()}, candidates);
    std::vector<RowIndex> rows(queries.rows());
    std::iota(rows.rbegin(), rows.rend(), 0U);
    const CompressedRows excluded = exclude.view();
    return backend.top_k({.queries = query_table.get(),
                          .rows = rows,
                          .candidates = candidate_table.get(),
                          .exclude = exclude.rows > 0 ? &excluded : nullptr,
                          .k = k,
                          .cosine = cosine,
                          .tie_order = tie_order});
  }

  template <class Predicate>
  void exclude_if(const Predicate& is_excluded) {
    exclude = {queries.rows(), candidates.rows(), {0}, {}, {}};
    for (RowIndex q = 0; q < queries.rows(); ++q) {
      for (RowIndex c = 0; c < candidates.rows(); ++c) {
        if (is_excluded(q, c)) exclude.columns.push_back(c);
      }
      exclude.offsets.push_back(exclude.columns.size());
    }
  }
};

/// Counts the lists that differ from the reference's by more than the order of scores that are equal up to the
/// rounding of fp32.
std::size_t wrong_lists(const Ranking& ranking, const TopKResult& actual) {
  Ranking longer = ranking;
  longer.k += 8;
  const TopKResult expected = longer.on(*make_reference_backend());
  // Rounding is relative to |x| |y|, which is about the rank, not to the score.
  const float rounding = 3e-7F * (ranking.cosine ? 1.0F : static_cast<float>(ranking.queries.rank()));
  std::size_t wrong = 0;
  for (std::size_t q = 0; q < ranking.queries.rows(); ++q) {
    const auto list = std::span(expected.candidates).subspan(q * longer.k, longer.k);
    const auto scores = std::span(expected.scores).subspan(q * longer.k, longer.k);
    const auto is_tied = [&](float a, float b) { return a == b || std::abs(a - b) <= rounding; };
    bool is_right = true;
    for (std::size_t place = 0; place < ranking.k; ++place) {
      const auto found = std::ranges::find(list, actual.candidates[q * ranking.k + place]);
      is_right = is_right && found != list.end() && is_tied(scores[found - list.begin()], scores[place]) &&
                 is_tied(actual.scores[q * ranking.k + place], scores[place]);
    }
    if (!is_right) ++wrong;
  }
  return wrong;
}

std::size_t wrong_lists_in_bf16(const Ranking& ranking) {
  Ranking rounded = ranking;
  rounded.queries = test::rounded_to_bf16(ranking.queries);
  rounded.candidates = test::rounded_to_bf16(ranking.candidates);
  const TopKResult result = rounded.on(*make_reference_backend());
  const TopKResult expected = ranking.on(*make_reference_backend());
  std::size_t wrong = 0;
  for (std::size_t first = 0; first < result.candidates.size(); first += ranking.k) {
    const auto list = [&](const TopKResult& of) { return std::span(of.candidates).subspan(first, ranking.k); };
    if (!std::ranges::equal(list(result), list(expected))) ++wrong;
  }
  return wrong;
}

struct Screening {
  TopKResult result;
  std::uint64_t ranked_again = 0;
};

Screening screen(const Ranking& ranking) {
  const std::uint64_t selected = simt::blocks_run("select_best");
  const std::uint64_t rescored = simt::blocks_run("rescore_lists");
  TopKResult result = ranking.on(*make_cuda_backend({.gather = Gather::kBf16}));
  EXPECT_EQ(simt::blocks_run("rescore_lists") - rescored, ranking.queries.rows());
  return {std::move(result), simt::blocks_run("select_best") - selected - ranking.queries.rows()};
}

TEST(CudaRescoring, OrdersCloseScoresAndFallsBackOnlyIfTheMarginIsTooSmall) {
  for (const RowIndex cluster : {4U, 100U}) {
    for (const bool biases : {false, true}) {
      for (const bool cosine : {false, true}) {
        SCOPED_TRACE(testing::Message() << "cluster " << cluster << ", biases " << biases << ", cosine " << cosine);
        Ranking ranking{normal_table({kQueries, 40, biases}, 1),
                        clustered(normal_table({600, 40, biases}, 2), cluster)};
        ranking.cosine = cosine;
        ranking.exclude_if([](RowIndex q, RowIndex c) { return (q + c) % 7 == 0; });
        ranking.tie_order = random_permutation(600, 3, 1);
        EXPECT_GT(wrong_lists_in_bf16(ranking), kQueries / 2);
        const Screening screening = screen(ranking);
        EXPECT_EQ(wrong_lists(ranking, screening.result), 0U);
        EXPECT_EQ(screening.ranked_again, cluster == 4 ? 0 : kQueries);
      }
    }
  }
}

TEST(CudaRescoring, FindsACandidateWhoseRoundingErrorsAllPointTheSameWay) {
  // The query and candidate 0 are rounded down by almost half a unit in each of their first 16 factors. The other
  // candidates are exact in bf16, and their scores lie between the rounded and the true score of candidate 0. A bound
  // that is 10 % too small would accept candidate 1.
  constexpr float kRoundedToOne = 1.0F + 0x1p-8F - 0x1p-16F;
  Ranking ranking{FactorTable({kQueries, 17, false}), FactorTable({100, 17, true}), 1};
  for (RowIndex q = 0; q < kQueries; ++q) {
    std::ranges::fill(ranking.queries.row(q), kRoundedToOne);
    ranking.queries.row(q)[16] = 1.0F;
  }
  std::ranges::fill(ranking.candidates.row(0).first(16), kRoundedToOne);
  for (RowIndex c = 1; c < 100; ++c) {
    ranking.candidates.row(c)[16] = 16.0F;
    ranking.candidates.biases()[c] = c == 1 ? 0.12F : 0.001F;
  }
  const Screening screening = screen(ranking);
  EXPECT_EQ(screening.result.candidates, std::vector<RowIndex>(kQueries, 0));
  EXPECT_EQ(screening.ranked_again, kQueries);
}

TEST(CudaRescoring, MixesProvenShortAndTiedLists) {
  Ranking ranking{normal_table({kQueries, 5, false}, 1), normal_table({300, 5, false}, 2)};
  std::ranges::fill(ranking.queries.row(3), 0.0F);
  std::ranges::fill(ranking.queries.row(11), 0.0F);
  ranking.exclude_if([](RowIndex q, RowIndex c) { return q == 5 || (q == 6 && c >= 4) || (q == 7 && c >= 31); });
  ranking.tie_order = random_permutation(300, 3, 1);
  const TopKResult expected = ranking.on(*make_reference_backend());
  for (const std::uint64_t schedule : {1U, 2U, 0U}) {
    simt::set_schedule(schedule);
    const Screening screening = screen(ranking);
    EXPECT_EQ(screening.result.candidates, expected.candidates);
    EXPECT_EQ(screening.ranked_again, 2U);
  }
}

TEST(CudaRescoring, LongListsAreExact) {
  Ranking ranking{normal_table({16, 24, true}, 1), clustered(normal_table({4200, 24, true}, 2), 4)};
  for (const std::uint32_t k : {100U, 1600U, 1700U, 2100U}) {
    ranking.k = k;
    EXPECT_EQ(wrong_lists(ranking, ranking.on(*make_cuda_backend({.gather = Gather::kBf16}))), 0U) << k;
  }
}

TEST(CudaRescoring, ExtremeFactorsGiveTheListsOfFp32) {
  for (const float extreme : {std::numeric_limits<float>::max(), std::numeric_limits<float>::infinity(),
                              std::numeric_limits<float>::quiet_NaN()}) {
    Ranking ranking{normal_table({kQueries, 5, false}, 1), normal_table({100, 5, false}, 2)};
    ranking.candidates.row(42)[1] = extreme;
    const Screening screening = screen(ranking);
    const TopKResult expected = ranking.on(*make_cuda_backend({.gather = Gather::kFp32}));
    EXPECT_EQ(screening.result.candidates, expected.candidates) << extreme;
    EXPECT_EQ(screening.result.scores, expected.scores) << extreme;
  }
}

TEST(CudaRescoring, StaysWithinThePredictedMemory) {
  const Ranking ranking{normal_table({200, 16, false}, 1), clustered(normal_table({128, 16, false}, 2), 64), 30};
  ASSERT_EQ(cuda::screened_length(200, 128, 30), 64U);
  const auto backend = make_cuda_backend({.gather = Gather::kBf16});
  (void)ranking.on(*backend);
  const cuda::DeviceBytes predicted =
      cuda::predict_device_bytes({.users = 200, .items = 128, .rank = 16}, Gather::kBf16);
  EXPECT_LE(backend->peak_device_bytes(), predicted.tables + predicted.measuring);
}

TEST(CudaRescoring, ScreensOnlyWhereItSavesWork) {
  EXPECT_EQ(cuda::screened_length(1000, 17770, 10), 32U);
  EXPECT_EQ(cuda::screened_length(1000, 17770, 100), 256U);
  EXPECT_EQ(cuda::screened_length(1000, 17770, 1600), 2048U);
  EXPECT_EQ(cuda::screened_length(1000, 17770, 1700), 0U);
  EXPECT_EQ(cuda::screened_length(1000, 17770, 1U << 31), 0U);
  EXPECT_EQ(cuda::screened_length(1000, 63, 10), 0U);
  EXPECT_EQ(cuda::screened_length(1, 17770, 10), 0U);
}

}  // namespace
}  // namespace concerto
