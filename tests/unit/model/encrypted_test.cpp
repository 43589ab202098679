// Models and snapshots under a key: all files are encrypted, parts can be read, and plain files never follow them.
#include <numeric>

#include <gmock/gmock.h>

#include "concerto/model/versions.hpp"

#include "io/encryption/stored_file.hpp"
#include "model/model_reader.hpp"
#include "model/snapshot/snapshot_writer.hpp"
#include "model_support.hpp"
#include "support/same_bytes.hpp"
#include "support/stored_files.hpp"

namespace concerto::test::of_encryption {
namespace {

namespace fs = std::filesystem;

class Encrypted : public WithSecretFolder {
 protected:
  Encrypted() {
    constexpr RowIndex kUsers = 5000;  // several pieces
    std::vector<std::string> labels;
    model_.users = FactorTable({.rows = kUsers, .rank = 3, .biases = true});
    for (RowIndex row = 0; row < kUsers; ++row) {
      labels.push_back("user" + std::to_string(10'000 + row));
      std::iota(model_.users.row(row).begin(), model_.users.row(row).end(), 3.0F * float(row));
      model_.users.biases()[row] = float(row);
    }
    model_.user_ids = IdMap::labels(labels, kRowOrderSeed, 0);
    model_.item_counts = {4, 5, 6};
    model_.key = key_named("key");
  }
  static std::vector<fs::path> files_in(const fs::path& folder) {
    return {fs::directory_iterator(folder), fs::directory_iterator()};
  }

  Model model_ = small_model();
  const fs::path path_ = folder_ / "written";
};

TEST_F(Encrypted, AModelComesBackWithItsKeyAndShowsNothingWithout) {
  save_model(model_, path_);
  EXPECT_EQ(files_in(path_).size(), 8U);
  for (const fs::path& file : files_in(path_)) {
    EXPECT_THAT(key_ids_of(file), testing::ElementsAre(model_.key->id())) << file;
    for (const char* word : {"gamma ray", "user149", "rmse"}) EXPECT_EQ(read_file(file).find(word), std::string::npos);
  }
  model_.key = nullptr;
  EXPECT_EQ(code_thrown_by([&] { return load_model(path_); }), ErrorCode::kBadInput);
  EXPECT_EQ(code_thrown_by([&] { return read_manifest(path_); }), ErrorCode::kBadInput);
  const SharedKey key = key_named("key");
  const Model loaded = load_model(path_);
  EXPECT_TRUE(same_bytes(loaded.users, model_.users) && same_bytes(loaded.items, model_.items));
  EXPECT_EQ(loaded.user_ids.serialize(), model_.user_ids.serialize());
  EXPECT_EQ(loaded.item_counts, model_.item_counts);
  EXPECT_EQ(loaded.key, key) << "what is made of it is encrypted too";
}

TEST_F(Encrypted, AModelThatIsLargeEnoughForSeveralThreadsComesBackOrIsRefusedWhole) {
  for (const std::uint32_t rank : {1776U, 1779U}) {  // without and with padding
    model_.users = FactorTable({.rows = 5000, .rank = rank, .biases = true});
    model_.items = FactorTable({.rows = 3, .rank = rank, .biases = true});
    for (RowIndex row = 0; row < 5000; ++row) {
      std::iota(model_.users.row(row).begin(), model_.users.row(row).end(), float(row));
      model_.users.biases()[row] = float(row);
    }
    save_model(model_, path_);
    const float before = std::exchange(model_.users.row(4321)[7], std::numeric_limits<float>::infinity());
    EXPECT_EQ(code_thrown_by([&] { save_model(model_, path_); }), ErrorCode::kBadInput);
    model_.users.row(4321)[7] = before;
    const FactorTable loaded = load_model(path_).users;
    ASSERT_TRUE(same_bytes(loaded, model_.users)) << rank;
    EXPECT_TRUE(std::equal(loaded.data(), loaded.data() + 5000 * loaded.stride(), model_.users.data())) << "padding";
  }
}

TEST_F(Encrypted, PiecesOfAModelAreReadApartAndDamageCostsOnlyItsOwn) {
  save_model(model_, path_);
  const fs::path largest = std::ranges::max(
      files_in(path_), {}, [](const fs::path& file) { return StoredInput(file).size() == sizeof(float) * 5000 * 3; });
  std::string stored = read_file(largest);
  stored.back() ^= 1;
  replace(largest, stored);
  const ModelReader reader(path_);
  const RowIndex step = reader.piece_rows(Side::kUsers);
  ASSERT_LT(3 * step, 5000U);
  const FactorTable part = reader.rows(Side::kUsers, {step, 3 * step});
  ASSERT_EQ(part.rows(), 2 * step);
  for (RowIndex row = 0; row < part.rows(); ++row) {
    ASSERT_TRUE(same_bytes<float>(part.row(row), model_.users.row(step + row))) << row;
    ASSERT_EQ(part.bias(row), model_.users.bias(step + row));
  }
  EXPECT_EQ(code_thrown_by([&] { return reader.rows(Side::kUsers, {step, 5000}); }), ErrorCode::kCorrupt);
}

TEST_F(Encrypted, APlainFileInAModelIsNotTaken) {
  save_model(model_, path_);
  for (const fs::path& file : files_in(path_)) {
    const std::string stored = read_file(file);
    replace(file, StoredInput(file).text());
    EXPECT_EQ(code_thrown_by([&] { return load_model(path_); }), ErrorCode::kCorrupt) << file;
    replace(file, stored);
  }
}

TEST_F(Encrypted, NoPlainModelOrVersionFollowsAnEncryptedOne) {
  const fs::path versions = folder_ / "versions";
  save_model(small_model(), path_);
  save_model(model_, path_);
  save_model(model_, ModelTarget(versions, "v1", true));
  for (const ModelTarget& target : {ModelTarget(path_), ModelTarget(versions, "v2", true)}) {
    EXPECT_THAT(message_of([&] { save_model(small_model(), target); }),
                testing::HasSubstr("the new files would not be"));
    EXPECT_EQ(load_model(target.directory).key, model_.key);
  }
}

TEST_F(Encrypted, ASnapshotIsWrittenInPartsAndNoneOfThemMayBePlain) {
  const SnapshotTable table{"users", 300'000, 7};  // more than one transfer from the disk
  std::vector<float> written(std::size_t{table.rows} * 7), read(written.size());
  std::iota(written.begin(), written.end(), 0.0F);
  int finished = 0;
  SnapshotFolder folder(path_, 2, Log(), {model_.key, [&](const Snapshot&) { ++finished; }});
  const auto take = [&](std::uint32_t epoch, const SharedKey& second_key) {
    for (const Rank writer : {0, 1}) {
      const RowRange rows = writer == 0 ? RowRange{0, 1001} : RowRange{1001, table.rows};
      SnapshotPart part;
      part.key = writer == 0 ? model_.key : second_key;
      part.add({"users", rows, 1, epoch, epoch}, 7, &written[std::size_t{rows.begin} * 7], 7);
      write_snapshot_part(path_, folder.run(), epoch, writer, part);
    }
    return folder.finish(epoch, {epoch, 2, "data", "{}", "", {table}}, 2).value().path;
  };
  const fs::path taken = take(1, model_.key);
  for (const fs::path& file : files_in(taken)) EXPECT_TRUE(is_encrypted(file)) << file;
  EXPECT_EQ(code_thrown_by([&] { return take(2, nullptr); }), ErrorCode::kCorrupt);
  EXPECT_EQ(finished, 1);
  ThreadPool pool(2);
  const auto targets = [&](const Snapshot&) { return std::vector<SnapshotTarget>{{table, read.data(), 7}}; };
  EXPECT_EQ(restore_snapshot(path_, targets, pool, Log()).value().path, taken);
  EXPECT_TRUE(read == written);

  const std::vector<fs::path> files = files_in(taken);
  change_key(files, *key_named("not held"));
  EXPECT_EQ(code_thrown_by([&] { return restore_snapshot(path_, targets, pool, Log()); }), ErrorCode::kBadInput)
      << "a missing key is no damage, for which an older snapshot would be taken";
}

}  // namespace
}  // namespace concerto::test::of_encryption
