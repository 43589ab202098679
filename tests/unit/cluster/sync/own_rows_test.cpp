// What each rank takes of a run's data: from opened data the same as from whole data, and all ranks' shares together
// are everything.
#include <cstring>
#include <filesystem>
#include <memory>
#include <vector>

#include <gtest/gtest.h>
#include <unistd.h>

#include "cluster/sync/sharded.hpp"
#include "compute/backends.hpp"
#include "ranks.hpp"
#include "support/built_data.hpp"
#include "unit/train/small_data.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;
using test::planted_data;

class OwnRows : public testing::Test {
 protected:
  OwnRows()
      : path_(fs::temp_directory_path() / ("concerto-own-rows-" + std::to_string(::getpid()))),
        data_(planted_data(700, 300)),
        test_(test::held_out_of(700, 300, test::planted_entries(700, 300, 0.03, 9))) {
    test_.unknown = {{kNoRow, 3, 4.0F}, {5, kNoRow, 2.0F}, {kNoRow, kNoRow, 3.0F}, {699, kNoRow, 1.0F}};
    test_.unknown_users = 2;
    write_prepared(data_, path_, &test_, {});
    options_.inner = InnerSolver::kCholesky;
    options_.rank = 4;
    options_.metrics = {parse_metric("rmse"), parse_metric("mae"), parse_metric("recall@5"),
                        parse_metric("coverage@5")};
  }
  ~OwnRows() override { fs::remove_all(path_); }

  std::vector<std::unique_ptr<ShardedTrainer>> trainers(const Dataset& data, const SharedHeldOut& test, Rank ranks) {
    std::vector<std::unique_ptr<ShardedTrainer>> made;
    made.reserve(ranks);
    for (Rank r = 0; r < ranks; ++r) {
      made.push_back(std::make_unique<ShardedTrainer>(*backend_, data, SharedHeldOut(), test, options_, std::nullopt,
                                                      ShardedOptions{r, ranks, 4, 1}));
    }
    return made;
  }

  ThreadPool pool_{1};
  std::unique_ptr<Backend> backend_ = make_cpu_backend(pool_);
  fs::path path_;
  Dataset data_;
  HeldOut test_;
  TrainOptions options_;
};

void expect_equal(const CompressedRows& a, const CompressedRows& b) {
  EXPECT_TRUE(std::ranges::equal(a.offsets, b.offsets));
  EXPECT_TRUE(std::ranges::equal(a.columns, b.columns));
  EXPECT_TRUE(std::ranges::equal(a.values, b.values));
}

TEST_F(OwnRows, OfOpenedDataAreThoseOfWholeData) {
  for (const Rank ranks : {1U, 3U, 4U}) {
    const Dataset::Opened opened = Dataset::open(path_, pool_);
    const auto from_opened = trainers(opened.dataset, opened.held_out, ranks);
    const auto from_whole = trainers(data_, &test_, ranks);
    EntryIndex users = 0;
    EntryIndex held_out = 0;
    for (Rank r = 0; r < ranks; ++r) {
      const RankShare share = from_opened[r]->share();
      const RankShare expected = from_whole[r]->share();
      expect_equal(share.by_user.view(), expected.by_user.view());
      expect_equal(share.validation->known.view(), expected.validation->known.view());
      EXPECT_EQ(share.validation->unknown.size(), expected.validation->unknown.size());
      users += share.by_user.view().entries();
      held_out += share.validation->entries();
    }
    EXPECT_EQ(users, data_.entries());
    EXPECT_EQ(opened.held_out.facts(), test_.facts());
    EXPECT_EQ(held_out, test_.entries());
  }
}

TEST_F(OwnRows, OfOpenedDataTrainAsThoseOfWholeDataDo) {
  const Dataset::Opened opened = Dataset::open(path_, pool_);
  options_.epochs = 2;
  for (const ShardedOptions& layout :
       {ShardedOptions(), {.is_partitioned = true, .home = Side::kItems, .wide_above = 55, .sums_systems = true}}) {
    const auto trained = [&](const Dataset& data) {
      test::Ranks run({&data, nullptr, nullptr, options_, 1, layout}, 3);
      run.run();
      return run.joined_result();
    };
    EXPECT_TRUE(test::same_factors(trained(opened.dataset), trained(data_))) << test::describe(layout);
  }
}

}  // namespace
}  // namespace concerto
