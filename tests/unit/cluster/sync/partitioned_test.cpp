// Jobs with owners and mirrors. Every solver in every layout gives the result of one process up to rounding, mirrors
// equal their owners' rows, and a worker holds and receives only the rows that it names.
#include <algorithm>
#include <set>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "ranks.hpp"
#include "unit/train/recording_backend.hpp"

namespace concerto::test {
namespace {

/// Expects that each worker's mirrors of the side that is not the home side have the bytes of the result.
void expect_true_mirrors(Ranks& run, const Case& c, const TrainResult& result) {
  const FactorTable& owners = factors_of(result, other_side(c.layout.home));
  for (Rank r = 0; r < run.size(); ++r) {
    const MirrorCopy mirrors = run.member(r).trainer->result_mirrors();
    ASSERT_EQ(mirrors.rows != nullptr, c.layout.fetch_rounds == 0 || c.layout.has_wide_rows());
    if (mirrors.rows == nullptr) continue;
    const auto table = mirrors.read();
    for (RowIndex k = 0; k < mirrors.rows->size(); ++k) {
      const RowIndex row = (*mirrors.rows)[k];
      ASSERT_TRUE(same_bytes<float>(table->row(k), owners.row(row))) << "rank " << r << ", row " << row;
      ASSERT_EQ(table->bias(k), owners.bias(row)) << "rank " << r << ", row " << row;
    }
  }
}

/// Trains in one layout, for which the workers, the rounds, the tiles and the batches are drawn. Returns the result,
/// whose metrics must be those of its factors.
TrainResult train_in(Case c, const ShardedOptions& layout, Random& random, Rank workers = 0) {
  const auto draw = [&](std::uint32_t most) { return 1 + static_cast<std::uint32_t>(random.below(most)); };
  c.layout = layout;
  c.layout.other_rounds = draw(5);
  c.layout.wide_tiles = draw(7);
  c.layout.item_batches = draw(4);
  if (layout.fetch_rounds > 0) c.layout.fetch_rounds = draw(5);
  Ranks run(c, workers > 0 ? workers : draw(4), draw(5));
  SCOPED_TRACE(describe(c.layout) + ", workers " + std::to_string(run.size()));
  run.run();
  TrainResult result = run.joined_result();
  const WholeModel model(*c.data, result);
  model.expect_true_metrics(*c.test, c.options.metrics, result.final_test);
  model.expect_true_metrics(*c.validation, c.options.metrics, result.final_validation);
  const bool has_last_sweep = result.stopped_early && c.options.momentum > 0.0 && c.layout.home == Side::kItems;
  if (layout.is_partitioned && !has_last_sweep) expect_true_mirrors(run, c, result);
  return result;
}

/// Trains in every `stride`-th partitioned layout, and expects the result of one process.
void expect_one_process(const Case& c, std::uint64_t seed, std::size_t stride = 1, Rank workers = 0) {
  const TrainResult alone = train_alone(c);
  Random random(seed);
  const std::vector<ShardedOptions> layouts = partitioned_layouts(c.options);
  for (std::size_t k = seed % stride; k < layouts.size(); k += stride) {
    SCOPED_TRACE(describe(layouts[k]));
    expect_near_run(train_in(c, layouts[k], random, workers), alone);
  }
}

class PartitionedSolver : public ::testing::TestWithParam<const char*> {
 protected:
  Case c = case_of_solver(GetParam());
  std::uint64_t seed = std::string(GetParam()).size();
};

TEST_P(PartitionedSolver, GivesTheResultOfOneProcess) {
  expect_one_process(c, seed, partitioned_layouts(c.options).size() > 12 ? 3 : 1);
}

TEST_P(PartitionedSolver, GivesTheResultOfOneProcessInManyDivisions) {
  for (std::uint64_t more = 100; more < 104; ++more) expect_one_process(c, seed + more);
}

TEST_P(PartitionedSolver, ContinuesAWarmStartAsOneProcessDoes) {
  const TrainResult earlier = train_alone(c);
  c.warm_start = WarmStart{&earlier.users, &earlier.items};
  c.options.is_warm = true;
  c.options.epochs = 2;
  expect_one_process(c, seed % 4, partitioned_layouts(c.options).size() > 4 ? 7 : 4);
}

TEST_P(PartitionedSolver, TrainsWithMoreWorkersThanBlocks) {
  const SkewedData data(150, 100);
  c = case_of_solver(GetParam(), data);
  expect_one_process(c, seed % 3, partitioned_layouts(c.options).size() > 6 ? 7 : 3, 5);
}

INSTANTIATE_TEST_SUITE_P(Solvers, PartitionedSolver,
                         ::testing::Values("Ratings", "Momentum", "Cholesky", "Clicks", "Preconditioned", "Dislikes",
                                           "Subspace", "SubspaceOfRatings", "Nonnegative", "Priors", "PriorsOfClicks",
                                           "Softmax"),
                         [](const auto& one) { return one.param; });

TEST(Partitioned, TheSoftmaxLossHasTheNegativesOfOneProcess) {
  Case c = case_of_solver("Softmax");
  std::vector<ShardedOptions> layouts = partitioned_layouts(c.options);
  layouts.push_back(summed_systems());
  for (const ShardedOptions& layout : layouts) {
    SCOPED_TRACE(describe(c.layout = layout));
    expect_same_negatives(c, 3);
  }
}

TEST(Partitioned, ASoleWorkerThatFetchesItsMirrorsCountsTheLossOfAllRounds) {
  Case c = case_of_solver("Clicks");
  c.layout = {.is_partitioned = true, .fetch_rounds = 3};
  Ranks run(c, 1);
  run.run();
  expect_near_run(run.joined_result(), train_alone(c));
}

TEST(Partitioned, EarlyStoppingKeepsTheEpochOfOneProcessAndSolvesItsUsersOnceMore) {
  for (const char* name : {"Cholesky", "Momentum"}) {
    SCOPED_TRACE(name);
    Case c = case_of_solver(name);
    const HeldOut validation = predicted_after(c, 3);
    c.validation = &validation;
    c.options.epochs = 30;
    c.options.stop_after = 2;
    c.options.evaluate_every = 7;
    ASSERT_TRUE(train_alone(c).stopped_early);
    expect_one_process(c, 1, c.options.momentum > 0.0 ? 1 : 5);
  }
}

TEST(Partitioned, AStopSolvesTheUsersOnceMoreAsInOneProcess) {
  Case c = case_of_solver("Preconditioned");
  c.options.epochs = 8;
  ThreadPool pool(1);
  const std::stop_source stop;
  const TrainObserver observer{{}, [&](const EpochRecord&) { stop.request_stop(); }};
  const TrainResult alone =
      train(*make_cpu_backend(pool), *c.data, c.test, c.validation, c.options, {}, observer, stop.get_token());
  for (const ShardedOptions& layout : partitioned_layouts(c.options)) {
    SCOPED_TRACE(describe(c.layout = layout));
    Ranks run(c, 3);
    run.member(1).stop = true;
    run.run();
    expect_near_run(run.joined_result(), alone);
  }
}

TEST(Partitioned, ABackendWithItsOwnMemoryGivesTheResultOfOneProcess) {
  for (const char* name : {"Priors", "Preconditioned", "Softmax"}) {
    SCOPED_TRACE(name);
    Case c = case_of_solver(name);
    c.backend = [](Rank) { return make_reference_backend(); };
    const TrainResult alone = train(*c.backend(0), *c.data, c.test, c.validation, c.options, {}, {}, {});
    const std::vector<ShardedOptions> layouts = partitioned_layouts(c.options);
    for (std::size_t k = 2; k < layouts.size(); k += layouts.size() / 2 + 1) {
      SCOPED_TRACE(describe(c.layout = layouts[k]));
      Ranks run(c, 3);
      run.run();
      expect_near_run(run.joined_result(), alone);
    }
  }
}

TEST(Partitioned, ChangesOfEightBitsKeepTheMirrorsEqualAndTheLossNear) {
  Random random(8);
  for (const char* name : {"Ratings", "Nonnegative", "Softmax"}) {
    SCOPED_TRACE(name);
    const Case c = case_of_solver(name);
    const TrainResult alone = train_alone(c);
    std::vector<ShardedOptions> layouts = partitioned_layouts(c.options);
    std::erase_if(layouts, [](const ShardedOptions& one) { return one.fetch_rounds > 0 || one.wide_above == 0; });
    layouts.emplace_back();
    for (ShardedOptions layout : layouts) {
      layout.sends_changes = true;
      SCOPED_TRACE(describe(layout));
      const TrainResult result = train_in(c, layout, random, 3);
      EXPECT_GT(largest_difference(result.users, alone.users, {0, alone.users.rows()}), 1e-4F);
      EXPECT_NEAR(result.final_loss.value() / alone.final_loss.value(), 1.0, 5e-3);
      EXPECT_NEAR(result.final_loss.value() / WholeModel(*c.data, result).loss(c.options.objective), 1.0, 1e-5);
    }
  }
}

TEST(Partitioned, AMirrorThatDiffersIsNoticedAndNamed) {
  for (const auto& [kind, side] : {std::pair(RoundKind::kResults, Side::kItems), {RoundKind::kRows, Side::kUsers}}) {
    Case c = case_of_solver("Cholesky");
    c.layout = {
        .is_partitioned = true, .wide_above = 8, .sums_systems = true, .sends_changes = kind == RoundKind::kRows};
    Ranks run(c, 3);
    run.tamper = [&](const Ranks::Arrival& piece) {
      if (piece.kind == kind && piece.step.side == side && piece.from == 0 && piece.to == 2)
        piece.bytes[1] ^= std::byte{1};
    };
    EXPECT_THAT(error_of(run), ::testing::HasSubstr("copies differ: " + std::string(side_name(side)) +
                                                    " that are owned by rank 0 have different contents on rank 2"));
  }
}

TEST(Partitioned, RowsThatAreNotFiniteOnOneWorkerEndTheRunOnAllAlike) {
  Case c = case_of_solver("Ratings");
  c.digest_every = 0;
  for (const std::uint32_t fetch_rounds : {0U, 2U}) {
    c.layout = {.is_partitioned = true, .fetch_rounds = fetch_rounds};
    Ranks run(c, 3);
    // The users of rank 2 read these items, which are sent in their own sweep unless they are fetched.
    run.tamper = [&](const Ranks::Arrival& piece) {
      if (piece.to == 2 && piece.step.epoch == 2 && (piece.step.side == Side::kUsers) == (fetch_rounds > 0))
        std::ranges::fill(piece.bytes, std::byte{0xff});
    };
    EXPECT_THAT(error_of(run), ::testing::StartsWith("epoch 2: training diverged"));
    for (Rank r = 0; r < 3; ++r) EXPECT_TRUE(run.member(r).error) << r;
  }
}

/// Returns the rows of `side` that the interactions of a worker's own rows name. Wide rows have none with their owner.
std::set<RowIndex> rows_named_by(const Case& c, const ShardPlan& plan, Rank worker, Side side) {
  const CompressedRows entries = side == Side::kItems ? c.data->by_user() : c.data->by_item();
  std::set<RowIndex> named;
  for (const RowRange rows : owned_rows(plan.of(other_side(side)), worker)) {
    for (RowIndex row = rows.begin; row < rows.end; ++row) {
      if (side != c.layout.home || entries.count(row) <= c.layout.wide_above)
        named.insert_range(entries.row_columns(row));
    }
  }
  return named;
}

TEST(Partitioned, AWorkerHoldsAndReceivesOnlyTheRowsThatItNames) {
  Case c = case_of_solver("Cholesky");
  c.test = c.validation = nullptr;
  for (const ShardedOptions& layout : partitioned_layouts(c.options)) {
    if (layout.fetch_rounds > 0) continue;
    SCOPED_TRACE(describe(c.layout = layout));
    Ranks run(c, 4);
    run.run();
    const Side other = other_side(layout.home);
    std::uint64_t narrow = 0;
    std::uint64_t wide = 0;
    for (Rank r = 0; r < run.size(); ++r) {
      const ShardPlan& plan = run.member(r).trainer->plan();
      const auto is_wide = [&](RowIndex row) { return c.data->lengths(other).count(row) > layout.wide_above; };
      const auto is_own = [&](Side side, RowIndex row) {
        return plan.of(side).owners[block_of(plan.of(side), row)] == r;
      };
      for (const RowIndex row : rows_named_by(c, plan, r, layout.home)) narrow += is_own(layout.home, row) ? 0 : 1;
      std::set<RowIndex> mirrored = rows_named_by(c, plan, r, other);
      for (const RowIndex row : mirrored) (is_wide(row) ? wide : narrow) += is_own(other, row) ? 0 : 1;
      for (RowIndex row = 0; row < plan.of(other).rows; ++row) {
        if (is_own(other, row) && is_wide(row)) mirrored.insert(row);
      }
      EXPECT_THAT(*run.member(r).trainer->result_mirrors().rows, ::testing::ElementsAreArray(mirrored));
      EXPECT_LT(mirrored.size(), 0.9 * plan.of(other).rows);
    }
    const std::uint64_t bytes = c.options.epochs * sizeof(float);
    EXPECT_EQ(run.bytes_of_rounds[RoundKind::kRows], narrow * (c.options.rank + 1) * bytes);
    EXPECT_EQ(run.bytes_of_rounds[RoundKind::kResults], wide * (c.options.rank + 1) * bytes);
    EXPECT_EQ(run.bytes_of_rounds[RoundKind::kPartialSums],
              wide * (SystemLayout{c.options.rank, true}.floats()) * bytes);
  }
}

TEST(Partitioned, NoBackendGetsAWholeMatrixAndFetchedMirrorsTakeLessRoom) {
  constexpr RowIndex kRows = 1024;
  std::vector<Entry> entries;
  for (RowIndex user = 0; user < kRows; ++user) {
    for (const RowIndex step : {37U, 101U}) entries.push_back({user, (user * step + step) % kRows, 1.0F});
  }
  const Dataset data = dataset_of(kRows, kRows, entries, false);
  const HeldOut held_out = held_out_of(kRows, kRows, {{1, 2, 1.0F}, {900, 3, 1.0F}});
  Case c{&data, &held_out, nullptr, case_of_solver("Clicks").options};
  c.options.epochs = 1;
  const auto largest_table = [&](std::uint32_t fetch_rounds) {
    std::vector<const RecordingBackend*> backends;
    c.backend = [&](Rank) {
      auto backend = std::make_unique<RecordingBackend>();
      backends.push_back(backend.get());
      return backend;
    };
    c.layout = {.is_partitioned = true, .item_batches = 4, .fetch_rounds = fetch_rounds};
    Ranks run(c, 4);
    run.run();
    return std::ranges::max(backends, {}, &RecordingBackend::largest_table)->largest_table;
  };
  EXPECT_LE(largest_table(0), kRows / 2) << "each of a worker's own rows names two others";
  EXPECT_EQ(largest_table(4), kRows / 4) << "no table is larger than that of the own rows";
}

TEST(Partitioned, AWorkerThatNamesNearlyAllItemsMirrorsThemAll) {
  std::vector<Entry> entries;
  for (RowIndex user = 0; user < 256; ++user) {
    for (RowIndex item = 1 + user % 3; item < 128; item += 3)
      entries.push_back({user, item, static_cast<float>(1 + user * item % 5)});
  }
  const Dataset data = dataset_of(256, 128, entries);
  const HeldOut held_out = planted_test(data);
  Case c{&data, &held_out, &held_out, case_of_solver("Ratings").options};
  c.layout = {.is_partitioned = true, .wide_above = 85};
  Ranks run(c, 2);
  run.run();
  EXPECT_EQ(run.member(1).trainer->result_mirrors().rows->size(), 128U);
  expect_near_run(run.joined_result(), train_alone(c));
}

TEST(Partitioned, HeldOutRatingsOfRowsThatAWorkerDoesNotNameAreMeasured) {
  Case c = case_of_solver("Ratings");
  const HeldOut held_out = planted_test(*c.data);
  c.test = &held_out;
  c.options.metrics = {parse_metric("rmse")};
  expect_one_process(c, 1, 3);
}

TEST(Partitioned, AReplacementGetsJustTheRowsOfTheWorkerThatItReplaces) {
  const Dataset data = planted_data(1000, 900, 0.02);
  const auto plan_after = [&](const std::vector<Lineup>& lineups) {
    return plan_shards_after({data.lengths(Side::kUsers), {}, true}, {data.lengths(Side::kItems), {}, true}, lineups,
                             4);
  };
  for (const Side side : {Side::kUsers, Side::kItems}) {
    std::vector<Rank> expected = plan_after({{0, 1, 2}}).of(side).owners;
    for (Rank& place : expected) place = place == 0 ? 2 : place - 1;
    EXPECT_EQ(plan_after({{0, 1, 2}, {1, 2, 7}}).of(side).owners, expected);
  }
}

}  // namespace
}  // namespace concerto::test
