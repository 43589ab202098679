// Columns that are chosen by the words of their names and by their contents.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

class Chooser : public ReaderTest {
 protected:
  /// Each letter gives a column: user, product, other id, line number, rating, flag, date, constant date, the date of
  /// the user's account, a key that never repeats, and an id that sorts the lines.
  static std::string table(std::string text, std::string_view kinds) {
    for (int line = 0; line < 300; ++line) {
      char separator = '\n';
      for (const char kind : kinds) {
        text += std::exchange(separator, ',');
        if (kind == 'u') text += fmt::format("c{}", line * 7 % 23);
        if (kind == 'p') text += fmt::format("p{}", line % 37);
        if (kind == 's') text += fmt::format("s{}", line / 50);
        if (kind == 'o') text += fmt::format("x{}", line % 29);
        if (kind == 'n') text += std::to_string(line + 500);
        if (kind == 'k') text += fmt::format("k{}", line * 7);
        if (kind == 'r') text += std::to_string(line % 5 + 1);
        if (kind == 'f') text += line % 4 == 0 ? '1' : '0';
        if (kind == 'd') text += fmt::format("2024-03-{:02}", line / 12 + 1);
        if (kind == 'c') text += "2024-08-01";
        if (kind == 'a') text += fmt::format("2019-01-{:02}", line * 7 % 23 + 1);
      }
    }
    return text;
  }
};

TEST_F(Chooser, WeighsNamesAndContents) {
  const std::vector<std::tuple<std::string, std::string, ColumnNames>> cases = {
      {"ProductKey,CustomerKey,OrderDate", "pud", {"CustomerKey", "ProductKey", "", "OrderDate"}},
      {"order_no,customer_id,product_id,transaction_date",
       "nupd",
       {"customer_id", "product_id", "", "transaction_date"}},
      {"ref,CUSTID,customer_city,prodcode,t", "nuopd", {"CUSTID", "prodcode", "", "t"}},
      {"id_producto,id_cliente,cuando", "pud", {"id_cliente", "id_producto", "", "cuando"}},
      {"Product Category,Product Name,Customer Name,Review Rating",
       "opur",
       {"Customer Name", "Product Name", "Review Rating", ""}},
      {"item_id,order_id,customer_id,product_id,created_at", "noupd", {"customer_id", "product_id", "", "created_at"}},
      {"item_id,product_id,user", "kpu", {"user", "product_id", "", ""}},
      {"item_id,product_id,user", "pou", {"user", "item_id", "", ""}},
      {"user,artist_id,track_id", "uon", {"user", "track_id", "", ""}},
      {"user,created_at,item,order_date", "uapd", {"user", "item", "", "order_date"}},
      {"user,created_at,item,order_date", "udpd", {"user", "item", "", "created_at"}},
      {"user,item,store,is_mobile", "upof", {"user", "item", "", ""}},
      {"user,birth_date,item", "uap", {"user", "item", "", ""}},
      {"ship_date,sale_date,user,item", "ddup", {"user", "item", "", "sale_date"}},
      {"tipo_usuario,shopitemid,email", "rpu", {"email", "shopitemid", "", ""}},
      {"item_id,sku,user", "rpu", {"user", "sku", "", ""}},
      {"user,created_at,item,order_date", "ucpd", {"user", "item", "", "order_date"}},
      {"user-id,game-title,value,", "uprr", {"user-id", "game-title", "value", ""}},
      {"shelf,book name,room,floor,person's name", "oprru", {"person's name", "book name", "", ""}},
      {"user_id,product_id,add_to_cart_order", "upr", {"user_id", "product_id", "", ""}},
      {"user,item,qty_per_order", "upr", {"user", "item", "qty_per_order", ""}},
      {"user,item,reorder", "upr", {"user", "item", "reorder", ""}},
      {"Reviewer,Restaurant,Rating,Review,Photo", "usroo", {"Reviewer", "Restaurant", "Rating", ""}},
      {"ProductKey,CustomerKey,StoreKey", "pur", {"CustomerKey", "ProductKey", "", ""}},
      {"user_id,track_number,artist_name", "urp", {"user_id", "artist_name", "", ""}},
      {"buyer-name,buyer-email,sku", "oup", {"buyer-email", "sku", "", ""}},
      {"Belegnr.,Kd-Nr.,Art.-Nr.,Lieferdatum,Bestelldatum", "nupdd", {"Kd-Nr.", "Art.-Nr.", "", "Bestelldatum"}},
      {"user,mid,rating,movie_title", "upro", {"user", "mid", "rating", ""}},
      {"LocalID,PageID,VisitID,CatID,TopicID", "npsor", {"VisitID", "PageID", "", ""}},
  };
  for (const auto& [header, kinds, expected] : cases) {
    const ReadAs found = read_text(table(header, kinds)).read_as;
    EXPECT_EQ(found.columns, expected) << header << ": " << describe(found);
  }
}

