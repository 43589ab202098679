// Reads the same files as a log, as features and as a list of ids, and refuses files that change meanwhile.
#include "table/input/text_table.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "data/features/feature_table.hpp"
#include "data/lists/id_list.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class TextTableTest : public ReaderTest {
 protected:
  /// Expects a table in which ann has tea and mug, and bob has mug and pot.
  void expect_in_every_role(const std::filesystem::path& path) const {
    const RawRatings log = read(path);
    EXPECT_THAT(log.users.labels, ElementsAre("ann", "bob"));
    EXPECT_THAT(log.items.labels, ElementsAre("mug", "pot", "tea"));
    EXPECT_EQ(log.size(), 4U);

    const FeatureTable features = read_feature_table(path, {Side::kItems, &items_});
    EXPECT_THAT(ids_of(features), ElementsAre("tea", "mug", "pot"));
    EXPECT_EQ(features.id_column, "item");
    EXPECT_EQ(features.lines_without_id, 0U);

    const IdList list = data::read_id_list(path, items_, Side::kItems).list;
    EXPECT_EQ(list.rows.size(), 2U);
    EXPECT_THAT(list.unknown, ElementsAre("pot"));
  }

  static std::vector<std::string> ids_of(const FeatureTable& features) {
    std::vector<std::string> ids(features.ids.size());
    for (RowIndex row = 0; row < ids.size(); ++row) ids[row] = features.ids[row];
    return ids;
  }

  [[nodiscard]] FeatureTable features_of(const std::string& text) const {
    return read_feature_table(write("catalog", text), {Side::kItems, &items_});
  }

  IdMap items_ = IdMap::labels({"mug", "tea"}, 1, 0);
};

TEST_F(TextTableTest, EveryRoleReadsTheSameFiles) {
  const std::string rows = "ann,tea,5\nann,mug,4\nbob,mug,3\nbob,pot,2\n";
  const std::string plain = "user,item,rating\n" + rows;
  const auto separated_by = [&plain](char mark) {
    std::string text = plain;
    std::ranges::replace(text, ',', mark);
    return text;
  };
  std::string wide = "\xff\xfe";
  for (const char letter : plain) wide += {letter, '\0'};
  for (const std::string& text : std::vector<std::string>{
           plain,
           gzip(plain),
           wide,
           "\xef\xbb\xbf" + plain,
           separated_by('\t'),
           separated_by('|'),
           separated_by(' '),
           "sep=;\n" + separated_by(';'),
           "Product export,,\nMarch 2025,,\n,,\n" + plain,
           "Products,,\n" + plain,
           "Sales in March\n\n" + plain,
           "# exported by hand\n" + plain + "(4 rows)\n",
           "# user,item,rating\n" + rows,
           "user,item,rating\r\nann,tea,5\r\nann,mug,4\r\nuser,item,rating\r\nbob,mug,3\r\nbob,pot,2",
           "user,item,note\nann,tea,\"hot,\nblack\"\nann,\"mug\",\"a \"\"b\"\"\"\nbob,mug,x\nbob,pot,y\n",
           "\"user\" \"item\"\n\"1\" \"ann\" \"tea\"\n\"2\" \"ann\" \"mug\"\n\"3\" \"bob\" \"mug\"\n" +
               std::string("\"4\" \"bob\" \"pot\"\n"),
           " user | item\n------+-----\n ann  | tea\n ann  | mug\n bob  | mug\n bob  | pot\n(4 rows)\n",
           "+----+----+\n|user|item|\n+----+----+\n| ann| tea|\n| ann| mug|\n| bob| mug|\n| bob| pot|\n+----+----+\n",
           "| user | item |\n|---|---|\n| ann | tea |\n| ann | mug |\n| bob | mug |\n| bob | pot |\n",
           R"({"user": "ann", "item": "tea"}
              {"item": "mug", "user": "ann", "tags": ["a", "b"]}
              {"user": "bob", "item": "m\u0075g"}
              {"user": "bob", "item": "pot"})"}) {
    SCOPED_TRACE(text);
    expect_in_every_role(write("table", text));
  }
}

