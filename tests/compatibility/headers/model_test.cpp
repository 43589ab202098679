// The headers of model, used as release 0.1.0 declared them.
#include "concerto/model/model.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

#include "model/version_log.hpp"
#include "user_data.hpp"

namespace {

using concerto::Side;

concerto::Model small_model() {
  concerto::Model model;
  model.objective.biases = true;
  model.objective.mean = 3.5;
  model.users = concerto::FactorTable({.rows = 70, .rank = 3, .biases = true});
  model.items = concerto::FactorTable(concerto::TableShape{5, 3, true});
  concerto::initialize(model.users, Side::kUsers, 1, 0.1);
  concerto::initialize(model.items, Side::kItems, 1, 0.1);
  model.users.biases()[69] = 0.25F;
  model.user_ids = concerto::IdMap::indices(70, concerto::kRowOrderSeed, 0);
  model.item_ids = concerto::IdMap::labels({"a", "b", "c", "d", "e"}, concerto::kRowOrderSeed, 1);
  model.values_ignored = false;
  model.lowest_value = 1.0F;
  model.highest_value = 5.0F;
  model.config = concerto::StoredConfig(R"({"model":{"rank":3}})");
  model.metrics = {{"rmse", 0.5}};
  return model;
}

TEST(Factors, AreRowsOfFloats) {
  const concerto::TableShape shape{.rows = 4, .rank = 3, .biases = true};
  concerto::FactorTable table(shape);
  EXPECT_EQ(table.shape(), shape);
  EXPECT_EQ(table.rows(), 4U);
  EXPECT_EQ(table.rank(), 3U);
  EXPECT_EQ(table.stride(), concerto::FactorTable::padded(3));
  EXPECT_GE(concerto::FactorTable::bytes(shape), sizeof(float) * 4 * 3);
  table.row(2)[1] = 1.5F;
  const concerto::FactorTable& seen = table;
  EXPECT_EQ(seen.data()[2 * seen.stride() + 1], 1.5F);
  EXPECT_EQ(seen.row(2).size(), 3U);
  EXPECT_EQ(seen.biases().size(), 4U);
  EXPECT_EQ(seen.bias(0), 0.0F);
}

TEST(Models, AreWrittenLoadedAndExported) {
  const user::Scratch scratch;
  const concerto::Model model = small_model();
  concerto::check_model_target(scratch / "m");
  concerto::save_model(model, scratch / "m");
  EXPECT_TRUE(concerto::is_model(scratch / "m"));
  EXPECT_NE(concerto::read_manifest(scratch / "m").find("concerto-model"), std::string::npos);

  const concerto::Model loaded = concerto::load_model(scratch / "m");
  EXPECT_EQ(loaded.users.shape(), model.users.shape());
  EXPECT_EQ(loaded.users.bias(69), 0.25F);
  EXPECT_EQ(loaded.items.row(4)[2], model.items.row(4)[2]);
  EXPECT_EQ(loaded.item_ids.text(0), model.item_ids.text(0));
  EXPECT_EQ(loaded.user_ids.kind(), concerto::IdKind::kIndex);
  EXPECT_EQ(loaded.objective.mean, 3.5);
  EXPECT_EQ(loaded.lowest_value, 1.0F);
  EXPECT_EQ(loaded.highest_value, 5.0F);
  EXPECT_FALSE(loaded.values_ignored);
  EXPECT_EQ(loaded.config.json(), model.config.json());
  EXPECT_EQ(loaded.metrics, model.metrics);

  concerto::export_model(loaded, concerto::ExportFormat::kNpy, scratch / "npy");
  concerto::export_model(loaded, concerto::ExportFormat::kText, scratch / "text");
  concerto::export_model(loaded, concerto::ExportFormat::kSafetensors, scratch / "m.safetensors");
  for (const char* name : {"npy/users.npy", "npy/item_biases.npy", "npy/user_ids.txt", "m.safetensors"}) {
    EXPECT_TRUE(std::filesystem::is_regular_file(scratch / name)) << name;
  }
  EXPECT_THROW((void)concerto::load_model(scratch / "npy"), concerto::Error);
}

TEST(Objectives, WeighEntriesAndRows) {
  concerto::Objective objective;
  objective.kind = concerto::ObjectiveKind::kExplicit;
  objective.regularization = 0.5;
  objective.regularization_exponent = 1.0;
  objective.bias_regularization = 0.25;
  objective.mean = 3.0;
  EXPECT_FALSE(objective.is_implicit());
  EXPECT_EQ(objective.base_weight(), 0.0);
  const concerto::Objective::EntryWeights weights = objective.entry_weights(5.0F, 0.5F);
  EXPECT_EQ(weights.gram, 1.0F);
  EXPECT_EQ(weights.right, 1.5F);
  EXPECT_EQ(objective.entry_loss(5.0F, 3.0), 4.0);
  EXPECT_EQ(objective.penalty(4.0, 100.0), 2.0);
  EXPECT_EQ(objective.bias_penalty(4.0), 1.0);

  objective.kind = concerto::ObjectiveKind::kImplicitUnobserved;
  objective.unobserved_weight = 0.25;
  EXPECT_EQ(objective.base_weight(), 0.25);
  EXPECT_EQ(objective.penalty(4.0, 16.0), 4.0);

  objective.kind = concerto::ObjectiveKind::kImplicitAlpha;
  objective.alpha = 2.0;
  objective.confidence = concerto::Confidence::kOnePlus;
  EXPECT_EQ(objective.observed_confidence(3.0F), 7.0F);
  objective.confidence = concerto::Confidence::kProduct;
  EXPECT_EQ(objective.observed_confidence(3.0F), 6.0F);
  EXPECT_FALSE(objective.counts(-1.0F));
}

TEST(Versions, AreLoggedAndReplayed) {
  const user::Scratch scratch;
  const concerto::Model model = small_model();
  concerto::VersionLog log(scratch / "versions", 0, 1, model.users.shape(), model.items.shape());
  log.add(Side::kUsers, {0, 70}, model.users);
  const std::array<float, 4> row{1.0F, 2.0F, 3.0F, 0.5F};
  log.add(Side::kItems, {2, 3}, std::as_bytes(std::span(row)), row.size());
  log.finish();
  concerto::VersionHistory history(scratch / "versions");
  ASSERT_EQ(history.times().size(), 2U);
  history.advance(history.times().back());
  EXPECT_EQ(history.users().bias(69), 0.25F);
  EXPECT_EQ(history.items().row(2)[1], 2.0F);
  EXPECT_EQ(history.items().bias(2), 0.5F);
}

}  // namespace
