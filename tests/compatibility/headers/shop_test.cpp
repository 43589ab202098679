// Events, trends, catalogs, removals and the reasons of errors, used as release 0.4.0 declared them.
#include <optional>
#include <string>

#include <gtest/gtest.h>

#include "concerto.hpp"
#include "user_data.hpp"

namespace {
namespace release_0_4 {

constexpr const char* kWeights = "view=1,purchase=4,dislike=0,*=skip";

/// Four weeks of January 2024. Each user has all items whose number has the same remainder by 3, but one.
std::string event_log() {
  std::string text = "user,item,action,time\n";
  for (int user = 0; user < user::kUsers; ++user) {
    for (int item = user % 3; item < user::kItems; item += 3) {
      if (item == user % user::kItems) continue;
      text += "u" + std::to_string(user) + ",p" + std::to_string(item) + (item % 2 == 0 ? ",view," : ",purchase,") +
              std::to_string(1704067200 + (user * 131 + item * 197) % 672 * 3600) + "\n";
    }
  }
  return text;
}

concerto::Config shop_config() {
  return concerto::make_config({{"data.events", kWeights},
                                {"data.columns.event", "action"},
                                {"model.rank", 4},
                                {"model.loss", "squared"},
                                {"solver.epochs", 3},
                                {"compute.backend", "cpu"},
                                {"compute.threads", 1}});
}

concerto::Recommender fit(const user::Scratch& scratch, const concerto::Config& config = shop_config()) {
  const auto events = concerto::Ratings::read_for(scratch.write("events.csv", event_log()), config);
  EXPECT_EQ(events.warning(), "");
  return concerto::train(events, config);
}

TEST(Shop, EventTypesHaveWeights) {
  const concerto::EventWeights weights(kWeights);
  EXPECT_EQ(weights.weight_of("purchase"), 4.0F);
  EXPECT_EQ(weights.weight_of("search"), concerto::EventWeights::kSkip);
  EXPECT_EQ(weights.listed("search"), std::nullopt);
  EXPECT_TRUE(concerto::EventWeights().empty());

  const concerto::DataConfig data = shop_config().data;
  EXPECT_EQ(concerto::EventWeights(data.events), weights);
  EXPECT_EQ(data.columns.event, "action");
  EXPECT_TRUE(data.event_store.empty() && data.event_position == 0);
}

TEST(Shop, SettingsAreChosenOnAPeriod) {
  const user::Scratch scratch;
  concerto::Config config = shop_config();
  config.data.split = concerto::SplitConfig{.test = 0.0, .by = "time", .seed = 1, .period = "2024-01-25"};
  config.data.validation_period = "7d";
  config.model.automatic = true;
  config.model.repeats = true;
  config.model.cold_share = std::nullopt;
  config.solver.inner = "pcg";
  config.solver.tolerance = 0.001;
  config.evaluate.final_users = 1000;
  EXPECT_TRUE(config.data.splits_test() && config.data.has_validation() && config.model.needs_trials());
  const concerto::Recommender model = fit(scratch, config);
  EXPECT_FALSE(model.choices().empty());
  EXPECT_TRUE(model.test_evaluation().recent_popularity);
}

TEST(Shop, ListsFollowTheCatalogAndRecentInteractions) {
  const user::Scratch scratch;
  concerto::Config config = shop_config();
  config.model.trend = "7d";
  config.model.recency = 1.0;
  EXPECT_TRUE(config.model.uses_times());
  concerto::Recommender model = fit(scratch, config);
  std::string table = "item,title,brand\n";
  for (int item = 0; item < user::kItems; ++item)
    table += "p" + std::to_string(item) + ",Tea " + std::to_string(item) + (item % 2 == 0 ? ",even\n" : ",odd\n");
  model.set_catalog(scratch.write("catalog.csv", table));
  EXPECT_TRUE(model.has_catalog());
  EXPECT_EQ(model.titles({"p3"}).at(0), "Tea 3");

  concerto::Ratings recent;
  recent.add("guest", "p3");
  const concerto::CatalogRules rules{.where = {"brand=odd"}, .cap = {"brand=2"}};
  const concerto::RecommendOptions options{.count = 5, .recent = &recent, .catalog = rules, .overlap = 0.95};
  EXPECT_EQ(model.recommend_with({"guest"}, options).at(0).size(), 2U);
  EXPECT_EQ(model.similar_with("p3", 5, rules).size(), 2U);
  EXPECT_LT(model.audience("p3", user::kUsers).size(), user::kUsers);
  EXPECT_EQ(model.audience("p3", user::kUsers, true).size(), user::kUsers);
}

TEST(Shop, OtherListsAreEvaluatedForEachUser) {
  const user::Scratch scratch;
  const concerto::Recommender model = fit(scratch);
  const concerto::Ratings lists = model.read_lists(scratch.write("lists.csv", "user,item,rank\nu0,p0,1\nu1,p2,1\n"));
  concerto::Ratings test;
  test.add("u0", "p0");
  test.add("u1", "p1");
  const concerto::Evaluation evaluation =
      model.evaluate_with(test, {.metrics = {"hr@1"}, .include_seen = false, .other_lists = &lists, .per_user = true});
  const concerto::MetricValues other = evaluation.other_lists.value_or(concerto::MetricValues{});
  EXPECT_DOUBLE_EQ(other.values.at(0).second, 0.5);
  EXPECT_EQ(evaluation.model.users.size(), 2U);
  EXPECT_EQ(evaluation.model.by_user.at(0).second.size(), 2U);
  EXPECT_EQ(evaluation.model.standard_errors.at(0).first, "hr@1");
  EXPECT_EQ(evaluation.model.ranked_one_in, 1U);
}

TEST(Shop, ADerivedModelDoesNotReplaceAnotherWritersModel) {
  const user::Scratch scratch;
  fit(scratch).publish(scratch / "model", {.keep_seen = true});
  concerto::Ratings added;
  added.add("guest", "p3");
  const auto late = concerto::Recommender::open(scratch / "model").updated(added, {.event_store = {}});
  const concerto::RemoveOptions removed{.users = {"u1"}, .items = {"p1", "p2"}, .log = {}};
  const auto smaller = concerto::Recommender::open(scratch / "model").without(removed);
  EXPECT_EQ(smaller.model().items.rows(), user::kItems - 2U);
  smaller.save(scratch / "model");
  try {
    late.save(scratch / "model");
    ADD_FAILURE() << "the removal was overwritten";
  } catch (const concerto::Error& error) {
    using enum concerto::ErrorReason;
    EXPECT_EQ(error.reason(), kSuperseded);
    for (const auto reason : {kOther, kDiverged, kReplicasDiffer, kOutputKept})
      EXPECT_EQ(error.because(reason).reason(), reason);
  }
}

}  // namespace release_0_4
}  // namespace
