// Lists in one field and arrays in JSON lines, which are read as one interaction for each element.
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

using ListFieldReader = ReaderTest;

TEST_F(ListFieldReader, ReadsListsOfNumbers) {
  for (const char* text :
       {"user,item\n1,\"[10, 11, 12]\"\n2,[13]\n3,[]\n", "user_id,item_ids\n1,\"{10,11,12}\"\n2,{13}\n3,{}\n",
        "1\t[10, 11, 12]\n2\t[13]\n", "1,[10,11,12]\n2,[13]\n", "1 [10 11 12]\n2 [13]\n",
        "user;items\n1;[10, 11, 12]\n2;13\n", "user,item\n1,\"[10 11\n 12]\"\n2,[13]\n",
        "user,item\n1,\"(10, 11, 12)\"\n2,\"(13,)\"\n", "user,item\n1,\"c(10, 11, 12)\"\n2,13\n",
        "user,item\n1,\"[np.int64(10), np.int64(11), np.int64(12)]\"\n2,[np.int64(13)]\n",
        "user,item\r\n1,\"<IntegerArray>\r\n[10, 11,\r\n 12]\r\nLength: 3, dtype: Int64\"\r\n2,[13.]\r\n",
        "user,country,products\n1,de,\"[10, 11, 12]\"\n2,fr,[13]\n",
        " user_id | array_agg\n---------+------------\n 1 | {10,11,12}\n 2 | {13}\n(2 rows)\n",
        "{\"user\": 1, \"items\": [10, 11, 12]}\n{\"user\": 2, \"items\": [13]}\n{\"user\": 3, \"items\": []}\n",
        "{\"user\": 1, \"item\": [10, 11, 12]}\n{\"user\": 2, \"item\": 13}\n",
        ("{\"session\": 1, \"cart\": {\"items\": [{\"id\": 10}, {\"id\": 11}, {\"id\": 12}]}}\n"
         "{\"session\": 2, \"cart\": {\"items\": [{\"id\": 13}]}}\n")}) {
    SCOPED_TRACE(text);
    const RawRatings ratings = read_text(text);
    EXPECT_THAT(ratings.users.values, ElementsAre(1, 1, 1, 2));
    EXPECT_THAT(ratings.items.values, ElementsAre(10, 11, 12, 13));
    EXPECT_TRUE(ratings.values.empty());
  }
}

TEST_F(ListFieldReader, ReadsListsOfStrings) {
  for (const char* text : {R"(user,item
ann,"['a, b', 'c']"
bo,"[""it's""]"
)",
                           R"(user,item
ann,"[""a, b"",""c""]"
bo,"[""it's""]"
)",
                           R"(user|item
ann|{"a, b",c}
bo|{it's}
)",
                           R"(user,item
ann,["a, b","c"]
bo,["it's"]
)",
                           R"({"user": "ann", "history": ["a, b", "c"]}
{"user": "bo", "history": ["it's"]}
)"}) {
    SCOPED_TRACE(text);
    const RawRatings ratings = read_text(text);
    EXPECT_THAT(ratings.users.labels, ElementsAre("ann", "bo"));
    EXPECT_THAT(ratings.users.values, ElementsAre(0, 0, 1));
    EXPECT_THAT(ratings.items.labels, ElementsAre("a, b", "c", "it's"));
    EXPECT_THAT(ratings.items.values, ElementsAre(0, 1, 2));
  }
}

TEST_F(ListFieldReader, ReadsValuesAndTimesBesideTheItems) {
  ReadOptions options;
  options.keep_times = true;
  for (const char* text :
       {"user,items,ratings,timestamps\n1,\"[7, 8]\",\"[4.5, 3]\",\"[100, 100]\"\n2,[9],[2],[200]\n",
        ("user,items,ratings,time\n1,\"[7, 8]\",\"[4.5, 3]\",\"[Timestamp('1970-01-01 00:01:40'), "
         "Timestamp('1970-01-01 00:01:40')]\"\n2,[9],2,[Timestamp('1970-01-01 00:03:20')]\n"),
        "user,items,ratings,time\n1,\"[7, 8]\",\"[4.5, 3]\",100\n2,[9],2,200\n",
        R"({"session": 1, "events": [{"aid": 7, "ts": 100, "qty": 4.5}, {"qty": 3, "aid": 8, "ts": 100}]}
{"session": 2, "events": [{"aid": 9, "ts": 200, "qty": 2, "type": "cart", "tags": [[1]]}]}
)"}) {
    SCOPED_TRACE(text);
    const RawRatings ratings = read_text(text, options);
    EXPECT_THAT(ratings.items.values, ElementsAre(7, 8, 9));
    EXPECT_THAT(ratings.values, ElementsAre(4.5F, 3.0F, 2.0F));
    EXPECT_THAT(ratings.times, ElementsAre(100, 100, 200));
  }
}

TEST_F(ListFieldReader, AnElementWithoutAFieldDoesNotShiftTheOthers) {
  const char* text = R"({"user": 1, "events": [{"item": 7}, {"qty": 9}, {"item": 8, "qty": 2}, {"item": 9}]})";
  EXPECT_THAT(error_of_text(text).message(), HasSubstr("the value is missing"));
  ReadOptions options;
  options.missing = MissingEntries::kSkip;
  options.may_lack_values = true;
  const RawRatings ratings = read_text(text, options);
  EXPECT_THAT(ratings.items.values, ElementsAre(7, 8, 9));
  EXPECT_THAT(ratings.values, ElementsAre(1.0F, 2.0F, 1.0F));
}

