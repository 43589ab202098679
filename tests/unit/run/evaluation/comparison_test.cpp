// The previous model is measured alike whether the users of the two models are in memory or read in groups.
#include "run/evaluation/comparison.hpp"

#include <gmock/gmock.h>

#include "compute/backends.hpp"
#include "data/partition.hpp"
#include "unit/model/model_support.hpp"

namespace concerto::test {
namespace {

constexpr RowIndex kUsers = 9'000;
constexpr RowIndex kItems = 12;
constexpr std::uint32_t kRank = 512;  // The users take three groups.

/// Factors depend on the ids alone, and rows on the seed.
Model model_of(RowIndex users, RowIndex items, std::uint64_t seed) {
  Model model;
  model.user_ids = IdMap::indices(users, seed, 0);
  model.item_ids = IdMap::indices(items, seed, 1);
  model.users = FactorTable({users, kRank, false});
  model.items = FactorTable({items, kRank, false});
  for (RowIndex id = 0; id < users; ++id) model.users.row(model.user_ids.row_order()[id])[id % 7] = 1.0F;
  for (RowIndex id = 0; id < items; ++id) {
    for (RowIndex c = 0; c < 7; ++c)
      model.items.row(model.item_ids.row_order()[id])[c] = static_cast<float>((id + c) % 13);
  }
  return model;
}

/// Gives each user the item whose id is the user's plus `shift`. The model must know it.
CompressedMatrix one_each(const Model& model, RowIndex shift) {
  CompressedMatrix entries{model.users.rows(), model.items.rows(), {0}, {}, {}};
  for (const RowIndex id : model.user_ids.rank_order()) {
    entries.columns.push_back(model.item_ids.row_order()[(id + shift) % kItems]);
    entries.offsets.push_back(entries.columns.size());
  }
  return entries;
}

TEST(Comparison, DoesNotDependOnRowsOrGroups) {
  const TemporaryFolder folder;
  const Model old = model_of(kUsers - 1'000, kItems + 1, 1);
  save_model(old, folder / "old");
  ThreadPool pool(1);
  const auto backend = make_cpu_backend(pool);
  const std::vector<Metric> metrics{parse_metric("recall@3")};
  const double expected =
      measure_model(old, {one_each(old, 0), {}}, one_each(old, 1).view(), metrics, false, *backend).at("recall@3");

  Model model = model_of(kUsers, kItems, 2);
  const CompressedMatrix trained = one_each(model, 1);
  const HeldOut test{one_each(model, 0), {}};
  const ComparisonInputs run{trained.view(), test, metrics, false, *backend, pool};
  const Comparison whole = compare_with_previous(folder / "old", model, run, Log());
  model.read_users = [held = model](RowRange rows) { return user_rows(held, rows); };
  const Comparison grouped = compare_with_previous(folder / "old", model, run, Log());
  for (const Comparison& comparison : {whole, grouped}) {
    const MetricValues previous = comparison.previous.value_or(MetricValues{});
    EXPECT_NEAR(previous.at("recall@3"), expected, 1e-12);
    EXPECT_EQ(previous.users_evaluated, kUsers - 1'000);
    EXPECT_EQ(previous.unknown_users, 1'000U);
    EXPECT_EQ(comparison.current.value_or(MetricValues{}).users_evaluated, kUsers - 1'000);
  }
  EXPECT_NEAR(grouped.current.value_or(MetricValues{}).at("recall@3"),
              whole.current.value_or(MetricValues{}).at("recall@3"), 1e-12);
}

}  // namespace
}  // namespace concerto::test
