// Encrypted files: what is written comes back and cannot be seen, damage is never believed, keys are read and changed.
#include "io/encryption/stored_file.hpp"

#include <cstdlib>
#include <numeric>

#include <gmock/gmock.h>

#include "base/random/rng.hpp"
#include "io/uncached_file.hpp"
#include "support/same_bytes.hpp"
#include "support/stored_files.hpp"

namespace concerto::test::of_stored_files {
namespace {

namespace fs = std::filesystem;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

// The format, as files that exist have it.
constexpr std::size_t kSector = 512;
constexpr std::size_t kHeader = 3 * kSector;
constexpr std::size_t kSeal = 28;
constexpr std::size_t kChunk = 65'536;

std::string content_of(std::size_t size) {
  std::string text;
  while (text.size() < size) text += "secret " + std::to_string(text.size());
  return text.substr(0, size);
}

std::string words_thrown_by(const std::function<void()>& body) {
  try {
    body();
  } catch (const Error& error) {
    EXPECT_EQ(error.code(), ErrorCode::kBadInput) << error.what();
    return error.what();
  }
  return "no error";
}

class StoredFiles : public WithSecretFolder {
 protected:
  /// In chunks of 100, the last first, by another writer than made the file. Returns the bytes on the disk.
  [[nodiscard]] std::string place(const fs::path& path, const std::string& content) const {
    StoredPlaces(path, content.size(), 100, key_, StoredPlaces::Open::kMake).finish();
    StoredPlaces file(path, content.size(), 100, key_, StoredPlaces::Open::kExisting);
    std::vector<std::byte> scratch;
    for (std::size_t chunk = (content.size() + 99) / 100; chunk-- > 0;) {
      const std::string piece = content.substr(chunk * 100, 100);
      file.write_at(chunk * 100, std::as_bytes(std::span(piece)), scratch);
    }
    file.finish();
    return read_file(path);
  }
  /// Of a reader that was told that the file is encrypted.
  [[nodiscard]] std::optional<ErrorCode> code_of_reading(const std::string& stored) const {
    replace(path_, stored);
    return code_thrown_by([&] {
      const StoredInput input(path_);
      input.require_like(key_);
      return input.text();
    });
  }