TEST_F(Chooser, TakesTheOnlyColumnsThatMayHoldIds) {
  const std::vector<std::tuple<std::string, std::string, ColumnNames>> cases = {
      {"user,invited,happening,date,price", "ufpdr", {"user", "happening", "", "date"}},
      {"row,day,shop,item,item_cnt_day", "ndupr", {"shop", "item", "", "day"}},
      {"user,home,thing,export,flag", "uupcf", {"user", "thing", "", ""}},
      {"nr,wer,note,was,wann", "nurpd", {"wer", "was", "note", "wann"}},
      {"item,user,review", "pur", {"user", "item", "review", ""}},
      {"item_objectid,kind,user_objectid", "pou", {"user_objectid", "item_objectid", "", ""}},
      {"CUSTOMER_ID,ORDER_NUMBER,MATERIAL_NUMBER", "uon", {"CUSTOMER_ID", "MATERIAL_NUMBER", "", ""}},
  };
  for (const auto& [header, kinds, expected] : cases)
    EXPECT_EQ(read_text(table(header, kinds)).read_as.columns, expected) << header;
  EXPECT_EQ(read_text(table("", "durp").substr(1)).read_as.columns, (ColumnNames{"2", "4", "3", "1"}));
  // Another column might hold the items, or the ratings.
  EXPECT_THAT(error_of_text(table("user,this,that,date,flag", "upodf")).message(),
              HasSubstr("cannot identify the item"));
  for (const auto& [header, kinds] :
       {std::pair("user,channel,date,price,flag", "urdnf"), {"user,session_id,date,price,flag", "uodnf"}})
    EXPECT_THAT(error_of_text(table(header, kinds)).message(), HasSubstr("cannot identify the item"));
  EXPECT_THAT(error_of_text(table("a,b,c,d,e", "uprfd")).message(), HasSubstr("cannot identify the user"));
}

TEST_F(Chooser, TakesRatingsAndTimesUnlessItIsTold) {
  const std::string text = table("USER_ID,ITEM_ID,click_time,view_time,REVIEW_RATING", "upddr");
  EXPECT_EQ(read_text(text).read_as.columns, (ColumnNames{"USER_ID", "ITEM_ID", "REVIEW_RATING", "click_time"}));
  ReadOptions options;
  options.columns.value = options.columns.time = "none";
  const ReadAs told = read_text(text, options).read_as;
  EXPECT_EQ(told.columns, (ColumnNames{"USER_ID", "ITEM_ID", "", ""}));
}

TEST_F(Chooser, WeighsTheRivalsOfKnownNames) {
  const std::vector<std::tuple<std::string, std::string, ColumnNames>> cases = {
      {"user,video_id,course_id", "ukp", {"user", "video_id", "", ""}},
      {"user,item,timestamp,etl_date", "upad", {"user", "item", "", "timestamp"}},
      {"user,item,store,QUANTITYORDERED", "upor", {"user", "item", "QUANTITYORDERED", ""}},
      {"user,item,store,Assumed_Ratings", "upor", {"user", "item", "", ""}},
      {"user,item,store,units", "upor", {"user", "item", "units", ""}},
      {"user,item,store,click", "upof", {"user", "item", "click", ""}},
      {"user,item,store,purchased", "upof", {"user", "item", "", ""}},
      {"user,item,behavior_type", "upr", {"user", "item", "", ""}},
      {"what,CustomerKey,how", "pur", {"CustomerKey", "what", "how", ""}},
      {"item,user,rating,anniversary", "pura", {"user", "item", "rating", ""}},
      {"user,item,rating,premiere", "pura", {"user", "item", "rating", ""}},
      {"user_id,item,customer_id", "spu", {"user_id", "item", "", ""}},
      {"customer_id,item,customer_unique_id", "kpu", {"customer_unique_id", "item", "", ""}},
      {"user,item,rating,ship_date", "uprd", {"user", "item", "rating", ""}},
  };
  for (const auto& [header, kinds, expected] : cases) {
    const ReadAs found = read_text(table(header, kinds)).read_as;
    EXPECT_EQ(found.columns, expected) << header;
  }
  EXPECT_THAT(error_of_text(table("user_id,item,customer_id", "rpu")).message(),
              EndsWith("--columns user=customer_id,item=item"));
}

TEST_F(Chooser, TakesOrdersForUsersOnlyIfNoColumnMayNameTheCustomers) {
  const ReadAs found = read_text(table("shop,size,Order No,item_name,date", "orupd")).read_as;
  EXPECT_EQ(found.columns, (ColumnNames{"Order No", "item_name", "", "date"}));
  EXPECT_THAT(error_of_text(table("payer,size,Order No,item_name,date", "urupd")).message(),
              HasSubstr("cannot identify the user"));
}

