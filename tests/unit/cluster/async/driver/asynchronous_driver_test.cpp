// Whole runs without collectives in their steps: ranks are threads of this process, their messages go through its
// memory.
#include "cluster/async/driver/asynchronous_driver.hpp"

#include <stop_token>
#include <thread>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/run/asynchronous_training.hpp"
#include "comm/stores.hpp"
#include "compute/backends.hpp"
#include "support/inproc_network.hpp"
#include "support/memberships.hpp"
#include "unit/cluster/sync/ranks.hpp"

namespace concerto {
namespace {

using namespace std::chrono_literals;

struct Ended {
  AsynchronousOutcome outcome;
  std::vector<std::vector<float>> states;  ///< by block
  MeshCounters sent;                       ///< to the next rank
};

/// One for all ranks; they ask it again whenever they are woken.
class FixedMembers final : public RunMembers {
 public:
  explicit FixedMembers(Membership record) : record_(std::move(record)) {}
  std::shared_ptr<void> on_change(std::function<void()> wake) override {
    return std::make_shared<std::stop_callback<std::function<void()>>>(end_.get_token(), std::move(wake));
  }
  const Membership* follow() override { return end_.stop_requested() ? nullptr : &record_; }
  void conclude() override { end_.request_stop(); }
  void miss_link(RankLife peer, Tick silence) override {
    if (silence > Tick{0} && end_.request_stop()) missed = peer;
  }

  RankLife missed;

 private:
  Membership record_;
  std::stop_source end_;
};

struct SmallRun {
  Rank ranks = 2;
  SolverKind solver = SolverKind::kAls;
  std::size_t queue_bytes = std::size_t{64} << 20;
  std::uint64_t window_bytes = std::uint64_t{1} << 20;
  SweepClock epochs = 8;
};

class AsynchronousDriver : public ::testing::Test {
 protected:
  std::vector<Ended> run_ranks(const SmallRun& setup) {
    const Dataset data = test::planted_data(3000, 900);
    TrainOptions options;
    options.rank = 8;
    options.solver = setup.solver;
    options.epochs = setup.epochs;
    options.objective.biases = false;
    const BlockPlan plan =
        plan_blocks(data.lengths(Side::kUsers), data.lengths(Side::kItems), options, setup.ranks, Precision::kFp32);
    const Membership record = first_membership(plan.placed, std::vector<Incarnation>(setup.ranks, 1));
    FixedMembers members(record);
    std::vector<Ended> ended(setup.ranks);
    std::vector<std::jthread> threads;
    threads.reserve(setup.ranks);
    for (Rank r = 0; r < setup.ranks; ++r) {
      threads.emplace_back([&, r] {
        ThreadPool pool(1);
        const auto backend = make_cpu_backend(pool);
        AsynchronousTrainer trainer(*backend, data, options, std::nullopt, plan);
        std::vector<BlockId> own;
        for (BlockId b = 0; b < plan.blocks.size(); ++b) {
          if (record.places[b].owner == r) own.push_back(b);
        }
        trainer.own(own);
        const auto store_network = hub_.network({"job", Role::kRank, r, 1});
        const auto store = make_embedded_store(*store_network, server_->address(), launcher_);
        NetworkLimits limits;
        limits.queue_bytes = setup.queue_bytes;
        const auto network = hub_.network({"job", Role::kRank, r, 1}, limits);
        Mesh* mesh = nullptr;
        AsynchronousRun run;
        run.node.replicator = {r, setup.ranks, 1, setup.window_bytes};
        run.node.is_adding = setup.solver == SolverKind::kSgd;
        run.node.epochs = setup.epochs;
        run.node.blocks_per_step = plan.blocks_per_step;
        run.node.levels = {TableLevel{Level::kBounded, 1}, TableLevel{Level::kBounded, 1}};
        run.node.weights = plan.weights;
        run.node.judge.connect_within = 60s;
        run.members = &members;
        run.on_sweep = [&](SweepClock, double) { ended[r].sent = mesh->counters((r + 1) % setup.ranks); };
        run.make_mesh = [&](MeshEvents events) {
          MeshOptions mesh_options;
          mesh_options.self = {"job", Role::kRank, r, 1};
          mesh_options.size = setup.ranks;
          auto made = make_mesh(*network, *store, mesh_options, std::move(events));
          mesh = made.get();
          return made;
        };
        ended[r].outcome = drive_asynchronous(trainer, plan, run);
        for (BlockId b = 0; b < plan.blocks.size(); ++b) {
          const auto state = trainer.copy_state(b);
          ended[r].states.emplace_back(state.begin(), state.end());
        }
      });
    }
    threads.clear();
    return ended;
  }

