// The softmax loss: steps against given negatives, the sampling of negatives, and the loss.
#include <map>
#include <numeric>
#include <ranges>

#include "backends_under_test.hpp"
#include "problems.hpp"

namespace concerto::test {
namespace {

constexpr float kTestTemperature = 0.2F;

/// Unit directions near a few centers, with the last factors of this side.
FactorTable softmax_table(RowIndex rows, std::uint32_t rank, Side side, std::uint64_t seed) {
  FactorTable table = random_table({rows, rank, false}, seed);
  const FactorTable centers = random_table({5, rank, false}, 99);
  Random random(seed, 8);
  for (RowIndex r = 0; r < rows; ++r) {
    const std::span<float> direction = table.row(r).first(rank - 1);
    for (std::size_t c = 0; c < direction.size(); ++c) direction[c] += 2.0F * centers.row(r % 5)[c];
    const double length = norm(direction);
    for (float& value : direction) value = static_cast<float>(value / length);
    const auto draw = static_cast<float>(random.uniform());
    table.row(r).back() = side == Side::kUsers ? factor_of_normalizer(5.0F + 2.0F * draw) : 0.3F * draw;
  }
  return table;
}

/// Three anchors with samples of different lengths, and one without any.
NegativeSamples given_samples(RowIndex fixed_rows, std::uint32_t rank) {
  NegativeSamples samples{softmax_table(4, rank, Side::kItems, 3), {4, fixed_rows, {0}, {}, {}}};
  for (RowIndex a = 0; a < 4; ++a) {
    samples.anchors.row(a).back() = 0.0F;
    for (RowIndex row = a; a < 3 && row < fixed_rows; row += a + 1) {
      samples.lists.columns.push_back(row);
      samples.lists.values.push_back(1.0F + static_cast<float>(row % 3));
    }
    samples.lists.offsets.push_back(samples.lists.columns.size());
  }
  return samples;
}

struct SoftmaxCase {
  SoftmaxCase(Side side, std::uint32_t rank, Values values)
      : problem(problem_for_rank(rank, values)),
        ratings((side == Side::kUsers ? problem.by_user : problem.by_item).view()),
        target(softmax_table(ratings.rows, rank, side, 1)),
        fixed(softmax_table(ratings.column_count, rank, side == Side::kUsers ? Side::kItems : Side::kUsers, 2)),
        terms{side, kTestTemperature, 1.2F, 0.6F, 1.5F} {
    std::ranges::fill(target.row(4), 0.0F);
  }

  /// Returns the target after a step over each of the ranges, and the sums of all rows before them.
  Outcome run(Backend& backend, const std::vector<RowRange>& ranges) const {
    const auto entries = backend.load_ratings(ratings);
    const auto other = upload(backend, fixed);
    const auto moved = upload(backend, target);
    const auto negatives = backend.load_negatives(given_samples(fixed.rows(), fixed.rank()));
    FactorTable sums({target.rows(), target.rank() + 1, false});
    std::vector<float> packed(std::size_t{sums.rows()} * sums.rank());
    backend.softmax_step({entries.get(), other.get(), negatives.get(), moved.get(), {0, target.rows()}, terms, packed});
    for (RowIndex r = 0; r < sums.rows(); ++r) {
      if (ratings.count(r) > 0) std::copy_n(&packed[std::size_t{r} * sums.rank()], sums.rank(), sums.row(r).begin());
    }
    for (const RowRange rows : ranges)
      backend.softmax_step({entries.get(), other.get(), negatives.get(), moved.get(), rows, terms});
    return {{download(backend, *moved, target.shape()), std::move(sums)}, {}};
  }

  Problem problem;
  CompressedRows ratings;
  FactorTable target;
  FactorTable fixed;
  SoftmaxTerms terms;
};

struct DrawCase {
  DrawCase(Side side, RowIndex rows, std::uint32_t anchors, std::uint64_t seed)
      : fixed_side(side), fixed(softmax_table(rows, 12, side, 4)), offsets(anchors) {
    for (RowIndex row = 1; row < rows; row += 2) pool.push_back(row);
    weights.assign(pool.size(), 2.0F);
    for (RowIndex k = 0; k < anchors * (1 + 4 * kAnchorRounds); ++k) clustered.push_back(k * 7 % rows);
    Random random(seed, 9);
    for (float& offset : offsets) offset = static_cast<float>(random.below(1000)) / 1000.0F;
  }