TEST_F(TextTableTest, EveryRoleReadsPartitions) {
  for (const char* folder : {"tree/user=ann", "tree/user=bob"})
    std::filesystem::create_directories(directory_ / folder);
  (void)write("tree/user=ann/part-0.csv", "item,rating\ntea,5\nmug,4");
  (void)write("tree/user=bob/part-0.csv", "item,rating\nmug,3\npot,2\n");
  expect_in_every_role(directory_ / "tree");
}

TEST_F(TextTableTest, TheTitlesOfACatalogAreNotItems) {
  for (const char* titles : {"Product export,,\nMarch 2025,,\n,,\n", "Products,,\n", "Product export\n"}) {
    for (const char* header : {"item,title,kind\n", "id,title,kind\n"}) {
      const FeatureTable table = features_of(std::string(titles) + header + "pot,Tea pot,ware\ntea,Green tea,drink\n");
      EXPECT_THAT(ids_of(table), ElementsAre("pot", "tea")) << titles << header;
    }
  }
  EXPECT_THAT(ids_of(features_of("tea,,\npot,a,b\nmug,c,b\n")), ElementsAre("tea", "pot", "mug"));
}

TEST_F(TextTableTest, TheListsOfACatalogAreNotColumns) {
  for (const char* text : {"tea,a|b|c\nmug,a|c|d\n", "id,tags\ntea,a;b\nmug,a;c\n", "id,tags\ntea,[1,2]\nmug,3\n"})
    EXPECT_EQ(features_of(text).columns.size(), 1U) << text;
  EXPECT_EQ(features_of("code,a,b,c\n1,2\n3,4\n5,6,7,8\n").columns.size(), 3U);
  EXPECT_EQ(features_of("id,kind\n1,a,\n2,b,\n").id_column, "id");
}

TEST_F(TextTableTest, WholeDecimalsAreIntegers) {
  const std::filesystem::path path = write("log.csv", "user,item\n0E-10,12.0\n7.0000000000,0.0\n");
  const RawRatings log = read(path);
  EXPECT_THAT(log.users.values, ElementsAre(0, 7));
  EXPECT_THAT(log.items.values, ElementsAre(12, 0));
  const IdMap users = IdMap::integers({0, 7}, 1, 0);
  EXPECT_EQ(data::read_id_list(path, users, Side::kUsers).list.rows.size(), 2U);
  EXPECT_THAT(ids_of(read_feature_table(path, {Side::kUsers, &users})), ElementsAre("0", "7"));
  EXPECT_THAT(read_text("3.0  4.0 1\n", with_format(FileFormat::kLibmf)).items.values, ElementsAre(4));
}

TEST_F(TextTableTest, CodesThatResembleADecimalZeroStayApart) {
  EXPECT_THAT(ids_of(features_of("item,kind\n0E-1,a\n0E-2,b\n")), ElementsAre("0E-1", "0E-2"));
}

TEST_F(TextTableTest, UnusedFieldsOfJsonLinesAreSkipped) {
  std::string lines;
  for (int k = 0; k < 20'000; ++k)
    lines += R"({"user":1,"item":2,"x":{"y":[1]}})"
             "\n";
  lines += R"({"x":{"y":ISODate("a}\"]")},"user":3,"item":4})"
           "\n";
  EXPECT_EQ(read(write("log.jsonl", lines)).items.values.back(), 4U);
}

TEST_F(TextTableTest, AFileThatChangesWhileItIsReadIsRefused) {
  for (const bool causes_error : {false, true}) {
    const std::filesystem::path path = write("log.csv", "user,item\n1,2\n");
    const auto rewrite = [&](const data::Table& /*table*/) {
      std::ofstream(path) << "user,item\n3,4\n5,6\n";
      if (causes_error) throw Error(ErrorCode::kBadInput, "a line is cut off");
      return true;
    };
    EXPECT_THAT([&] { data::read_table(path, {}, rewrite); },
                ::testing::ThrowsMessage<Error>(HasSubstr("log.csv: the file changed while it was being read")));
  }
}

TEST_F(TextTableTest, ANewPartIsNoChange) {
  std::filesystem::create_directory(directory_ / "parts");
  (void)write("parts/part-0", "user,item\n1,2\n");
  EXPECT_NO_THROW(data::read_table(directory_ / "parts", {},
                                   [&](const data::Table& /*table*/) { return write("parts/part-1", "3,4\n"); }));
}

}  // namespace
}  // namespace concerto::test
