// The file that hands interactions to workers: random contents come back unchanged, and damage is an error.
#include "data/handoff_file.hpp"

#include <gtest/gtest.h>

#include "concerto/base/file.hpp"

#include "base/random/rng.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

IdColumn random_id_column(Random& random, std::size_t size, RowIndex& shape) {
  IdColumn column;
  const std::uint64_t kind = random.below(3);
  if (kind == 0) column.labels = {"007", "7", "NULL", "a,\"b\"\n"};
  column.is_label = kind == 0;
  if (kind == 1) column.first_index = 0;
  shape = kind == 1 ? 9 : 0;
  for (std::size_t k = 0; k < size; ++k) column.values.push_back(static_cast<std::uint32_t>(random.below(4)));
  return column;
}

RawRatings random_interactions(std::uint64_t seed) {
  Random random(seed, 0);
  const std::size_t size = 1 + random.below(20);
  RawRatings ratings;
  ratings.users = random_id_column(random, size, ratings.shape_users);
  ratings.items = random_id_column(random, size, ratings.shape_items);
  for (std::size_t k = 0; k < size; ++k) {
    if (seed % 2 == 0) ratings.values.push_back(static_cast<float>(random.uniform()));
    if (seed % 3 == 0) ratings.times.push_back(static_cast<std::int64_t>(random()));
  }
  return ratings;
}

using HandoffFile = ReaderTest;

TEST_F(HandoffFile, KeepsEverything) {
  const std::filesystem::path path = write("interactions", "");
  for (std::uint64_t seed = 0; seed < 60; ++seed) {
    const RawRatings given = random_interactions(seed);
    std::filesystem::remove(path);
    data::write_handoff_file(given, path);
    ReadOptions options;
    options.keep_times = !recognize(path, options).columns.time.empty();
    const RawRatings back = read(path, options);
    const auto fields = [](const RawRatings& one) {
      return std::tie(one.users.values, one.users.labels, one.users.first_index, one.items.values, one.items.labels,
                      one.items.first_index, one.values, one.times, one.shape_users, one.shape_items);
    };
    EXPECT_TRUE(fields(back) == fields(given)) << seed;
    EXPECT_EQ(estimate_entries(path), given.size());
  }
}

TEST_F(HandoffFile, EveryTruncationIsAnError) {
  const std::filesystem::path path = write("whole", "");
  std::filesystem::remove(path);
  data::write_handoff_file(random_interactions(6), path);
  const std::string bytes = read_file(path);
  for (std::size_t size = bytes.find('\n') + 1; size < bytes.size(); ++size)
    EXPECT_EQ(error_of(write("cut", bytes.substr(0, size))).code(), ErrorCode::kCorrupt) << size;
}

}  // namespace
}  // namespace concerto::test
