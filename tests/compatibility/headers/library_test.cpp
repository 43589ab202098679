// The library, model versions, snapshots and encrypted files, used as release 0.2.0 declared them.
#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "concerto.hpp"
#include "io/encryption/stored_file.hpp"
#include "model/snapshot/snapshot.hpp"
#include "model/snapshot/snapshot_writer.hpp"
#include "user_data.hpp"

namespace {
namespace release_0_2 {

using Names = std::vector<std::string>;
using Metrics = std::vector<std::pair<std::string, double>>;

concerto::Ratings read_ratings(const user::Scratch& scratch, bool held_out = false) {
  return concerto::Ratings::read(scratch.write("ratings.txt", user::ratings(held_out)), concerto::DataConfig{}, 1);
}

concerto::Config small_config() {
  concerto::Config config = concerto::default_config("explicit");
  config.model.rank = 4;
  config.model.regularization = 0.05;
  config.model.defaults = "fixed";  // The changelog's upgrade step for tuned configurations.
  config.solver.epochs = 6;
  config.compute.backend = "cpu";
  config.compute.threads = 1;
  return config;
}

/// Returns the source of a new key.
std::string new_key(const user::Scratch& scratch, const std::string& name) {
  const std::filesystem::path file = scratch.write(name, concerto::AtRestKey::draw_text());
  std::filesystem::permissions(file, std::filesystem::perms::owner_read);
  return file.string();
}

TEST(Library, TakesRatingsFromCallsAndArrays) {
  concerto::Ratings added;
  added.add("ann", "assam");
  added.add("bob", "assam", 1.0F);
  EXPECT_EQ(added.size(), 2U);
  const concerto::IdArray users{.values = {0, 1, 1}, .names = {"ann", "bob"}, .count = 0};
  const concerto::IdArray items{.values = {2, 0, 1}, .names = {}, .count = 3};
  EXPECT_EQ(concerto::Ratings::from(users, items).size(), 3U);
  EXPECT_EQ(concerto::Ratings::from(users, items, {1.0F, 2.0F, 3.0F}, {10, 20, 30}).size(), 3U);
  EXPECT_THROW((void)concerto::Ratings::from(users, items, {1.0F}), concerto::Error);
}

TEST(Library, TrainsAndRecommends) {
  const user::Scratch scratch;
  const concerto::Ratings seen = read_ratings(scratch);
  const concerto::Recommender model = concerto::train(seen, small_config());
  const concerto::Ratings nothing;  // The changelog's upgrade step for lists with seen items.
  const std::vector<concerto::ScoredItem> best = model.recommend("0", 2, &nothing);
  ASSERT_EQ(best.size(), 2U);
  EXPECT_EQ(std::stoi(best[0].item) % 3, 0);
  EXPECT_GE(best[0].score, best[1].score);
  EXPECT_EQ(model.recommend("0", user::kItems, &nothing).size(), user::kItems);
  EXPECT_LT(model.recommend("0", user::kItems, &seen).size(), user::kItems);
  EXPECT_EQ(model.recommend(Names{"0", "1"}, 3, &seen).at(1).size(), 3U);
  EXPECT_THROW((void)model.recommend("nobody", 1), concerto::Error);
  EXPECT_EQ(std::stoi(model.similar("1", 1).at(0).item) % 3, 1);
  EXPECT_FALSE(model.explain("0", "3").empty());
  EXPECT_FALSE(model.explain("0", "3", seen).empty());

  concerto::Ratings histories;
  histories.add("new", "2", 5.0F);
  const auto [name, items] = model.recommend_from(histories, 3).at(0);
  EXPECT_EQ(name, "new");
  EXPECT_EQ(items.size(), 3U);

  const concerto::Ratings held_out = read_ratings(scratch, true);
  const Metrics metrics = model.evaluate(held_out, seen, {"rmse", "recall@5"});
  EXPECT_EQ(metrics.at(0).first, "rmse");
  EXPECT_LT(metrics.at(0).second, 1.5);
  EXPECT_EQ(model.evaluate(held_out, Names{"rmse", "recall@5"}), metrics);

  const concerto::Model& factors = model.model();
  EXPECT_EQ(factors.users.rank(), 4U);
  const concerto::CompressedRows trained = model.trained();
  [[maybe_unused]] const concerto::CompressedMatrix matrix = model.rows_of(held_out);
  const std::array<concerto::RowIndex, 2> rows{0, 1};
  const concerto::RowLists lists = model.recommend_rows(rows, 3, &trained);
  EXPECT_EQ(lists.count, 3U);
  EXPECT_EQ(lists.scores.size(), 6U);
  EXPECT_LE(model.recommend_rows(rows, 2, nullptr, rows).items.at(0), rows[1]);
}

TEST(Library, ReportsEpochsAndSearchesSettings) {
  const user::Scratch scratch;
  concerto::Config config = small_config();
  config.data.split = concerto::SplitConfig{.test = 0.1};
  std::uint32_t last = 0;
  const concerto::OnEpoch on_epoch = [&last](std::uint32_t epoch, std::uint32_t epochs) {
    last = epoch;
    return epoch < epochs / 2;
  };
  EXPECT_FALSE(concerto::train(read_ratings(scratch), config, on_epoch, std::stop_token{}).metrics().empty());
  EXPECT_EQ(last, 3U);

  const concerto::Config open = concerto::make_config({{"model.rank", 4}, {"compute.backend", "cpu"}});
  std::vector<concerto::SearchTrial> trials;
  const concerto::Config found = concerto::find_settings(
      read_ratings(scratch), open, concerto::SearchBudget{.epochs = 60, .seconds = 600.0}, "rmse",
      [&trials](const concerto::SearchTrial& trial) { trials.push_back(trial); }, std::stop_token{});
  EXPECT_EQ(found.model.rank, 4U);
  ASSERT_FALSE(trials.empty());
  EXPECT_TRUE(!trials[0].settings.empty() && trials[0].epochs > 0 && trials[0].score > 0 && trials[0].seconds >= 0);
}

TEST(Library, KeepsVersions) {
  const user::Scratch scratch;
  const std::filesystem::path folder = scratch / "model";
  const concerto::Recommender model = concerto::train(read_ratings(scratch), small_config());
  model.save(folder);
  EXPECT_FALSE(concerto::has_versions(folder));
  model.save(folder, "monday");
  const concerto::ModelTarget target(folder, "tuesday", false);
  concerto::check_model_target(target);
  concerto::save_model(model.model(), target);
  EXPECT_EQ(concerto::version_names(folder), (Names{"monday", "tuesday", "untagged"}));
  EXPECT_EQ(concerto::current_version(folder), std::optional<std::string>("monday"));
  const concerto::ModelReference reference = concerto::split_reference(target.reference());
  EXPECT_EQ(reference.directory, target.directory);
  EXPECT_EQ(reference.version, target.tag);
  EXPECT_EQ(concerto::Recommender::open(target.reference(), small_config().compute).recommend("0", 1).size(), 1U);
  concerto::use_version(folder, "tuesday");
  EXPECT_EQ(concerto::model_folder(folder), concerto::version_folder(folder, "tuesday"));
  EXPECT_EQ(concerto::use_earlier_version(folder), "monday");
  concerto::remove_versions(folder, {"tuesday"});
  EXPECT_EQ(concerto::free_version_name(folder, "monday"), "monday-2");
  EXPECT_TRUE(concerto::remove_abandoned_versions(folder).empty());
  static_assert(concerto::is_version_name("2026-01-31") && !concerto::is_version_name("current"));
  static_assert(concerto::kLongestVersionName >= 64 && !concerto::kVersionNameRule.empty());
}

TEST(Snapshots, AreWrittenListedAndRestored) {
  const user::Scratch scratch;
  const std::filesystem::path path = scratch / "snapshots";
  const concerto::SnapshotTable table{.name = "users", .rows = 2, .width = 2};
  const std::vector<float> values{1.0F, 2.0F, 3.0F, 4.0F};
  {
    concerto::SnapshotFolder folder(path, 3, concerto::Log{});
    for (std::uint32_t epoch = 1; epoch <= 2; ++epoch) {
      concerto::SnapshotPart part;
      part.add({.table = "users", .rows = {0, 2}, .term = 1, .serial = epoch, .clock = epoch}, 2, values.data(), 2);
      concerto::write_snapshot_part(path, folder.run(), epoch, 0, part);
      const concerto::SnapshotHead head{
          .epoch = epoch, .ranks = 1, .data = "data", .config = "{}", .record = "", .tables = {table}};
      ASSERT_TRUE(folder.finish(epoch, head, 1).has_value());
    }
  }
  const concerto::SnapshotEntry newest = concerto::list_snapshots(path).at(0);
  EXPECT_EQ(concerto::find_snapshot(path, newest.name).number, 2U);
  EXPECT_FALSE(newest.is_set_aside);
  const concerto::Snapshot snapshot = concerto::read_snapshot(newest.path);
  EXPECT_EQ(snapshot.bytes(), sizeof(float) * values.size());
  EXPECT_EQ(snapshot.parts.at(0).blocks.at(0).block.serial, 2U);

  concerto::ThreadPool pool(1);
  std::vector<float> loaded(values.size());
  const std::vector<concerto::SnapshotTarget> targets{{.table = table, .data = loaded.data(), .stride = 2}};
  concerto::load_snapshot(snapshot, targets, pool);
  EXPECT_EQ(loaded, values);
  EXPECT_EQ(concerto::roll_back_snapshots(path, "1", pool).size(), 1U);
  const concerto::SnapshotTargets targets_of = [&targets](const concerto::Snapshot&) { return std::vector(targets); };
  EXPECT_EQ(concerto::restore_snapshot(path, targets_of, pool, concerto::Log{}).value().head.epoch, 1U);
}

TEST(Encryption, CoversFilesAndModels) {
  const user::Scratch scratch;
  const concerto::SharedKey key = concerto::AtRestKey::read(new_key(scratch, "old.key"));
  const std::array<std::filesystem::path, 1> files{scratch / "file"};
  concerto::StoredOutput output(files[0], key);
  output.write("content");
  output.finish();
  EXPECT_EQ(concerto::key_ids_of(files[0]), std::vector<std::uint64_t>{key->id()});
  const concerto::SharedKey other = concerto::AtRestKey::held_or_read(new_key(scratch, "new.key"));
  concerto::change_key(files, *other);
  const concerto::StoredInput input(files[0]);
  EXPECT_EQ(input.key(), concerto::AtRestKey::find(other->id()));
  EXPECT_EQ(input.size(), 7U);
  EXPECT_EQ(input.text(), "content");
  std::array<char, 3> part{};
  input.read_at(4, std::as_writable_bytes(std::span(part)));
  EXPECT_EQ(std::string(part.begin(), part.end()), "ent");

  concerto::Config config = small_config();
  config.security.at_rest_key = (scratch / "new.key").string();
  concerto::train(read_ratings(scratch), config).save(scratch / "model");
  EXPECT_TRUE(concerto::is_encrypted(scratch / "model/manifest.json"));
  EXPECT_EQ(concerto::Recommender::open(scratch / "model").recommend("0", 1).size(), 1U);
  EXPECT_STREQ(concerto::kAtRestKeyVariable, "CONCERTO_AT_REST_KEY");
}

}  // namespace release_0_2
}  // namespace
