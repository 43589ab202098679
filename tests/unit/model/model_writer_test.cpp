// Pieces of model directories: the bytes do not depend on where the rows come from; damage is found in its piece and
// named by rows; models of the first format are still read.
#include "model/model_writer.hpp"

#include <algorithm>
#include <map>

#include <gmock/gmock.h>

#include "base/checksum.hpp"
#include "data/partition.hpp"
#include "model_support.hpp"

namespace concerto::test {
namespace {

namespace fs = std::filesystem;
using testing::EndsWith;
using testing::HasSubstr;

/// 200 users in four chunks, the last of 8 rows, and 70 items in two.
Model model_of_chunks(bool biases) {
  Model model;
  model.objective.biases = biases;
  model.users = FactorTable({.rows = 200, .rank = 5, .biases = biases});
  model.items = FactorTable({.rows = 70, .rank = 5, .biases = biases});
  initialize(model.users, Side::kUsers, 3, 1.0);
  initialize(model.items, Side::kItems, 3, 1.0);
  for (FactorTable* table : {&model.users, &model.items}) {
    for (std::size_t row = 0; row < table->biases().size(); ++row)
      table->biases()[row] = 0.5F * static_cast<float>(row);
  }
  model.user_ids = IdMap::indices(200, kRowOrderSeed, 0);
  model.item_ids = IdMap::indices(70, kRowOrderSeed, 1);
  return model;
}

std::map<std::string, std::string> files_of(const fs::path& folder) {
  std::map<std::string, std::string> files;
  for (const auto& file : fs::directory_iterator(folder)) {
    files[file.path().filename().string()] = read_file(file.path());
  }
  return files;
}

/// The manifest without its own checksum, changed, with one that fits.
void change_manifest(const fs::path& model, const std::function<void(std::string&)>& change) {
  std::string text = read_file(model / "manifest.json");
  text.resize(text.rfind(",\n  \"manifest_checksum\""));
  change(text);
  const std::string sum = checksum_text(checksum(std::as_bytes(std::span(text.data(), text.size()))));
  put_file(model / "manifest.json", text + ",\n  \"manifest_checksum\": \"" + sum + "\"\n}\n");
}

void replace_once(std::string& text, const std::string& from, const std::string& to) {
  const std::size_t place = text.find(from);
  ASSERT_NE(place, std::string::npos) << from << " is not in " << text;
  text.replace(place, from.size(), to);
}

TEST(ModelWriter, RowsThatAreReadOnDemandGiveTheSameBytes) {
  for (const bool biases : {true, false}) {
    const TemporaryFolder folder;
    save_model(model_of_chunks(biases), folder / "whole");
    const Model lazy = load_model_lazily(folder / "whole", SeenPart::kNone);
    ASSERT_TRUE(lazy.read_users);
    save_model(lazy, folder / "again");
    EXPECT_EQ(files_of(folder / "again"), files_of(folder / "whole"));
    EXPECT_EQ(std::distance(fs::directory_iterator(folder.path()), fs::directory_iterator()), 2) << "nothing is left";
  }
}

TEST(ModelWriter, WhatIsNotCommittedIsGone) {
  const TemporaryFolder folder;
  const Model model = model_of_chunks(true);
  save_model(model, folder / "m");
  const auto before = files_of(folder / "m");
  {
    const StagedModel staged(folder / "m");
    put_file(staged.folder() / "user_factors.bin", "half");
  }
  EXPECT_EQ(files_of(folder / "m"), before);
  EXPECT_EQ(std::distance(fs::directory_iterator(folder.path()), fs::directory_iterator()), 1);
}

TEST(ModelWriter, DamageIsNamedByTheRowsOfItsPiece) {
  const TemporaryFolder folder;
  const Model model = model_of_chunks(true);
  save_model(model, folder / "m");
  const auto message_with_flip = [&](const std::string& name, std::size_t place) {
    const std::string whole = read_file(folder / "m" / name);
    std::string damaged = whole;
    damaged[place] = static_cast<char>(damaged[place] ^ 0x04);
    put_file(folder / "m" / name, damaged);
    const std::string message = message_of([&] { (void)load_model(folder / "m"); });
    put_file(folder / "m" / name, whole);
    return message;
  };
  const auto wanted = [&](const std::string& name, const std::string& rows) {
    return (folder / "m" / name).string() + ": file is corrupt: the checksum of rows " + rows +
           " does not match the manifest";
  };
  EXPECT_EQ(message_with_flip("user_factors.bin", 0), wanted("user_factors.bin", "0 to 64"));
  EXPECT_EQ(message_with_flip("user_factors.bin", 64 * 20), wanted("user_factors.bin", "64 to 128"));
  EXPECT_EQ(message_with_flip("user_factors.bin", 199 * 20 + 19), wanted("user_factors.bin", "192 to 200"));
  EXPECT_EQ(message_with_flip("item_biases.bin", 69 * 4), wanted("item_biases.bin", "64 to 70"));
  EXPECT_EQ(load_model(folder / "m").users.rows(), 200U);
}

TEST(ModelWriter, PiecesOfAManifestMustFitTheirFile) {
  const TemporaryFolder folder;
  const Model model = model_of_chunks(false);
  const auto message = [&](const std::string& from, const std::string& to) {
    save_model(model, folder / "m");
    change_manifest(folder / "m", [&](std::string& text) { replace_once(text, from, to); });
    return message_of([&] { (void)load_model(folder / "m"); });
  };
  const std::string manifest = (folder / "m" / "manifest.json").string();
  EXPECT_EQ(message("\"piece_bytes\": 1280", "\"piece_bytes\": 640"),
            manifest +
                ": the manifest lists 4 chunks of 640 bytes for user_factors.bin, which does not match its size of "
                "4000 bytes");
  EXPECT_EQ(message("\"piece_bytes\": 1280", "\"piece_bytes\": 1281"),
            manifest +
                ": the manifest lists 4 chunks of 1281 bytes for user_factors.bin, which does not match its size of "
                "4000 bytes");
  EXPECT_EQ(message("\"piece_bytes\": 1280", "\"piece_bytes\": 18446744073709551615"),
            manifest +
                ": files.user_factors.bin.piece_bytes must be at most 9223372036854775807, not "
                "18446744073709551615");
  EXPECT_EQ(message("\"piece_bytes\": 1280", "\"piece_bytes\": 0"),
            manifest + ": files.user_factors.bin is missing the field \"checksum\"");
  EXPECT_EQ(message("\"checksums\": \"", "\"checksums\": \"0"),
            manifest + ": files.user_factors.bin.checksums must consist of checksums of 16 hexadecimal digits each");
  EXPECT_EQ(message("\"checksums\": \"", "\"checksums\": \"000000000000000x"),
            manifest + ": files.user_factors.bin.checksums must consist of checksums of 16 hexadecimal digits each");
  EXPECT_EQ(message("\"checksums\": \"", "\"checksums\": \"0123456789abcdef"),
            manifest +
                ": the manifest lists 5 chunks of 1280 bytes for user_factors.bin, which does not match its size of "
                "4000 bytes");
}

TEST(ModelWriter, ModelsOfTheFirstFormatAreRead) {
  const TemporaryFolder folder;
  const Model model = model_of_chunks(true);
  save_model(model, folder / "m");
  change_manifest(folder / "m", [&](std::string& text) {
    replace_once(text, "\"format_version\": 3", "\"format_version\": 1");
    for (const char* name : {"user_factors.bin", "user_biases.bin", "item_factors.bin", "item_biases.bin"}) {
      const std::string content = read_file(folder / "m" / name);
      const std::size_t entry = text.find(std::string("\"") + name + "\"");
      const std::size_t begin = text.find("\"piece_bytes\"", entry);
      const std::string sum = checksum_text(checksum(std::as_bytes(std::span(content.data(), content.size()))));
      text.replace(begin, text.find('}', begin) - begin, "\"checksum\": \"" + sum + "\"\n    ");
    }
  });
  EXPECT_TRUE(is_model(folder / "m"));
  const Model loaded = load_model(folder / "m");
  for (RowIndex row = 0; row < 200; ++row) EXPECT_TRUE(std::ranges::equal(loaded.users.row(row), model.users.row(row)));
  EXPECT_TRUE(std::ranges::equal(loaded.items.biases(), model.items.biases()));
  std::string damaged = read_file(folder / "m" / "item_factors.bin");
  damaged[100] = static_cast<char>(damaged[100] ^ 1);
  put_file(folder / "m" / "item_factors.bin", damaged);
  EXPECT_THAT(message_of([&] { (void)load_model(folder / "m"); }),
              EndsWith("file is corrupt: its checksum does not match the manifest"));
}

}  // namespace
}  // namespace concerto::test
