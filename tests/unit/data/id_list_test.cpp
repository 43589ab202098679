// Lists of items as people keep them.
#include "data/lists/id_list.hpp"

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
    list_ = data::read_id_list(path, items_, Side::kItems).list;
    std::vector<std::string> ids;
    ids.reserve(list_.rows.size());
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

/// As `recommend --output-format csv` writes them.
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

/// Reads lists of the users 11 to 14, unless a test sets other ids.
class UserListTest : public testing::Test {
 protected:
  void SetUp() override { std::filesystem::create_directories(folder_); }
  void TearDown() override { std::filesystem::remove_all(folder_); }

  /// The known ids in ascending order, then "|", then the unknown ids in the order of the file.
  std::string ids_at(const std::filesystem::path& path) {
    const IdList list = data::read_id_list(path, ids_, side_, options_).list;
    std::vector<std::string> known;
    known.reserve(list.rows.size());
    for (const RowIndex row : list.rows) known.push_back(ids_.text(row));
    std::ranges::sort(known);
    std::string text;
    for (const std::string& id : known) text += id + ' ';
    text += '|';
    for (const std::string& id : list.unknown) text += ' ' + id;
    return text;
  }

  /// The ids as above, or the error message.
  std::string read(const std::string& text) {
    std::ofstream(folder_ / "list", std::ios::binary) << text;
    try {
      return ids_at(folder_ / "list");
    } catch (const Error& error) {
      return error.what();
    }
  }

  void use_names() { ids_ = IdMap::labels({"Ann Lee", "NULL", "bob", "caf\xc3\xa9", "say \"hi\""}, 1, 1); }

  std::filesystem::path folder_ = std::filesystem::path(testing::TempDir()) / "concerto_user_lists";
  IdMap ids_ = IdMap::integers({11, 12, 13, 14}, 1, 1);
  Side side_ = Side::kUsers;
  data::ListOptions options_;
};

TEST_F(UserListTest, ThreeLinesOfSizesAreNotUsers) {
  EXPECT_EQ(read("14\n1999\n4\n11 1574 2\n11 346 1\n12 1000 3\n12 346 1\n"), "11 12 |");
}

TEST_F(UserListTest, ANewUserInTheFirstLineIsNotAHeader) {
  EXPECT_EQ(read("99\n11\n98\n12\n"), "11 12 | 99 98");
  EXPECT_EQ(read("99,501\n11,502\n12,503\n"), "11 12 | 99");
  EXPECT_EQ(read("11\n12,501\n13,502\n"), "11 12 13 |");
  EXPECT_EQ(read("u99\n11\n"), "11 | u99");
  use_names();
  EXPECT_EQ(read("david\nbob\n"), "bob | david");
  EXPECT_EQ(read("Mary Ann\nbob\nAnn Lee\n"), "Ann Lee bob | Mary Ann");
  EXPECT_EQ(read("Customer 1\nCustomer 2\n"), "| Customer 1 Customer 2");
  EXPECT_EQ(read("Ray, Bob\nDoe, Jane\n"), "| Ray, Bob Doe, Jane");
}

TEST_F(UserListTest, TitlesAboveTheHeaderOfOneColumnAreNotUsers) {
  for (const char* text : {"Customers to contact\n\nuser\n11\n12\n", "Sale;;\nuser;;\n11;;\n12;;\n"})
    EXPECT_EQ(read(text), "11 12 |") << text;
}

TEST_F(UserListTest, OneIdWithASeparatorDoesNotMakeATable) {
  EXPECT_EQ(read("11\n12,345\n13\n"), "11 13 | 12,345");
}

TEST_F(UserListTest, AFirstRowWithAKnownIdIsNotAHeader) {
  options_.given.columns.user = "2";
  EXPECT_EQ(read("email,11\nphone,12\n"), "11 12 |");
}

TEST_F(UserListTest, NamesAreNotDividedAtSpaces) {
  use_names();
  EXPECT_EQ(read("bob Ray\n"), "| bob Ray");
  EXPECT_EQ(read("bob Ray\nbob Doe\n"), "| bob Ray bob Doe");
}

TEST_F(UserListTest, ReadsASeriesOfPandas) {
  EXPECT_EQ(read(",0\n0,11\n1,12\n"), "11 12 |");
}

