// Tables in memory: their ids, and the file that passes them to workers.
#include "table/typed/frame.hpp"

#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "concerto/base/file.hpp"

#include "data/spellings.hpp"
#include "table/parser/coded_labels.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using data::Cells;
using ::testing::ElementsAre;
using FrameReader = ReaderTest;

data::Frame padded_orders() {
  constexpr std::array kItems{7.0, 8.0, 7.0, 9.0};
  constexpr std::array kValidity{std::byte{0b0111}};
  constexpr std::array<std::int64_t, 5> kOffsets{1, 3, 3, 4, 4};
  const Cells users({"b ", "b", "b ", " c"}, nullptr);
  const std::vector columns{users, Cells::copy_of(Cells::Type::kDouble, std::as_bytes(std::span(kItems)), {}),
                            Cells::copy_of(Cells::Type::kDouble, std::as_bytes(std::span(kItems)), kValidity),
                            Cells::from_lists(users.select({3, 0, -1, 1}, 4), kOffsets, kValidity)};
  return {"X", {"user", "item", "other_id", "tags"}, 4, [columns](std::size_t column, std::size_t first, std::size_t) {
            return columns[column].slice_from(first);
          }};
}

TEST_F(FrameReader, ComparesIdsLikeAFileAndRestoresTheirSpelling) {
  const data::RegisteredTable lent("X", [] { return std::make_unique<data::Frame>(padded_orders()); });
  RawRatings ratings = read(lent.path());
  EXPECT_THAT(ratings.items.values, ElementsAre(7, 8, 7, 9));
  const std::vector<std::string> spellings = data::normalize_ids(ratings.users);
  EXPECT_THAT(ratings.users.labels, ElementsAre("b", "c"));
  EXPECT_THAT(ratings.users.values, ElementsAre(0, 0, 0, 1));
  const IdMap keys = IdMap::labels(ratings.users.labels, 1, 0);
  const IdMap spelled = data::with_spellings(keys, spellings);
  EXPECT_EQ(spelled.text(keys.find("b").value()), "b ");
  for (const char* id : {"b", "b  ", "c", "c\u00a0"}) EXPECT_EQ(spelled.find(id).value(), keys.find(id)) << id;
}

TEST_F(FrameReader, ListsAreWrittenWithTheirNullsAndSpaces) {
  std::vector<std::string> lists;
  for (const std::vector<std::string>& row : padded_orders().first_rows({3})) lists.push_back(row[3]);
  EXPECT_THAT(lists, ElementsAre(R"(["b ",""])", "[]", R"(["b"])", ""));
}

TEST_F(FrameReader, CodesAreLookedUpAgainAfterTheTableWasEmptied) {
  const Cells cells = Cells({"a", "b", "c"}, nullptr).select({2, 1, 2, 0, 2, -1}, 3);
  ThreadPool pool(1);
  data::LabelTable table;
  data::DictionaryLabelCache coded;
  const auto labels_from = [&](std::size_t first) {
    std::vector<std::uint32_t> ids(3);
    data::LabelList list;
    coded.set_dictionary(cells);
    ids.resize(coded.read_codes(cells, first, ids, [](std::string_view) { return true; }));
    ids.push_back(list.insert("d"));
    coded.assign_numbers(ids, list, table);
    std::vector<std::uint32_t> ranks;
    const std::vector<std::string> sorted = table.take_sorted(ranks, pool);
    std::string joined;
    for (const std::uint32_t id : ids) joined += sorted.at(ranks.at(id));
    return joined;
  };
  EXPECT_EQ(labels_from(0), "cbcd");
  EXPECT_EQ(labels_from(3), "acd");
}

TEST_F(FrameReader, AModelWithTwoSpellingsPrefersTheExactOne) {
  const IdMap old = IdMap::labels({"b", "b "}, 1, 0);
  EXPECT_EQ(old.text(old.find("b ").value()), "b ");
  IdColumn ids{{0, 1, 2, 3, 3}, true, {"b", "b ", "new", "new "}, std::nullopt};
  data::merge_spellings(ids, old);
  EXPECT_THAT(ids.labels, ElementsAre("b", "b ", "new "));
}

TEST_F(FrameReader, AStoredFrameIsEqualAndDamageIsAnErrorAtWorst) {
  const data::Frame frame = padded_orders();
  frame.store(directory_ / "frame");
  EXPECT_EQ(data::Frame::load(directory_ / "frame").first_rows(frame.all_columns()),
            frame.first_rows(frame.all_columns()));
  std::mt19937 random(1);  // NOLINT: seeded on purpose
  int rejected = 0;
  for (int trial = 0; trial < 500; ++trial) {
    std::string bytes = read_file(directory_ / "frame");
    bytes[random() % bytes.size()] = static_cast<char>(random());
    try {
      const data::Frame damaged = data::Frame::load(write("damaged", bytes));
      (void)damaged.first_rows(damaged.all_columns());
    } catch (const Error& error) {
      EXPECT_EQ(error.code(), ErrorCode::kCorrupt);
      ++rejected;
    }
  }
  EXPECT_GT(rejected, 100);
}

}  // namespace
}  // namespace concerto::test
