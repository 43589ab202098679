// Peculiarities of exported files: missing values and ids, notations of numbers, and the output of SQL clients.
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

using ExportReader = ReaderTest;

ReadOptions with_value_column(const char* name) {
  ReadOptions options;
  options.columns.value = name;
  return options;
}

TEST_F(ExportReader, AnUnusedValueMayBeMissing) {
  const char* text = "user,item,quantity\n1,7,\n1,8,NULL\n2,7,3\n";
  EXPECT_THAT(error_of_text(text).message(), HasSubstr("--columns value=none"));
  ReadOptions options;
  options.may_lack_values = true;
  EXPECT_THAT(read_text(text, options).values, ElementsAre(1.0F, 1.0F, 3.0F));
  options.missing = MissingEntries::kSkip;
  EXPECT_EQ(read_text(text, options).size(), 3U);
}

TEST_F(ExportReader, NoneMeansNoValueColumn) {
  const ReadOptions none = with_value_column("none");
  for (const char* text : {"user,item,quantity\n1,7,\n2,8,many\n", "1,7,5\n2,8,None\n", "1 7\n2 8\n",
                           "{\"user\": 1, \"item\": 7, \"rating\": 2}\n{\"user\": 2, \"item\": 8}\n"}) {
    const RawRatings ratings = read_text(text, none);
    EXPECT_THAT(ratings.items.values, ElementsAre(7, 8)) << text;
    EXPECT_TRUE(ratings.values.empty()) << text;
  }
  EXPECT_EQ(read_text("1 7 5 1600000000\n", none).read_as.columns.time, "4");
  EXPECT_EQ(read_text("1 5 6 7 8 9\n2 6\n3 8 9\n", none).format, FileFormat::kAdjacency);
  EXPECT_THAT(read_text("user,item,rating,none\n1,7,5,2\n", none).values, ElementsAre(2.0F));
}

TEST_F(ExportReader, MarkersOfMissingIdsAreNoIds) {
  ReadOptions skip;
  skip.missing = MissingEntries::kSkip;
  for (const std::string marker : {"(not set)", "undefined", "[object Object]", "(none)", "[deleted]", "None"}) {
    std::string text = "user,item\nann,tea\n";
    for (const char* user : {"bo,", "cy,"}) text.append(user).append(marker).append("\n");
    EXPECT_THAT(error_of_text(text).message(), HasSubstr("--missing skip")) << marker;
    EXPECT_THAT(read_text(text, skip).items.labels, ElementsAre("tea")) << marker;
  }
  EXPECT_THAT(read_text("user,item\nann,Undefined\nbo,tea\ncy,tea\n").items.labels, ElementsAre("Undefined", "tea"));
}

