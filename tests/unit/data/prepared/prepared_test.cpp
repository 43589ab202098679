// Prepared directories: what is mapped equals what was written, and every damage to every file is found and named.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "data/dataset.hpp"
#include "data/prepared/stored_lines.hpp"
#include "support/built_data.hpp"
#include "unit/data/raw_ratings.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;
using test::raw_ratings;
using test::Shape;
using test::shaped_entries;

class PreparedTest : public testing::Test {
 protected:
  PreparedTest()
      : root_(fs::temp_directory_path() / ("concerto-prepared-" + std::to_string(::getpid()) + "-" +
                                           testing::UnitTest::GetInstance()->current_test_info()->name())) {
    fs::create_directories(root_);
  }
  ~PreparedTest() override { fs::remove_all(root_); }

  [[nodiscard]] fs::path directory() const { return root_ / "prepared"; }

  BuiltDataset built(bool with_values = true) {
    return build_dataset(raw_ratings(shaped_entries(Shape::kPrime), with_values), {},
                         SplitOptions{0.2, SplitBy::kRandom, 1}, {}, pool_);
  }

  ThreadPool pool_{2};
  fs::path root_;
};

void expect_equal(const CompressedRows& a, const CompressedRows& b) {
  EXPECT_EQ(a.rows, b.rows);
  EXPECT_EQ(a.column_count, b.column_count);
  EXPECT_TRUE(std::ranges::equal(a.offsets, b.offsets));
  EXPECT_TRUE(std::ranges::equal(a.columns, b.columns));
  EXPECT_TRUE(std::ranges::equal(a.values, b.values));
}

