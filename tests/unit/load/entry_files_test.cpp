// A text file that is spilled to disk gives the rows that it gives in memory.
#include "load/entry_files.hpp"

#include <tuple>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "data/build/builder.hpp"
#include "load/user_items.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

class EntryFilesTest : public ReaderTest {
 protected:
  HeldOut spilled_rows(const std::filesystem::path& path, const IdMap& users, const FileRules& rules) {
    builder::Workspace space(
        pool_, {.memory_bytes = 1U << 30U, .spills_at_once = true, .folder = directory_ / "", .batch_entries = 50});
    HeldOut rows;
    const auto build = [&](builder::Lines lines, const DataSpec& options, bool /*stops_at_repeat*/) {
      rows = builder::build_held_out(lines, users, items_, options, space);
      return true;
    };
    read_held_out_and_build(path, build, rules, space);
    return rows;
  }

  /// Returns the number of users that the model does not know.
  RowIndex expect_same(const std::string& text, const IdMap& users) {
    const std::filesystem::path path = write("seen.txt", text);
    const auto arrays = [](const CompressedMatrix& one) {
      return std::tuple(one.rows, one.offsets, one.columns, one.values);
    };
    const auto counts = [](const HeldOut& one) {
      return std::tuple(one.entries(), one.unknown_users, one.user_ids.ids, one.user_ids.unknown, one.item_ids.unknown);
    };
    FileRules rules;
    if (users.kind() == IdKind::kIndex) rules.first_user = users.base();
    const HeldOut with_values = spilled_rows(path, users, rules);
    EXPECT_EQ(arrays(with_values.known),
              arrays(load_with_id_maps(path, users, items_, rules, PreparedPart::kTest, pool_).known));

    const RawRatings raw = read_entries(path, rules, pool_);
    const HeldOut pairs = map_pairs_to_rows(raw, users, items_, pool_);
    const UserItems whole = map_user_items(raw, users, items_, pool_);
    rules.building.duplicates = Duplicates::kError;  // The rules for values do not apply to pairs.
    const UserItems spilled = load_pairs(path, users, items_, rules, true, pool_,
                                         [&](const HeldOut& seen) { EXPECT_EQ(counts(seen), counts(pairs)); });
    EXPECT_EQ(arrays(spilled.items), arrays(whole.items));
    EXPECT_EQ(spilled.other_users.serialize(), whole.other_users.serialize());
    return spilled.other_users.size();
  }

  static std::string lines(const char* prefix) {
    std::string text = "user,item,rating\n";
    for (int line = 0; line < 900; ++line) text += fmt::format("{}{},{},{}\n", prefix, line % 120, line % 7, line % 4);
    return text;
  }

  ThreadPool pool_{2};
  IdMap items_ = IdMap::indices(5, kRowOrderSeed, 1);
};

TEST_F(EntryFilesTest, KeepsUsersThatTheModelDoesNotKnow) {
  EXPECT_EQ(expect_same(lines(""), IdMap::indices(50, kRowOrderSeed, 0)), 70U);
  EXPECT_EQ(expect_same(lines(""), IdMap::indices(200, kRowOrderSeed, 0)), 0U);
  EXPECT_EQ(expect_same(lines("u"), IdMap::labels({"ann", "u1", "u17"}, kRowOrderSeed, 0)), 118U);
}

TEST_F(EntryFilesTest, CountsTheRowsOfAMatrixAsTheModelDoes) {
  const std::string matrix = "%%MatrixMarket matrix coordinate real general\n9 9 4\n1 1 3\n3 5 2\n4 2 1\n9 6 1\n";
  EXPECT_EQ(expect_same(matrix, IdMap::indices(3, kRowOrderSeed, 0)), 2U);
}

TEST_F(EntryFilesTest, AppliesNoMinimumToAFileWithoutValues) {
  FileRules rules;
  rules.reading.need_values = false;
  rules.building.min_value = 3.0;
  const IdMap users = IdMap::indices(3, kRowOrderSeed, 0);
  EXPECT_EQ(
      load_with_id_maps(write("pairs.txt", "0 1\n2 3\n"), users, items_, rules, PreparedPart::kTest, pool_).entries(),
      2U);
}

TEST_F(EntryFilesTest, JoinsTwoSpellingsOfOneUser) {
  const std::string text = "user,item,rating\n007,1,1\n7,2,3\n007,3,2\nguest,1,1\n";
  EXPECT_EQ(expect_same(text, IdMap::indices(9, kRowOrderSeed, 0)), 1U);
}

TEST_F(EntryFilesTest, ARepeatedPairDoesNotGiveTestValuesTheWeightsOfAge) {
  const std::filesystem::path path =
      write("test.csv", "user,item,count,date\na,x,2,2024-03-01\na,x,9,2024-01-01\na,y,2,2023-01-01\n");
  FileRules rules;
  rules.building.duplicates = Duplicates::kLast;
  rules.building.by_time = true;
  rules.building.half_life_seconds = 86'400.0;
  const HeldOut test = load_with_id_maps(path, IdMap::labels({"a"}, 1, 0), IdMap::labels({"x", "y"}, 1, 1), rules,
                                         PreparedPart::kTest, pool_);
  EXPECT_THAT(test.known.values, ::testing::ElementsAre(2.0F, 2.0F));
}

}  // namespace
}  // namespace concerto::test
