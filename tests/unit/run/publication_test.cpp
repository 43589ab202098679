// What becomes of a trained model: conditions, doubts, and a run that was ended from outside.
#include "run/publication.hpp"

#include <gmock/gmock.h>

#include "concerto/model/model.hpp"

#include "unit/model/model_support.hpp"

namespace concerto::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

MetricValues metrics(double recall) {
  MetricValues values;
  values.values = {{"recall@20", recall}};
  return values;
}

EpochRecord epoch(std::uint32_t number, double loss) {
  EpochRecord record;
  record.epoch = number;
  record.loss = loss;
  return record;
}

class PublicationTest : public testing::Test {
 protected:
  PublicationTest() {
    output_.model = (folder_ / "model").string();
    options_.objective.kind = ObjectiveKind::kImplicitUnobserved;
    trained_.entries = 1000;
  }

  Publication decide(const std::vector<std::string>& conditions, double recall, bool was_stopped = false) {
    output_.publish_if = conditions;
    MetricValues test = metrics(recall);
    test.standard_errors = {{"recall@20", 0.01}};
    TrainingOutcome outcome;
    outcome.result.epochs = epochs_;
    outcome.result.kept_epoch = 2;
    outcome.result.final_loss = epochs_.back().loss;
    outcome.result.final_test = test;
    outcome.result.was_stopped = was_stopped;
    outcome.baselines.popularity = metrics(0.1);
    outcome.baselines.recent_popularity = recent_;
    const Log log([this](LogLevel level, const std::string& line) {
      if (level == LogLevel::kWarning) warnings_.push_back(line);
    });
    return decide_publication(
        output_, outcome, trained_, options_,
        [this](const Log& noting) {
          ++asked_;
          if (!caveat_.empty()) noting.warn(caveat_);
          return Comparison{previous_, now_, is_waived_};
        },
        log);
  }

  void put_model() const {
    Model model;
    model.users = FactorTable({.rows = 1, .rank = 1});
    model.items = FactorTable({.rows = 1, .rank = 1});
    model.user_ids = IdMap::indices(1, kRowOrderSeed, 0);
    model.item_ids = IdMap::indices(1, kRowOrderSeed, 0);
    model.trained.entries = 2000;
    save_model(model, output_.model);
  }

  TemporaryFolder folder_;
  OutputConfig output_;
  TrainOptions options_;
  std::vector<EpochRecord> epochs_ = {epoch(1, 10.0), epoch(2, 8.0)};
  std::optional<MetricValues> previous_;
  std::optional<MetricValues> now_;
  std::optional<MetricValues> recent_;
  bool is_waived_ = false;
  std::string caveat_;
  Provenance trained_;
  std::vector<std::string> warnings_;
  int asked_ = 0;
};

TEST_F(PublicationTest, WithoutConditionsAModelIsWrittenWhateverItIs) {
  const Publication publication = decide({}, 0.05);
  EXPECT_EQ(publication.status, PublicationStatus::kPublished);
  EXPECT_EQ(publication.model, output_.model);
  EXPECT_THAT(warnings_, ElementsAre(HasSubstr("the popularity baseline has a better recall@20")));
  EXPECT_EQ(asked_, 0);
}

TEST_F(PublicationTest, AWorseModelIsRefusedWithTheReason) {
  put_model();
  previous_ = metrics(0.4);
  EXPECT_EQ(decide({"recall@20 >= 0.95 * previous"}, 0.39).status, PublicationStatus::kPublished);
  caveat_ = "it has seen the answers";
  const Publication refused = decide({"recall@20 >= 0.95 * previous", "recall@20 > popularity"}, 0.3);
  EXPECT_EQ(refused.status, PublicationStatus::kRefused);
  EXPECT_TRUE(refused.model.empty());
  EXPECT_THAT(refused.reasons,
              ElementsAre(HasSubstr("recall@20 is 0.3000, and the threshold is 0.3800; it has seen the answers")));
  ASSERT_EQ(refused.conditions.size(), 2U);
  EXPECT_FALSE(refused.conditions[0].holds);
  EXPECT_TRUE(refused.conditions[1].holds);
  EXPECT_EQ(refused.previous->values.front().second, 0.4);
  now_ = metrics(0.41);
  EXPECT_EQ(decide({"recall@20 >= 0.95 * previous"}, 0.3).status, PublicationStatus::kPublished)
      << "for users that both know";
  EXPECT_THAT(decide({"recall@20 >= 2 * previous"}, 0.3).reasons,
              ElementsAre(HasSubstr("recall@20 is 0.4100 for the users that both models know, and")));
}

