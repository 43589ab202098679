// Tables as spreadsheets, databases and other programs write them: what stands above the entries, quotes, line breaks,
// decimals, and rows that are no entries.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

using DialectReader = ReaderTest;

ReadOptions with_missing(MissingEntries missing) {
  ReadOptions options;
  options.missing = missing;
  return options;
}

/// Users 1 and 2, items 31 and 32, values 4.5 and 3.
void expect_same_table(const RawRatings& ratings, std::string_view text) {
  EXPECT_THAT(ratings.users.values, ElementsAre(1, 2)) << text;
  EXPECT_THAT(ratings.items.values, ElementsAre(31, 32)) << text;
  EXPECT_THAT(ratings.values, ElementsAre(4.5F, 3.0F)) << text;
  EXPECT_FALSE(ratings.users.is_label || ratings.items.is_label) << text;
}

TEST_F(DialectReader, ReadsWhatSpreadsheetsWrite) {
  for (const char* text :
       {"sep=;\nuserId;itemId;rating\n1;31;4,5\n2;32;3\n",
        "\"sep=,\"\r\nuserId,itemId,rating\r\n1,31,4.5\r\n2,32,3\r\n",
        "Ratings of March,,\n,,\nuserId,itemId,rating\n1,31,4.5\n2,32,3\n,,\n,,\n",
        "Ratings of March\n\nuserId;itemId;rating\n1;31;4.5\n2;32;3\n",
        "Who,,What\nuserId,itemId,rating\n1,31,4.5\n2,32,3\n", "userId,itemId,rating,,\n1,31,4.5,,\n2,32,3,,\n",
        "1,31,4.5,\n2,32,3,\n", "1,31,4.5,,,\n2,32,3\n", "userId,itemId,rating\n1,31,\"4,5\"\n2,32,\"3\"\n",
        "userId\titemId\trating\n1\t31\t4,5\n2\t32\t3,0\n",
        "userId,itemId,rating\n1,31,4.5\nuserId,itemId,rating\n2,32,3\n",
        "```csv\nuserId,itemId,rating\n1,31,4.5\n2,32,3\n```\n"}) {
    expect_same_table(read_text(text), text);
  }
}

TEST_F(DialectReader, ReadsWhatOtherProgramsWrite) {
  for (const char* text : {"# item user rating\n31 1 4.5\n32 2 3\n", "# userId,itemId,rating\n1,31,4.5\n2,32,3\n",
                           "\"userId\" \"itemId\" \"rating\"\n\"1\" 1 31 4.5\n\"2\" 2 32 3\n",
                           "\"userId\"\t\"itemId\"\t\"rating\"\n\"17\"\t1\t31\t4.5\n\"29\"\t2\t32\t3\n",
                           ",userId,itemId,rating\n0,1,31,4.5\n1,2,32,3\n", "1 31 4.5\n# the second half\n2 32 3\n",
                           "2\n1 31 4.5\n2 32 3\n", "9 40 100\n1,31,4.5\n2,32,3\n",
                           "Ratings of our film club\nEach line has user, film and rating\n\n1 31 4.5\n2 32 3\n"}) {
    expect_same_table(read_text(text), text);
  }
}

TEST_F(DialectReader, LinesOfSizesAreNoEntries) {
  EXPECT_EQ(read_text("4 5 7\n1 1 5\n1 2 3\n2 1 4\n2 3 3\n3 5 1\n4 4 2\n4 5 5\n").size(), 7U);
  EXPECT_EQ(read_text("4\t7\n1\t1\n1\t2\n2\t1\n2\t3\n3\t5\n4\t4\n4\t5\n").size(), 7U);
  EXPECT_EQ(read_text("3 5 7\n1 1 5\n1 2 3\n2 1 4\n").size(), 4U);
  // In a long file only the number of entries tells.
  std::string entries;
  for (int line = 0; line < 40000; ++line)
    entries += std::to_string(line % 900) + " " + std::to_string(line % 70) + " 1\n";
  EXPECT_EQ(read_text("900 70 40000\n" + entries).size(), 40000U);
  EXPECT_EQ(read_text("900 70 40001\n" + entries).size(), 40001U);
}

