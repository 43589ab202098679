// Rankings over some of a model's items against rankings over all of them, of which the others are left out by hand.
#include "recommend/item_ranking.hpp"

#include <algorithm>
#include <numeric>

#include <gtest/gtest.h>

#include "concerto/compute/backends.hpp"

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

/// The first `k` of a list over all items that `may_stay`.
std::vector<RowIndex> filtered(std::span<const RowIndex> list, std::span<const RowIndex> may_stay, std::size_t k) {
  std::vector<RowIndex> kept;
  for (const RowIndex item : list) {
    if (kept.size() < k && std::ranges::find(may_stay, item) != may_stay.end()) kept.push_back(item);
  }
  kept.resize(k, kNoRow);
  return kept;
}

TEST(ItemRanking, SomeItemsAreRankedAsAmongAll) {
  const Model model = drawn_model();
  const CompressedMatrix seen = drawn_seen();
  const CompressedRows seen_rows = seen.view();
  const auto backend = make_reference_backend();
  std::vector<RowIndex> all(kItems);
  std::iota(all.begin(), all.end(), RowIndex{0});
  const ItemRanking everything(model, all, *backend);
  EXPECT_EQ(everything.size(), kItems);
  const std::vector<RowIndex> users = {4, 0, 2};
  for (const std::vector<RowIndex>& some :
       {std::vector<RowIndex>{9, 31, 8, 2, 17, 30}, std::vector<RowIndex>{5}, all}) {
    const ItemRanking ranking(model, some, *backend);
    for (const CompressedRows* exclude : {static_cast<const CompressedRows*>(nullptr), &seen_rows}) {
      const TopKResult whole = everything.best(model.users, users, exclude, kItems);
      const auto k = static_cast<std::uint32_t>(some.size());
      const TopKResult lists = ranking.best(model.users, users, exclude, k);
      ASSERT_EQ(lists.candidates.size(), users.size() * k);
      for (std::size_t place = 0; place < users.size(); ++place) {
        const auto list = std::span(lists.candidates).subspan(place * k, k);
        const auto wanted = filtered(std::span(whole.candidates).subspan(place * kItems, kItems), some, k);
        EXPECT_TRUE(std::ranges::equal(list, wanted)) << "user " << users[place] << " of " << k << " items";
        if (exclude == nullptr) continue;
        for (const RowIndex item : list) {
          EXPECT_FALSE(std::ranges::binary_search(seen_rows.row_columns(users[place]), item)) << "seen " << item;
        }
      }
    }
    const std::vector<RowIndex> items = {9, 5};
    const auto k = static_cast<std::uint32_t>(some.size());
    const TopKResult alike = ranking.most_similar(items, k);
    const TopKResult whole = everything.most_similar(items, kItems);
    for (std::size_t place = 0; place < items.size(); ++place) {
      const auto list = std::span(alike.candidates).subspan(place * k, k);
      EXPECT_EQ(std::ranges::count(list, items[place]), 0) << "itself";
      const auto wanted = filtered(std::span(whole.candidates).subspan(place * kItems, kItems - 1), some, k);
      EXPECT_TRUE(std::ranges::equal(list, wanted)) << "item " << items[place] << " of " << k << " items";
    }
  }
}

TEST(ItemRanking, LongListsAreMadeForFewAtATime) {
  std::vector<RowIndex> rows(5000);
  std::iota(rows.begin(), rows.end(), RowIndex{0});
  const auto sizes = [&](std::uint32_t k) {
    std::vector<RowIndex> visited;
    std::vector<std::size_t> batches;
    in_batches(rows, k, [&](std::span<const RowIndex> some) {
      visited.insert(visited.end(), some.begin(), some.end());
      batches.push_back(some.size());
    });
    EXPECT_EQ(visited, rows);
    return batches;
  };
  EXPECT_EQ(sizes(0), (std::vector<std::size_t>{4096, 904}));
  EXPECT_EQ(sizes(10), (std::vector<std::size_t>{4096, 904}));
  EXPECT_EQ(sizes(1U << 19).size(), 2500U);
  EXPECT_EQ(sizes(1U << 31).size(), 5000U);
}

}  // namespace
}  // namespace concerto