TEST_F(Chooser, SaysThatUnknownNamesAreReadByPosition) {
  EXPECT_THAT(describe(read_text(table("who,what,how", "upr")).read_as), HasSubstr("columns by position"));
  EXPECT_FALSE(read_text(table("user,item,how", "upr")).read_as.is_by_position);
}

TEST_F(Chooser, SplitsJoinedItemsButNotCompositeIds) {
  const std::string baskets = "user,item\nann,tea|milk|jam\nbob,milk | tea\neve,jam|\n";
  const RawRatings split = read_text(baskets);
  EXPECT_EQ(split.size(), 6U);
  EXPECT_EQ(split.items.labels, (std::vector<std::string>{"jam", "milk", "tea"}));
  EXPECT_EQ(split.read_as.item_separator, '|');
  for (const char* ids : {"1,auth0|1\n2,auth0|2\n3,google|1\n", "1,LAX|JFK\n2,JFK|LAX\n3,JFK|SFO\n",
                          "1,mug\n2,shirt|red\n3,shirt|red|L\n4,cap|red|L\n5,cap|blue\n"}) {
    EXPECT_EQ(read_text(std::string("user,items\n") + ids).read_as.item_separator, '\0') << ids;
  }
  ReadOptions options;
  options.item_separator = "none";
  EXPECT_EQ(read_text(baskets, options).size(), 3U);
  options.item_separator = "|";
  EXPECT_EQ(read_text("user,item\nann,tea|milk\n", options).size(), 2U);
}

TEST_F(Chooser, RefusesACloseChoiceWithACompleteSetting) {
  const std::string message = error_of_text(table("date,Buyer Key,member_key,it's,qty", "duopr")).message();
  EXPECT_THAT(message, HasSubstr(R"(may be "Buyer Key" or "member_key")"));
  EXPECT_THAT(message, EndsWith("--columns 'user=Buyer Key,item=4,value=qty,time=date'"));
}

TEST_F(Chooser, SkipsAndCountsAFewUnreadableLines) {
  ReadOptions options;
  options.keep_times = true;
  const std::string good = table("user,item,rating,date", "uprd");
  std::string all = good;
  for (const char* line : {"new,Baker\x19s,1,2024-03-01", "new,p1,many,2024-03-01", "new,p1,1,0000-00-00 00:00:00",
                           "new,p1,1,soon", "new,p1"}) {
    EXPECT_THAT(error_of_text(good + '\n' + line, options).message(), EndsWith("--missing skip"));
    all += fmt::format("\n{}", line);
  }
  options.missing = MissingEntries::kSkip;
  const RawRatings ratings = read_text(all, options);
  EXPECT_EQ(ratings.read_as.skipped_lines, 5U);
  EXPECT_EQ(ratings.users.labels, read_text(good).users.labels);
  for (int line = 0; line < 40; ++line) all += "\nc1,p1,1,soon";
  EXPECT_THAT(error_of_text(all, options).message(), HasSubstr("44 of 345 lines cannot be read"));
}

TEST_F(Chooser, RejectsStrayQuotesAroundManyLines) {
  std::string records;
  std::string prose;
  for (int line = 0; line < 30; ++line) {
    records += fmt::format("u{},i1,cup\n", line);
    prose += "a line, of a review\n";
  }
  const std::string first = "user,item,title\n" + records + "u1,i2,\"Best tea\n";
  const Error error = error_of_text(first + records + "u2,i2,Plate 12\"\n" + records);
  EXPECT_THAT(error.message(), HasSubstr("a quote that opens here"));
  EXPECT_THAT(error.where(), EndsWith(":32"));
  EXPECT_EQ(read_text(first + prose + "\"\n" + records).size(), 61U);
}

TEST_F(Chooser, KeepsLinesWhoseIgnoredValueIsAWord) {
  ReadOptions options;
  options.may_lack_values = true;
  EXPECT_EQ(read_text("user,item,rating\n1,2,Not given\n3,4,5\n", options).size(), 2U);
}

TEST_F(Chooser, ShowsLettersAndEscapesWhatIsInvisible) {
  EXPECT_THAT(error_of_text("user,item,rating\n1,2,zur\u00fcck \u8336\u009b\n").message(),
              HasSubstr("\"zur\u00fcck \u8336\\xc2\\x9b\""));
}

TEST_F(Chooser, IgnoresManyCommentsBetweenTheLines) {
  std::string text = "user,item\nann,tea\n";
  for (int line = 0; line < 40; ++line) text += "# comment\n";
  EXPECT_EQ(read_text(text + "bob,jam\n").items.labels, (std::vector<std::string>{"jam", "tea"}));
}

}  // namespace
}  // namespace concerto::test
