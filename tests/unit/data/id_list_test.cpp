// Lists of items as people keep them.
#include "concerto/data/id_list.hpp"

#include <algorithm>
#include <fstream>

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class ItemListTest : public testing::Test {
 protected:
  std::vector<std::string> read(const std::string& text) {
    const std::filesystem::path path = std::filesystem::path(testing::TempDir()) / "concerto_items.csv";
    std::ofstream(path, std::ios::binary) << text;
    list_ = read_item_list(path, items_);
    std::vector<std::string> ids;
    for (const RowIndex row : list_.rows) ids.push_back(items_.text(row));
    std::ranges::sort(ids);
    return ids;
  }

  IdMap items_ = IdMap::labels({"007", "Earl Grey", "Godfather, The", "assam", "sencha"}, 1, 1);
  IdList list_;
};

TEST_F(ItemListTest, OneIdALine) {
  EXPECT_THAT(read("assam\n\nsencha\r\nassam\nunheard of\n"), ElementsAre("assam", "sencha"));
  EXPECT_EQ(list_.match.ids, 3U) << "distinct ones";
  EXPECT_EQ(list_.match.unknown, 1U);
  EXPECT_THAT(read("Earl Grey\nGodfather, The\n"), ElementsAre("Earl Grey", "Godfather, The"));
  EXPECT_THAT(read("assam"), ElementsAre("assam"));
}

TEST_F(ItemListTest, AColumnOfATable) {
  EXPECT_THAT(read("\xef\xbb\xbfname;item_id;price\nbest;007;3\ncheap;assam;1\n"), ElementsAre("007", "assam"));
  EXPECT_THAT(read("3,\"Godfather, The\"\n4,sencha\n"), ElementsAre("Godfather, The", "sencha"));
  EXPECT_THAT(read("in stock\nassam\n"), ElementsAre("assam"));
  EXPECT_EQ(list_.match.unknown, 0U) << "a heading is no id";
}

TEST_F(ItemListTest, AllInOneLine) {
  EXPECT_THAT(read("assam,sencha,007\n"), ElementsAre("007", "assam", "sencha"));
  EXPECT_THAT(read("Godfather, The"), ElementsAre("Godfather, The"));
}

/// As `recommend --format csv` writes them.
TEST_F(ItemListTest, UsersAreNoItems) {
  items_ = IdMap::indices(2000, 1, 1);
  EXPECT_THAT(read("5,1574,0.56\n5,346,0.49\n5,12,0.4\n"), ElementsAre("12", "1574", "346"));
}

TEST_F(ItemListTest, AHeadingAboveIdsWithCommas) {
  EXPECT_THAT(read("sku\nGodfather, The\n\"Earl Grey\"\n"), ElementsAre("Earl Grey", "Godfather, The"));
}

TEST_F(ItemListTest, MayBeEmptyOrOfOtherItems) {
  EXPECT_THAT(read(""), testing::IsEmpty());
  EXPECT_THAT(read("oolong\nlungching\n"), testing::IsEmpty());
  EXPECT_EQ(list_.unknown.front(), "oolong");
}

TEST_F(ItemListTest, TwoColumnsThatCouldBeItAreRefused) {
  items_ = IdMap::indices(2000, 1, 1);
  try {
    (void)read("1,57\n2,33\n3,91\n");
    ADD_FAILURE();
  } catch (const Error& error) {
    EXPECT_THAT(error.what(), HasSubstr("columns 1 and 2 both contain item ids"));
  }
  EXPECT_THAT(read("place,item_id\n1,57\n2,33\n"), ElementsAre("33", "57"));
}

}  // namespace
}  // namespace concerto
