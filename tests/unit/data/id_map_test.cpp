// Id maps: both directions in all three kinds, the row order, and byte images with and without damage.
#include "concerto/data/id_map.hpp"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "base/random/rng.hpp"

namespace concerto {
namespace {

IdMap sample(IdKind kind) {
  if (kind == IdKind::kIndex) return IdMap::indices(7, kRowOrderSeed, 0);
  if (kind == IdKind::kInteger) return IdMap::integers({3, 17, 4294967294U, 1ULL << 40}, kRowOrderSeed, 0);
  return IdMap::labels({"", "12", "a", "aa", "b c", "\xc3\xa9"}, kRowOrderSeed, 1);
}

class IdMapKinds : public testing::TestWithParam<IdKind> {};

TEST_P(IdMapKinds, TextAndFindAreInverse) {
  const IdMap map = sample(GetParam());
  std::set<std::string> texts;
  for (RowIndex row = 0; row < map.size(); ++row) {
    texts.insert(map.text(row));
    EXPECT_EQ(map.find(map.text(row)), row);
  }
  EXPECT_EQ(texts.size(), map.size());
}

TEST_P(IdMapKinds, SurvivesItsImage) {
  const IdMap map = sample(GetParam());
  const std::vector<std::byte> image = map.serialize();
  const IdMap copy = IdMap::deserialize(image, "users.ids");
  EXPECT_EQ(copy.kind(), map.kind());
  ASSERT_EQ(copy.size(), map.size());
  for (RowIndex row = 0; row < map.size(); ++row) EXPECT_EQ(copy.text(row), map.text(row));
  EXPECT_EQ(copy.serialize(), image);
}

TEST_P(IdMapKinds, EveryTruncationIsCorruptAndNamed) {
  const std::vector<std::byte> image = sample(GetParam()).serialize();
  for (std::size_t length = 0; length < image.size(); ++length) {
    try {
      (void)IdMap::deserialize(std::span(image).first(length), "users.ids");
      FAIL() << "accepted " << length << " of " << image.size() << " bytes";
    } catch (const Error& error) {
      EXPECT_EQ(error.code(), ErrorCode::kCorrupt);
      EXPECT_EQ(error.where(), "users.ids");
    }
  }
}

TEST_P(IdMapKinds, FlippedBytesNeverGiveAMapThatContradictsItself) {
  const std::vector<std::byte> image = sample(GetParam()).serialize();
  for (std::size_t place = 0; place < image.size(); ++place) {
    std::vector<std::byte> damaged = image;
    damaged[place] ^= std::byte{0x55};
    try {
      const IdMap map = IdMap::deserialize(damaged, "users.ids");
      for (RowIndex row = 0; row < map.size(); ++row) ASSERT_EQ(map.find(map.text(row)), row);
    } catch (const Error& error) {
      EXPECT_EQ(error.code(), ErrorCode::kCorrupt);
    }
  }
}

TEST_P(IdMapKinds, BytesBehindTheEndAreRefused) {
  std::vector<std::byte> image = sample(GetParam()).serialize();
  image.push_back(std::byte{0});
  EXPECT_THROW((void)IdMap::deserialize(image, "x"), Error);
}

INSTANTIATE_TEST_SUITE_P(All, IdMapKinds, testing::Values(IdKind::kIndex, IdKind::kInteger, IdKind::kLabel));

TEST(IdMap, RowsAreTheSeededPermutation) {
  const std::vector<std::uint32_t> order = random_permutation(7, kRowOrderSeed, 1);
  const IdMap map = IdMap::indices(7, kRowOrderSeed, 1);
  for (std::uint64_t id = 0; id < 7; ++id) EXPECT_EQ(map.find(id), order[id]);
  EXPECT_TRUE(std::ranges::equal(map.row_order(), order));
}

/// Rows of which those in `used` have one entry.
std::vector<EntryIndex> offsets_of(RowIndex rows, const std::set<RowIndex>& used) {
  std::vector<EntryIndex> offsets{0};
  for (RowIndex row = 0; row < rows; ++row) offsets.push_back(offsets.back() + used.count(row));
  return offsets;
}

TEST(IdMap, KnowsWhichIdsHaveEntries) {
  for (const RowIndex count : {10U, 64U, 130U}) {
    IdMap map = IdMap::indices(count, kRowOrderSeed, 0);
    EXPECT_EQ(map.used(), count);
    EXPECT_TRUE(std::ranges::equal(map.used_rows(), map.row_order()));
    const std::vector<std::byte> plain = map.serialize();
    const std::vector<RowIndex> used = {*map.find("0"), *map.find("1"), *map.find("9")};
    const std::vector<EntryIndex> offsets = offsets_of(count, {used.begin(), used.end()});
    map.set_used({count, offsets});
    EXPECT_EQ(map.used(), 3U);
    EXPECT_EQ(map.used_rows(), used);
    EXPECT_TRUE(map.find("5"));

    const IdMap copy = IdMap::deserialize(map.serialize(), "x");
    EXPECT_EQ(copy.used_rows(), used);
    EXPECT_EQ(copy.serialize(), map.serialize());
    const IdMap old = IdMap::deserialize(plain, "x");
    EXPECT_EQ(old.used(), count);
    EXPECT_TRUE(old.has_rows_of(copy));
    EXPECT_FALSE(old.has_rows_of(IdMap::indices(count, kRowOrderSeed, 1)));

    const std::vector<EntryIndex> all = offsets_of(count, {map.row_order().begin(), map.row_order().end()});
    map.set_used({count, all});
    EXPECT_EQ(map.serialize(), plain) << "what old programs read, where there is nothing to add";
  }
}

TEST(IdMap, DamageOfWhatIsUsedIsRefusedOrHarmless) {
  IdMap map = IdMap::indices(70, kRowOrderSeed, 0, 1);
  const std::vector<EntryIndex> offsets = offsets_of(70, {1, 2, 64, 69});
  map.set_used({70, offsets});
  const std::vector<std::byte> image = map.serialize();
  for (std::size_t length = 0; length < image.size(); ++length) {
    EXPECT_THROW((void)IdMap::deserialize(std::span(image).first(length), "x"), Error) << length;
  }
  std::size_t accepted = 0;
  for (std::size_t place = 0; place < image.size(); ++place) {
    std::vector<std::byte> damaged = image;
    damaged[place] ^= std::byte{0x55};
    try {
      const IdMap read = IdMap::deserialize(damaged, "x");
      EXPECT_EQ(read.used_rows().size(), read.used());
      for (RowIndex row = 0; row < read.size(); ++row) ASSERT_EQ(read.find(read.text(row)), row);
      ++accepted;
    } catch (const Error& error) {
      EXPECT_EQ(error.code(), ErrorCode::kCorrupt);
    }
  }
  EXPECT_GT(accepted, 0U) << "of the base and of bits of rows";
}

TEST(IdMap, IndicesMayCountFromOne) {
  const IdMap map = IdMap::indices(3, kRowOrderSeed, 0, 1);
  EXPECT_FALSE(map.find("0"));
  EXPECT_FALSE(map.find("4"));
  EXPECT_EQ(map.find("3"), map.row_order()[2]);
  EXPECT_EQ(map.text(map.row_order()[0]), "1");
  const IdMap copy = IdMap::deserialize(map.serialize(), "x");
  EXPECT_EQ(copy.base(), 1U);
  EXPECT_EQ(copy.text(0), map.text(0));
  EXPECT_TRUE(copy.has_rows_of(IdMap::indices(3, kRowOrderSeed, 0)));
}

TEST(IdMap, FindsTheIdsOfOtherMaps) {
  const IdMap matrix = IdMap::indices(3, kRowOrderSeed, 0, 1);
  const IdMap wider = IdMap::indices(7, kRowOrderSeed, 1);
  const IdMap labels = IdMap::labels({"3", "x"}, kRowOrderSeed, 0);
  EXPECT_EQ(wider.find(matrix, *matrix.find("3")), wider.find("2")) << "the third row of a matrix";
  EXPECT_FALSE(matrix.find(wider, *wider.find("3")));
  EXPECT_EQ(labels.find(matrix, *matrix.find("3")), labels.find("3"));
  EXPECT_FALSE(labels.find(matrix, *matrix.find("2")));
}

TEST(IdMap, WholeNumbersAreFoundHoweverTheyAreWritten) {
  EXPECT_EQ(sample(IdKind::kIndex).find("3.0"), sample(IdKind::kIndex).find("3"));
  EXPECT_FALSE(sample(IdKind::kIndex).find("3.5"));
  EXPECT_FALSE(sample(IdKind::kIndex).find(".0"));
  const IdMap labels = IdMap::labels({"007", "15.0", "8", "v1.0"}, kRowOrderSeed, 0);
  EXPECT_EQ(labels.find("15"), labels.find("15.0"));
  EXPECT_EQ(labels.find(std::uint64_t{15}), labels.find("15.0"));
  EXPECT_EQ(labels.find("8.0"), labels.find("8"));
  EXPECT_FALSE(labels.find("7"));
  EXPECT_FALSE(labels.find("v1"));
}

TEST(IdMap, UnknownIdsAreNotFound) {
  const IdMap index = sample(IdKind::kIndex);
  EXPECT_FALSE(index.find(std::uint64_t{7}));
  for (const char* text : {"7", "", "-1", "+1", "1x", "1 1", "99999999999999999999999"})
    EXPECT_FALSE(index.find(text)) << text;
  EXPECT_EQ(index.find(" 3"), index.find(std::uint64_t{3}));
  EXPECT_EQ(index.find("003"), index.find(std::uint64_t{3}));
  const IdMap integer = sample(IdKind::kInteger);
  EXPECT_FALSE(integer.find(std::uint64_t{4}));
  EXPECT_FALSE(integer.find(~std::uint64_t{0}));
  const IdMap label = sample(IdKind::kLabel);
  EXPECT_FALSE(label.find("ab"));
  EXPECT_FALSE(label.find("zz"));
  EXPECT_TRUE(label.find(""));
  EXPECT_EQ(label.find(std::uint64_t{12}), label.find("12"));
}

TEST(IdMap, AnEmptyMapKnowsNothing) {
  const IdMap map;
  EXPECT_EQ(map.size(), 0U);
  EXPECT_FALSE(map.find("0"));
  EXPECT_EQ(IdMap::deserialize(map.serialize(), "x").size(), 0U);
}

}  // namespace
}  // namespace concerto