  [[nodiscard]] NegativeSamples draw(Backend& backend, std::uint32_t negatives) const {
    const auto table = upload(backend, fixed);
    return backend.read_negatives(*backend.draw_negatives(
        {table.get(), fixed_side, pool, weights, clustered, offsets, negatives, kTestTemperature}));
  }
  [[nodiscard]] double term(std::span<const float> anchor, RowIndex row) const {
    return std::exp(std::inner_product(anchor.begin(), anchor.end(), fixed.row(row).begin(), 0.0) / kTestTemperature +
                    log_prior(fixed_side, fixed.row(row).back(), kTestTemperature));
  }

  Side fixed_side;
  FactorTable fixed;
  std::vector<RowIndex> pool;
  std::vector<float> weights;
  std::vector<RowIndex> clustered;
  std::vector<float> offsets;
};

class Softmax : public ::testing::TestWithParam<BackendCase> {};

TEST_P(Softmax, AStepEqualsTheReference) {
  for (const std::uint32_t rank : {3U, 16U, 64U, 67U, 129U, 257U}) {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      SCOPED_TRACE(testing::Message() << "rank " << rank << (side == Side::kUsers ? ", users" : ", items"));
      const SoftmaxCase one(side, rank, rank % 2 == 0 ? Values::kNone : Values::kWeights);
      const Computation compute = [&](Backend& backend) { return one.run(backend, {{0, one.target.rows()}}); };
      const Outcome outcome = run_on(GetParam(), compute);
      const Outcome expected = compute(*make_reference_backend());
      for (std::size_t t = 0; t < 2; ++t)
        expect_rows_near(outcome.tables[t], expected.tables[t], GetParam().gathers_bf16 ? 3e-2 : 2e-4);
    }
  }
}

TEST_P(Softmax, ARowDoesNotDependOnTheOtherRowsOfItsStep) {
  const SoftmaxCase one(Side::kUsers, 16, Values::kWeights);
  const auto moved = [&](const std::vector<RowRange>& ranges) {
    return run_on(GetParam(), [&](Backend& backend) { return one.run(backend, ranges); }).tables[0];
  };
  EXPECT_TRUE(same_bytes(moved({{0, 67}}), moved({{40, 67}, {0, 3}, {3, 3}, {3, 40}})));
  EXPECT_TRUE(std::ranges::equal(moved({{0, 9}}).row(9), one.target.row(9)));
}

TEST_P(Softmax, TheForceIsTheNegativeGradientOfTheLoss) {
  const FactorTable items = softmax_table(9, 6, Side::kItems, 2);
  const FactorTable user = softmax_table(1, 6, Side::kUsers, 1);
  const CompressedMatrix history{1, 9, {0, 2}, {1, 5}, {2.0F, 0.5F}};
  const auto loss = [&](std::size_t moved, double by) {
    double mass = 0.0;
    double sum = 0.0;
    for (RowIndex i = 0; i < 9; ++i) {
      const double score =
          std::inner_product(user.row(0).begin(), user.row(0).end(), items.row(i).begin(), by * items.row(i)[moved]) /
          kTestTemperature;
      if (i == 1 || i == 5) sum -= (i == 1 ? 2.0 : 0.5) * score;
      if (i != 1 && i != 5) mass += std::exp(score);
    }
    return sum + 1.2 * 2.5 * std::log(mass / 2.5);
  };
  const Outcome outcome = run_on(GetParam(), [&](Backend& backend) {
    const auto entries = backend.load_ratings(history.view());
    const auto fixed = upload(backend, items);
    const auto target = upload(backend, user);
    const auto all = backend.load_negatives(
        {FactorTable({1, 6, false}), {1, 9, {0, 9}, {0, 1, 2, 3, 4, 5, 6, 7, 8}, std::vector(9, 1.0F)}});
    SoftmaxStep step{entries.get(), fixed.get(), all.get(),
                     target.get(),  {0, 1},      {Side::kUsers, kTestTemperature, 1.2F, 0.0F, 0.0F}};
    backend.softmax_step(step);  // This stores the normalizer.
    const Objective objective{.kind = ObjectiveKind::kImplicitSoftmax, .temperature = kTestTemperature, .balance = 1.2};
    const double measured = backend.entry_loss(*entries, {0, 1}, *target, *fixed, objective) +
                            backend.penalty(*entries, {0, 1}, *target, objective);
    std::vector<float> sums(7);
    step.sums = sums;
    backend.softmax_step(step);
    return Outcome{{}, {sums[0], sums[1], sums[2], sums[3], sums[4], measured}};
  });
  for (std::size_t c = 0; c < 5; ++c)
    EXPECT_NEAR(outcome.numbers[c], -kTestTemperature * (loss(c, 1e-5) - loss(c, -1e-5)) / 2e-5, 0.03);
  EXPECT_NEAR(outcome.numbers[5], loss(0, 0.0), 0.1);
}

TEST_P(Softmax, AnchorsEqualTheReferenceAndSamplesAreUnbiased) {
  constexpr std::uint32_t kDraws = 12;
  constexpr std::uint32_t kNegatives = 40;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    double ratios = 0.0;
    for (std::uint32_t seed = 0; seed < kDraws; ++seed) {
      const DrawCase one(side, 701, 19, seed);
      const Outcome outcome = run_on(GetParam(), [&](Backend& backend) {
        NegativeSamples samples = one.draw(backend, kNegatives);
        const CompressedRows lists = samples.lists.view();
        std::vector<double> estimates(lists.rows);
        for (RowIndex a = 0; a < lists.rows; ++a) {
          EXPECT_TRUE(std::ranges::includes(one.pool, lists.row_columns(a)));
          EXPECT_LE(lists.count(a), kNegatives + 1);
          EXPECT_GE(lists.count(a), kNegatives / 2);
          for (EntryIndex j = lists.offsets[a]; j < lists.offsets[a + 1]; ++j)
            estimates[a] += lists.values[j] * one.term(samples.anchors.row(a), lists.columns[j]);
        }
        return Outcome{{std::move(samples.anchors)}, estimates};
      });
      if (seed == 0) expect_rows_near(outcome.tables[0], one.draw(*make_reference_backend(), kNegatives).anchors, 1e-4);
      for (RowIndex a = 0; a < outcome.numbers.size(); ++a) {
        double exact = 0.0;
        for (const RowIndex row : one.pool) exact += 2.0 * one.term(outcome.tables[0].row(a), row);
        EXPECT_NEAR(outcome.numbers[a] / exact, 1.0, 0.3);
        ratios += outcome.numbers[a] / exact;
      }
    }
    EXPECT_NEAR(ratios / (kDraws * 19), 1.0, 0.015);
  }
}