TEST_F(UserListTest, AHeaderAboveNewUsersIsNotAUser) {
  for (const char* header : {"user_id", "id", "Customer ID", "customers", "shopper", "\"userId\""}) {
    EXPECT_EQ(read(std::string(header) + "\r\n98\r\n99\r\n"), "| 98 99") << header;
  }
  EXPECT_EQ(read("user_id\n"), "|");
  EXPECT_EQ(read("user,item\n"), "|");
  use_names();
  EXPECT_EQ(read("email\na@b.org\n"), "| a@b.org");
  EXPECT_EQ(read("Customer ID\nJo Ray\nAl Doe\n"), "| Jo Ray Al Doe");
  EXPECT_EQ(read("user\nRay, Bob\nDoe, Jane\n"), "| Ray, Bob Doe, Jane");
}

TEST_F(UserListTest, TheHeaderOptionDecidesAboutAnUnknownFirstLine) {
  options_.given.header = HeaderLine::kYes;
  EXPECT_EQ(read("2024\n11\n"), "11 |");
  EXPECT_EQ(read("12\n11\n"), "11 12 |");
  options_.is_shared = true;
  EXPECT_EQ(read("99\n11\n"), "11 | 99");
  options_ = {};
  options_.given.header = HeaderLine::kNo;
  EXPECT_EQ(read("guest\n11\n"), "11 | guest");
}

TEST_F(UserListTest, SkipsMissingIdsAndComments) {
  EXPECT_EQ(read("# new users\nNULL\n11\n\\N\n# more of them\nNone\n12.0\n99.0\n99\n"), "11 12 | 99");
  EXPECT_EQ(read("user,item\n11,NULL\n,501\n# note, here\nNaN,502\nuser,item\n12,\n"), "11 12 |");
  EXPECT_EQ(read(" user_id | n\n---------+---\n      11 | 1\n      99 | 2\n(2 rows)\n"), "11 | 99");
  EXPECT_EQ(read("+----+\n| id |\n+----+\n| 11 |\n| 99 |\n+----+\n"), "11 | 99");
  use_names();
  EXPECT_EQ(read("bob\nNULL\nNone\nnan\n"), "NULL bob | None");
  options_.given.missing = MissingEntries::kKeep;
  EXPECT_EQ(read("bob\nnan\n"), "bob | nan");
}

TEST_F(UserListTest, ReadsListsInBrackets) {
  for (const char* text : {"[12, 99, 11]", "  [12, 99, 11]", "[12,99,11]\n", "[\n  12,\n  99,\n  11\n]\n",
                           "[12 99\n 11]", "(12, 99, 11)", R"(["12", "99", null, "11"])", "{12,99,11}",
                           "[12]\n[99, 11]\n", "12, 99, 11", "12 99 11", "user,item\n\"[12, 99]\",1\n[11],2\n"}) {
    EXPECT_EQ(read(text), "11 12 | 99") << text;
  }
  EXPECT_EQ(read("[]"), "|");
  EXPECT_THAT(read("[11 12 ... 14]"), HasSubstr("is abbreviated"));
  EXPECT_THAT(read("[[11, 12], [13]]"), HasSubstr("is nested"));
  use_names();
  EXPECT_THAT(read(R"(["Ann Lee", "a\\u00e9"])"), testing::HasSubstr(R"(a\u00e9)"));
  EXPECT_EQ(read(R"(['Ann Lee', "caf\u00e9", "say \"hi\"", 'it\'s, new'])"),
            "Ann Lee caf\xc3\xa9 say \"hi\" | it's, new");
  EXPECT_EQ(read("[deleted]\nbob\n"), "bob | [deleted]");
}

TEST_F(UserListTest, ChoosesTheColumnByName) {
  EXPECT_EQ(read("id,category\n11,12\n99,13\n98,14\n"), "11 | 99 98");
  EXPECT_EQ(read("id,category\n99,13\n98,14\n"), "| 99 98");
  EXPECT_EQ(read("id,code\n1,13\n2,14\n"), "13 14 |") << "id counts the rows";
  EXPECT_EQ(read("id,user_id\n11,99\n12,98\n"), "| 99 98");
  EXPECT_EQ(read("Export of May\n\nitem;customer;n\n12;11;1\n13;99;1\n"), "11 | 99");
  EXPECT_EQ(read("# item user\n12 11\n13 99\n"), "11 | 99");
  EXPECT_EQ(read("\"user\" \"item\"\n\"1\" 11 12\n\"2\" 99 13\n"), "11 | 99");
  EXPECT_THAT(read("item,rating\n11,12\n13,14\n"), HasSubstr("cannot identify the user column"));
  use_names();
  EXPECT_EQ(read("id,nick\n1,bob\n2,eve\n"), "bob | eve");
  EXPECT_EQ(read("id,customer\nbob,Robert\neve,Eve\n"), "bob | eve");
  EXPECT_EQ(read("bob,customer\neve,admin\n"), "bob | eve");
}