  SharedKey key_ = key_named("old");
  const fs::path path_ = folder_ / "file";
};

TEST_F(StoredFiles, ComeBackWholeAndInPartsAndShowNothing) {
  Random random(1);
  for (const std::size_t size : {0UL, 1UL, kChunk - 1, kChunk, kChunk + 1, 2 * kChunk, 5 * kChunk + 7}) {
    for (const SharedKey& key : {key_, SharedKey()}) {
      SCOPED_TRACE(std::to_string(size) + (key ? " encrypted" : " plain"));
      const std::string content = content_of(size);
      fs::remove(path_);
      StoredOutput output(path_, key);
      for (std::size_t at = 0, count = 0; at < size; at += count) {
        count = random.below(2) == 0 ? kChunk : random.below(3 * kChunk);
        output.write(std::string_view(content).substr(at, count));
      }
      output.finish();
      const std::string stored = read_file(path_);
      EXPECT_TRUE(key ? !stored.contains("secret") : stored == content);
      EXPECT_EQ(is_encrypted(path_), key != nullptr);
      const StoredInput input(path_);
      ASSERT_EQ(input.size(), size);
      EXPECT_TRUE(input.text() == content);
      EXPECT_TRUE(std::ranges::equal(input.whole().bytes(), std::as_bytes(std::span(content))));
      for (int read = 0; read < 50; ++read) {
        const std::size_t offset = read % 2 == 0 ? random.below(size + 1) : random.below(size / kChunk + 1) * kChunk;
        std::string part(random.below(size - offset + 1), '?');
        input.read_at(offset, std::as_writable_bytes(std::span(part)));
        ASSERT_TRUE(part == content.substr(offset, part.size())) << offset << " + " << part.size();
      }
      std::array<std::byte, 1> beyond{};
      EXPECT_EQ(code_thrown_by([&] { input.read_at(size, beyond); }), ErrorCode::kCorrupt);
    }
  }
}

TEST_F(StoredFiles, ALargeOneIsWrittenBehindItsWriterAndReadOnSeveralThreads) {
  const std::string content = content_of(9 * UncachedFile::kTransferBytes + 11);
  UncachedFile file(path_, UncachedFile::Open::kMake);
  StoredStream stream(key_, std::bind_front(&UncachedFile::write, &file));
  stream.write(std::as_bytes(std::span(content)));
  stream.finish();
  file.finish();
  const MappedFile whole = StoredInput(path_).whole();
  EXPECT_TRUE(same_bytes(whole.bytes(), std::as_bytes(std::span(content))));
}

TEST_F(StoredFiles, AnErrorBehindTheWriterIsNotLost) {
  const std::vector<std::byte> transfer(UncachedFile::kTransferBytes);
  UncachedFile ending("/dev/full", UncachedFile::Open::kMake);
  ending.write(transfer);
  EXPECT_THAT([&] { ending.finish(); }, testing::ThrowsMessage<Error>(HasSubstr("No space")));
  UncachedFile going_on("/dev/full", UncachedFile::Open::kMake);
  going_on.write(transfer);
  EXPECT_EQ(code_thrown_by([&] { going_on.write(transfer); }), ErrorCode::kIo);
  EXPECT_THAT([&] { going_on.finish(); }, testing::ThrowsMessage<Error>(HasSubstr("No space")));
}

TEST_F(StoredFiles, AreWrittenInPlaceByWritersThatAllHaveTheKey) {
  for (const std::size_t size : {0, 1, 100, 101, 300}) {
    fs::remove(path_);
    EXPECT_THAT(place(path_, content_of(size)), Not(HasSubstr("secret")));
    EXPECT_EQ(StoredInput(path_).text(), content_of(size));
  }
  EXPECT_EQ(code_thrown_by([&] { StoredPlaces(path_, 300, 100, nullptr, StoredPlaces::Open::kExisting); }),
            ErrorCode::kBadInput);
}

TEST_F(StoredFiles, EveryFlippedByteAndEveryCutIsFound) {
  const std::string stored = place(path_, content_of(250));
  ASSERT_EQ(stored.size(), kHeader + 250 + 3 * kSeal);
  for (std::size_t at = 0; at < stored.size(); ++at) {
    EXPECT_EQ(code_of_reading(stored.substr(0, at)), ErrorCode::kCorrupt) << "cut at " << at;
    const auto is_in = [at](std::size_t begin, std::size_t count) { return at >= begin && at < begin + count; };
    if (at < kHeader && !is_in(0, 40) && !is_in(kSector, 8 + 32 + kSeal)) continue;  // nothing is read from there
    std::string flipped = stored;
    flipped[at] ^= 1 << at % 8;
    const ErrorCode of_header = is_in(24, 4) ? ErrorCode::kUnsupported : ErrorCode::kCorrupt;  // another format
    EXPECT_EQ(code_of_reading(flipped), is_in(kSector, 8) ? ErrorCode::kBadInput : of_header) << "flip at " << at;
  }
}

TEST_F(StoredFiles, ChunksThatAreMovedOrOfAnotherFileAreFound) {
  const std::string own = place(path_, content_of(300));
  const std::string twin = place(folder_ / "twin", content_of(300));
  const auto chunk = [](const std::string& of, std::size_t k) {
    return of.substr(kHeader + k * (100 + kSeal), 100 + kSeal);
  };
  const std::string a = chunk(own, 0), b = chunk(own, 1), c = chunk(own, 2), header = own.substr(0, kHeader);
  EXPECT_EQ(code_of_reading(header + a + b + c), std::nullopt);
  const auto bodies = {b + a + c, a + a + c, a + c, a + b + c + c, a + chunk(twin, 1) + c, twin.substr(kHeader)};
  for (const std::string& body : bodies) {
    EXPECT_EQ(code_of_reading(header + body), ErrorCode::kCorrupt);
  }
}

TEST_F(StoredFiles, AMissingKeyIsSaidToBeFinalAndIsNeverTold) {
  (void)place(path_, "content");
  key_ = key_named("other");
  const std::string words = words_thrown_by([&] { const StoredInput input(path_); });
  EXPECT_THAT(words, testing::AllOf(HasSubstr(path_), HasSubstr("cannot be recovered without this key")));
  for (const char* name : {"old", "other"}) EXPECT_THAT(words, Not(HasSubstr(read_file(folder_ / name).substr(0, 8))));
  ::setenv(kAtRestKeyVariable, (folder_ / "old").c_str(), 1);
  EXPECT_EQ(code_thrown_by([&] { EXPECT_EQ(StoredInput(path_).text(), "content"); }), std::nullopt);
  ::unsetenv(kAtRestKeyVariable);
}

TEST_F(StoredFiles, KeysAreReadInAllFormsFromFilesAndCommandsAndNothingElseIsOne) {
  const std::string digits = "000102030405060708090a0b0c0d0e0f101112131415161718191A1B1C1D1E1F";
  std::string raw(32, '\0');
  std::iota(raw.begin(), raw.end(), '\0');
  const auto sources_of = [&](const std::string& text) {
    fs::remove(path_);
    write_secret_file(path_, text);
    return std::array{path_.string(), "command:cat '" + path_.string() + "'"};
  };
  for (const std::string& text :
       {digits, digits + "\r\n", raw, std::string("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n")}) {
    for (const std::string& source : sources_of(text)) {
      EXPECT_TRUE(std::ranges::equal(AtRestKey::read(source)->bytes(), std::as_bytes(std::span(raw)))) << source;
    }
  }
  for (const std::string& text : {std::string(), digits.substr(0, 32), digits + "0", digits.substr(0, 63) + "g"}) {
    for (const std::string& source : sources_of(text)) {
      EXPECT_THAT(words_thrown_by([&] { (void)AtRestKey::read(source); }),
                  testing::AllOf(HasSubstr("not a valid key"), Not(HasSubstr("0405060708"))));
    }
  }
  const auto refusal = [](const std::string& source) {
    return words_thrown_by([&] { (void)AtRestKey::read(source); });
  };
  EXPECT_THAT(refusal("command:echo " + digits + "; exit 3"),
              testing::AllOf(HasSubstr("status 3"), Not(HasSubstr("0405060708"))));
  EXPECT_THAT(refusal(folder_ / "missing"), HasSubstr("cannot read"));
  fs::permissions(folder_ / "old", fs::perms::others_read, fs::perm_options::add);
  EXPECT_THAT(refusal(folder_ / "old"), HasSubstr("chmod 600"));
}

TEST_F(StoredFiles, AChangeOfKeyLeavesTheContentAndLocksTheOldKeyOut) {
  const std::array files = {path_, folder_ / "plain"};
  const std::string before = place(path_, content_of(250));
  replace(files[1], "plain");
  EXPECT_EQ(code_thrown_by([&] { change_key(files, *key_named("new")); }), ErrorCode::kBadInput);
  EXPECT_EQ(read_file(path_), before) << "nothing is written unless all can be opened";
  for (const auto& [from, to] : {std::pair("old", "new"), std::pair("new", "third")}) {
    change_key(std::span(files).first(1), *key_named(to));
    EXPECT_EQ(read_file(path_).substr(kHeader), before.substr(kHeader));
    key_ = key_named(from);
    EXPECT_EQ(code_thrown_by([&] { return StoredInput(path_); }), ErrorCode::kBadInput);
    key_ = key_named(to);
    EXPECT_THAT(key_ids_of(path_), ElementsAre(key_->id()));
    EXPECT_EQ(StoredInput(path_).text(), content_of(250));
  }
}

TEST_F(StoredFiles, AChangeOfKeyThatWasInterruptedCanBeEnded) {
  const std::string before = place(path_, "content");
  change_key({&path_, 1}, *key_named("new"));
  const std::string after = read_file(path_);
  for (const std::size_t written : {20UL, kSector}) {  // of the new slot: torn, and whole
    key_ = key_named("old");
    replace(path_, std::string(before).replace(2 * kSector, written, after, 2 * kSector, written));
    EXPECT_EQ(StoredInput(path_).text(), "content");
    if (written == kSector) key_ = nullptr;
    change_key({&path_, 1}, *key_named("new"));
    key_ = key_named("new");
    EXPECT_THAT(key_ids_of(path_), ElementsAre(key_->id()));
    EXPECT_EQ(StoredInput(path_).text(), "content");
  }
}

TEST(ScratchCipher, HidesBytesAndGivesThemBackFromAnyOffset) {
  const ScratchCipher cipher;
  std::string text = content_of(1000);
  const auto bytes = std::as_writable_bytes(std::span(text));
  cipher.apply(0, bytes);
  EXPECT_THAT(text, Not(HasSubstr("secret")));
  for (std::size_t at = 0; at < 1000; at += 25) cipher.apply(at, bytes.subspan(at, 25));
  EXPECT_EQ(text, content_of(1000));
}

}  // namespace
}  // namespace concerto::test::of_stored_files
