// The baseline by likeness of items: both kinds find the other half of a pair that is always bought together.
#include "run/baselines/item_to_item.hpp"

#include <gtest/gtest.h>

namespace concerto {
namespace {

constexpr RowIndex kBuyers = 60;
constexpr RowIndex kGoods = 12;

/// Users have both items of three pairs; of the last pair of each, one is held out.
struct Pairs {
  CompressedMatrix train{kBuyers, kGoods, {0}, {}, {}};
  HeldOut test{{kBuyers, kGoods, {0}, {}, {}}, {}, 0};
  Pairs() {
    for (RowIndex user = 0; user < kBuyers; ++user) {
      const RowIndex held = 2 * (user % 6) + 1;
      for (RowIndex item = 0; item < kGoods; ++item) {
        const bool is_met = (item / 2 + user) % 2 == 0 || item == held - 1;
        if (is_met && item != held) train.columns.push_back(item);
      }
      test.known.columns.push_back(held);
      train.offsets.push_back(train.columns.size());
      test.known.offsets.push_back(test.known.columns.size());
    }
  }
};

TEST(ItemToItem, FindsWhatGoesTogether) {
  ThreadPool pool(2);
  const Pairs pairs;
  const CompressedMatrix by_item = transpose(pairs.train.view(), pool);
  for (const auto kind : {ItemToItem::Kind::kEase, ItemToItem::Kind::kCosine}) {
    const ItemToItem baseline(kind, pairs.train.view(), by_item.view(), pool);
    const MetricValues values =
        baseline.measure(pairs.test, pairs.train.view(), {}, {parse_metric("hr@3")}, pool).value();
    EXPECT_EQ(values.users_evaluated, kBuyers);
    EXPECT_GT(values.at("hr@3"), 0.5) << name_of(kind);
  }
}

TEST(ItemToItem, EndsOnRequest) {
  ThreadPool pool(2);
  const Pairs pairs;
  const CompressedMatrix by_item = transpose(pairs.train.view(), pool);
  const ItemToItem baseline(ItemToItem::Kind::kCosine, pairs.train.view(), by_item.view(), pool);
  std::stop_source stop;
  stop.request_stop();
  EXPECT_EQ(baseline.measure(pairs.test, pairs.train.view(), {}, {parse_metric("hr@3")}, pool, stop.get_token()),
            std::nullopt);
}

TEST(ItemToItem, IsTheKindThatFits) {
  EXPECT_EQ(ItemToItem::kind_for(3'000, 1U << 30), ItemToItem::Kind::kEase);
  EXPECT_EQ(ItemToItem::kind_for(20'000, 1U << 30), ItemToItem::Kind::kCosine);
  EXPECT_EQ(ItemToItem::kind_for(1'000'000, ~0ULL), ItemToItem::Kind::kCosine);
}

}  // namespace
}  // namespace concerto