TEST_F(ExportReader, ReadsExactIdsInScientificNotation) {
  EXPECT_THAT(read_text("user,item\n99999,1\n1e+05,1\n100000,2\n1.2e+07,1\n1.2345678E7,1\n").users.values,
              ElementsAre(99'999, 100'000, 100'000, 12'000'000, 12'345'678));
  const RawRatings saved = read_text("1.700000000000000000e+01 0.000000000000000000e+00 3.500000000000000000e+00\n");
  EXPECT_THAT(saved.users.values, ElementsAre(17));
  EXPECT_THAT(saved.items.values, ElementsAre(0));
  EXPECT_THAT(read_text("user,item\nann,1\n1e+05,1\n100000,2\n1e5,1\n").users.labels,
              ElementsAre("100000", "1e5", "ann"));
  EXPECT_THAT(error_of_text("user,item\n1e+05,1\nNA,1\n7,1\n").message(), HasSubstr("the user is missing"));
  for (const std::string id : {"1.23457e+06", "1E+12", "1.23457e+12", "1.20E+07"}) {
    EXPECT_THAT(error_of_text("user,item\n7,1\n" + id + ",1\n").message(), HasSubstr(id));
  }
}

TEST_F(ExportReader, ReadsBooleansAsValues) {
  for (const char* text :
       {"user,item,liked\n1,7,t\n1,8,f\n", "user,item,rating\n1,7,TRUE\n1,8,False\n", "1,7,yes\n1,8,no\n",
        "{\"user\": 1, \"item\": 7, \"is_clicked\": true}\n"
        "{\"user\": 1, \"item\": 8, \"is_clicked\": false}\n"}) {
    EXPECT_THAT(read_text(text).values, ElementsAre(1.0F, 0.0F)) << text;
  }
  EXPECT_TRUE(read_text("user,item,timestamp,purchased\n1,7,1700000000,no\n1,8,1700000000,\n").values.empty());
  const char* mobile = "user,item,is_mobile\n1,7,t\n1,8,f\n";
  EXPECT_TRUE(read_text(mobile).values.empty());
  EXPECT_THAT(read_text(mobile, with_value_column("is_mobile")).values, ElementsAre(1.0F, 0.0F));
  EXPECT_THAT(error_of_text("user,item,rating\n1,7,4\n1,8,n\n1,9,3\n").message(), HasSubstr("is not a number"));
}

TEST_F(ExportReader, ReadsJsonAsPythonWritesIt) {
  EXPECT_EQ(read_text(R"({"user": 1, "a": NaN, "b": Infinity, "c": [-Infinity, NaN], "item": 7})").size(), 1U);
  EXPECT_THAT(error_of_text(R"({"user": 1, "item": 7, "rating": NaN})").message(), HasSubstr("NaN"));
  EXPECT_THAT(error_of_text(R"({"user": 1, "item": 7, "rating": Infinity})").message(), HasSubstr("Infinity"));
  EXPECT_EQ(read_text("```json\n// a comment\n{\"user\": 1, \"item\": 7}\n# another one\n```\n").size(), 1U);
}

TEST_F(ExportReader, ReadsTheOutputOfSqlClients) {
  for (const char* text :
       {"user_id,item_id\nann,tea\nbo,mug\n(2 rows)\n", "user_id item_id\nann tea\nbo mug\n(2 rows)\n",
        " user_id | item_id \n---------+---------\n ann     | tea\n bo      | mug\n(2 rows)\n\nTime: 0.512 ms\n",
        "user_id,item_id\r\n-------,-------\r\nann,tea\r\nbo,mug\r\n\r\n(2 rows affected)\r\n",
        "| user | item |\n|:-----|------|\n| ann | tea |\n| bo | mug |\n",
        "+----+----+\n|user|item|\n+----+----+\n| ann| tea|\n| bo | mug|\n+----+----+\n2 rows in set (0.00 sec)\n",
        "+---+---+\n|ann|tea|\n| bo|mug|\n+---+---+\n"}) {
    SCOPED_TRACE(text);
    const RawRatings ratings = read_text(text);
    EXPECT_THAT(ratings.users.labels, ElementsAre("ann", "bo"));
    EXPECT_THAT(ratings.items.labels, ElementsAre("mug", "tea"));
  }
  for (const char* text : {"--\n-- PostgreSQL database dump\n--\n\nSET statement_timeout = 0;\n",
                           "COPY public.ratings (user_id, item_id) FROM stdin;\n1\t2\n\\.\n",
                           "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n"}) {
    EXPECT_THAT(error_of_text(text).message(), HasSubstr("SQL dump")) << text;
  }
  EXPECT_THAT(error_of_text("-[ RECORD 1 ]\nuser_id | 1\nitem_id | 2\n").message(), HasSubstr("SQL client"));
}

TEST_F(ExportReader, SkipsThreeLinesOfSizes) {
  EXPECT_THAT(read_text("2\n6\n3\n1 2 1\n1 4 2\n2 6 3\n").values, ElementsAre(1.0F, 2.0F, 3.0F));
  EXPECT_EQ(read_text("2\n6\n3\n1 2 1\n1 4 2\n2 6 3\n", with_format(FileFormat::kAdjacency)).size(), 6U);
}

TEST_F(ExportReader, ReadsLongFirstLines) {
  std::string words;
  std::string lines;
  for (int count = 0; count < 30'000; ++count) {
    words += "a long review, with a comma and many more words ";
    lines += "a line, and\n";
  }
  for (const std::string& review : {std::string(300'000, 'x'), '"' + words + '"', '"' + lines + '"'}) {
    EXPECT_THAT(read_text("user,review,item\n1," + review + ",7\n2,short,8\n").items.values, ElementsAre(7, 8));
  }
  EXPECT_EQ(read_text(R"({"user": 1, "review": ")" + words + "\", \"item\": 7}\n").size(), 1U);
}

}  // namespace
}  // namespace concerto::test
