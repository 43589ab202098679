// Lists against scores that are computed and filtered by hand.
#include "recommend/lists.hpp"

#include <algorithm>
#include <numeric>

#include <gmock/gmock.h>

#include "compute/backends.hpp"
#include "recommend/ranking/model_factors.hpp"

namespace concerto {
namespace {

constexpr RowIndex kUsers = 5;
constexpr RowIndex kItems = 40;

Model drawn_model() {
  Model model;
  model.objective.biases = true;
  model.users = FactorTable({.rows = kUsers, .rank = 3, .biases = true});
  model.items = FactorTable({.rows = kItems, .rank = 3, .biases = true});
  initialize(model.users, Side::kUsers, 1, 1.0);
  initialize(model.items, Side::kItems, 1, 1.0);
  for (RowIndex item = 0; item < kItems; ++item) {
    model.items.biases()[item] = 0.01F * static_cast<float>(item * 7 % kItems);
  }
  std::ranges::copy(model.items.row(9), model.items.row(8).begin());  // two items of equal scores
  model.items.biases()[8] = model.items.biases()[9];
  model.user_ids = IdMap::indices(kUsers, kRowOrderSeed, 0);
  model.item_ids = IdMap::indices(kItems, kRowOrderSeed, 1);
  return model;
}

/// Of each user, three in ten items.
CompressedMatrix drawn_seen() {
  CompressedMatrix seen{kUsers, kItems, {0}, {}, {}};
  for (RowIndex user = 0; user < kUsers; ++user) {
    for (RowIndex item = 0; item < kItems; ++item) {
      if ((user * 3 + item * 7) % 10 < 3) seen.columns.push_back(item);
    }
    seen.offsets.push_back(seen.columns.size());
  }
  return seen;
}

class ListsTest : public testing::Test {
 protected:
  static Model model_with_seen() {
    Model model = drawn_model();
    model.seen = std::make_shared<const SeenItems>(SeenItems{SharedRows(drawn_seen()), {}});
    model.item_counts.resize(kItems);
    std::iota(model.item_counts.begin(), model.item_counts.end(), 1U);
    std::ranges::fill(model.users.row(3), 0.0F);
    return model;
  }

  /// The items that the request allows, by descending score and then by id.
  [[nodiscard]] std::vector<RowIndex> by_hand(const ListRequest& request) const {
    const Model& model = catalog_.model();
    std::vector<RowIndex> items = catalog_.listed(request.allow);
    std::erase_if(items, [&](RowIndex item) {
      const bool is_seen = std::ranges::count(model.seen->trained.rows.row_columns(request.row), item) > 0;
      return (is_seen && !request.include_seen) || std::ranges::count(request.exclude, item) > 0;
    });
    std::ranges::sort(items, {}, [&](RowIndex item) {
      const auto user = model.users.row(request.row);
      const double score = std::inner_product(user.begin(), user.end(), model.items.row(item).begin(), 0.0);
      return std::pair(-score - model.items.bias(item), model.item_ids.rank_order()[item]);
    });
    items.resize(std::min<std::size_t>(items.size(), request.top));
    return items;
  }

  std::unique_ptr<Backend> backend_ = make_reference_backend();
  Catalog catalog_{model_with_seen(), 3};
  ModelFactors source_{catalog_, *backend_};
};

TEST_F(ListsTest, FiltersAddUpInAMixedBatch) {
  const std::vector<RowIndex> some = {2, 8, 9, 17, 30, 31};
  const std::vector<RowIndex> none;
  const std::vector<RowIndex> excluded = {2, 9, 20};
  std::vector<ListRequest> requests;
  for (const RowIndex user : {4U, 0U, 2U}) {
    for (const std::vector<RowIndex>* allow : {&some, &none, static_cast<const std::vector<RowIndex>*>(nullptr)}) {
      for (const std::uint32_t top : {0U, 2U, 3U, 100U}) {
        requests.push_back({.row = user, .allow = allow, .top = top});
        requests.push_back({.row = user, .exclude = excluded, .allow = allow, .top = top, .include_seen = top > 2});
      }
    }
  }
  const std::vector<ItemList> lists = make_lists(source_, Side::kUsers, requests);
  for (std::size_t k = 0; k < requests.size(); ++k) EXPECT_EQ(lists[k].items, by_hand(requests[k])) << "request " << k;
}

TEST_F(ListsTest, UsersWithoutFactorsGetPopularItemsThatTheyHaveNotSeen) {
  const std::vector<RowIndex> excluded = {38};
  const std::vector<ListRequest> requests = {{.row = 3},
                                             {.row = 3, .top = 3, .falls_back = true},
                                             {.id = "new", .exclude = excluded, .top = 2, .falls_back = true}};
  const std::vector<ItemList> lists = make_lists(source_, Side::kUsers, requests);
  EXPECT_EQ(lists[0].missing_factors, MissingFactors::kNoInteractions);
  EXPECT_THAT(lists[0].items, testing::IsEmpty());
  EXPECT_THAT(lists[1].items, testing::ElementsAre(38, 37, 35)) << "39 and 36 are seen";
  EXPECT_EQ(lists[2].missing_factors, MissingFactors::kUnknownId);
  EXPECT_THAT(lists[2].items, testing::ElementsAre(39, 37));
}

TEST_F(ListsTest, APageIsAPartOfALongerList) {
  const std::vector<RowIndex> whole = by_hand({.row = 1, .top = kItems});
  const std::vector<ListRequest> requests = {{.row = 1, .top = 3, .skipped = 2},
                                             {.row = 1, .top = 2},
                                             {.row = 1, .top = 5, .skipped = UINT32_MAX},
                                             {.top = 2, .falls_back = true, .skipped = 1}};
  const std::vector<ItemList> lists = make_lists(source_, Side::kUsers, requests);
  EXPECT_THAT(lists[0].items, testing::ElementsAre(whole[2], whole[3], whole[4]));
  EXPECT_THAT(lists[0].scores, testing::SizeIs(3));
  EXPECT_THAT(lists[1].items, testing::ElementsAre(whole[0], whole[1]));
  EXPECT_THAT(lists[2].items, testing::IsEmpty());
  EXPECT_THAT(lists[3].items, testing::ElementsAre(38, 37));
}

TEST_F(ListsTest, AnItemIsNotItsOwnNeighbor) {
  const ListRequest request{.row = 9, .top = kItems};
  const ItemList list = make_lists(source_, Side::kItems, {&request, 1}).front();
  EXPECT_THAT(list.items, testing::AllOf(testing::SizeIs(kItems - 1), testing::Not(testing::Contains(9))));
  EXPECT_EQ(list.items.front(), 8U);
  EXPECT_NEAR(list.scores.front(), 1.0, 1e-6);
}

TEST_F(ListsTest, ManyListsAreMadeInBatches) {
  std::vector<std::pair<std::size_t, std::size_t>> batches;
  for_each_batch_of_lists(
      source_, Side::kUsers, 17'000, 1U << 31U, [](std::size_t) { return ListRequest{.row = 0, .top = 1}; },
      [&](std::size_t first, auto, std::span<ItemList> lists) { batches.emplace_back(first, lists.size()); });
  EXPECT_THAT(batches, testing::ElementsAre(testing::Pair(0, 16'384), testing::Pair(16'384, 616)));
}

}  // namespace
}  // namespace concerto
