// Reading, listing and writing objects, on a store in memory.
#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <future>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <sys/resource.h>

#include "concerto/base/file.hpp"

#include "io/storage/listing_cache.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/storage.hpp"
#include "support/memory_store.hpp"

namespace concerto::storage {
namespace {

std::string random_content(std::size_t size) {
  std::minstd_rand random(static_cast<unsigned>(size));
  std::string content(size, '\0');
  for (char& byte : content) byte = static_cast<char>(random());
  return content;
}

/// Uploads in uneven pieces, checks the object and that its parts are equal, and returns the size of the first part.
std::size_t upload_in_parts(MemoryStore& store, std::size_t size, std::optional<std::uint64_t> most_bytes) {
  const std::string content = random_content(size);
  store.part_sizes = {size};
  const auto upload = upload_to("s3://b/large", most_bytes);
  for (std::size_t at = 0, piece = 1; at < size; at += piece, piece = 1 + at % 97)
    upload->write(std::as_bytes(std::span(content).subspan(at, std::min(piece, size - at))));
  upload->finish();
  EXPECT_TRUE(store.objects["s3://b/large"] == content) << size;
  const std::vector<std::size_t>& parts = store.part_sizes;
  EXPECT_TRUE(std::all_of(parts.begin(), parts.end() - 1, [&](std::size_t part) { return part == parts[0]; })) << size;
  EXPECT_LE(parts.back(), parts.front()) << size;
  return parts.front();
}

TEST(RemoteObjects, AllPartsButTheLastAreEquallyLarge) {
  MemoryStore store;
  store.own_limits.min_part_bytes = 2;  // Two bytes stand for 10 MiB, so the last size stands for 5 TiB.
  for (std::size_t size = 0; size < 330; ++size) {
    EXPECT_EQ(upload_in_parts(store, size, size), std::min<std::size_t>(size, 2));
    EXPECT_EQ(upload_in_parts(store, size, std::nullopt), size > 106 ? 106 : std::min<std::size_t>(size, 2));
  }
  for (const std::size_t size : {19'999, 20'000, 20'001, 50'000, 1 << 20}) {
    EXPECT_LE(upload_in_parts(store, size, size), 2 + size / 10'000);
    EXPECT_EQ(upload_in_parts(store, size, std::nullopt), 106U);
  }
}

TEST(RemoteObjectsDeathTest, WithoutRoomInATemporaryFilePartsStaySmall) {
  const auto upload = [] {
    MemoryStore store;
    store.own_limits.min_part_bytes = 1;
    const rlimit ten_bytes{10, 10};
    (void)std::signal(SIGXFSZ, SIG_IGN);
    EXPECT_EQ(::setrlimit(RLIMIT_FSIZE, &ten_bytes), 0);
    EXPECT_EQ(upload_in_parts(store, 100, std::nullopt), 1U);
    ::setenv("TMPDIR", "/dev/null/missing", 1);
    EXPECT_EQ(upload_in_parts(store, 10'000, std::nullopt), 1U);
    EXPECT_THROW(upload_in_parts(store, 10'001, std::nullopt), Error);
    EXPECT_TRUE(store.uploads.empty());
    std::_Exit(testing::Test::HasFailure() ? 1 : 0);
  };
  EXPECT_EXIT(upload(), testing::ExitedWithCode(0), "");
}

TEST(RemoteObjects, UnfinishedUploadsAndTestsOfPermissionLeaveNothing) {
  MemoryStore store;
  store.own_limits.min_part_bytes = 1;
  const std::string content = random_content(200);
  upload_to("s3://b/unfinished")->write(std::as_bytes(std::span(content)));
  require_writable("s3://b/model", Kind::kDirectory);
  EXPECT_TRUE(store.objects.empty());
  EXPECT_TRUE(store.uploads.empty());
}

TEST(RemoteObjects, LongReadsAreDividedAndStayOnOneVersion) {
  MemoryStore store;
  std::string& content = store.objects["s3://b/a"] = random_content(13'000'000);
  EXPECT_TRUE(read_file("s3://b/a") == content);
  int requests = 0;
  store.before_request = [&](const std::string&) {
    if (++requests == 3) content.replace(0, 7, "changed");
  };
  EXPECT_THROW((void)read_file("s3://b/a"), Error);
}

TEST(RemoteObjects, APinnedObjectIsTheListedVersionOnEveryThread) {
  MemoryStore store;
  store.objects = {{"s3://b/t/a", "old"}, {"s3://b/t/b", "old"}};
  const auto read_elsewhere = [] {
    return std::async(std::launch::async, [] { return read_file("s3://b/t/b"); }).get();
  };
  {
    const ListingCache listings;
    (void)list("s3://b/t");
    pin_objects(std::vector<std::filesystem::path>{"s3://b/t/a", "s3://b/t/b"});
    EXPECT_EQ(read_file("s3://b/t/a"), "old");
    store.objects = {{"s3://b/t/a", "new"}, {"s3://b/t/b", "new"}};
    EXPECT_EQ(read_file("s3://b/t/a"), "old");
    EXPECT_THROW(read_elsewhere(), Error);
    EXPECT_THROW((void)read_file("s3://b/t/b"), Error);
  }
  EXPECT_EQ(read_elsewhere(), "new");
}

TEST(RemoteObjects, TheCacheChangesNoAnswer) {
  for (unsigned seed = 0; seed < 100; ++seed) {
    const auto answers = [seed](std::size_t page_size) {
      MemoryStore store;
      store.page_size = page_size;
      std::mt19937 random(seed);
      const auto any_path = [&] {
        std::string path = "s3://b";
        for (auto depth = 1 + random() % 3; depth > 0; --depth) path += std::array{"/a", "/a.b", "/a0"}[random() % 3];
        return path;
      };
      for (int k = 0; k < 12; ++k) {
        const std::string path = any_path();
        store.objects[path + (k < 2 ? "/" : "")] = k < 4 ? "" : "text";
      }
      std::string said;
      for (int k = 0; k < 40; ++k) {
        const std::string path = any_path();
        const auto action = random() % 20;
        if (action == 0) write_file(path, "new text");
        if (action == 1) remove_tree(path);
        for (const Entry& entry : action < 10 ? std::vector{storage::status(path)} : list(path, action < 15))
          said += entry.name + ' ' + std::to_string(static_cast<int>(entry.kind)) + ' ' + entry.tag + '\n';
      }
      return said;
    };
    const std::string expected = answers(1000);
    const ListingCache listings;
    EXPECT_EQ(answers(1 + seed % 5), expected) << seed;
  }
}

TEST(RemoteObjects, FinishedWorkOutlastsMinutesOfThrottling) {
  MemoryStore store;
  int refusals = 80;  // The pauses between them add up to at least four minutes.
  store.before_request = [&](const std::string&) {
    if (refusals-- > 0) throw TemporaryError(ErrorCode::kIo, "SlowDown");
  };
  EXPECT_THROW(write_file("s3://b/a", "text"), Error);
  const ExtendedRetryScope patience;
  refusals = 80;
  write_file("s3://b/a", "text");
  EXPECT_EQ(store.objects["s3://b/a"], "text");
  refusals = 1000;
  EXPECT_THROW(write_file("s3://b/a", "text"), Error);
  refusals = 80;
  EXPECT_THROW(remove_tree("s3://b/a"), Error) << "a clean-up does not wait that long again";
}

TEST(RemoteObjects, OtherSchemesAreRejectedWithoutTheirSecrets) {
  for (const char* path :
       {"gs://b/a", "abfss://me:secret@b/a", "https://b/a?secret", "dbfs:/a", "s3:/b/a", "S3://b/a"}) {
    try {
      write_file(path, "text");
      ADD_FAILURE() << path;
    } catch (const Error& error) {
      EXPECT_EQ(error.code(), ErrorCode::kUnsupported) << path;
      EXPECT_EQ(std::string(error.what()).find("secret"), std::string::npos) << path;
    }
  }
  for (const char* path : {"run:/a", "./gs://b", "12:30/a", "a/b://c"}) EXPECT_FALSE(is_remote(path)) << path;
}

}  // namespace
}  // namespace concerto::storage