TEST_P(Softmax, ASmallPoolIsTakenWhole) {
  for (const RowIndex rows : {1U, 30U}) {
    const DrawCase one(Side::kItems, rows, 1, 1);
    run_on(GetParam(), [&](Backend& backend) {
      const CompressedMatrix lists = one.draw(backend, 15).lists;
      EXPECT_EQ(lists.columns, one.pool);
      EXPECT_EQ(lists.values, one.weights);
      return Outcome{};
    });
  }
}

TEST_P(Softmax, RenumberedSamplesKeepTheirWeightsAndAscend) {
  for (const RowIndex rows : {1U, 40U, 700U}) {
    const NegativeSamples given = given_samples(rows, 12);
    std::vector<RowIndex> places(rows);
    for (RowIndex row = 0; row < rows; ++row) places[row] = row % 5 == 4 ? kNoRow : row * 37 % 701;
    run_on(GetParam(), [&](Backend& backend) {
      const auto loaded = backend.load_negatives(given);
      const NegativeSamples moved = backend.read_negatives(*backend.renumber_negatives(*loaded, places, 701));
      EXPECT_TRUE(same_bytes(moved.anchors, given.anchors));
      EXPECT_EQ(moved.lists.column_count, 701U);
      for (RowIndex a = 0; a < given.lists.rows; ++a) {
        std::map<RowIndex, float> expected;
        for (EntryIndex e = given.lists.offsets[a]; e < given.lists.offsets[a + 1]; ++e)
          expected[places[given.lists.columns[e]]] = given.lists.values[e];
        expected.erase(kNoRow);
        EXPECT_TRUE(std::ranges::equal(moved.lists.view().row_columns(a), expected | std::views::keys)) << a;
        EXPECT_TRUE(std::ranges::equal(moved.lists.view().row_values(a), expected | std::views::values)) << a;
      }
      const auto none = backend.renumber_negatives(*loaded, std::vector(rows, kNoRow), 1);
      EXPECT_TRUE(backend.read_negatives(*none).lists.columns.empty());
      return Outcome{};
    });
  }
}

INSTANTIATE_TEST_SUITE_P(Backends, Softmax, ::testing::ValuesIn(all_backends()), case_name);

}  // namespace
}  // namespace concerto::test
