// Columns of text files: by name, by settings, by place, and what is refused because nothing tells them apart.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

using ColumnReader = ReaderTest;

ReadOptions with_columns(ColumnNames columns) {
  ReadOptions options;
  options.columns = std::move(columns);
  return options;
}

/// Users 1 and 2, items 31 and 32, values 4 and 3, times 100 and 200, wherever they stand.
void expect_two_entries(const RawRatings& ratings, const std::string& text, bool has_times = true) {
  EXPECT_THAT(ratings.users.values, ElementsAre(1, 2)) << text;
  EXPECT_THAT(ratings.items.values, ElementsAre(31, 32)) << text;
  EXPECT_THAT(ratings.values, ElementsAre(4.0F, 3.0F)) << text;
  if (has_times) {
    EXPECT_THAT(ratings.times, ElementsAre(100, 200)) << text;
  }
}

TEST_F(ColumnReader, FollowsNamesInAnyOrder) {
  ReadOptions options;
  options.keep_times = true;
  for (const char* text :
       {"movieId,userId,rating,timestamp\n31,1,4,100\n32,2,3,200\n",
        "userId,movieId,timestamp,rating\n1,31,100,4\n2,32,200,3\n",
        "timestamp;\"User-ID\";device;ISBN;Book-Rating\n100;1;web;31;4\n200;2;\"a;b\";32;3\n",
        ",userId,movieId,rating,date\n0,1,31,4.0,100\n1,2,32,3.0,200\n",
        "id|customer_id|product_id|quantity|time|note\n7|1|31|4|100|\n8|2|32|3|200|\r\n",
        "user_id:token\titem_id:token\trating:float\ttimestamp:float\n1\t31\t4\t100\n2\t32\t3\t200\n",
        "reviewerID::asin::reviewerName::unixReviewTime::overall\n1::31::Ann::100::4\n2::32::Bo::200::3\n",
        "\"session\" \"track\" \"plays\" \"datetime\"\n\"1\" 1 31 4 100\n\"2\" 2 32 3 200\n"}) {
    expect_two_entries(read_text(text, options), text);
  }
}

TEST_F(ColumnReader, FollowsSettings) {
  ReadOptions options = with_columns({"3", "movie", "stars given", "4"});
  options.keep_times = true;
  expect_two_entries(read_text("movie,stars given,who,when\n31,4,1,100\n32,3,2,200\n", options), "names and numbers");
  options.columns = {"2", "4", "5", "1"};
  expect_two_entries(read_text("100,1,pv,31,4\n200,2,buy,32,3\n", options), "numbers");
  options.separator = "semicolon";
  options.header = HeaderLine::kYes;
  expect_two_entries(read_text("5;6;7;8;9\n100;1;pv;31;4\n200;2;buy;32;3\n", options), "a header of numbers");
  options = {};
  options.header = HeaderLine::kNo;
  EXPECT_THAT(read_text("user,item\nann,tea\n", options).users.labels, ElementsAre("ann", "user"));
}

TEST_F(ColumnReader, NamesWhatASettingMisses) {
  const char* text = "who,what\n1,31\n2,32\n";
  EXPECT_THAT(
      error_of_text(text, with_columns({"whom", "what", "", ""})).message(),
      HasSubstr("there is no column \"whom\" for the user; the columns are 1 \"who\" (such as \"1\"), 2 \"what\""));
  EXPECT_THAT(error_of_text(text, with_columns({"3", "", "", ""})).message(), HasSubstr("there is no column 3"));
  EXPECT_THAT(error_of_text(text, with_columns({"1", "who", "", ""})).message(),
              HasSubstr("user and item are the same column"));
  EXPECT_THAT(error_of_text("1,2\n3,4\n", with_columns({"who", "", "", ""})).message(),
              HasSubstr("there is no header"));
  ReadOptions options;
  options.separator = "dot";
  EXPECT_THAT(error_of_text(text, options).message(), HasSubstr("unknown separator"));
}

