// Lists and errors that are put together from batches of items equal those of the whole matrix.
#include "train/metrics/item_batches.hpp"

#include <ranges>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "support/thread_team.hpp"
#include "train/lost_rows.hpp"
#include "unit/train/small_data.hpp"

namespace concerto::test {
namespace {

/// The factors are small whole numbers, so that all scores are exact and many are equal.
class ItemsInBatches : public ::testing::Test {
 protected:
  static constexpr RowIndex kUsers = 40;
  static constexpr RowIndex kItems = 50;

  static FactorTable whole_numbers(RowIndex rows) {
    FactorTable table({rows, 3, true});
    Random random(rows);
    for (RowIndex row = 0; row < rows; ++row) {
      for (float& value : table.row(row)) value = static_cast<float>(random.below(3)) - 1.0F;
      table.biases()[row] = static_cast<float>(random.below(2));
    }
    return table;
  }

  ItemBatches batches(Backend& on, std::vector<RowRange> ranges) const {
    return [this, &on, ranges = std::move(ranges)](const VisitItems& visit) {
      for (const RowRange rows : ranges) {
        const RowStore batch(on, copy_held_rows(items.factors(), rows));
        visit(rows, batch.buffer(), &batch.factors());
      }
    };
  }

  /// With 60 places, every list is incomplete.
  [[nodiscard]] std::vector<TopKQuery> queries(std::span<const RowIndex> rows) const {
    return {{&users.buffer(), rows, &items.buffer(), &seen, 7, false, tie_order},
            {&users.buffer(), rows, &items.buffer(), nullptr, 1},
            {&users.buffer(), rows, &items.buffer(), &seen, 60, false, tie_order}};
  }

  static void expect_same_lists(const TopKResult& actual, const TopKResult& expected) {
    EXPECT_EQ(actual.candidates, expected.candidates);
    EXPECT_EQ(actual.scores, expected.scores);
  }

  std::unique_ptr<Backend> backend = make_reference_backend();
  RowStore users{*backend, whole_numbers(kUsers)};
  RowStore items{*backend, whole_numbers(kItems)};
  Dataset data = planted_data(kUsers, kItems);
  CompressedRows seen = data.by_user();
  std::vector<RowIndex> tie_order = random_permutation(kItems, 1, 2);
};

TEST_F(ItemsInBatches, GiveTheListsOfTheWholeMatrix) {
  for (const std::vector<RowIndex>& rows : {std::vector<RowIndex>{0, 3, 12, 39}, {}}) {
    for (const TopKQuery& query : queries(rows)) {
      for (const std::vector<RowRange>& cut :
           {std::vector<RowRange>{{0, kItems}}, {{0, 1}, {1, 4}, {4, 30}, {30, kItems}}})
        expect_same_lists(rank_item_batches(*backend, query, kItems, batches(*backend, cut)), backend->top_k(query));
    }
  }
}

TEST_F(ItemsInBatches, AreVisitedEvenWithoutUsers) {
  int calls = 0;
  (void)rank_item_batches(*backend, queries({}).front(), kItems, [&](const VisitItems&) { ++calls; });
  EXPECT_EQ(calls, 1);
}

TEST_F(ItemsInBatches, GiveTheSameListsIfTheUsersVisitTheirOwners) {
  const std::vector<std::vector<RowRange>> own_items{{{0, 10}, {45, kItems}}, {}, {{10, 45}}};
  const std::vector<std::vector<RowIndex>> own_users{{1, 5, 12}, {20, 39}, {}};
  run_as_team(3, [&](const data::Team& team) {
    const auto mine = make_reference_backend();
    const std::vector<RowIndex>& rows = own_users[team.index()];
    FactorTable visitors({static_cast<RowIndex>(rows.size()), 3, true});
    for (RowIndex k = 0; k < rows.size(); ++k) visitors.copy_rows(users.factors(), {rows[k], rows[k] + 1}, k);
    for (const TopKQuery& query : queries(rows)) {
      expect_same_lists(rank_at_owners(*mine, query, visitors, kItems, batches(*mine, own_items[team.index()]), team),
                        mine->top_k(query));
    }
  });
}

TEST_F(ItemsInBatches, GiveTheErrorsOfTheWholeMatrixAlsoForUnknownRows) {
  HeldOut part = held_out_of(kUsers, kItems, planted_entries(kUsers, kItems, 0.1, 9));
  part.unknown = {{kNoRow, 0, 4.0F}, {kNoRow, 33, 1.0F}, {5, kNoRow, 2.0F}, {kNoRow, kNoRow, 3.0F}};
  const std::vector metrics{parse_metric("rmse"), parse_metric("mae")};
  Scorer scorer{backend.get(), &users.buffer(), &items.buffer(), &users.factors(), &items.factors(), 3.0};
  const MetricValues expected = evaluate(scorer, part, seen, metrics);
  scorer.items = nullptr;
  scorer.host_items = nullptr;
  MetricSums sums(metrics, part.facts());
  measure_ratings_in_batches(scorer, part, batches(*backend, {{0, 4}, {4, 30}, {30, kItems}}), sums);
  for (const auto& [name, value] : expected.values)
    EXPECT_NEAR(sums.values(part.facts()).at(name), value, 1e-12) << name;
}

}  // namespace
}  // namespace concerto::test