  Identity launcher_{"job", Role::kLauncher, 0, 0};
  test::InprocHub hub_;
  std::unique_ptr<Network> server_network_ = hub_.network(launcher_);
  std::unique_ptr<StoreServer> server_ = make_embedded_store_server(*server_network_, "127.0.0.1:0", "job");
};

TEST_F(AsynchronousDriver, WhatAFullQueueRefusesIsSentWhenThereIsRoom) {
  hub_.set_delay(20ms);  // Otherwise, a receiver can empty the queue as fast as a slow sender fills it.
  for (const SolverKind solver : {SolverKind::kAls, SolverKind::kSgd}) {
    SmallRun setup;
    setup.ranks = 3;
    setup.solver = solver;
    setup.queue_bytes = 3'000;  // less than a block
    const auto ended = run_ranks(setup);
    std::uint64_t refused = 0;
    for (const Ended& rank : ended) {
      ASSERT_FALSE(rank.outcome.failure) << rank.outcome.failure->failure.message;
      EXPECT_GE(rank.outcome.sweeps, 1U);
      refused += rank.sent.refused_sends;
    }
    EXPECT_GT(refused, 0U) << "the queue was never full";
    if (solver == SolverKind::kAls) {
      for (const Ended& rank : ended) EXPECT_EQ(rank.states, ended[0].states);
    }
  }
}

/// A mesh whose only peer sends one message that is none.
class MeshOfNonsense final : public Mesh {
 public:
  MeshOfNonsense(const MeshEvents& events, std::string& rejected) : rejected_(rejected) {
    events.on_connected(1, 1, 1);
    events.on_message(1, 1, {0x1234, 1, {}});
  }
  [[nodiscard]] std::string address() const override { return "127.0.0.1:1"; }
  [[nodiscard]] std::optional<ConnectionNumber> connection(Rank) const override { return 1; }
  [[nodiscard]] Result<void> send(Rank, ConnectionNumber, Outgoing) override { return {}; }
  void reject(Rank, ConnectionNumber, const std::string& why) override { rejected_ = why; }
  [[nodiscard]] MeshCounters counters(Rank) const override { return {}; }

 private:
  std::string& rejected_;
};

TEST(AsynchronousDriverAlone, NamesWhatMakesNoSenseAndARankThatSaysNothing) {
  const Dataset data = test::planted_data(100, 80);
  TrainOptions options;
  options.rank = 4;
  ThreadPool pool(1);
  const auto backend = make_cpu_backend(pool);
  const BlockPlan plan =
      plan_blocks(data.lengths(Side::kUsers), data.lengths(Side::kItems), options, 2, Precision::kFp32);
  AsynchronousTrainer trainer(*backend, data, options, std::nullopt, plan);
  trainer.own({});
  AsynchronousRun run;
  run.node.replicator.ranks = 2;
  run.node.levels = {TableLevel{Level::kBounded, 1}, TableLevel{Level::kBounded, 1}};
  run.node.weights = plan.weights;
  run.first_message_within = Tick{200};
  // There is nothing to do here.
  FixedMembers members(first_membership(plan.placed, {1, 1}, std::vector<Rank>(plan.blocks.size(), 1)));
  run.members = &members;
  std::string rejected;
  run.make_mesh = [&](const MeshEvents& events) { return std::make_unique<MeshOfNonsense>(events, rejected); };
  const AsynchronousOutcome outcome = drive_asynchronous(trainer, plan, run);
  EXPECT_EQ(rejected, "an invalid message of type 0x1234") << "the mesh says who sent it";
  EXPECT_EQ(members.missed, (RankLife{1, 1}));
  EXPECT_FALSE(outcome.failure) << "the members judge it";
}

TEST(AsynchronousTraining, ABlockThatNoMessageCanCarryIsRefusedWithTheWayOut) {
  BlockPlan plan;
  plan.rows = {{0, 1024}, {1024, 4096}};
  plan.blocks = {{Side::kItems, 1024 * 4, false, true}, {Side::kItems, kMaxPayload - 100, false, true}};
  EXPECT_NO_THROW(require_messages_that_pass({{plan.rows[0]}, {plan.blocks[0]}, {}, {}}, 8));
  try {
    require_messages_that_pass(plan, 8);
    FAIL() << "it was let pass";
  } catch (const Error& error) {
    EXPECT_EQ(error.code(), ErrorCode::kBadInput);
    EXPECT_THAT(error.what(), ::testing::HasSubstr("3072 rows"));
    EXPECT_THAT(error.what(), ::testing::HasSubstr("model.rank"));
  }
}

}  // namespace
}  // namespace concerto
