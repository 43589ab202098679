// A training goes on from its state after any epoch as if nothing had been, and a rank that is left alone at any
// exchange has the last complete epoch.
#include "train/state.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "support/same_bytes.hpp"
#include "unit/cluster/sync/ranks.hpp"

namespace concerto::state_test {
namespace {

/// Keeps the state of each epoch, its course by way of bytes.
struct AllStates final : StateTaker {
  explicit AllStates(const test::Case& its_case) : of(&its_case) {}
  StateWish wish(std::uint32_t) override { return wished; }
  void take(const StateView& view) override {
    TrainingState state(parse_course(encode_course(view.course)).value_or(TrainingCourse{}), *of->data, of->options);
    const std::vector<StateArray> arrays = state.arrays();
    ASSERT_TRUE(std::ranges::equal(arrays, view.arrays, {}, &StateArray::name, &StateArray::name));
    for (std::size_t a = 0; a < arrays.size(); ++a)
      std::copy_n(view.arrays[a].data, arrays[a].rows * arrays[a].stride, arrays[a].data);
    states.push_back(state);
  }
  const test::Case* of;
  StateWish wished{true, false};
  std::vector<TrainingState> states;
};

struct TrainingStates : ::testing::Test {
  [[nodiscard]] std::map<std::string, test::Case> cases() const {
    test::Case plain{&data, &held_out, nullptr, {}};
    plain.options.rank = 5;
    plain.options.epochs = 5;
    plain.options.objective.biases = true;
    plain.options.inner = InnerSolver::kCholesky;
    plain.options.slice = 2;
    plain.options.metrics = {parse_metric("rmse")};
    std::map<std::string, test::Case> all{{"exact", plain}};
    (all["cg"] = plain).options.inner = InnerSolver::kCg;
    (all["subspace"] = plain).options.solver = SolverKind::kSubspace;
    (all["sgd"] = plain).options.solver = SolverKind::kSgd;
    all["sgd"].options.decay = 0.1;
    (all["momentum"] = plain).options.momentum = 0.95;
    (all["accelerated"] = plain).options.accelerate = true;
    (all["converging"] = all["accelerated"]).options.preconditions = true;
    all["converging"].options.tolerance = 0.05;
    all["converging"].options.epochs = 20;
    (all["early"] = plain).validation = &held_out;
    all["early"].options.stop_after = 2;
    all["early"].options.epochs = 20;
    return all;
  }
  [[nodiscard]] static TrainResult alone(const test::Case& c, const Continuity& continuity,
                                         std::uint32_t stop_after = 0) {
    ThreadPool pool(1);
    std::stop_source stop;
    const TrainObserver observer{{}, [&](const EpochRecord& record) {
                                   if (record.epoch == stop_after) stop.request_stop();
                                 }};
    return train(*make_cpu_backend(pool), *c.data, c.test, c.validation, c.options, std::nullopt, observer,
                 stop.get_token(), continuity);
  }
  static void expect_same(const TrainResult& one, const TrainResult& other) {
    EXPECT_TRUE(test::same_bytes(one.users, other.users));
    EXPECT_TRUE(test::same_bytes(one.items, other.items));
    EXPECT_EQ(one.kept_epoch, other.kept_epoch);
    EXPECT_EQ(one.mean, other.mean);
    EXPECT_EQ(one.converged, other.converged);
  }
  [[nodiscard]] double loss_of(const TrainResult& result, const Objective& without_mean) const {
    ThreadPool pool(1);
    const auto backend = make_cpu_backend(pool);
    const auto loaded = [&](const FactorTable& host) {
      auto table = backend->create_table(host.shape());
      backend->write_rows(*table, {0, host.rows()}, host);
      return table;
    };
    Objective objective = without_mean;
    objective.mean = result.mean;
    return backend->grid_loss(*backend->load_grid(data.by_user(), data.by_item()), *loaded(result.users),
                              *loaded(result.items), objective);
  }

