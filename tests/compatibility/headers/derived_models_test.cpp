// Seen items, updates, side features, the softmax loss and given factors, used as release 0.3.0 declared them.
#include <array>
#include <cstdint>
#include <string>

#include <gtest/gtest.h>

#include "concerto.hpp"
#include "user_data.hpp"

namespace {
namespace release_0_3 {

concerto::Recommender fit(const user::Scratch& scratch,
                          concerto::Config config = concerto::default_config("implicit")) {
  config.model.rank = 4;
  config.solver.epochs = 3;
  config.compute.backend = "cpu";
  config.compute.threads = 1;
  const concerto::TrainingControl control{
      .on_epoch = [](const concerto::EpochRecord&, std::uint32_t) { return true; }, .stop = {}, .log = {}};
  return concerto::train_with(concerto::Ratings::read(scratch.write("ratings.txt", user::ratings(false)), {}, 1),
                              config, control);
}

TEST(DerivedModels, APublishedModelWithSeenItemsIsEvaluatedAndUpdated) {
  const user::Scratch scratch;
  fit(scratch).publish(scratch / "model", {.tag = "monday", .keep_seen = true, .publish_if = {}, .log = {}});
  const auto model = concerto::Recommender::open(scratch / "model");
  concerto::RecommendOptions options{.count = user::kItems,
                                     .include_seen = true,
                                     .exclude = nullptr,
                                     .among = {},
                                     .min_count = 1,
                                     .popular_fallback = true,
                                     .log = {}};
  EXPECT_EQ(model.recommend_with({"0"}, options).at(0).size(), user::kItems);
  options.include_seen = false;
  EXPECT_LT(model.recommend_with({"0"}, options).at(0).size(), user::kItems);

  const concerto::Evaluation evaluation =
      model.evaluate_with(model.read(scratch.write("test.txt", user::ratings(true))),
                          {.metrics = {"map@5"}, .trained = nullptr, .clip = false, .item_to_item = true, .log = {}});
  EXPECT_TRUE(evaluation.popularity && evaluation.item_to_item);

  concerto::Ratings added;
  added.add(std::to_string(user::kUsers), "2", 5.0F);
  EXPECT_EQ(model.updated(added, {.history = nullptr, .log = {}}).model().users.rows(), user::kUsers + 1U);
}

TEST(DerivedModels, ItemsAreAddedFromTheirFeatures) {
  const user::Scratch scratch;
  std::string table = "item,genre\n";
  for (int item = 0; item < user::kItems; ++item)
    table += std::to_string(item) + (item % 3 == 0 ? ",folk\n" : ",jazz\n");
  concerto::Config config = concerto::default_config("implicit");
  config.data.item_features = scratch.write("items.csv", table).string();
  const concerto::AddOptions options{
      .item_features = scratch.write("new.csv", table + "30,folk\n"), .user_features = {}, .log = {}};
  EXPECT_EQ(fit(scratch, config).with_added(options).model().items.rows(), user::kItems + 1U);
}

TEST(DerivedModels, TheSoftmaxLossIsASetting) {
  const user::Scratch scratch;
  concerto::Config config = concerto::default_config("implicit");
  config.model.loss = "softmax";
  const concerto::Recommender model = fit(scratch, config);
  EXPECT_TRUE(model.model().objective.is_softmax());
  EXPECT_EQ(model.history().size(), 3U);
}

TEST(DerivedModels, GivenFactorsAreScored) {
  const std::array factors{1.0F, 0.0F, 2.0F, 1.0F};
  const concerto::GivenFactors given{.factors = factors, .rank = 2, .ids = {}, .biases = {}};
  const auto model = concerto::Recommender::from_factors(given, given, concerto::default_config("implicit"));
  EXPECT_NEAR(model.recommend("0", 1).at(0).score, 2.0, 1e-6);
}

}  // namespace release_0_3
}  // namespace