TEST_F(UserListTest, UsesTheGivenAndTheTrainedColumns) {
  const std::string table = "user_id,pseudo,other\n11,12,13\n11,99,14\n";
  options_.trained.columns.user = "pseudo";
  EXPECT_EQ(read(table), "12 | 99");
  EXPECT_EQ(read("pseudo\nu9\n"), "| u9");
  EXPECT_EQ(read("n,user\n12,11\n"), "11 |");
  for (const char* column : {"Other", "3"}) {
    options_.given.columns.user = column;
    EXPECT_EQ(read(table), "13 14 |");
    EXPECT_EQ(read("11\n12\n"), "11 12 |");
  }
  options_.given.columns.user = "absent";
  EXPECT_THAT(read(table), HasSubstr(R"(there is no column "absent" for the user)"));
  options_.is_shared = true;
  EXPECT_EQ(read(table), "12 | 99");
  options_.given.columns = {"2", "1", "", ""};
  EXPECT_EQ(read("user_id,age\n11,13\n12,14\n"), "11 12 |");
  EXPECT_EQ(read("user,item\n11,13\n12,14\n"), "13 14 |");
}

TEST_F(UserListTest, ReadsInteractionsWithoutAHeaderLikeTrainingData) {
  EXPECT_EQ(read("11\t12\t5\n11\t13\t4\n99\t14\t3\n"), "11 | 99");
  EXPECT_EQ(read("%%MatrixMarket matrix coordinate pattern general\n14 14 2\n11 13\n12 14\n"), "11 12 |");
  options_.trained.columns = {"2", "1", "", ""};
  EXPECT_EQ(read("12,11\n13,99\n14,98\n"), "11 | 99 98");
  options_ = {};
  side_ = Side::kItems;
  EXPECT_EQ(read("1 11 12 13\n2 14\n3 99 11\n"), "11 12 13 14 | 99");
  const IdMap users = IdMap::integers({1, 2}, 1, 1);
  options_.other_ids = &users;
  EXPECT_EQ(read("11,14\n11,5\n12,6\n"), "11 12 |") << "items with their stock";
}

TEST_F(UserListTest, ReadsJsonLines) {
  EXPECT_EQ(read("{\"item\": 13, \"user\": 11}\n{\"user\": null}\n{\"user\": \"99\"}"), "11 | 99");
  EXPECT_EQ(read("{\"id\": 11}\n{\"id\": 99}\n"), "11 | 99");
  EXPECT_EQ(read(R"({"id": 12, "order": {"customer": 11}})"), "11 |");
  EXPECT_EQ(read(R"({"user": 11, "note": ")" + std::string(300'000, 'x') + "\"}\n{\"user\": 12}\n"), "11 12 |");
  EXPECT_THAT(read("{\"user\": 11}\n{\"user\": \n"), HasSubstr("list:2"));
  EXPECT_THAT(read("{\"item\": 11}\n"), HasSubstr("cannot identify the user column"));
}

TEST_F(UserListTest, ReadsQuotesEncodingsAndParts) {
  EXPECT_EQ(read("user,address\n11,\"1 High St\n12\"\n99,\"Flat 2,\nLow Rd\"\n"), "11 | 99");
  use_names();
  EXPECT_EQ(read("\"Ann\nLee\"\n\"say \"\"hi\"\"\"\n"), "Ann Lee say \"hi\" |");
  EXPECT_THAT(read("bob\ncaf\xe9\n"), HasSubstr("list:2"));
  EXPECT_THAT(read("caf\xe9 noir\nbob\n"), HasSubstr("--encoding"));
  EXPECT_EQ(read("user,note\nbob,caf\xe9\n"), "bob |");
  options_.trained.encoding = "windows-1251";
  EXPECT_EQ(read("caf\xc3\xa9\nbob\n"), "bob caf\xc3\xa9 |");
  EXPECT_EQ(read("bob\n\xff\n"), "bob | \xd1\x8f");
  const std::filesystem::path parts = folder_ / "parts";
  std::filesystem::create_directory(parts);
  std::ofstream(parts / "part-00000.csv") << "user,n\nbob,1";
  std::ofstream(parts / "part-00001.csv") << "user,n\neve,2\n";
  EXPECT_EQ(ids_at(parts), "bob | eve");
}

TEST_F(UserListTest, ReadsALongLineButRejectsAHugeOne) {
  std::string line;
  while (line.size() < 600'000) line += "11,99,";
  EXPECT_EQ(read(line + "12"), "11 12 | 99");
  EXPECT_THAT(read("11\n" + std::string(std::size_t{65} << 20U, '1')), HasSubstr("a line is longer than 64 MiB"));
}

}  // namespace
}  // namespace concerto
