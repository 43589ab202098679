// The layout that a job gets from its settings and from the degrees of its rows.
#include "cluster/run/sizing/layout.hpp"

#include <string>

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

namespace concerto::test {
namespace {

/// A job whose rows have equal degrees within each side.
struct JobOfDegrees {
  JobOfDegrees(RowIndex users, RowIndex items, EntryIndex entries)
      : shape(even(users, entries), even(items, entries), entries) {
    options.cg_steps = 2;
  }
  static Degrees even(RowIndex rows, EntryIndex entries) {
    return {rows, {{static_cast<double>(entries) / rows, static_cast<double>(rows)}}};
  }
  [[nodiscard]] ShardedOptions layout(Rank workers = 8, Thrift thrift = 0, double gpu_link = 0.0) const {
    return job_layout(config, options, shape, workers, thrift, gpu_link);
  }

  JobShape shape;
  Config config;
  TrainOptions options;
};

JobOfDegrees job_like_netflix() {
  return {480'189, 17'770, 100'000'000};
}

TEST(JobLayout, SolvesPopularItemsFromSumsAndSparseDataFromMirrorsAlone) {
  const ShardedOptions tall = job_like_netflix().layout();
  EXPECT_TRUE(tall.is_partitioned);
  EXPECT_LT(tall.wide_above, 100'000'000U / 17'770);
  const ShardedOptions square = JobOfDegrees(400'000, 400'000, 1'200'000).layout();
  EXPECT_TRUE(square.is_partitioned);
  EXPECT_FALSE(square.has_wide_rows());
  EXPECT_FALSE(job_like_netflix().layout(1).is_partitioned) << "a sole worker would only mirror itself";
}

TEST(JobLayout, PutsTheThresholdBetweenRareAndPopularItemsWhereThatSendsLeast) {
  JobOfDegrees job(2'000'000, 501'000, 11'500'000);
  job.shape.sides[1].bins = {{3.0, 500'000.0}, {10'000.0, 1'000.0}};
  ShardedOptions layout = job.layout(16);
  EXPECT_GE(layout.wide_above, 3U);
  EXPECT_LT(layout.wide_above, 10'000U);
  const double chosen = predict_traffic(job.shape, job.options, layout, 16).sent_bytes;
  for (const EntryIndex other : {EntryIndex{0}, kNoWideRows}) {
    layout.wide_above = other;
    EXPECT_LT(1.2 * chosen, predict_traffic(job.shape, job.options, layout, 16).sent_bytes) << other;
  }
}

TEST(JobLayout, GpusUseSumsOnlyIfTheirLinksCostMoreThanTheExtraPasses) {
  constexpr double kNvlink = 150e9;
  constexpr double kPcie = 12e9;
  const JobOfDegrees job = job_like_netflix();
  EXPECT_TRUE(job.layout(2).has_wide_rows());
  EXPECT_FALSE(job.layout(8, 0, kNvlink).has_wide_rows());
  EXPECT_TRUE(job.layout(8, 0, kPcie).has_wide_rows());
  EXPECT_FALSE(job.layout(2, 0, kPcie).has_wide_rows());
  EXPECT_TRUE(JobOfDegrees(480'189, 17'770, 9'000'000).layout(2, 0, kPcie).has_wide_rows());
}

TEST(JobLayout, SumsWholeSystemsIfTheSolverNeedsThemOrTheyAreShorterThanTheProducts) {
  JobOfDegrees job = job_like_netflix();
  EXPECT_FALSE(job.layout().sums_systems);
  job.options.rank = 4;
  EXPECT_TRUE(job.layout().sums_systems);
  job.options.rank = 16;
  job.options.inner = InnerSolver::kCholesky;
  EXPECT_TRUE(job.layout().sums_systems && job.layout().has_wide_rows());
  job.options.solver = SolverKind::kSubspace;
  EXPECT_TRUE(job.layout().is_partitioned);
  EXPECT_FALSE(job.layout().has_wide_rows());
}

TEST(JobLayout, HasTheLongerSideAtHomeAlsoWithLeasesButNotWithTheSoftmaxLoss) {
  JobOfDegrees job(100, 100'000, 1'000'000);
  job.config.replication.placement = "leased";
  EXPECT_TRUE(job.layout().is_partitioned);
  EXPECT_EQ(job.layout().home, Side::kItems);
  EXPECT_EQ(job_like_netflix().layout().home, Side::kUsers);
  job.options.solver = SolverKind::kSoftmax;
  job.options.objective.kind = ObjectiveKind::kImplicitSoftmax;
  EXPECT_EQ(job.layout().home, Side::kUsers);
}

TEST(JobLayout, IsThatOfStrongAtEveryLevel) {
  for (JobOfDegrees job : {job_like_netflix(), JobOfDegrees(100'000, 200'000, 10'000'000)}) {
    const ShardedOptions strong = job.layout();
    EXPECT_FALSE(strong.is_relaxed);
    for (const char* control : {"fixed", "auto", "sentinel"}) {
      job.config.replication.level = "eventual";
      job.config.replication.control = control;
      const ShardedOptions relaxed = job.layout();
      EXPECT_TRUE(relaxed.is_relaxed && relaxed.is_partitioned) << control;
      EXPECT_EQ(relaxed.home, strong.home);
      EXPECT_EQ(relaxed.wide_above, strong.wide_above);
      EXPECT_FALSE(job.layout(1).is_relaxed);
    }
  }
}

TEST(JobLayout, FetchesMirrorsOnlyAtTheLevelStrongWhichAutoThenTakes) {
  JobOfDegrees job(1'000'000, 900'000, 500'000'000);
  job.config.replication.level = "eventual";
  EXPECT_TRUE(job.layout(8, 3).is_relaxed);
  EXPECT_EQ(job.layout(8, 3).fetch_rounds, 0U);
  job.config.replication.control = "auto";
  const ShardedOptions fetched = job.layout(8, 3);
  EXPECT_GT(fetched.fetch_rounds, 0U);
  EXPECT_FALSE(fetched.is_relaxed);
  EXPECT_TRUE(fetched.is_leased);
}

TEST(JobLayout, OfAutoOnGpusIsStrongWithLeases) {
  JobOfDegrees job = job_like_netflix();
  job.config.replication.level = "eventual";
  EXPECT_TRUE(job.layout(8, 0, 12e9).is_relaxed);
  job.config.replication.control = "auto";
  EXPECT_FALSE(job.layout(8, 0, 12e9).is_relaxed);
  EXPECT_TRUE(job.layout(8, 0, 12e9).is_leased);
}

TEST(JobLayout, PartitionsSgdAtEveryLevelWithoutWideRows) {
  JobOfDegrees job = job_like_netflix();
  job.options.solver = SolverKind::kSgd;
  for (const char* level : {"strong", "eventual"}) {
    job.config.replication.level = level;
    const ShardedOptions layout = job.layout(8, kMostThrift);
    EXPECT_TRUE(layout.is_partitioned) << level;
    EXPECT_FALSE(layout.has_wide_rows() || layout.fetch_rounds > 0) << level;
  }
}

TEST(JobLayout, FetchesMirrorsToSaveMemoryAndThenSendsExactRows) {
  JobOfDegrees job(1'000'000, 900'000, 500'000'000);
  job.config.replication.precision = "int8";
  EXPECT_EQ(job.layout(8, 1).fetch_rounds, 0U);
  EXPECT_TRUE(job.layout(8, 1).sends_changes);
  const ShardedOptions fetched = job.layout(8, 3);
  EXPECT_EQ(fetched.fetch_rounds, 8U);
  EXPECT_FALSE(fetched.sends_changes);
  EXPECT_FALSE(fetched.has_wide_rows()) << "every worker would hold all items as wide rows";
}

TEST(JobLayout, FollowsTheCollectiveThatIsAskedForOrRejectsItWithTheReason) {
  JobOfDegrees job(10, 20, 50);
  job.config.replication.collective = "grams";
  EXPECT_EQ(job.layout().wide_above, 0U);
  EXPECT_TRUE(job.layout().sums_systems);
  EXPECT_EQ(job.layout().home, Side::kUsers);
  const auto reason = [&]() -> std::string {
    try {
      (void)job.layout();
      return "";
    } catch (const Error& error) {
      EXPECT_THAT(error.where(), ::testing::HasSubstr("replication.collective"));
      return error.message();
    }
  };
  job.config.compute.deterministic = true;
  EXPECT_THAT(reason(), ::testing::HasSubstr("compute.deterministic"));
  job.options.solver = SolverKind::kSgd;
  EXPECT_THAT(reason(), ::testing::HasSubstr("solver.kind"));
}

TEST(JobLayout, HasNoWideRowsIfTheSettingsPromiseTheSameBytesForAnyNumberOfWorkers) {
  for (const auto change :
       {+[](Config& c) { c.replication.collective = "factors"; },
        +[](Config& c) { c.replication.layout = "replicated"; }, +[](Config& c) { c.compute.deterministic = true; }}) {
    JobOfDegrees job = job_like_netflix();
    change(job.config);
    EXPECT_FALSE(job.layout().is_partitioned);
    EXPECT_FALSE(job.layout().has_wide_rows());
  }
}

}  // namespace
}  // namespace concerto::test
