// Jobs in which all items are solved from the workers' sums, in both layouts. They have the loss of one process for any
// number of workers, the same bytes in every run, and the predicted traffic.
#include <cmath>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "cluster/run/sizing/traffic.hpp"
#include "compute/backends.hpp"
#include "ranks.hpp"
#include "support/same_bytes.hpp"

namespace concerto {
namespace {

using test::Case;
using test::planted_data;
using test::planted_test;
using test::Ranks;
using test::same_bytes;
using test::summed_systems;
using ::testing::HasSubstr;

TrainOptions als(ObjectiveKind kind, InnerSolver inner) {
  TrainOptions options;
  options.objective.kind = kind;
  options.objective.regularization = 0.03;
  options.objective.bias_regularization = 0.02;
  options.objective.biases = kind == ObjectiveKind::kExplicit;
  options.rank = 10;
  options.inner = inner;
  options.epochs = 3;
  options.metrics = {parse_metric(kind == ObjectiveKind::kExplicit ? "rmse" : "recall@5")};
  return options;
}

TEST(SummedSystems, LossAndMetricsAreThoseOfOneProcess) {
  const Dataset ratings = planted_data(700, 90);
  const Dataset clicks = planted_data(700, 90, 0.1, false);
  for (const ObjectiveKind kind :
       {ObjectiveKind::kExplicit, ObjectiveKind::kImplicitUnobserved, ObjectiveKind::kImplicitAlpha}) {
    const Dataset& data = kind == ObjectiveKind::kExplicit ? ratings : clicks;
    const HeldOut held_out = planted_test(data);
    for (const InnerSolver inner : {InnerSolver::kCholesky, InnerSolver::kCg}) {
      const Case c{&data, &held_out, nullptr, als(kind, inner), 1, summed_systems()};
      ThreadPool pool(2);
      const auto backend = make_cpu_backend(pool);
      const TrainResult alone = train(*backend, data, &held_out, nullptr, c.options, std::nullopt, {}, {});
      for (const Rank ranks : {1U, 2U, 3U, 4U}) {
        SCOPED_TRACE("kind " + std::to_string(static_cast<int>(kind)) + ", inner " +
                     std::to_string(static_cast<int>(inner)) + ", ranks " + std::to_string(ranks));
        Ranks run(c, ranks);
        run.run();
        Ranks again(c, ranks, 4, 2);
        again.run();
        const TrainResult first = again.member(0).trainer->finish();
        for (Rank r = 0; r < ranks; ++r) {
          for (std::size_t e = 0; e < alone.epochs.size(); ++e) {
            const double expected = *alone.epochs[e].loss;
            EXPECT_NEAR(*run.member(r).epochs[e].loss, expected, 1e-4 * expected);
            EXPECT_NEAR(run.member(r).epochs[e].test[0].second, alone.epochs[e].test[0].second, 5e-3);
          }
          const TrainResult result = run.member(r).trainer->finish();
          EXPECT_TRUE(same_bytes(result.users, first.users)) << "rank " << r;
          EXPECT_TRUE(same_bytes(result.items, first.items)) << "rank " << r;
        }
      }
    }
  }
}

// The CPU backend learns the loss in its sweep, and the reference backend measures it.
TEST(SummedSystems, WorkersAgreeOnTheLossHoweverEachFindsItsShare) {
  const Dataset data = planted_data(700, 90, 0.1, false);
  TrainOptions options = als(ObjectiveKind::kImplicitUnobserved, InnerSolver::kCg);
  options.preconditions = options.accelerate = true;
  options.cg_steps = 2;
  const TrainResult measured = train(*make_reference_backend(), data, nullptr, nullptr, options, std::nullopt, {}, {});
  ThreadPool pool(1);
  for (const int layout : {0, 1, 2}) {
    for (const Rank sweeping : {1U, 3U}) {
      Case c{&data, nullptr, nullptr, options, 1, layout == 0 ? ShardedOptions() : summed_systems()};
      c.layout.is_partitioned = layout == 2;
      c.backend = [&](Rank rank) { return rank < sweeping ? make_cpu_backend(pool) : make_reference_backend(); };
      Ranks run(c, 3);
      run.run();
      for (const Rank rank : {0U, 2U}) {
        for (const EpochRecord& epoch : measured.epochs) {
          EXPECT_NEAR(run.member(rank).epochs[epoch.epoch - 1].loss.value() / epoch.loss.value(), 1.0, 1e-4)
              << "layout " << layout << ", " << sweeping << " CPU workers, epoch " << epoch.epoch;
        }
      }
    }
  }
}

TEST(SummedSystems, MomentumEarlyStoppingAndSettlingAreThoseOfOneProcess) {
  const Dataset data = planted_data(150, 90);
  const HeldOut held_out = planted_test(data);
  TrainOptions options = als(ObjectiveKind::kExplicit, InnerSolver::kCholesky);
  options.objective.regularization = 0.01;  // overfits, and rounding stays small
  options.momentum = 0.3;
  options.epochs = 40;
  options.stop_after = 2;
  options.evaluate_every = 7;
  ThreadPool pool(1);
  const auto backend = make_cpu_backend(pool);
  const TrainResult alone = train(*backend, data, &held_out, &held_out, options, std::nullopt, {}, {});
  ASSERT_TRUE(alone.stopped_early);
  Ranks run({&data, &held_out, &held_out, options, 1, summed_systems()}, 3);
  run.run();
  for (Rank r = 0; r < 3; ++r) {
    const TrainResult result = run.member(r).trainer->finish();
    EXPECT_EQ(result.kept_epoch, alone.kept_epoch);
    ASSERT_TRUE(result.final_test && result.final_validation);
    EXPECT_NEAR(result.final_test->at("rmse"), alone.final_test->at("rmse"), 1e-4);
    EXPECT_NEAR(result.final_validation->at("rmse"), alone.final_validation->at("rmse"), 1e-4);
  }
}

/// Returns the bytes that all workers have sent in the rounds of an epoch.
double bytes_of_epoch(const Ranks& run, const TrainOptions& options) {
  std::uint64_t sum = 0;
  for (const auto& [kind, bytes] : run.bytes_of_rounds) sum += bytes;
  return static_cast<double>(sum) / options.epochs;
}

TEST(SummedSystems, WhatTravelsIsWhatWasPredicted) {
  const Dataset data = planted_data(700, 90);
  for (const ObjectiveKind kind : {ObjectiveKind::kExplicit, ObjectiveKind::kImplicitAlpha}) {
    Case c{&data, nullptr, nullptr, als(kind, InnerSolver::kCholesky), 1, summed_systems()};
    c.options.metrics.clear();
    const Rank ranks = 3;
    Ranks run(c, ranks);
    run.run();
    const double bytes = bytes_of_epoch(run, c.options);
    EXPECT_NEAR(bytes, ranks * predict_traffic(JobShape(data), c.options, c.layout, ranks).sent_bytes, 1e-6);
    std::uint64_t reported = 0;
    for (Rank r = 0; r < ranks; ++r) reported += run.member(r).trainer->moves().least_bytes_per_epoch;
    EXPECT_EQ(reported, bytes);
    EXPECT_THAT(run.member(0).trainer->moves().words, HasSubstr("are solved from Gram partials"));
  }
}

TEST(SummedSystems, ACopyOfItemsThatDiffersIsNoticed) {
  const Dataset data = planted_data(700, 90);
  Case c{&data, nullptr, nullptr, als(ObjectiveKind::kExplicit, InnerSolver::kCholesky), 1, summed_systems()};
  c.options.metrics.clear();
  Ranks run(c, 2);
  run.tamper = [](const Ranks::Arrival& piece) {
    if (piece.kind == RoundKind::kResults && piece.to == 1) piece.bytes[1] ^= std::byte{1};
  };
  EXPECT_THAT(test::error_of(run), ::testing::AllOf(HasSubstr("of items (rows "), HasSubstr("on rank 1")));
}

TEST(Partitioned, ConjugateGradientGivesTheLossAndFactorsOfOneProcess) {
  const Dataset data = planted_data(700, 90);
  const Dataset clicks = planted_data(700, 90, 0.1, false);
  std::vector<test::Entry> mixed = test::planted_entries(700, 89, 0.1, 3);  // The last item has no entries.
  for (test::Entry& entry : mixed) entry.value -= 3.0F;                     // Dislikes do not count for the penalty.
  const Dataset dislikes = test::dataset_of(700, 90, mixed);
  for (const ObjectiveKind kind :
       {ObjectiveKind::kExplicit, ObjectiveKind::kImplicitUnobserved, ObjectiveKind::kImplicitAlpha}) {
    // Rows of 16 factors have no padding, so the solver reads them in place.
    for (const auto& [steps, rank] : {std::pair(1U, 10U), {3U, 10U}, {1U, 16U}, {3U, 16U}}) {
      Case c{kind == ObjectiveKind::kImplicitAlpha ? &dislikes : (kind == ObjectiveKind::kExplicit ? &data : &clicks),
             nullptr,
             nullptr,
             als(kind, InnerSolver::kCg),
             1,
             {.is_partitioned = true, .wide_above = 0}};
      c.options.metrics.clear();
      c.options.rank = rank;
      c.options.cg_steps = steps;
      c.options.momentum = steps == 1 ? 0.0 : 0.2;
      c.options.cg_tolerance = steps == 1 ? 0.0 : 0.05;
      ThreadPool pool(1);
      const TrainResult alone =
          train(*make_cpu_backend(pool), *c.data, nullptr, nullptr, c.options, std::nullopt, {}, {});
      for (const Rank ranks : {1U, 2U, 5U}) {
        SCOPED_TRACE(std::to_string(static_cast<int>(kind)) + ", " + std::to_string(steps) + " steps, " +
                     std::to_string(rank) + " factors, " + std::to_string(ranks));
        Ranks run(c, ranks);
        run.run();
        Ranks again(c, ranks, 4, 2);
        again.run();
        const TrainResult result = run.joined_result();
        EXPECT_NEAR(*result.epochs.back().loss, *alone.epochs.back().loss, 1e-5 * *alone.epochs.back().loss);
        for (RowIndex item = 0; item < 90; ++item) {
          EXPECT_NEAR(result.items.row(item)[0], alone.items.row(item)[0], 2e-3);
          EXPECT_NEAR(result.items.bias(item), alone.items.bias(item), 2e-3);
        }
        EXPECT_TRUE(test::same_factors(result, again.joined_result()));
      }
    }
  }
}

TEST(Partitioned, GramPartialsAndSgdAgreeWithTheReplicatedLayout) {
  const Dataset data = planted_data(700, 90);
  const HeldOut held_out = planted_test(data);
  for (const SolverKind solver : {SolverKind::kAls, SolverKind::kSgd}) {
    Case c{&data, &held_out, &held_out, als(ObjectiveKind::kExplicit, InnerSolver::kCholesky)};
    if (solver == SolverKind::kAls) c.layout = summed_systems();
    c.options.solver = solver;
    c.options.objective.regularization = 0.002;
    c.options.epochs = 12;
    c.options.stop_after = 2;
    Ranks replicated(c, 3);
    replicated.run();
    const TrainResult expected = replicated.member(0).trainer->finish();
    c.layout.is_partitioned = true;
    Ranks run(c, 3);
    run.run();
    const TrainResult result = run.joined_result();
    if (solver == SolverKind::kSgd) {  // The ranges of ALS change the order of its sums.
      EXPECT_TRUE(same_bytes(result.users, expected.users) && same_bytes(result.items, expected.items));
    }
    EXPECT_EQ(result.kept_epoch, expected.kept_epoch);
    EXPECT_NEAR(*result.epochs.back().loss, *expected.epochs.back().loss, 1e-4 * *expected.epochs.back().loss);
  }
}

TEST(Partitioned, ABackendGetsOnlyTheWorkersUsersAndMeasuresAsOneProcessDoes) {
  const Dataset data = planted_data(700, 90);
  const HeldOut held_out = planted_test(data);
  Case c{&data, &held_out, nullptr, als(ObjectiveKind::kExplicit, InnerSolver::kCholesky), 1, summed_systems()};
  c.layout.is_partitioned = true;
  c.options.metrics.push_back(parse_metric("recall@5"));
  c.options.sampled_users = 200;
  ThreadPool pool(1);
  const TrainResult alone = train(*make_cpu_backend(pool), data, &held_out, nullptr, c.options, std::nullopt, {}, {});
  ASSERT_GT(alone.epochs.front().ranked_one_in, 1U);
  for (const bool is_cpu : {true, false}) {
    if (!is_cpu) c.backend = [](Rank) { return make_reference_backend(); };
    Ranks run(c, 3);
    run.run();
    RowIndex rows = 0;
    for (Rank r = 0; r < 3; ++r) rows += run.member(r).trainer->share().by_user.rows;
    EXPECT_EQ(rows, 700U);
    const TrainResult result = run.joined_result();
    for (std::size_t e = 0; e < alone.epochs.size(); ++e) {
      EXPECT_NEAR(*result.epochs[e].loss, *alone.epochs[e].loss, 1e-4 * *alone.epochs[e].loss);
      EXPECT_NEAR(result.epochs[e].test[0].second, alone.epochs[e].test[0].second, 1e-4);
      EXPECT_NEAR(result.epochs[e].test[1].second, alone.epochs[e].test[1].second, 1e-3);
    }
    for (RowIndex user = 0; user < 700; ++user) EXPECT_NEAR(result.users.bias(user), alone.users.bias(user), 2e-3);
  }
}

TEST(Partitioned, TrafficIsAsPredictedAndDoesNotGrowWithTheUsers) {
  for (const RowIndex users : {700U, 1400U}) {
    const Dataset data = planted_data(users, 90, 0.1, false);
    Case c{&data, nullptr, nullptr, als(ObjectiveKind::kImplicitUnobserved, InnerSolver::kCg)};
    c.layout = {.is_partitioned = true, .wide_above = 0};
    c.options.metrics.clear();
    Ranks run(c, 3);
    run.run();
    const std::size_t of_items = data.lengths(Side::kItems).rows_with_entries() * wide_row_floats(c.options, false) * 2;
    const std::size_t of_grams = SystemLayout{c.options.rank, false}.gram_floats() * 2 * 3 * 2;
    EXPECT_EQ(bytes_of_epoch(run, c.options), (of_items + of_grams) * sizeof(float));
    EXPECT_NEAR(bytes_of_epoch(run, c.options) / predict_traffic(JobShape(data), c.options, c.layout, 3).sent_bytes,
                3.0, 1e-3);
  }
}

}  // namespace
}  // namespace concerto