TEST_F(PreparedTest, SomeStoredLinesAreReadAndVerifiedWithoutTheOthers) {
  constexpr std::uint32_t kLines = 200'000;
  RawRatings lines;
  lines.users.is_label = true;
  for (std::uint32_t line = 0; line < kLines; ++line) {
    if (line % 5 == 0) lines.users.labels.push_back("user-" + std::to_string(1'000'000 + line));
    lines.users.values.push_back(line / 5);
    lines.items.values.push_back(line % 977);
    lines.times.push_back(line);
  }
  prepared::Writer writer(directory(), {});
  prepared::write_lines(lines, writer.block_sink(prepared::kSourceLines));
  write_sets(writer, built().train, nullptr);
  writer.commit({});
  const PreparedDirectory files(directory(), pool_);
  const RawRatings all = prepared::open_lines(files, prepared::kSourceLines).read_all();
  EXPECT_EQ(all.users.labels, lines.users.labels);
  EXPECT_EQ(all.users.values, lines.users.values);
  EXPECT_EQ(all.items.values, lines.items.values);
  EXPECT_EQ(all.times, lines.times);

  std::fstream(directory() / prepared::kSourceLines).seekp(-3, std::ios::end).put('x').flush();
  const auto times_of_pair = [&](std::size_t pair) {
    return prepared::open_lines(files, prepared::kSourceLines, {pair, kLines / 2}).read_all().times;
  };
  EXPECT_EQ(times_of_pair(35'001), (std::vector<std::int64_t>{70'002, 70'003}));
  EXPECT_THROW((void)times_of_pair(kLines / 2 - 1), Error);
}

TEST_F(PreparedTest, GivesBackWhatWasWritten) {
  for (const bool with_values : {true, false}) {
    for (const bool with_test : {true, false}) {
      const BuiltDataset data = built(with_values);
      write_prepared(data.train, directory(), with_test ? &*data.test : nullptr, {});
      EXPECT_TRUE(Dataset::is_prepared(directory()));
      MappedData mapped = map_whole(directory(), pool_);
      const Dataset moved = std::move(mapped.dataset);
      expect_equal(moved.by_user(), data.train.by_user());
      expect_equal(moved.by_item(), data.train.by_item());
      EXPECT_EQ(moved.users().serialize(), data.train.users().serialize());
      EXPECT_EQ(moved.items().serialize(), data.train.items().serialize());
      ASSERT_EQ(mapped.held_out.has_value(), with_test);
      if (!with_test) continue;
      expect_equal(mapped.held_out->known.view(), data.test->known.view());
      EXPECT_EQ(mapped.held_out->unknown_users, data.test->unknown_users);
      ASSERT_EQ(mapped.held_out->unknown.size(), data.test->unknown.size());
      for (std::size_t i = 0; i < data.test->unknown.size(); ++i) {
        EXPECT_EQ(mapped.held_out->unknown[i].user, data.test->unknown[i].user);
        EXPECT_EQ(mapped.held_out->unknown[i].item, data.test->unknown[i].item);
        EXPECT_EQ(mapped.held_out->unknown[i].value, data.test->unknown[i].value);
      }
    }
  }
}

TEST_F(PreparedTest, WritingTwiceGivesTheSameBytes) {
  const BuiltDataset data = built();
  write_prepared(data.train, directory(), &*data.test, {});
  write_prepared(data.train, root_ / "again", &*data.test, {});
  std::size_t files = 0;
  for (const auto& file : fs::directory_iterator(directory())) {
    EXPECT_EQ(read_file(file.path()), read_file(root_ / "again" / file.path().filename())) << file.path();
    ++files;
  }
  EXPECT_EQ(files, 13U);
}

/// Maps and returns the error that names the damage.
Error map_error(const fs::path& directory, ThreadPool& pool) {
  try {
    (void)map_whole(directory, pool);
  } catch (const Error& error) {
    return error;
  }
  ADD_FAILURE() << "the damage was not found";
  return {ErrorCode::kIo, ""};
}

TEST_F(PreparedTest, EveryDamagedFileIsCorruptAndNamed) {
  const BuiltDataset data = built();
  write_prepared(data.train, directory(), &*data.test, {});
  std::vector<fs::path> files;
  for (const auto& file : fs::directory_iterator(directory())) files.push_back(file.path());
  for (const fs::path& file : files) {
    const std::string good = read_file(file);
    ASSERT_FALSE(good.empty() && file.filename() != "test.unknown") << file;
    if (good.empty()) continue;
    std::vector<std::string> damages;
    for (const std::size_t place : {std::size_t{0}, good.size() / 2, good.size() - 1}) {
      damages.push_back(good);
      damages.back()[place] = static_cast<char>(damages.back()[place] ^ 0x10);
    }
    damages.push_back(good.substr(0, good.size() - 1));
    damages.push_back(good.substr(0, good.size() / 3));
    damages.emplace_back();
    damages.push_back(good + "x");
    for (std::size_t k = 0; k < damages.size(); ++k) {
      std::ofstream(file, std::ios::binary) << damages[k];
      const Error error = map_error(directory(), pool_);
      EXPECT_EQ(error.code(), ErrorCode::kCorrupt) << file << " damage " << k;
      EXPECT_EQ(error.where(), file.string()) << "damage " << k << ": " << error.message();
    }
    fs::remove(file);
    if (file.filename() != "prepared.bin") {
      const Error error = map_error(directory(), pool_);
      EXPECT_EQ(error.code(), ErrorCode::kCorrupt);
      EXPECT_EQ(error.where(), file.string());
    }
    std::ofstream(file, std::ios::binary) << good;
  }
  EXPECT_EQ(map_whole(directory(), pool_).dataset.entries(), data.train.entries());
}

/// Entries with times, many of them equal, and no pair twice; read for a directory that keeps them.
struct TimedData {
  explicit TimedData(ThreadPool& pool) {
    for (std::uint32_t k = 0; k < 3000; ++k)
      entries.push_back({k % 150, k / 150 * 7 % 90, 1.0F + static_cast<float>(k % 5), k * 31 % 13});
    DataSpec options;
    options.keep_times = true;
    built = build_dataset(raw_ratings(entries, true, true), options, {}, {}, pool);
  }
  std::vector<test::ReadEntry> entries;
  std::optional<BuiltDataset> built;
};

TEST_F(PreparedTest, IsSplitByTimeAsTheFileWas) {
  const TimedData timed(pool_);
  ASSERT_EQ(timed.built->counts.merged_duplicates, 0U);
  write_prepared(timed.built->train, directory(), nullptr, {});
  EXPECT_TRUE(Dataset::open(directory(), pool_).has_times);
  expect_equal(map_whole(directory(), pool_).dataset.by_user(), timed.built->train.by_user());

  const SplitOptions by_time{0.2, SplitBy::kLast, 1};
  const BuiltDataset wanted = build_dataset(raw_ratings(timed.entries, true, true), {}, by_time, by_time, pool_);
  const BuiltDataset found = build_dataset(read_prepared(directory(), pool_), {}, by_time, by_time, pool_);
  expect_equal(found.train.by_user(), wanted.train.by_user());
  expect_equal(found.train.by_item(), wanted.train.by_item());
  expect_equal(found.test->known.view(), wanted.test->known.view());
  expect_equal(found.validation->known.view(), wanted.validation->known.view());
  EXPECT_EQ(found.train.users().serialize(), wanted.train.users().serialize());
  EXPECT_EQ(found.train.items().serialize(), wanted.train.items().serialize());
}

TEST_F(PreparedTest, GivesBackIdsOfAllKinds) {
  RawRatings raw = raw_ratings({{2, 4294967294U, 3, 70}, {0, 17, 4, 50}, {0, 4294967294U, 5, 50}}, true, true);
  raw.users.is_label = true;
  raw.users.labels = {"ann", "bob", "eve"};
  DataSpec options;
  options.keep_times = true;
  options.declared_items = 0;
  write_prepared(build_dataset(std::move(raw), options, {}, {}, pool_).train, directory(), nullptr, {});
  const RawRatings read = read_prepared(directory(), pool_);
  EXPECT_EQ(read.users.labels, (std::vector<std::string>{"ann", "eve"}));
  std::vector<std::string> lines;
  for (std::size_t i = 0; i < read.size(); ++i) {
    lines.push_back(read.users.labels[read.users.values[i]] + " " + std::to_string(read.items.values[i]) + " " +
                    std::to_string(static_cast<int>(read.values[i])) + " " + std::to_string(read.times[i]));
  }
  std::ranges::sort(lines);
  EXPECT_EQ(lines, (std::vector<std::string>{"ann 17 4 50", "ann 4294967294 5 50", "eve 4294967294 3 70"}));
}

TEST_F(PreparedTest, OnlyKeptTimesChangeTheFormat) {
  const TimedData timed(pool_);
  write_prepared(timed.built->train, directory(), nullptr, {});
  write_prepared(build_dataset(raw_ratings(timed.entries, true, true), {}, {}, {}, pool_).train, root_ / "without",
                 nullptr, {});
  const auto version_of = [](const fs::path& path) { return static_cast<int>(read_file(path / "prepared.bin").at(8)); };
  EXPECT_EQ(version_of(directory()), 6);
  EXPECT_EQ(version_of(root_ / "without"), 6);
  EXPECT_FALSE(fs::exists(root_ / "without" / "by_user.times"));
  EXPECT_FALSE(Dataset::open(root_ / "without", pool_).has_times);
}

TEST_F(PreparedTest, DamagedTimesAreFoundByThoseWhoReadThem) {
  const TimedData timed(pool_);
  write_prepared(timed.built->train, directory(), nullptr, {});
  for (const char* name : {"by_user.times", "by_user.places"}) {
    const fs::path file = directory() / name;
    const std::string good = read_file(file);
    std::string bad = good;
    bad[good.size() / 2] = static_cast<char>(bad[good.size() / 2] ^ 0x10);
    std::ofstream(file, std::ios::binary) << bad;
    try {
      (void)read_prepared(directory(), pool_);
      ADD_FAILURE() << name;
    } catch (const Error& error) {
      EXPECT_EQ(error.code(), ErrorCode::kCorrupt);
      EXPECT_EQ(error.where(), file.string());
    }
    std::ofstream(file, std::ios::binary) << good;
  }
  EXPECT_EQ(read_prepared(directory(), pool_).size(), timed.entries.size());
}

TEST_F(PreparedTest, OtherDirectoriesAreNotPrepared) {
  EXPECT_FALSE(Dataset::is_prepared(root_ / "nothing"));
  EXPECT_FALSE(Dataset::is_prepared(root_));
  EXPECT_THROW((void)map_whole(root_, pool_), Error);
}

TEST_F(PreparedTest, AForeignDirectoryIsNotReplaced) {
  fs::create_directories(directory());
  std::ofstream(directory() / "thesis.txt") << "keep me";
  const BuiltDataset data = built();
  EXPECT_THROW(write_prepared(data.train, directory(), nullptr, {}), Error);
  EXPECT_EQ(read_file(directory() / "thesis.txt"), "keep me");
}

}  // namespace
}  // namespace concerto
