// The memory that the workers of a job need, and what they are told if they lack it.
#include "cluster/run/sizing/rank_memory.hpp"

#include <cstdint>
#include <string>

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "cluster/run/sizing/job_sizes.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "machine/machine.hpp"
#include "unit/train/small_data.hpp"

namespace concerto::test {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

constexpr std::uint64_t kMegabyte = 1'000'000;

struct JobOfShape {
  JobOfShape(RowIndex users, RowIndex items, std::uint32_t rank) {
    data.train = dataset_of(users, items, {{0, 0, 1.0F}});
    options.rank = rank;
    config.compute.backend = "cpu";
    config.compute.threads = 1;
    job.world_size = 4;
  }
  [[nodiscard]] ShardedOptions layout(Thrift thrift = 0) const {
    return job_layout(config, options, JobShape(data.train), job.world_size, thrift);
  }
  [[nodiscard]] std::uint64_t bytes(Rank workers) const {
    WorkerMemory memory(config, options, data, 1);
    memory.is_elastic = job.min_ranks > 0;
    return memory.bytes(layout(), workers);
  }
  MemoryCheckResult verdict(std::uint64_t room) {
    const Log log;
    Engine engine(config.compute, log);
    config.compute.memory_limit_bytes = resident_bytes() + room;
    return require_rank_memory(config, options, data, engine, job, 1);
  }
  std::string error(std::uint64_t room) {
    try {
      (void)verdict(room);
    } catch (const Error& failure) {
      return failure.what();
    }
    return "";
  }