TEST_F(ColumnReader, ReadsByPlaceWhatAgreesWithIt) {
  ReadOptions options;
  options.keep_times = true;
  expect_two_entries(read_text("a,b,c,d\n1,31,4,100\n2,32,3,200\n", options), "unknown names");
  expect_two_entries(read_text("1,31,4,100\n2,32,3,200\n", options), "no header");
  const RawRatings clicks = read_text("1 31 1381720732\n2 32 1381720739\n", options);
  EXPECT_THAT(clicks.values, IsEmpty());
  EXPECT_THAT(clicks.times, ElementsAre(1381720732, 1381720739));
  EXPECT_THAT(read_text("user,item,2nd_affinity\n1,31,4\n2,32,3\n").values, ElementsAre(4.0F, 3.0F));
  EXPECT_THAT(read_text("user,item,category_id\n1,31,4\n2,32,3\n").values, IsEmpty());
}

TEST_F(ColumnReader, RefusesWhatItCannotTellApart) {
  for (const char* text :
       {"1,31,7,pv,1511544070\n2,32,7,buy,1511544071\n", "1,31,pv\n2,32,buy\n",
        "1,31,1511544070,4\n2,32,1511544071,3\n", "1,2021-01-03\n2,2021-01-04\n", "0,1,31,2.5\n1,2,32,3.5\n",
        "id,movie,rating\n1,31,4\n2,32,3\n", "rating,thing,person\n4,31,1\n3,32,2\n", "a\tb\t\tc\nd\te\t\tf\n",
        "1,2,3,4,5\n6,7,8,9,10\n"}) {
    const Error error = error_of_text(text);
    EXPECT_EQ(error.code(), ErrorCode::kBadInput) << text;
    EXPECT_THAT(error.message(), HasSubstr("the columns are 1")) << text;
    EXPECT_THAT(error.message(), HasSubstr("--columns ")) << text;
    EXPECT_THAT(error.message(), Not(HasSubstr("adjacency"))) << text;
  }
  EXPECT_THAT(error_of_text("0 1 0 0 1 0\n1 0 0 0 0 0\n").message(), HasSubstr("dense matrix"));
  EXPECT_THAT(error_of_text("3 1 2 3\n1 5\n2 7 8\n4 1 2 3 4\n").message(), HasSubstr("first number"));
  EXPECT_THAT(error_of_text("user,item,rating\n1,2\n3,4\n").message(), HasSubstr("the header has 3 names"));
}

TEST_F(ColumnReader, RefusesRowNumbersAndWhatIsNoTime) {
  for (const char* text :
       {"0,1,31,4\n1,1,1029,3\n2,2,31,5\n", "0,1,310\n1,1,1029\n2,2,310\n", "nr,wer,was\n1,7,31\n2,7,32\n3,8,31\n",
        "order,thing,place,again\n1,31,1,0\n1,32,2,1\n2,31,1,0\n", "user,item,rating\n1,10,3,50\n1,11,4,00\n"}) {
    EXPECT_EQ(error_of_text(text).code(), ErrorCode::kBadInput) << text;
  }
}

TEST_F(ColumnReader, KnowsTimesOfEveryKind) {
  ReadOptions options;
  options.keep_times = true;
  for (const char* text : {"1,31,20210131\n2,32,20210201\n", "1,31,1609459200.123\n2,32,1609459201.5\n",
                           "1,31,1609459200123456\n2,32,1609459201123456\n"}) {
    const RawRatings ratings = read_text(text, options);
    EXPECT_THAT(ratings.values, IsEmpty()) << text;
    EXPECT_LT(ratings.times[0], ratings.times[1]) << text;
  }
  const RawRatings apart = read_text("user,item,date,time\n1,31,2021-01-31,10:20\n2,32,2021-02-01,09:10\n", options);
  EXPECT_LT(apart.times[0], apart.times[1]);
}

TEST_F(ColumnReader, HeadersOfWordsAreNoEntries) {
  EXPECT_THAT(read_text("user_id,item_id,0\n1001,000042,1\n1002,000043,4\n").values, ElementsAre(1.0F, 4.0F));
  EXPECT_THAT(read_text("user,title\nalice,Heat\nbob,Alien\n").users.labels, ElementsAre("alice", "bob"));
  EXPECT_THAT(read_text("user,title\n-----,-----\nalice,Heat\nbob,Alien\n").users.labels, ElementsAre("alice", "bob"));
  EXPECT_EQ(error_of_text("alice,Heat,NA\nalice,Alien,4\nbob,Heat,5\n").where(), "input.txt:1: field 3");
}

