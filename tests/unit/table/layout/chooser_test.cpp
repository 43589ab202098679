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
  };
  for (const auto& [header, kinds, expected] : cases) {
    const ReadAs found = read_text(table(header, kinds)).read_as;
    EXPECT_EQ(found.columns, expected) << header << ": " << describe(found);
    EXPECT_EQ(found.event_hint, "") << header;
  }
}

TEST_F(Chooser, WarnsAboutUnusedRatingsAndTimesUntilItIsTold) {
  const std::string text = table("USER_ID,ITEM_ID,click_time,view_time,EVENT_VALUE", "upddr");
  const std::string hint = read_text(text).read_as.event_hint;
  EXPECT_THAT(hint, HasSubstr(R"("view_time" looks like times)"));
  EXPECT_THAT(hint, HasSubstr("--columns user=USER_ID,item=ITEM_ID,value=EVENT_VALUE,time=click_time"));
  ReadOptions options;
  options.columns.value = options.columns.time = "none";
  const ReadAs told = read_text(text, options).read_as;
  EXPECT_EQ(told.columns, (ColumnNames{"USER_ID", "ITEM_ID", "", ""}));
  EXPECT_EQ(told.event_hint, "");
}

TEST_F(Chooser, KeepsKnownNamesAndWarnsAboutTheirRivals) {
  const std::vector<std::tuple<std::string, std::string, ColumnNames>> cases = {
      {"user,video_id,course_id", "ukp", {"user", "video_id", "", ""}},
      {"user,item,timestamp,etl_date", "upad", {"user", "item", "", "timestamp"}},
      {"user,item,store,QUANTITYORDERED", "upor", {"user", "item", "", ""}},
      {"user,item,store,Assumed_Ratings", "upor", {"user", "item", "", ""}},
      {"user,item,store,units", "upor", {"user", "item", "", ""}},
      {"user,item,store,click", "upof", {"user", "item", "", ""}},
      {"item,user,rating,anniversary", "pura", {"user", "item", "rating", ""}},
      {"user,item,rating,premiere", "pura", {"user", "item", "rating", ""}},
      {"user_id,item,customer_id", "rpu", {"user_id", "item", "", ""}},
      {"customer_id,item,customer_unique_id", "kpu", {"customer_id", "item", "", ""}},
      {"user,item,rating,ship_date", "uprd", {"user", "item", "rating", ""}},
  };
  for (const auto& [header, kinds, expected] : cases) {
    const ReadAs found = read_text(table(header, kinds)).read_as;
    EXPECT_EQ(found.columns, expected) << header;
    EXPECT_THAT(found.event_hint, HasSubstr(header.substr(header.rfind(',') + 1) + "\" looks like"));
  }
}

TEST_F(Chooser, TakesOrdersForUsersOnlyIfNoColumnMayNameTheCustomers) {
  const ReadAs found = read_text(table("shop,size,Order No,item_name,date", "orupd")).read_as;
  EXPECT_EQ(found.columns, (ColumnNames{"Order No", "item_name", "", "date"}));
  EXPECT_THAT(found.event_hint, HasSubstr(R"(each "Order No" counts as one)"));
  EXPECT_THAT(error_of_text(table("payer,size,Order No,item_name,date", "urupd")).message(),
              HasSubstr("cannot identify the user"));
}

TEST_F(Chooser, WarnsAboutTimesThatTheFirstLinesMostlyLack) {
  std::string text = "creationDate,user,item\n";
  for (int line = 0; line < 30; ++line) text += fmt::format("{},u{},i1\n", line < 25 ? "NULL" : "2024-03-01", line);
  EXPECT_THAT(read_text(text).read_as.event_hint, HasSubstr(R"("creationDate" looks like times)"));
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
