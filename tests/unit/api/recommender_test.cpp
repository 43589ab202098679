// The library as a program of others uses it: by its public header alone.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <thread>

#include <gmock/gmock.h>

#include "concerto.hpp"

namespace {

using concerto::Error;
using concerto::Ratings;
using concerto::Recommender;
using concerto::ScoredItem;
using testing::HasSubstr;

/// Users 0 to 39 have met most of the ten items whose numbers have their remainder by 4.
Ratings clicks() {
  Ratings ratings;
  for (int user = 0; user < 40; ++user) {
    for (int k = 0; k < 10; ++k) {
      if ((user / 4 + k) % 5 != 0) ratings.add("u" + std::to_string(user), "i" + std::to_string(4 * k + user % 4));
    }
  }
  return ratings;
}

concerto::Config config() {
  concerto::Config config = concerto::default_config("implicit");
  config.model.rank = 8;
  config.compute.threads = 2;
  return config;
}

bool is_of_group(const ScoredItem& one, int group) {
  return std::stoi(one.item.substr(1)) % 4 == group;
}

template <class Call>
std::string message_of(const Call& call) {
  try {
    call();
  } catch (const Error& error) {
    return error.what();
  }
  return "no error";
}

TEST(Recommender, IsMadeFromGivenFactors) {
  const std::vector<float> users{1.0F, 0.0F, 0.5F, 2.0F};
  const std::vector<float> items{3.0F, 0.0F, 0.0F, 1.0F};
  const concerto::GivenFactors named{items, 2, {{1, 0}, {"green", "black"}}};
  concerto::Config settings = concerto::default_config("explicit");
  settings.model.regularization = 0.25;
  const Recommender model = Recommender::from_factors({users, 2}, named, settings, 3.0);
  const std::vector<ScoredItem> list = model.recommend("1", 2);
  ASSERT_EQ(list.size(), 2U);
  EXPECT_EQ(list[0].item, "green");
  EXPECT_DOUBLE_EQ(list[0].score, 5.0);
  EXPECT_DOUBLE_EQ(list[1].score, 4.5);
  EXPECT_EQ(model.model().objective.regularization, 0.25);
  EXPECT_FALSE(model.model().objective.biases);
  EXPECT_THAT(message_of([&] {
                (void)Recommender::from_factors({users, 3}, named, settings);
              }),
              HasSubstr("user_factors: 4 numbers are not a matrix with 3 columns"));
}

TEST(Recommender, ListsOnlyTheItemsOfItsLatestCatalog) {
  Recommender model = concerto::train(clicks(), config());
  const std::filesystem::path file = std::filesystem::path(testing::TempDir()) / "latest_catalog.csv";
  const concerto::RecommendOptions options{.count = 99, .include_seen = true, .popular_fallback = true};
  for (const std::size_t items : {3U, 2U, 30U}) {
    std::ofstream table(file);
    table << "item,title\n";
    for (std::size_t item = 0; item < items; ++item) table << 'i' << item << ",Tea " << item << '\n';
    table.close();
    model.set_catalog(file);
    for (const auto& list : model.recommend_with({"u1", "stranger"}, options)) EXPECT_EQ(list.size(), items);
    EXPECT_EQ(model.similar("i39", 99).size(), items);
  }
  std::filesystem::remove(file);
  EXPECT_EQ(model.without({.items = {"i0"}}).similar("i39", 99).size(), 29U);
  EXPECT_THAT(message_of([&] { (void)model.recommend_with({"u1"}, {.exclude_items = {"I2"}}); }),
              HasSubstr(R"(it knows "i2")"));
}

TEST(Recommender, LearnsNewUsersAndItemsWithEitherLoss) {
  Ratings added;
  for (const char* item : {"i1", "i5", "i9", "i13", "i41"}) added.add("new", item);
  for (const char* user : {"u1", "u5", "u9", "u13", "u17"}) added.add(user, "i41");
  for (const char* loss : {"squared", "softmax"}) {
    concerto::Config settings = config();
    settings.model.loss = loss;
    const Recommender before = concerto::train(clicks(), settings);
    const Recommender after = before.updated(added);
    EXPECT_EQ(after.trained().entries(), before.trained().entries() + added.size());
    const auto lists = after.recommend_with({"new", "u21"}, {.count = 3});
    for (const ScoredItem& one : lists[0]) EXPECT_TRUE(is_of_group(one, 1)) << loss << one.item;
    EXPECT_THAT(lists[1], testing::Contains(testing::Field(&ScoredItem::item, "i41"))) << loss;
    const concerto::IdMap& users = after.model().user_ids;
    const std::vector<concerto::RowIndex> rows{users.find("new").value()};
    const concerto::RowIndex nearest = after.similar_rows(concerto::Side::kUsers, rows, 1).items.at(0);
    EXPECT_TRUE(is_of_group({users.text(nearest), 0.0}, 1)) << loss;
  }
}

TEST(Recommender, ChangesAModelWhoseUsersStayInTheFileThatItReplaces) {
  const std::filesystem::path folder = std::filesystem::path(testing::TempDir()) / "concerto-library-lazy";
  std::filesystem::remove_all(folder);
  concerto::train(clicks(), config()).publish(folder, {.keep_seen = true});
  Ratings added;
  for (const char* user : {"u1", "new"}) added.add(user, "i2");
  const auto changed = [&](const Recommender& model) { return model.updated(added).without({{"u3"}, {"i4"}}); };
  const Recommender held = changed(Recommender::open(folder));
  const Recommender lazy = changed(Recommender::open_lazily(folder));
  EXPECT_FALSE(held.model().read_users);
  EXPECT_TRUE(lazy.model().read_users);
  lazy.save(folder);
  const Recommender saved = Recommender::open(folder);
  for (const Recommender* model : {&lazy, &saved}) {
    const concerto::FactorTable users = model->index_vectors(concerto::Side::kUsers);
    ASSERT_EQ(users.shape(), held.model().users.shape());
    for (concerto::RowIndex row = 0; row < users.rows(); ++row)
      EXPECT_TRUE(std::ranges::equal(users.row(row), held.model().users.row(row))) << row;
    EXPECT_EQ(model->recommend("new", 1)[0].score, held.recommend("new", 1)[0].score);
  }
  std::filesystem::remove_all(folder);
}

TEST(Recommender, RecommendsWhatIsMissing) {
  const Ratings ratings = clicks();
  const Recommender model = concerto::train(ratings, config());
  const std::vector<ScoredItem> list = model.recommend("u5", 2, &ratings);
  ASSERT_EQ(list.size(), 2U);
  for (const ScoredItem& one : list) EXPECT_TRUE(is_of_group(one, 1)) << one.item;
  const auto lists = model.recommend(std::vector<std::string>{"u6", "u5"}, 2, &ratings);
  EXPECT_EQ(lists[1][0].item, list[0].item);
  EXPECT_TRUE(is_of_group(lists[0][0], 2));
  EXPECT_EQ(model.recommend("u5", 100).size(), 32U) << "the model knows what the user has seen";
  const Ratings nothing;
  EXPECT_EQ(model.recommend("u5", 100, &nothing).size(), 40U);
  for (const ScoredItem& one : model.similar("i7", 3)) EXPECT_TRUE(is_of_group(one, 3));
}

TEST(Recommender, KnowsNewUsersByWhatTheyMet) {
  const Recommender model = concerto::train(clicks(), config());
  Ratings histories;
  histories.add("max", "i2");
  histories.add("max", "i6");
  histories.add("moe", "unheard of");
  const auto lists = model.recommend_from(histories, 3);
  ASSERT_EQ(lists.size(), 2U);
  EXPECT_EQ(lists[0].first, "max");
  EXPECT_TRUE(is_of_group(lists[0].second.front(), 2));
  EXPECT_TRUE(lists[1].second.empty());
  const std::vector<ScoredItem> parts = model.explain("max", "i10", histories);
  ASSERT_EQ(parts.size(), 2U);
  EXPECT_GT(parts[0].score, 0.0);
}

TEST(Recommender, IsTheModelOfTheProgram) {
  const std::filesystem::path folder = std::filesystem::path(testing::TempDir()) / "concerto-library-model";
  std::filesystem::remove_all(folder);
  const Ratings ratings = clicks();
  const Recommender model = concerto::train(ratings, config());
  model.save(folder);
  const Recommender opened = Recommender::open(folder);
  EXPECT_EQ(opened.recommend("u1", 5)[0].item, model.recommend("u1", 5)[0].item);
  EXPECT_THAT(message_of([&] { (void)Recommender::open(folder / "absent"); }), HasSubstr("does not exist"));
  std::filesystem::remove_all(folder);
}

TEST(Recommender, MeasuresWhatWasHeldOut) {
  concerto::Config held_out = config();
  held_out.data.split.emplace().test = 0.2;
  held_out.evaluate.metrics = {"recall@5"};
  const Ratings ratings = clicks();
  const Recommender model = concerto::train(ratings, held_out);
  ASSERT_EQ(model.metrics().size(), 1U);
  EXPECT_GT(model.metrics()[0].second, 0.5);
  Ratings test;
  test.add("u0", "i0");
  EXPECT_EQ(model.evaluate(test, Ratings(), {"recall@5"})[0].first, "recall@5");
}

TEST(Recommender, TrainingCanBeWatchedAndEnded) {
  unsigned last = 0;
  (void)concerto::train(clicks(), config(), [&](unsigned epoch, unsigned epochs) {
    EXPECT_GT(epochs, 3U);
    last = epoch;
    return epoch < 3;
  });
  EXPECT_EQ(last, 3U);
}

TEST(Recommender, ReadsFilesAndTakesMore) {
  const std::filesystem::path file = std::filesystem::path(testing::TempDir()) / "concerto-library.csv";
  std::ofstream(file) << "item,user,rating\nx,ann,5\ny,ann,1\nx,bob,4\n";
  Ratings ratings = Ratings::read(file);
  ratings.add("bob", "y", 1.0F);
  ratings.add("cat", "x", 5.0F);
  EXPECT_EQ(ratings.size(), 5U);
  concerto::Config config = concerto::default_config();
  config.model.rank = 2;
  const Recommender model = concerto::train(ratings, config);
  EXPECT_EQ(model.recommend_with({"cat"}, {.include_seen = true})[0][0].item, "x");
  std::filesystem::remove(file);
  EXPECT_THAT(message_of([&] { (void)Ratings::read(file); }), HasSubstr("does not exist"));
}

TEST(Recommender, SettingsThatAreChangedCount) {
  const Ratings ratings = clicks();
  concerto::Config config = concerto::default_config("implicit");
  config.solver.epochs = 4;
  unsigned last = 0;
  (void)concerto::train(ratings, config, [&](unsigned epoch, unsigned) { return (last = epoch) > 0; });
  EXPECT_EQ(last, 4U);
  config.model.regularization = 1e6;
  config.model.defaults = "fixed";
  EXPECT_LT(concerto::train(ratings, config).recommend("u1", 1)[0].score, 1e-3);
  config.solver.kind = "guess";
  EXPECT_THAT(message_of([&] { (void)concerto::train(ratings, config); }), HasSubstr("is not one of"));
}

TEST(Recommender, MistakesAreErrors) {
  const Recommender model = concerto::train(clicks(), config());
  EXPECT_THAT(message_of([&] { (void)model.recommend("nobody", 3); }), HasSubstr("does not know the user nobody"));
  EXPECT_THAT(message_of([&] { (void)model.similar("", 3); }), HasSubstr("does not know the item"));
  EXPECT_THAT(message_of([] { Ratings().add("", "x"); }), HasSubstr("an id is empty"));
  EXPECT_THAT(message_of([] { Ratings().add("a", "x", std::nanf("")); }), HasSubstr("is NaN or infinite"));
  EXPECT_THAT(message_of([&] { (void)model.recommend_from(Ratings(), 3); }), HasSubstr("there are no interactions"));
  EXPECT_THAT(message_of([] { (void)concerto::train(Ratings(), config()); }), HasSubstr("there are no interactions"));
  EXPECT_THAT(message_of([] { (void)concerto::default_config("guess"); }), HasSubstr("is not one of"));
  concerto::Config wrong = config();
  wrong.model.rank = 0;
  EXPECT_THAT(message_of([&] { (void)concerto::train(clicks(), wrong); }), HasSubstr("model.rank"));
}

TEST(Recommender, TakesArrays) {
  concerto::IdArray users{{1, 0, 1, 0}, {"bob", "ann"}, 0};
  const Ratings ratings = Ratings::from(users, {{2, 2, 7, 9}, {}, 10}, {5.0F, 1.0F, 4.0F, 2.0F});
  EXPECT_EQ(ratings.size(), 4U);
  concerto::Config config = concerto::default_config();
  config.model.rank = 2;
  const Recommender model = concerto::train(ratings, config);
  EXPECT_EQ(model.recommend_with({"ann"}, {.include_seen = true})[0].size(), 3U)
      << "of the ten items three have entries";
  const auto refused = [&](concerto::IdArray items, std::vector<float> values) {
    return message_of([&] { (void)Ratings::from(users, std::move(items), std::move(values)); });
  };
  EXPECT_THAT(refused({{1, 2, 3}, {}, 0}, {}), HasSubstr("items: the length differs"));
  EXPECT_THAT(refused({{1, 2, 3, 4}, {}, 4}, {}), HasSubstr("items: an id is out of range; ids must be less than 4"));
  EXPECT_THAT(refused({{0, 1, 0, 1}, {"x", "x"}, 0}, {}), HasSubstr("items: the id names contain a duplicate"));
  EXPECT_THAT(refused({{1, 2, 3, 4}, {}, 0}, {1, 2, 3, std::nanf("")}), HasSubstr("is NaN or infinite"));
}

TEST(Recommender, TrainsAddedPairsAsImplicitFeedback) {
  Ratings pairs;
  for (int entry = 0; entry < 200; ++entry) pairs.add(std::to_string(entry / 5), std::to_string(entry % 17));
  const Recommender model = concerto::train(pairs, concerto::default_config());
  EXPECT_EQ(model.model().config->model.objective, "implicit");
}

TEST(Recommender, KnowsWhatItWasTrainedOn) {
  const Ratings ratings = clicks();
  const Recommender model = concerto::train(ratings, config());
  const concerto::CompressedRows trained = model.trained();
  EXPECT_EQ(trained.entries(), ratings.size());
  const std::vector<concerto::RowIndex> users = {0, 1};
  const concerto::RowLists lists = model.recommend_rows(users, 40, &trained);
  for (std::size_t place = 0; place < lists.items.size(); ++place) {
    const auto met = trained.row_columns(users[place / lists.count]);
    EXPECT_FALSE(std::ranges::binary_search(met, lists.items[place]));
  }
  EXPECT_EQ(model.recommend_rows(users, 40).items, lists.items);
  EXPECT_FALSE(model.explain("u5", "i1").empty());
  Ratings test;
  test.add("u0", "i0");
  EXPECT_EQ(model.evaluate(test, {"recall@5"}), model.evaluate(test, ratings, {"recall@5"}));
  const std::vector<concerto::RowIndex> beyond = {100};
  EXPECT_THAT(message_of([&] { (void)model.recommend_rows(beyond, 3); }),
              HasSubstr("users: a row index is out of range; indices must be less than 40"));
}

TEST(Recommender, FoldingInLeavesOutWhatCountedTooLittle) {
  concerto::Config high = concerto::default_config("implicit");
  high.model.rank = 4;
  high.data.min_value = 3.0;
  Ratings ratings;
  for (int user = 0; user < 20; ++user) {
    for (int item = user % 2; item < 12; item += 2) ratings.add(std::to_string(user), std::to_string(item), 5.0F);
  }
  Ratings history;
  history.add("max", "0", 5.0F);
  history.add("max", "2", 1.0F);
  const auto lists = concerto::train(ratings, high).recommend_from(history, 12);
  for (const ScoredItem& one : lists.at(0).second) EXPECT_TRUE(one.item != "0" && one.item != "2") << one.item;
}

TEST(Recommender, SettingsAreFoundWithinABudget) {
  const Ratings ratings = clicks();
  std::uint64_t epochs = 0;
  concerto::Config open = concerto::default_config("implicit");
  open.compute.threads = 2;
  const concerto::Config found =
      concerto::find_settings(ratings, open, {.epochs = 40}, "recall@5", [&](const concerto::SearchTrial& trial) {
        EXPECT_FALSE(trial.settings.empty());
        epochs += trial.epochs;
      });
  EXPECT_GT(epochs, 0U);
  EXPECT_TRUE(found.model.regularization.has_value());
  EXPECT_FALSE(concerto::train(ratings, found).recommend("u1", 1).empty());
  std::stop_source stopped;
  stopped.request_stop();
  EXPECT_THAT(message_of([&] { (void)concerto::find_settings(ratings, open, {}, "", {}, stopped.get_token()); }),
              HasSubstr("before the first trial"));
}

TEST(Recommender, AnswersSeveralThreads) {
  const Recommender model = concerto::train(clicks(), config());
  const std::string expected = model.recommend("u3", 1)[0].item;
  std::vector<std::jthread> threads;
  threads.reserve(4);
  for (int k = 0; k < 4; ++k) {
    threads.emplace_back([&] {
      for (int call = 0; call < 50; ++call) EXPECT_EQ(model.recommend("u3", 1)[0].item, expected);
    });
  }
}

}  // namespace
