// The steps of a run, with the driver of one process and with one that repeats them as a job does.
#include "run/run.hpp"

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

struct TrainedRun {
  Model model;
  TrainingOutcome outcome;
};

/// Prepares twice, as a job does that loses a worker before its first epoch.
class RepeatingDriver : public RunDriver {
 public:
  using RunDriver::RunDriver;
  void start(const Preparation& prepare) override {
    RunDriver::start(prepare);
    RunDriver::start(prepare);
  }
  std::shared_ptr<LoadedData> load(const data::Team& team, const std::stop_token& stop) override {
    if (!data_) data_ = RunDriver::load(team, stop);
    return data_;
  }

 private:
  std::shared_ptr<LoadedData> data_;
};

class RunTest : public testing::Test {
 protected:
  RunTest() {
    config_.model.objective = "implicit";
    config_.model.rank = 4;
    config_.solver.epochs = 3;
    config_.compute.threads = 2;
    config_.compute.backend = "cpu";
  }

  template <class Driver = RunDriver>
  TrainedRun train() {
    config_.data.train = "clicks.csv";
    Engine engine(config_.compute, log_);
    concerto::Run run{TrainingSetup(config_), {}, engine, log_};
    run.read_data = [&](const Log& log) {
      if (run.is_refit() && refit_fails_) throw Error(ErrorCode::kIo, "the data is gone");
      return Loader{config_.data, run.rules, {}, &engine.pool(), log}.load(clicks());
    };
    run.publishes = !config_.output.model.empty();
    Driver driver(run);
    run_training(run, driver);
    return {std::move(run.model), std::move(run.outcome)};
  }

  bool refit_fails_ = false;
  Config config_;
  std::string lines_;
  Log log_{[this](LogLevel, const std::string& line) { lines_ += line + "\n"; }};
  TemporaryFolder folder_;
};

TEST_F(RunTest, TheModelKnowsWhatItWasTrainedOn) {
  const TrainedRun trained = train();
  EXPECT_EQ(trained.outcome.result.kept_epoch, 3U);
  EXPECT_EQ(trained.model.users.rank(), 4U);
  EXPECT_TRUE(trained.model.values_ignored);
  EXPECT_EQ(trained.model.item_counts.size(), 40U);
  EXPECT_FALSE(trained.model.trained_pairs.empty());
  EXPECT_THAT(trained.model.trained.data.value(), HasSubstr("clicks.csv"));
}

TEST_F(RunTest, GoesOnFromAnEarlierModel) {
  const double first = *train().outcome.result.epochs.front().loss;
  const TrainedRun earlier = train();
  config_.model.warm_start = (folder_ / "earlier.model").string();
  save_model(earlier.model, config_.model.warm_start);
  EXPECT_LT(*train().outcome.result.epochs.front().loss, first);
  EXPECT_THAT(lines_, HasSubstr("40 of 40 users, 40 of 40 items"));
}

TEST_F(RunTest, SeenItemsAreStoredOnlyOnRequestAndAreVerified) {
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

TEST_F(RunTest, ARepeatedPreparationSkipsWhatIsDone) {
  config_.model.loss = "auto";
  const TrainedRun once = train();
  const std::string lines = std::exchange(lines_, "");
  EXPECT_EQ(train<RepeatingDriver>().outcome.result.final_loss, once.outcome.result.final_loss);
  EXPECT_THAT(lines, HasSubstr("comparing the two losses"));
  EXPECT_EQ(lines_.find("comparing the two losses"), lines_.rfind("comparing the two losses"));
}

TEST_F(RunTest, AFailedRefitSavesTheFirstModelAsPartial) {
  config_.data.validation_share = 0.2;
  config_.data.split = SplitConfig{};
  config_.solver.refit = true;
  config_.output.model = (folder_ / "refit.model").string();
  refit_fails_ = true;
  EXPECT_THAT(message_of([&] { (void)train(); }), HasSubstr("the data is gone"));
  EXPECT_TRUE(is_model(partial_path(config_.output.model)));
  EXPECT_FALSE(is_model(config_.output.model));
  refit_fails_ = false;
  EXPECT_EQ(train().outcome.refit.value().train_entries, clicks().size());
  EXPECT_TRUE(is_model(config_.output.model));
}

TEST_F(RunTest, WhatDoesNotFitIsRefusedBeforeItBegins) {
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