  LoadedData data;
  TrainOptions options;
  Config config;
  JobEnvironment job;
};

TEST(JobLayout, KeepsAlsReplicatedWhereASettingNeedsIt) {
  for (const auto& [change, setting] : std::vector<std::pair<void (*)(Config&), std::string>>{
           {[](Config& c) { c.compute.deterministic = true; }, "compute.deterministic"},
           {[](Config& c) { c.replication.collective = "factors"; }, "replication.collective"}}) {
    JobOfShape tall(100'000, 100, 512);
    change(tall.config);
    EXPECT_FALSE(tall.layout(kMostThrift).is_partitioned) << setting;
    EXPECT_THAT(tall.error(150 * kMegabyte), HasSubstr("each worker holds only its own: set " + setting));
    tall.config.replication.layout = "partitioned";
    EXPECT_THROW((void)tall.layout(), Error);
  }
}

TEST(RankMemory, NamesTheOptionThatDoesWithoutReplicasWhereThatHelps) {
  JobOfShape sgd(100'000, 10, 1024);
  sgd.options.solver = SolverKind::kSgd;
  const std::uint64_t plain = sgd.bytes(4);
  EXPECT_EQ(sgd.error(2 * plain), "");
  sgd.job.min_ranks = 1;
  EXPECT_EQ(sgd.error(6 * plain), "");
  EXPECT_THAT(sgd.error(2 * plain), HasSubstr("--max-restarts 0"));
  EXPECT_THAT(sgd.error(2 * plain), HasSubstr("use at least"));
  EXPECT_THAT(sgd.error(plain / 2), HasSubstr("model.rank"));
  EXPECT_THAT(sgd.error(plain / 2), Not(HasSubstr("--max-restarts")));
}

TEST(RankMemory, KnowsHowFewWorkersCanHoldTheUsers) {
  JobOfShape als(200'000, 100, 512);
  als.job.min_ranks = 1;
  const std::uint64_t room = (als.bytes(2) + als.bytes(3)) / 2;
  EXPECT_EQ(als.verdict(room).least_workers, 3U);
  als.job.fewest_ranks = 2;
  EXPECT_THAT(als.error(room), HasSubstr("raise --min-ranks to 3"));
}

TEST(RankMemory, AdviceHoldsForMinRanks) {
  JobOfShape als(200'000, 100, 512);
  als.job.min_ranks = 1;
  als.job.fewest_ranks = 2;
  const std::string error = als.error(als.bytes(4) * 9 / 10);
  EXPECT_THAT(error, HasSubstr("memory each and without --min-ranks"));
  const std::uint64_t limit = std::stoull(error.substr(error.rfind(' ')));
  EXPECT_EQ(als.error(limit - resident_bytes()), "");
}

TEST(RankMemory, FetchesTheMirrorsIfTheyWouldNotFitAtMinRanks) {
  JobOfShape square(40'000, 40'000, 512);
  square.options.solver = SolverKind::kSubspace;
  WorkerMemory memory(square.config, square.options, square.data, 1);
  memory.degrees = {{40'000, {{4.0, 40'000.0}}}, {40'000, {{4.0, 40'000.0}}}, memory.shape.entries = 160'000};
  const std::uint64_t room = memory.bytes(memory.layout_with(4, 0), 4);
  ASSERT_GT(memory.bytes(memory.layout_with(4, 0), 3), room);
  EXPECT_EQ(memory.layout_for(4, room).fetch_rounds, 0U);
  memory.min_workers = 3;
  const ShardedOptions fetched = memory.layout_for(4, room);
  EXPECT_GT(fetched.fetch_rounds, 0U);
  EXPECT_LE(memory.bytes(fetched, 3), room);
}

TEST(RankMemory, CountsTheQueuesOfARelaxedLevel) {
  JobOfShape job(40'000, 40'000, 512);
  job.config.replication.layout = "replicated";
  const std::uint64_t strong = job.bytes(4);
  job.config.replication.level = "eventual";
  const std::uint64_t halves = job.bytes(4);
  EXPECT_GT(halves, strong);
  job.config.replication.precision = "fp32";
  EXPECT_GT(job.bytes(4), halves);
}

struct JobOfGuide {
  RowIndex users = 0;
  RowIndex items = 0;
  EntryIndex entries = 0;
  Rank workers = 0;
  double limit = 0.0;  ///< This and the following are in gigabytes.
  double memory = 0.0;
  double memory_after_loss = 0.0;
  double stored = 0.0;
  double sent = 0.0;
};

TEST(RankMemory, GivesTheFiguresOfTheSizingGuide) {
  for (const JobOfGuide& guide : {JobOfGuide{500'000'000, 10'000'000, 10'000'000'000, 64, 256, 17.5, 22, 7, 10},
                                  JobOfGuide{365'000'000, 365'000'000, 30'000'000'000, 64, 256, 206, 212, 13, 134},
                                  JobOfGuide{365'000'000, 365'000'000, 30'000'000'000, 64, 128, 96, 102, 13, 227},
                                  JobOfGuide{365'000'000, 365'000'000, 30'000'000'000, 256, 128, 83, 87, 8, 57}}) {
    JobOfShape small(50'000, 1'000, 64);
    small.options.objective.kind = ObjectiveKind::kImplicitUnobserved;
    small.options.preconditions = true;
    small.options.cg_steps = 2;
    WorkerMemory job(small.config, small.options, small.data, 16);
    job.shape.users = guide.users;
    job.shape.items = guide.items;
    job.shape.entries = guide.entries;
    job.shape.values = false;
    const auto even = [&](RowIndex rows) {
      return Degrees{rows, {{static_cast<double>(guide.entries) / rows, static_cast<double>(rows)}}};
    };
    job.degrees = {even(guide.users), even(guide.items), guide.entries};
    const ShardedOptions layout = job.layout_for(guide.workers, static_cast<std::uint64_t>(guide.limit * 1e9));
    SCOPED_TRACE(describe_layout(job.options, layout, job.degrees));
    const auto gigabytes = [](std::uint64_t bytes) { return static_cast<double>(bytes) / 1e9; };
    EXPECT_NEAR(gigabytes(job.bytes(layout, guide.workers)), guide.memory, 0.5);
    EXPECT_NEAR(gigabytes(job.bytes(layout, guide.workers - 1)), guide.memory_after_loss, 0.5);
    EXPECT_NEAR(gigabytes(predict_stored_bytes(job, guide.workers)), guide.stored, 0.5);
    EXPECT_NEAR(gigabytes(predict_sent_bytes(job, layout).value_or(0)), guide.sent, 0.5);
  }
}

}  // namespace
}  // namespace concerto::test