TEST_F(ListFieldReader, ReadsNumbersWithoutBrackets) {
  for (const char* text :
       {"user,item\n1,\"10,11,12\"\n2,13\n", "user\titem\n1\t10|11|12\n2\t13\n", "user,items\n1,10 11 12\n2,13\n"}) {
    EXPECT_THAT(read_text(text).items.values, ElementsAre(10, 11, 12, 13)) << text;
  }
  EXPECT_EQ(read_text("user,item\n1,\"1,234,567\"\n2,950\n").size(), 2U);
  EXPECT_EQ(read_text("user,item\n030 12 34,7\n040 1234,7\n").size(), 2U);
}

TEST_F(ListFieldReader, ResolvesEscapesInElements) {
  EXPECT_THAT(read_text("user\titem\n1\t"
                        R"(["caf\u00e9", "a\/b", "\ud83d\ude00", "c:\users"])")
                  .items.labels,
              ElementsAre("a/b", R"(c:\users)", "caf\xc3\xa9", "\xf0\x9f\x98\x80"));
}

TEST_F(ListFieldReader, ReadsListsOfUsers) {
  const RawRatings ratings = read_text("item,user_ids\n7,\"[1, 2]\"\n8,[3]\n");
  EXPECT_THAT(ratings.users.values, ElementsAre(1, 2, 3));
  EXPECT_THAT(ratings.items.values, ElementsAre(7, 7, 8));
}

TEST_F(ListFieldReader, ReadsLongListsInAnyChunks) {
  std::string list = "1";
  for (int item = 1; item < 150'000; ++item) list += ",2";
  ReadOptions options;
  options.chunk_bytes = 10;
  EXPECT_EQ(read_text("user,item\nann,\"[" + list + "]\"\nbo,[3]\n", options).size(), 150'001U);
  EXPECT_EQ(read_text(R"({"user": 1, "items": [)" + list + "]}\n", options).size(), 150'000U);
}

TEST_F(ListFieldReader, BracketsAloneMakeNoList) {
  EXPECT_THAT(read_text("user,item\n1,[REC]\n2,[Bonus Track]\n").items.labels, ElementsAre("[Bonus Track]", "[REC]"));
  EXPECT_THAT(read_text("user,item\n1,{3F25-04E0}\n").items.labels, ElementsAre("{3F25-04E0}"));
  EXPECT_THAT(read_text("user,item\n1,\"(1, 2)\"\n2,\"(1, 3)\"\n").items.labels, ElementsAre("(1, 2)", "(1, 3)"));
  EXPECT_THAT(read_text("user,item\n1,\"[1, 2]\"\n2,Heat\n3,Up\n").items.labels, ElementsAre("Heat", "Up", "[1, 2]"));
}

TEST_F(ListFieldReader, IgnoresListsInOtherColumns) {
  for (const char* text : {"user,item,tags\n1,7,\"[1, 2]\"\n", "user,asin,item_ids\n1,7,\"[1, 2]\"\n",
                           "user,item,scores\n1,7,\"[1, 2]\"\n", R"({"user": 1, "helpful": [2, 3], "thing": 7})",
                           R"({"user": 1, "item": 7, "reviews": [{"rating": 3}, {"rating": 4}]})"}) {
    SCOPED_TRACE(text);
    const RawRatings ratings = read_text(text);
    EXPECT_THAT(ratings.items.values, ElementsAre(7));
    EXPECT_TRUE(ratings.values.empty());
  }
}

TEST_F(ListFieldReader, AListDoesNotReplaceARatedItem) {
  for (const char* text : {"user,thing,rating,history\n1,7,4,\"[1, 2]\"\n",
                           R"({"user_id": 1, "thing": 7, "rating": 4, "products": [1, 2]})"}) {
    EXPECT_THAT(read_text(text).items.values, ElementsAre(7)) << text;
  }
  EXPECT_THAT(read_text(R"({"session": 1, "device": "mobile", "items": [1, 2]})").items.values, ElementsAre(1, 2));
}

TEST_F(ListFieldReader, RejectsListsThatCannotBeRead) {
  const Error uneven = error_of_text("user,items,ratings\n1,\"[7, 8]\",\"[4, 3]\"\n2,\"[7, 8]\",[4]\n");
  EXPECT_EQ(uneven.where(), "input.txt:3: field 3");
  EXPECT_THAT(uneven.message(), HasSubstr("the same length"));
  for (const char* text : {"user,item\n1,\"[(7, 4), (8, 3)]\"\n2,\"[(7, 4)]\"\n", "user,item\n1,\"{7: 4, 8: 3}\"\n",
                           "user,item\n1,\"[{'id': 7}]\"\n", R"({"user": 1, "items": [[7, 4], [8, 3]]})"}) {
    EXPECT_THAT(error_of_text(text).message(), HasSubstr("is a list of lists, objects or pairs")) << text;
  }
  EXPECT_THAT(error_of_text("user,item\n1,[1 2 3 ... 7 8 9]\n").message(), HasSubstr("tolist()"));
  EXPECT_THAT(error_of_text("user\titem\n1\t[1, 2]\n2\t[3]\n3\t[1, 2, 3\n").message(), HasSubstr("cut off"));
  EXPECT_THAT(error_of_text("[1, 2]\n[3, 4]\n").message(), HasSubstr("a list without a user"));
  EXPECT_THAT(error_of_text("user,item\n1,\"{7,NULL}\"\n").message(), HasSubstr("the item is missing"));
}

}  // namespace
}  // namespace concerto::test
