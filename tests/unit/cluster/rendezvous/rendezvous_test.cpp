// Ranks that meet: all alike, or one clear error that names who differs in what.
#include "cluster/rendezvous/rendezvous.hpp"

#include <future>
#include <thread>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "cluster/rendezvous/nccl_attempt.hpp"
#include "comm/communicators.hpp"
#include "comm/stores.hpp"
#include "support/inproc_communicator.hpp"
#include "support/inproc_network.hpp"

namespace concerto {
namespace {

using ::testing::HasSubstr;

RankFacts facts_of(Rank world_size) {
  RankFacts facts;
  facts.version = "1.2.3";
  facts.world_size = world_size;
  facts.config_json = R"({"solver": {"epochs": 3, "kind": "als"}})";
  facts.data = {{"data.train", 77, "10 users, 20 items, 30 entries"}, {"data.test", 5, "7 entries"}};
  facts.place = {"here", "boot net", "10.0.0.1", "", "0000:17:00.0", ""};
  facts.process = 4711;
  facts.why_not_gpu = "no GPU: it is busy";
  return facts;
}

std::string error_of(const std::vector<RankFacts>& ranks) {
  try {
    require_alike(ranks);
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

TEST(Rendezvous, FactsRoundTripAndNonsenseIsAnError) {
  const RankFacts facts = facts_of(4);
  EXPECT_EQ(parse_facts(facts_to_json(facts)), facts);
  EXPECT_THROW((void)parse_facts("{}"), Error);
  EXPECT_THROW((void)parse_facts("nonsense"), Error);
}

TEST(Rendezvous, WhatDiffersIsNamedWithBothRanks) {
  EXPECT_EQ(error_of({facts_of(2), facts_of(2)}), "");
  auto other = facts_of(3);
  EXPECT_THAT(error_of({facts_of(2), other}), HasSubstr("rank 0 expects a world size of 2, but rank 1 expects 3"));
  other = facts_of(2);
  other.command = "doctor";
  EXPECT_THAT(error_of({facts_of(2), other}), HasSubstr("rank 0 runs train, but rank 1 on here runs doctor"));
  other.version = "1.2.4";
  EXPECT_THAT(error_of({facts_of(2), other}), HasSubstr("rank 1 on here runs version 1.2.4"));
  other = facts_of(2);
  other.config_json = R"({"solver": {"epochs": 5, "kind": "als"}})";
  EXPECT_THAT(error_of({facts_of(2), other}), HasSubstr("solver.epochs is 3 on rank 0 and 5 on rank 1"));
  other = facts_of(2);
  other.data[0].digest = 78;
  EXPECT_THAT(error_of({facts_of(2), other}), HasSubstr("with different contents"));
  other = facts_of(2);
  other.data[1] = {"data.test", 6, "8 entries"};
  EXPECT_THAT(error_of({facts_of(2), other}),
              ::testing::ContainsRegex("^data.test: .* has 7 entries, .* has 8 entries"));
  other.data.pop_back();
  EXPECT_THAT(error_of({other, facts_of(2)}), ::testing::ContainsRegex("^data.test: .* has none, .* has 7 entries"));
}

TEST(Rendezvous, WorkersOnTheCpuAreNamedIfOthersUseAGpu) {
  const RankFacts cpu = facts_of(2);
  RankFacts gpu = cpu;
  gpu.place.uses_gpu = true;
  EXPECT_EQ(parse_facts(facts_to_json(gpu)), gpu);
  EXPECT_EQ(compare_backends({{0, cpu}, {1, cpu}}, true), "");
  EXPECT_EQ(compare_backends({{0, gpu}, {1, gpu}}, true), "");
  EXPECT_THAT(compare_backends({{0, gpu}, {1, cpu}}, false),
              HasSubstr("rank 1 on here runs on the CPU (no GPU: it is busy), but other workers use a GPU"));
  EXPECT_THROW((void)compare_backends({{0, gpu}, {1, cpu}}, true), Error);
  EXPECT_THAT(compare_backends({{0, gpu}, {1, cpu}, {2, cpu}, {3, cpu}, {4, cpu}, {5, cpu}, {6, cpu}}, false),
              HasSubstr("rank 4 on here runs on the CPU (no GPU: it is busy), and so do 2 more"));
}

/// A served store and a client for each rank, in this process.
class Meeting : public ::testing::Test {
 protected:
  static Identity launcher() { return {"job", Role::kLauncher, 0, 0}; }
  JobEnvironment job(Rank rank, Rank world_size) {
    JobEnvironment environment;
    environment.job = "job";
    environment.rank = rank;
    environment.world_size = world_size;
    return environment;
  }
  Store& store(Rank rank) {
    networks_.push_back(hub_.network({"job", Role::kRank, rank, 1}));
    stores_.push_back(make_embedded_store(*networks_.back(), server_->address(), launcher()));
    return *stores_.back();
  }
  std::string meet_error(Store& at, Rank rank, Rank world_size, const RankFacts& facts,
                         std::chrono::milliseconds limit = std::chrono::seconds(20)) {
    try {
      const auto ranks = meet(at, job(rank, world_size), facts, limit);
      EXPECT_EQ(ranks.size(), world_size);
    } catch (const Error& error) {
      return error.what();
    }
    return "";
  }

  test::InprocHub hub_;
  std::unique_ptr<Network> server_network_ = hub_.network(launcher());
  std::unique_ptr<StoreServer> server_ = make_embedded_store_server(*server_network_, "127.0.0.1:0", "job");
  std::vector<std::unique_ptr<Network>> networks_;
  std::vector<std::unique_ptr<Store>> stores_;
};

TEST_F(Meeting, OneFailureOfNcclEndsTheAttemptsOfAllWithItsCause) {
  using Connected = Result<std::unique_ptr<Communicator>>;
  InprocGroup group = make_inproc_group(3, {});
  const std::vector<NcclAttempt::Connect> connects{
      [](const Formation& formation) -> Connected {
        std::promise<void> cancelled;
        const std::stop_callback on_stop(formation.stop, [&] { cancelled.set_value(); });
        cancelled.get_future().wait();
        return Failure{FailureKind::kAborted, "cancelled"};
      },
      [&](const Formation&) -> Connected { return std::move(group.ranks[1]); },
      [](const Formation&) -> Connected { throw Error(ErrorCode::kUnsupported, "device 0 cannot be used"); }};
  std::vector<std::jthread> threads;
  threads.reserve(3);
  for (Rank r = 0; r < 3; ++r) {
    threads.emplace_back([&own = store(r), &connects, r] {
      NcclAttempt attempt(Formation{});
      const auto outcome = attempt.run(own, r, 3, "collectives/1", {}, connects[r]);
      ASSERT_TRUE(outcome) << outcome.failure().message;
      EXPECT_EQ(outcome.value().communicator, nullptr);
      EXPECT_EQ(outcome.value().failure.message, "rank 2: device 0 cannot be used");
    });
  }
}

TEST_F(Meeting, AWorkerDoesNotFallBackFromNcclWithoutTheOthers) {
  const auto fail = [](const Formation&) { return Failure{FailureKind::kTimeout, "rank 1 did not come"}; };
  NcclAttempt attempt(Formation{});
  const auto outcome = attempt.run(store(0), 0, 2, "collectives/1", {.connect = std::chrono::milliseconds(50)}, fail);
  ASSERT_FALSE(outcome);
  EXPECT_EQ(outcome.failure().message, "rank 1 did not come");
}

TEST_F(Meeting, RanksThatComeInAnyOrderMeet) {
  std::vector<std::string> errors(3);
  {
    std::vector<std::jthread> threads;
    for (const Rank r : {2U, 0U, 1U}) {
      Store& own = store(r);
      threads.emplace_back([this, &own, &errors, r] { errors[r] = meet_error(own, r, 3, facts_of(3)); });
    }
  }
  EXPECT_THAT(errors, ::testing::Each(""));
}

TEST_F(Meeting, ARankThatDoesNotComeIsNamed) {
  EXPECT_THAT(meet_error(store(1), 1, 3, facts_of(3), std::chrono::milliseconds(50)),
              HasSubstr("ranks 0 and 2 did not join the rendezvous within 0 s; 1 of 3 workers joined"));
}

TEST_F(Meeting, TwoProcessesOfOneRankAreNamed) {
  (void)meet_error(store(0), 0, 2, facts_of(2), std::chrono::milliseconds(10));
  RankFacts second = facts_of(2);
  second.process = 4712;
  EXPECT_THAT(
      meet_error(store(0), 0, 2, second),
      HasSubstr("two processes registered as rank 0 of job job: process 4711 on here and process 4712 on here"));
}

TEST_F(Meeting, AllRanksSeeWhatDiffers) {
  std::vector<std::string> errors(2);
  {
    std::vector<std::jthread> threads;
    for (Rank r = 0; r < 2; ++r) {
      Store& own = store(r);
      RankFacts facts = facts_of(2);
      if (r == 1) facts.config_json = R"({"solver": {"epochs": 3, "kind": "sgd"}})";
      threads.emplace_back([this, &own, &errors, r, facts] { errors[r] = meet_error(own, r, 2, facts); });
    }
  }
  EXPECT_THAT(errors, ::testing::Each(HasSubstr("solver.kind is als on rank 0 and sgd on rank 1")));
}

TEST(Rendezvous, WhatMayDifferIsNotCompared) {
  EXPECT_EQ(
      comparable_config(R"({"compute": {"threads": 1, "backend": "cpu"}, "output": {"model": "m", "report": "a"}})"),
      comparable_config(R"({"compute": {"threads": 2, "backend": "cpu"}, "output": {"model": "m", "report": "b"}})"));
}

}  // namespace
}  // namespace concerto