TEST_F(ColumnReader, RefusesMissingIds) {
  const Error error = error_of_text("userId,movieId\n1,31\nNULL,32\n");
  EXPECT_EQ(error.where(), "input.txt:3: field 1");
  EXPECT_THAT(error.message(),
              HasSubstr("the user is missing: \"NULL\"; to skip such lines, use data.missing = \"skip\""));
  EXPECT_THAT(error_of_text("1:\n7,5,2014-01-12\n8,4,2014-01-13\n").message(), HasSubstr("Netflix"));
}

TEST_F(ColumnReader, ReadsWhatWasReadBeforeColumnsHadNames) {
  EXPECT_THAT(read_text("1\t\"Heroes\" live\n2\t\"Heroes\"\n3\t5\" disk\n").items.labels,
              ElementsAre("\"Heroes\"", "\"Heroes\" live", "5\" disk"));
  EXPECT_THAT(read_text("1 \"a\n2 b\"\n").items.labels, ElementsAre("\"a", "b\""));
  EXPECT_EQ(read_text("ann tea\nbo tea milk rum\ncy rum tea\ndee\n").format, FileFormat::kAdjacency);
  EXPECT_THAT(read_text("1,31,4,good\n2,32,3,bad\n").values, ElementsAre(4.0F, 3.0F));
  EXPECT_THAT(read_text("user id item id stars\n1 31 4\n2 32 3\n").values, ElementsAre(4.0F, 3.0F));
  EXPECT_THAT(read_text("user,item\n1,31,4\n1,32,3\n").values, ElementsAre(4.0F, 3.0F));
  EXPECT_THAT(read_text("id,movie,rating\n7,31,4\n7,32,3\n").users.values, ElementsAre(7, 7));
  EXPECT_THAT(read_text("ann,rock;pop,5\nbo,pop;folk,4\n").items.labels, ElementsAre("pop;folk", "rock;pop"));
}

TEST_F(ColumnReader, KeepsMissingValuesApartFromHeaders) {
  EXPECT_EQ(error_of_text("anna,tea,\nbo,tea,4\nbo,milk,5\n").where(), "input.txt:1: field 3");
}

TEST_F(ColumnReader, NamesOtherKindsOfFiles) {
  for (const auto& [text, kind] : std::initializer_list<std::pair<std::string_view, const char*>>{
           {"<!DOCTYPE html>\n<html><p>Please sign in</p>\n", "HTML"}, {"PAR1\x15\x04", "Parquet"}}) {
    EXPECT_THAT(error_of_text(text).message(), HasSubstr(kind));
  }
}

TEST_F(ColumnReader, SortsByDates) {
  ReadOptions options;
  options.keep_times = true;
  const RawRatings ratings = read_text(
      "user,item,rating,date\n1,5,3,1970-01-02\n1,6,4,1970-01-01 00:01\n1,7,2,2021-05-03T10:20:30.5Z\n", options);
  EXPECT_THAT(ratings.times, ElementsAre(86'400'000, 60'000, 1'620'037'230'500));
  EXPECT_THAT(error_of_text("user,item,rating,date\n1,5,3,1970-01-02\n1,6,4,1970-02-30\n", options).message(),
              HasSubstr("is not a timestamp"));
}

TEST_F(ColumnReader, SaysHowItRead) {
  const RawRatings ratings = read_text("movieId,userId,device,rating,timestamp\n31,1,web,4,100\n");
  EXPECT_EQ(describe(ratings.read_as),
            "comma-separated, header, user = userId, item = movieId, value = rating, time = timestamp (ignored: "
            "device); first interaction: user 1, item 31, value 4, time 100");
  EXPECT_EQ(describe(read_text("1\t31\n").read_as),
            "tab-separated, no header, user = column 1, item = column 2; first interaction: user 1, item 31");
  EXPECT_EQ(ratings.read_as.encoding, "UTF-8");
}

}  // namespace
}  // namespace concerto::test
