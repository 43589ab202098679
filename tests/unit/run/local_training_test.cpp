// Training by one process as the program and the library share it.
#include "run/local_training.hpp"

#include <gmock/gmock.h>

#include "table/reader.hpp"
#include "unit/model/model_support.hpp"

namespace concerto::test {
namespace {

using testing::HasSubstr;

/// Users 0 to 39 have met most of the ten items whose numbers have their remainder by 4.
RawRatings clicks() {
  RawRatings entries;
  for (std::uint32_t user = 0; user < 40; ++user) {
    for (std::uint32_t k = 0; k < 10; ++k) {
      if ((user / 4 + k) % 5 == 0) continue;
      entries.users.values.push_back(user);
      entries.items.values.push_back(4 * k + user % 4);
    }
  }
  entries.lines = entries.users.values.size();
  return entries;
}

class LocalTrainingTest : public testing::Test {
 protected:
  LocalTrainingTest() {
    config_.model.objective = "implicit";
    config_.model.rank = 4;
    config_.solver.epochs = 3;
    config_.compute.threads = 2;
    config_.compute.backend = "cpu";
  }

  TrainedRun train() {
    config_.data.train = "clicks.csv";
    TrainingSetup setup(config_);
    Engine engine(config_.compute, log_);
    const TrainingHooks hooks{
        .begin = [](const LoadedData&, const HeldOut*, const TrainOptions&, bool) { return EpochControl(); }};
    return train_locally(setup, Loader{config_.data, setup.rules, {}, &engine.pool(), log_}.load(clicks()), hooks,
                         engine, log_, {});
  }

  Config config_;
  std::string lines_;
  Log log_{[this](LogLevel, const std::string& line) { lines_ += line + "\n"; }};
  TemporaryFolder folder_;
};

TEST_F(LocalTrainingTest, TheModelKnowsWhatItWasTrainedOn) {
  const TrainedRun trained = train();
  EXPECT_EQ(trained.outcome.result.kept_epoch, 3U);
  EXPECT_EQ(trained.model.users.rank(), 4U);
  EXPECT_TRUE(trained.model.values_ignored);
  EXPECT_EQ(trained.model.item_counts.size(), 40U);
  EXPECT_FALSE(trained.model.trained_pairs.empty());
  EXPECT_THAT(trained.model.trained.data.value(), HasSubstr("clicks.csv"));
}

TEST_F(LocalTrainingTest, GoesOnFromAnEarlierModel) {
  const double first = *train().outcome.result.epochs.front().loss;
  const TrainedRun earlier = train();
  config_.model.warm_start = (folder_ / "earlier.model").string();
  save_model(earlier.model, config_.model.warm_start);
  EXPECT_LT(*train().outcome.result.epochs.front().loss, first);
  EXPECT_THAT(lines_, HasSubstr("40 of 40 users, 40 of 40 items"));
}

TEST_F(LocalTrainingTest, SeenItemsAreStoredOnlyOnRequestAndAreVerified) {
  config_.output.keep_seen = true;
  config_.data.split = SplitConfig{.test = 0.25};
  const Model model = train().model;
  ModelTarget target(folder_ / "seen.model");
  target.keeps_seen = false;
  save_model(model, target);
  EXPECT_EQ(load_model(target.directory, SeenPart::kPairs).seen, nullptr);
  target.keeps_seen = true;
  save_model(model, target);
  EXPECT_EQ(load_model(target.directory).seen, nullptr);
  const auto seen = load_model(target.directory, SeenPart::kPairs).seen;
  EXPECT_TRUE(std::ranges::equal(seen->trained.rows.columns, model.seen->trained.rows.columns));
  EXPECT_EQ(seen->trained.rows.entries() + seen->untrained.items.columns.size(), clicks().size());
  put_file(target.directory / "seen_trained_items.bin", std::string(4 * seen->trained.rows.entries(), 'x'));
  EXPECT_THAT(message_of([&] { (void)load_model(target.directory, SeenPart::kPairs); }),
              HasSubstr("seen_trained_items.bin"));
}

TEST_F(LocalTrainingTest, WhatDoesNotFitIsRefusedBeforeItBegins) {
  config_.compute.memory_limit_bytes = 1;
  try {
    (void)train();
    FAIL() << "no error";
  } catch (const Error& error) {
    EXPECT_EQ(error.code(), ErrorCode::kOutOfMemory);
    EXPECT_THAT(error.what(), HasSubstr("training 40 users and 40 items at rank 4"));
  }
}

}  // namespace
}  // namespace concerto::test