TEST_F(DialectReader, QuotedFieldsHoldSeparatorsQuotesAndLineBreaks) {
  const std::string table =
      "user,film,rating,review\nann,\"Tea, \"\"green\"\"\",5,\"good\nvery good,\r\n\r\n1,2,3\"\nbo,\"Tea, "
      "\\\"green\\\"\",4,\n"
      "cy,\"Two\nlines\",3,\"a \"\"word\"\"\"\n";
  for (const std::size_t chunk_bytes : {std::size_t{1}, std::size_t{30}, std::size_t{1} << 18U}) {
    ReadOptions options;
    options.chunk_bytes = chunk_bytes;
    const RawRatings ratings = read_text(table, options);
    EXPECT_THAT(ratings.users.labels, ElementsAre("ann", "bo", "cy"));
    EXPECT_THAT(ratings.items.labels, ElementsAre("Tea, \"green\"", "Two lines"));
    EXPECT_THAT(ratings.values, ElementsAre(5.0F, 4.0F, 3.0F));
  }
  const Error error = error_of_text(table + "dee,milk,much,\n");
  EXPECT_EQ(error.where(), "input.txt:9: field 3");
}

TEST_F(DialectReader, FindsLineBreaksBehindTheFirstLines) {
  std::string text = "user,item,rating,review\n";
  for (int line = 0; line < 20000; ++line) text += "1,2,3,fine and so on\n";
  const RawRatings ratings = read_text(text + "7,8,4,\"two\nlines\"\n9,\"8\",5,\"\"\n");
  EXPECT_EQ(ratings.size(), 20002U);
  EXPECT_EQ(ratings.users.values.back(), 9U);
  EXPECT_EQ(ratings.lines, 20004U);
  EXPECT_EQ(read_text("ann,\"Heroes,5\nbo,milk,4\n").items.labels.front(), "\"Heroes");  // a quote that nothing closes
}

TEST_F(DialectReader, CommasBeforeDecimalsAreNotGuessed) {
  EXPECT_THAT(read_text("1;2;3,5\n1;3;1,234\n1;4;2\n").values, ElementsAre(3.5F, 1.234F, 2.0F));
  EXPECT_THAT(read_text("1;2;0,125\n1;3;-7,5\n").values, ElementsAre(0.125F, -7.5F));
  for (const char* text :
       {"1;2;1,234\n1;3;5,678\n", "1;2;3,5\n1;3;1.234\n", "1;2;3,5\n1;3;1.234,5\n", "1,2,\"1,234\"\n1,3,\"12\"\n",
        "1;2;1 234\n1;3;12\n", "1;2;1,234,567\n1;3;12\n", "user;item;count;price\n1;2;3.374;9,95\n1;3;12;1.200,00\n"}) {
    EXPECT_THAT(error_of_text(text).message(), HasSubstr("thousands separators")) << text;
  }
}

TEST_F(DialectReader, SeparatorsAreNotThoseWithinFields) {
  EXPECT_THAT(read_text("alice|Matrix|5|Jan 31, 2021\nbob|Heat|4|Feb 1, 2021\n").items.labels,
              ElementsAre("Heat", "Matrix"));
  EXPECT_THAT(read_text("Smith, John::Matrix::5\nDoe, Jane::Heat::4\n").items.labels, ElementsAre("Heat", "Matrix"));
  EXPECT_THAT(read_text("alice matrix 3,5\nbob heat 4,0\n").values, ElementsAre(3.5F, 4.0F));
  std::string damaged = "user_id,item_id,rating,created_at\n";
  for (int line = 2; line < 100; ++line)
    damaged += line == 51 ? "7 31,4,2024-01-01 00:00:00\n" : "7,31,4,2024-01-01 00:00:00\n";
  EXPECT_EQ(error_of_text(damaged).where(), "input.txt:51");
  EXPECT_THAT(error_of_text(damaged).message(), HasSubstr("expected 4 fields (user, item, value, time), found 3"));
  EXPECT_THAT(read_text("alice,Heat;1995\nbob,Alien;1979\n").users.labels, ElementsAre("alice", "bob"));
}

TEST_F(DialectReader, RefusesNumbersThatSpreadsheetsSpoiled) {
  EXPECT_THAT(error_of_text("anna;x;1.200\nanna;y;950\nbo;x;17\n").message(), HasSubstr("thousands"));
  EXPECT_THAT(error_of_text("user,isbn,rating\n1,9.78014E+12,5\n2,9.78014E+12,4\n").message(),
              HasSubstr("9.78014E+12"));
}