  Dataset data = test::planted_data(260, 140, 0.08);
  HeldOut held_out = test::planted_test(data);
};

TEST_F(TrainingStates, GoOnFromAnyEpochWithTheSameBytes) {
  for (const auto& [name, c] : cases()) {
    AllStates taker(c);
    const TrainResult whole = alone(c, {std::nullopt, &taker});
    EXPECT_EQ(whole.stopped_early, name == "early");
    EXPECT_EQ(whole.converged, name == "converging");
    ASSERT_EQ(taker.states.size(), whole.epochs.size());
    for (const TrainingState& state : taker.states) {
      SCOPED_TRACE(name + " after epoch " + std::to_string(state.course.epoch));
      const TrainResult resumed = alone(c, {state, nullptr});
      expect_same(resumed, whole);
      EXPECT_TRUE(std::ranges::equal(resumed.epochs, whole.epochs, {}, &EpochRecord::loss, &EpochRecord::loss));
      EXPECT_EQ(resumed.final_test.value_or(MetricValues{}).values, whole.final_test.value_or(MetricValues{}).values);
      EXPECT_EQ(resumed.stopped_early, whole.stopped_early);
      if (name == "sgd" || name == "cg") continue;
      AllStates of_rank(c);
      test::Case shared = c;
      shared.continuity = [&](Rank rank) { return Continuity{state, rank == 1 ? &of_rank : nullptr}; };
      test::Ranks ranks(shared, 3);
      ranks.run();
      expect_same(ranks.member(2).trainer->finish(), whole);
      if (!of_rank.states.empty()) expect_same(alone(c, {of_rank.states.front(), nullptr}), whole);
    }
  }
}

TEST_F(TrainingStates, AnEpochThatBecomesTheLastIsSettledAsAfterAStop) {
  for (const char* name : {"momentum", "accelerated"}) {
    SCOPED_TRACE(name);
    test::Case c = cases()[name];
    AllStates taker(c);
    const TrainResult stopped = alone(c, {std::nullopt, &taker}, 2);
    EXPECT_FALSE(test::same_bytes(stopped.users, taker.states.back().users.factors));
    c.options.epochs = 2;
    expect_same(alone(c, {taker.states.back(), nullptr}), stopped);
  }
}

TEST_F(TrainingStates, AreTakenByNoRankWhileOneIsBusyUnlessTheRunIsStopped) {
  test::Case c = cases()["exact"];
  AllStates eager(c);
  AllStates busy(c);
  busy.wished = {false, true};
  c.continuity = [&](Rank rank) { return Continuity{std::nullopt, rank == 0 ? &eager : &busy}; };
  for (const bool stop : {false, true}) {
    test::Ranks ranks(c, 2);
    ranks.member(1).stop = stop;
    ranks.run();
    EXPECT_EQ(eager.states.size(), stop ? 1U : 0U);
    EXPECT_EQ(busy.states.size(), eager.states.size());
  }
}

TEST_F(TrainingStates, ACourseIsReadOnlyAsItWasWritten) {
  const test::Case c = cases()["early"];
  AllStates taker(c);
  (void)alone(c, {std::nullopt, &taker});
  const std::string bytes = encode_course(taker.states.back().course);
  Random random(1, 2);
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    EXPECT_FALSE(parse_course(bytes.substr(0, at)));
    std::string changed = bytes;
    changed[at] = static_cast<char>(static_cast<int>(random.uniform() * 256));
    if (const auto read = parse_course(changed)) {
      EXPECT_EQ(encode_course(*read), changed);
    }
  }
  EXPECT_FALSE(parse_course(bytes + "x"));
}

TEST_F(TrainingStates, ARankLeftAloneHasWhatAStopWouldHaveLeft) {
  for (const char* name : {"exact", "subspace", "momentum", "early"}) {
    const test::Case c = cases()[name];
    int kept = 0;
    for (int exchanges = 0;; ++exchanges) {
      test::Ranks ranks(c, 2, 2);
      if (!cut_off(ranks, exchanges)) break;
      const auto complete = static_cast<std::uint32_t>(ranks.member(1).epochs.size());
      ASSERT_EQ(ranks.member(1).trainer->kept_epoch() == 0, complete == 0);
      if (complete == 0) continue;
      SCOPED_TRACE(name + std::to_string(exchanges));
      expect_same(ranks.member(1).trainer->salvage().result, alone(c, {}, complete));
      ++kept;
    }
    EXPECT_GT(kept, 10);
  }
}

TEST_F(TrainingStates, ARankLeftAloneWithSummedSystemsHasItsLastCompleteEpoch) {
  test::Case c = cases()["exact"];
  c.layout = test::summed_systems();
  for (int exchanges = 20; exchanges < 28; ++exchanges) {
    test::Ranks ranks(c, 3, 2);
    ASSERT_TRUE(cut_off(ranks, exchanges));
    const Salvage salvage = ranks.member(1).trainer->salvage();
    EXPECT_EQ(salvage.remade_users, 0U);
    test::Case shorter = c;
    shorter.options.epochs = static_cast<std::uint32_t>(ranks.member(1).epochs.size());
    test::Ranks undisturbed(shorter, 3, 2);
    undisturbed.run();
    expect_same(salvage.result, undisturbed.joined_result());
  }
}

TEST_F(TrainingStates, PartitionedWorkersResumeTheStateOfOneProcess) {
  for (const char* name : {"momentum", "early"}) {
    test::Case c = cases()[name];
    AllStates taker(c);
    const TrainResult whole = alone(c, {std::nullopt, &taker});
    const std::vector<ShardedOptions> layouts = test::partitioned_layouts(c.options);
    for (std::size_t k = 0; k < layouts.size(); ++k) {
      const TrainingState& state = taker.states[k % taker.states.size()];
      SCOPED_TRACE(name + (" after epoch " + std::to_string(state.course.epoch)) + ", " + test::describe(layouts[k]));
      c.layout = layouts[k];
      c.layout.ranks = 3;
      const ShardPlan plan = shard_plan(data, c.options, c.layout);
      c.continuity = [&](Rank rank) { return Continuity{test::own_part(state, plan, rank), nullptr}; };
      test::Ranks ranks(c, 3);
      ranks.run();
      test::expect_near_run(ranks.joined_result(), whole);
    }
  }
}

TEST_F(TrainingStates, UsersThatWereApartAreMadeAnewNoWorseThanTheyWere) {
  std::vector<test::Case> apart = {cases()["sgd"], cases()["sgd"]};
  apart[1].options.nonnegative = true;
  for (test::Case& c : apart) {
    c.options.epochs = 100;
    test::Ranks ranks(c, 3);
    ASSERT_TRUE(cut_off(ranks, 62));
    const Salvage salvage = ranks.member(1).trainer->salvage();
    EXPECT_GT(salvage.remade_users, 0U);
    EXPECT_FALSE(salvage.result.final_test);
    c.options.epochs = salvage.result.kept_epoch;
    test::Ranks undisturbed(c, 3);
    undisturbed.run();
    const TrainResult whole = undisturbed.member(0).trainer->finish();
    EXPECT_TRUE(test::same_bytes(salvage.result.items, whole.items));
    EXPECT_LE(loss_of(salvage.result, c.options.objective), 1.0001 * loss_of(whole, c.options.objective));
    const FactorTable& users = salvage.result.users;
    EXPECT_EQ(*std::min_element(users.data(), users.data() + users.rows() * users.stride()) >= 0.0F,
              c.options.nonnegative);
  }
}

TEST_F(TrainingStates, NothingIsSalvagedOfFactorsThatRanAwayUnmeasured) {
  test::Case c = cases()["sgd"];
  TrainResult wild = alone(c, {});
  for (RowIndex item = 0; item < wild.items.rows(); ++item) wild.items.row(item)[0] = 1e6F;
  c.warm_start = WarmStart{&wild.users, &wild.items};
  c.options.is_warm = true;
  c.options.learning_rate = 1e-15;  // The factors stay as they are.
  c.options.evaluate_every = 0;
  c.options.epochs = 100;
  test::Ranks ranks(c, 2);
  ASSERT_TRUE(cut_off(ranks, 20));
  ShardedTrainer& trainer = *ranks.member(0).trainer;
  ASSERT_GT(trainer.kept_epoch(), 0U);
  try {
    (void)trainer.salvage();
    ADD_FAILURE() << "it is kept";
  } catch (const Error& error) {
    EXPECT_EQ(error.reason(), ErrorReason::kDiverged) << error.what();
  }
}

}  // namespace
}  // namespace concerto::state_test