TEST_F(PublicationTest, TheFirstModelHasNothingToBeHeldAgainst) {
  const Publication first = decide({"recall@20 >= 0.95 * previous", "entries >= 0.9 * previous"}, 0.3);
  EXPECT_EQ(first.status, PublicationStatus::kPublished);
  EXPECT_FALSE(first.conditions[0].limit.has_value());
  EXPECT_EQ(asked_, 0);
}

TEST_F(PublicationTest, WhatCannotBeComparedIsRefused) {
  put_model();
  caveat_ = "model knows no user in the test set";
  const Publication refused = decide({"recall@20 >= 0.95 * previous"}, 0.9);
  EXPECT_THAT(refused.reasons, ElementsAre(HasSubstr("cannot be evaluated for the previous model; model knows no")));
  write_file(std::filesystem::path(output_.model) / "manifest.json", "damaged");
  EXPECT_EQ(decide({"entries >= 0.9 * previous"}, 0.9).status, PublicationStatus::kPublished)
      << "a damaged one is to be replaced";
}

TEST_F(PublicationTest, TheBetterBaselineStandsInForAModelThatCannotBeMeasured) {
  put_model();
  is_waived_ = true;
  recent_ = metrics(0.2);
  EXPECT_THAT(decide({"recall@20 >= 0.95 * previous"}, 0.18).reasons,
              ElementsAre(HasSubstr("the threshold is 0.1900; the better popularity baseline takes the place")));
  EXPECT_EQ(decide({"recall@20 >= 0.95 * previous"}, 0.195).status, PublicationStatus::kPublished);
}

TEST_F(PublicationTest, PopularityRefusesAModelOnlyBeyondNoise) {
  EXPECT_EQ(decide({"recall@20 > 0.05"}, 0.09).status, PublicationStatus::kPublished);
  EXPECT_THAT(warnings_, ElementsAre(HasSubstr("the popularity baseline has a better recall@20")));
  EXPECT_EQ(decide({"recall@20 > 0.05"}, 0.08).status, PublicationStatus::kRefused);
}

TEST_F(PublicationTest, HalfAnExportIsRefused) {
  put_model();
  const Publication refused = decide({"entries >= 0.9 * previous"}, 0.9);
  EXPECT_THAT(refused.reasons, ElementsAre(HasSubstr("entries is 1000, and the threshold is 1800")));
  EXPECT_EQ(decide({"entries > 999"}, 0.9).status, PublicationStatus::kPublished);
}

TEST_F(PublicationTest, WithConditionsADoubtRefusesToo) {
  epochs_ = {epoch(1, 10.0), epoch(2, 11.0)};
  options_.solver = SolverKind::kSgd;
  const Publication refused = decide({"recall@20 > 0.2"}, 0.3);
  EXPECT_EQ(refused.status, PublicationStatus::kRefused);
  EXPECT_THAT(refused.reasons, ElementsAre(HasSubstr("the loss rose from 10 in epoch 1 to 11 in epoch 2; lower "
                                                     "solver.learning_rate")));
  EXPECT_EQ(decide({}, 0.3).status, PublicationStatus::kPublished);
}

TEST_F(PublicationTest, AStoppedRunIsNeverPublished) {
  EXPECT_EQ(decide({}, 0.3, true).status, PublicationStatus::kPartial) << "nothing stands there";
  put_model();
  const Publication partial = decide({"recall@20 > 0.9"}, 0.3, true);
  EXPECT_EQ(partial.status, PublicationStatus::kPartial);
  EXPECT_EQ(partial.model, output_.model + ".partial");
  EXPECT_EQ(partial_path(output_.model + "//"), partial.model);
}

TEST_F(PublicationTest, APartialModelIsRemovedAndNothingElse) {
  const std::string model = output_.model;
  remove_partial(model, Log{});
  output_.model += ".partial";
  put_model();
  remove_partial(model, Log{});
  EXPECT_FALSE(is_model(output_.model));
  put_model();
  write_file(std::filesystem::path(output_.model) / "notes.txt", "somebody's");
  remove_partial(model, Log{});
  EXPECT_TRUE(std::filesystem::exists(std::filesystem::path(output_.model) / "notes.txt"));
}

}  // namespace
}  // namespace concerto::test
