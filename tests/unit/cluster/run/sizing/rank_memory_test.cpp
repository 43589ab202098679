// The layout that a job gets, the memory that its workers need, and what they are told if they lack it.
#include "cluster/run/sizing/rank_memory.hpp"

#include <cstdint>
#include <string>

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "cluster/run/sizing/job_sizes.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "cluster/sync/sharded_way.hpp"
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
  [[nodiscard]] ShardedOptions layout(bool lacks_memory = false) const {
    return job_layout(config, options, data.train.lengths(Side::kUsers), data.train.lengths(Side::kItems),
                      job.world_size, lacks_memory);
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

TEST(JobLayout, GpusPartitionOnlyIfTheirLinksCostMoreThanTheExtraPasses) {
  const auto is_partitioned = [](EntryIndex entries, Rank workers, double link, bool lacks_memory = false) {
    const auto even = [entries](RowIndex rows) {
      std::vector<EntryIndex> offsets(rows + 1);
      for (RowIndex row = 0; row <= rows; ++row) offsets[row] = entries * row / rows;
      return offsets;
    };
    TrainOptions options;
    options.rank = 64;
    options.cg_steps = 2;
    return job_layout(Config(), options, {480'189, even(480'189)}, {17'770, even(17'770)}, workers, lacks_memory, link)
        .is_partitioned;
  };
  constexpr double kNvlink = 150e9;
  constexpr double kPcie = 12e9;
  EXPECT_TRUE(is_partitioned(100'000'000, 2, 0.0));
  EXPECT_FALSE(is_partitioned(100'000'000, 8, kNvlink));
  EXPECT_TRUE(is_partitioned(100'000'000, 8, kNvlink, true));
  EXPECT_TRUE(is_partitioned(100'000'000, 8, kPcie));
  EXPECT_FALSE(is_partitioned(100'000'000, 2, kPcie));
  EXPECT_TRUE(is_partitioned(9'000'000, 2, kPcie));
}

TEST(JobLayout, PartitionsWhenThatSendsLessOrMemoryIsShort) {
  JobOfShape tall(100'000, 1'000, 64);
  EXPECT_TRUE(tall.layout().is_partitioned);
  EXPECT_EQ(tall.layout().collective, Collective::kProducts);
  JobOfShape square(1'000, 1'000, 64);
  EXPECT_FALSE(square.layout().is_partitioned);
  EXPECT_TRUE(square.layout(true).is_partitioned);
  square.options.inner = InnerSolver::kCholesky;
  EXPECT_EQ(square.layout(true).collective, Collective::kGrams);
  square.options.solver = SolverKind::kSgd;
  square.config.replication.level = "eventual";
  EXPECT_TRUE(square.layout().is_partitioned);
}

TEST(JobLayout, PartitionsTheLongerSideAlsoWithLeases) {
  JobOfShape wide(100, 100'000, 512);
  wide.config.replication.placement = "leased";
  wide.config.replication.leases_between_epochs = true;
  EXPECT_TRUE(wide.layout(true).is_partitioned);
  EXPECT_EQ(wide.layout(true).partitioned_side(), Side::kItems);
}

TEST(JobLayout, KeepsAlsReplicatedWhereASettingNeedsIt) {
  for (const auto& [change, setting] : std::vector<std::pair<void (*)(Config&), std::string>>{
           {[](Config& c) { c.compute.deterministic = true; }, "compute.deterministic"},
           {[](Config& c) { c.replication.collective = "factors"; }, "replication.collective"},
           {[](Config& c) { c.replication.control = "auto"; }, "replication.control"},

           {[](Config& c) { c.replication.level = "bounded"; }, "replication.level"}}) {
    JobOfShape tall(100'000, 100, 512);
    change(tall.config);
    EXPECT_FALSE(tall.layout(true).is_partitioned) << setting;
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

TEST(RankMemory, PartitionsIfTheReplicatedLayoutWouldNotFitAtMinRanks) {
  JobOfShape square(20'000, 20'000, 512);
  square.job.min_ranks = 1;
  const std::uint64_t room = (square.bytes(4) + square.bytes(3)) / 2;
  WorkerMemory memory(square.config, square.options, square.data, 1);
  EXPECT_FALSE(memory.layout_for(4, room).is_partitioned);
  memory.min_workers = 3;
  EXPECT_TRUE(memory.layout_for(4, room).is_partitioned);
}

TEST(RankMemory, GivesTheFiguresOfTheSizingGuide) {
  JobOfShape small(50'000, 1'000, 64);
  small.job.world_size = 64;
  small.options.objective.kind = ObjectiveKind::kImplicitUnobserved;
  small.options.cg_steps = 2;  // as with the preconditioner
  WorkerMemory job(small.config, small.options, small.data, 16);
  job.shape.users = 500'000'000;
  job.shape.items = 10'000'000;
  job.shape.entries = 10'000'000'000;
  job.shape.values = false;
  ShardedOptions layout = small.layout();
  ASSERT_EQ(layout.collective, Collective::kProducts);
  layout.item_tiles = item_tiles(job.shape.items, job.options, layout.collective, 1, 64);
  const auto gigabytes = [](std::uint64_t bytes) { return static_cast<double>(bytes) / 1e9; };
  EXPECT_NEAR(gigabytes(job.bytes(layout, 64)), 13.3, 0.05);
  EXPECT_NEAR(gigabytes(job.bytes(layout, 63)), 18.0, 0.05);
  EXPECT_NEAR(gigabytes(predict_stored_bytes(job, 64)), 6.6, 0.05);
  EXPECT_NEAR(gigabytes(predict_sent_bytes(job, layout).value_or(0)), 10.3, 0.05);
  small.data.has_read_times = true;
  job.config.model.recency = 1.0;
  EXPECT_NEAR(gigabytes(job.bytes(layout, 64)), 20.1, 0.05);
  EXPECT_NEAR(gigabytes(job.bytes(layout, 63)), 20.2, 0.05);
  EXPECT_NEAR(gigabytes(predict_stored_bytes(job, 64)), 9.1, 0.05);
}

}  // namespace
}  // namespace concerto::test