TEST_F(DialectReader, RefusesWhatIsMissing) {
  const std::string head = "userId,itemId,rating\n1,31,4\n";
  for (const char* cell : {"", "NULL", "nan", "NaN", "None", "\\N", "<NA>", "n/a", "NA", "#DIV/0!", "#N/A"}) {
    const Error user = error_of_text(head + cell + ",32,3\n5,33,2\n");
    EXPECT_EQ(user.where(), "input.txt:3: field 1") << cell;
    EXPECT_THAT(user.message(), HasSubstr("the user is missing")) << cell;
    EXPECT_THAT(user.message(), HasSubstr("--missing skip")) << cell;
    EXPECT_EQ(error_of_text(head + "2,32," + cell + "\n").where(), "input.txt:3: field 3") << cell;
  }
  EXPECT_THAT(error_of_text(head + "Total,,7\n").message(), HasSubstr("\"Total\" marks a row of totals"));
  EXPECT_THAT(error_of_text(head + "Total,63,7\n").message(), HasSubstr("\"Total\" marks a row of totals"));
  EXPECT_THAT(error_of_text("userId,itemId,rating\n(id),(id),(1 to 5)\n1,31,4\n2,32,3\n").message(),
              HasSubstr("is a row of units"));
}

TEST_F(DialectReader, SkipsWhatIsMissingWhereAsked) {
  const ReadOptions skip = with_missing(MissingEntries::kSkip);
  const RawRatings ratings = read_text(
      "userId,itemId,rating\n(id),(id),(1 to "
      "5)\n1,31,4.5\nNone,31,3\n1,nan,3\n1,31,#DIV/0!\n1,31,\n2,32,3\nTotal,,99\n",
      skip);
  expect_same_table(ratings, "skipped");
  EXPECT_EQ(ratings.read_as.skipped_lines, 6U);
  EXPECT_THAT(describe(ratings.read_as), HasSubstr("6 lines skipped because of missing or unreadable fields"));
  const RawRatings padded = read_text("userId,itemId\n007,31\nNA,31\n008,31\n", skip);
  EXPECT_THAT(padded.users.labels, ElementsAre("007", "008"));
  ReadOptions adjacency = skip;
  adjacency.format = FileFormat::kAdjacency;
  const RawRatings lists = read_text("1 5 6 7 nan\n2 6\n3 8 9\n", adjacency);
  EXPECT_THAT(lists.items.values, ElementsAre(5, 6, 7, 6, 8, 9));
}

TEST_F(DialectReader, SomeWordsForNothingAreIdsAmongWords) {
  const RawRatings ratings = read_text("user,item\nann,NA\nNone,tea\nbo,tea\nTotal,NA\n");
  EXPECT_THAT(ratings.users.labels, ElementsAre("None", "Total", "ann", "bo"));
  EXPECT_THAT(ratings.items.labels, ElementsAre("NA", "tea"));
  EXPECT_THAT(error_of_text("user,item\nann,tea\nNULL,tea\n").message(), HasSubstr("the user is missing"));
  const char* busy = "user,item\nann,tea\nNone,tea\nbo,tea\nNone,milk\n";
  const Error error = error_of_text(busy);
  EXPECT_EQ(error.where(), "input.txt:3: field 1");
  EXPECT_THAT(error.message(), HasSubstr("the most frequent user id is \"None\""));
  EXPECT_THAT(read_text(busy, with_missing(MissingEntries::kKeep)).users.labels, ElementsAre("None", "ann", "bo"));
  EXPECT_THAT(read_text("user,item\n1,tea\nNULL,tea\n", with_missing(MissingEntries::kKeep)).users.labels,
              ElementsAre("1", "NULL"));
}

TEST_F(DialectReader, RefusesTablesOfTooManyColumns) {
  for (const char* field : {",0", ";x"}) {
    std::string line = "1";
    for (int column = 0; column < 10'001; ++column) line += field;
    line += '\n';
    const Error error = error_of_text(line + line);
    EXPECT_THAT(error.message(), HasSubstr("has 10002 columns, but the limit is 10000"));
  }
}

}  // namespace
}  // namespace concerto::test
