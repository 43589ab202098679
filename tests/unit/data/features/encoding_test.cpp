// Reading and encoding feature files.
#include "data/features/encoding.hpp"

#include <algorithm>
#include <cmath>
#include <fstream>
#include <numeric>
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"

namespace concerto {
namespace {

class FeatureEncodingTest : public testing::Test {
 protected:
  FeatureTable read(const std::string& text, const std::vector<std::string>& roles = {}) {
    const std::filesystem::path path = std::filesystem::path(testing::TempDir()) / "concerto_features.csv";
    std::ofstream(path, std::ios::binary) << text;
    options_.roles = parse_column_roles(roles);
    return read_feature_table(path, options_);
  }

  /// The inner products of all pairs of rows, which do not depend on the order of the features.
  std::vector<float> products(const std::string& text, const std::vector<std::string>& roles = {}) {
    FeatureTable table = read(text, roles);
    encoding_ = learn_encoding(table, std::vector<bool>(table.ids.size(), true), parse_column_roles(roles), false);
    std::vector<RowIndex> rows(table.ids.size());
    std::iota(rows.begin(), rows.end(), 0);
    const CompressedMatrix encoded = encode_rows(table, encoding_, rows);
    std::vector<std::vector<float>> dense(rows.size(), std::vector<float>(encoding_.features()));
    for (const RowIndex row : rows) {
      for (EntryIndex e = encoded.offsets[row]; e < encoded.offsets[row + 1]; ++e)
        dense[row][encoded.columns[e]] = encoded.values[e];
    }
    std::vector<float> all;
    for (const auto& a : dense) {
      for (const auto& b : dense) all.push_back(std::inner_product(a.begin(), a.end(), b.begin(), 0.0F));
    }
    return all;
  }

  void expect_same(const std::string& text, const std::string& plain) {
    EXPECT_THAT(products(text), testing::Pointwise(testing::FloatNear(1e-5F), products(plain))) << text;
  }

  IdMap known_ = IdMap::labels({"a0", "a1", "a2"}, 1, 0);
  FeatureFileOptions options_{Side::kItems, &known_};
  FeatureEncoding encoding_;
};

TEST_F(FeatureEncodingTest, RolesAreDetectedAndCanBeOverridden) {
  const std::string text =
      "item,title,year,kind,genres,shop_id\na0,One film,1990,x,A|B,7\na1,Two films,,y,B,7\na2,\"Film, "
      "The\",2001,x,A|C,9\n";
  (void)products(text);
  EXPECT_EQ(
      describe(encoding_),
      R"("title" (text, 5 words), "year" (number), "kind" (category, 2 values), "genres" (list, 3 values), "shop_id" (category, 2 values))");
  (void)products(text, {"year=category", "kind=ignore", "genres=ignore", "shop_id=ignore", "title=list"});
  EXPECT_THAT(describe(encoding_), testing::AllOf(testing::HasSubstr(R"("title" (list)"),
                                                  testing::HasSubstr(R"("year" (category, 2 values))")));
  EXPECT_THROW((void)products(text, {"kind=number"}), Error);
  EXPECT_THROW((void)parse_column_roles({"kind"}), Error);
}

TEST_F(FeatureEncodingTest, AmbiguousDatesAreRefusedOnlyWhereTheyAreUsed) {
  const std::string text = "id,day,size\na0,01/02/2020,1\na1,03/04/2020,2.5\na2,05/06/2021,1\n";
  EXPECT_THAT([&] { products(text, {"day=number"}); }, testing::ThrowsMessage<Error>(testing::HasSubstr("YYYY-MM-DD")));
  EXPECT_NO_THROW(products(text, {"day=ignore"}));
  EXPECT_NO_THROW(products("id,day,size\na0,01/02/2020,1\na1,01/02/2020,2.5\na2,01/02/2020,1\n"));
  EXPECT_NO_THROW(products(text + "a3,25/06/2021,2\n", {"day=number"}));
}

TEST_F(FeatureEncodingTest, TheUnitOfANumberDoesNotMatter) {
  EXPECT_THAT(products("id,price\na0,1\na1,2.5\na2,1\n"),
              testing::Pointwise(testing::FloatNear(1e-6F), products("id,price\na0,1e9\na1,2.5e9\na2,1e9\n")));
}

TEST_F(FeatureEncodingTest, EveryWayOfWritingATableGivesTheSameFeatures) {
  for (unsigned seed = 0; seed < 30; ++seed) {
    std::mt19937 random(seed);
    std::string csv = "item,kind,size,tags\n";
    std::string saved = "\xEF\xBB\xBFsize;item;tags;kind\r\n";
    std::string colons;
    std::string json;
    std::string long_rows = "item\tfeature\tvalue\n";
    for (unsigned row = 0; row < 25 + seed; ++row) {
      const auto kind = random() % 4;
      const std::string size = row > 0 && random() % 5 == 0 ? "" : std::to_string(random() % 1000);
      const auto tag = random() % 5;
      const auto other = 5 + random() % 3;
      csv += fmt::format("a{},k{},{},t{}|t{}\n", row, kind, size, tag, other);
      saved += fmt::format("{};\"a{}\";\"['t{}', 't{}']\";k{}\r\n", size.empty() ? "NA" : size, row, other, tag, kind);
      colons += fmt::format("a{}::k{}::{}::t{}|t{}\n", row, kind, size, tag, other);
      json += fmt::format(R"({{"item":"a{}","kind":"k{}","size":{},"tags":["t{}","t{}"]}})", row, kind,
                          size.empty() ? "null" : size, tag, other) +
              "\n";
      long_rows += fmt::format("a{0}\tkind\tk{1}\na{0}\tsize\t{2}\na{0}\ttags\tt{3}\na{0}\ttags\tt{4}\n", row, kind,
                               size, tag, other);
    }
    const std::vector<float> expected = products(csv);
    for (const std::string& text : {saved, colons, json, long_rows})
      ASSERT_THAT(products(text), testing::Pointwise(testing::FloatNear(1e-5F), expected)) << text;
  }
}

TEST_F(FeatureEncodingTest, PricesAndDatesAreNumbers) {
  for (const char* price : {"1299.5", "$1,299.50", "1.299,50 \u20ac", "EUR 1 299,5", "1299,5%", "1'299.50"})
    EXPECT_EQ(parse_cell_number(price), 1299.5F) << price;
  EXPECT_EQ(parse_cell_number("1,234,567"), 1234567.0F);
  EXPECT_EQ(parse_cell_number("1970-01-11"), 10.0F);
  for (const char* text : {"4K", "1,2,3", "1,2345.6", "$", "500 g", "10.0.0.1"})
    EXPECT_EQ(parse_cell_number(text), std::nullopt) << text;
}

TEST_F(FeatureEncodingTest, VariantsOfAProductAreNotLongRows) {
  (void)products("Export of May,,\nsku,color,price\na0,Red,1\na0,blue,2\na1,red,3\na1,blue,3\nTotal,,9\n");
  EXPECT_EQ(describe(encoding_), R"("color" (category, 2 values), "price" (number))");
  EXPECT_EQ(encoding_.columns.back().knots.size(), 3U);
}

TEST_F(FeatureEncodingTest, UnknownCategoriesAreLeftOut) {
  (void)products("id,kind\na0,x\na1,y\na2,x\n");
  FeatureTable table = read("id,Kind\nb0,z\nb1,y\n");
  match_columns(table, encoding_, Log());
  EXPECT_THAT(encode_rows(table, encoding_, std::vector<RowIndex>{0, 1, kNoRow}).offsets,
              testing::ElementsAre(0, 0, 1, 1));
}

TEST_F(FeatureEncodingTest, IdsAreFoundByNameAndCoverage) {
  const std::string two = "id,ref,kind\na0,a1,x\na1,a2,y\na2,a0,x\n";
  EXPECT_EQ(read("parent,Variant SKU,kind\na0,a0,x\na0,a1,y\na0,a2,x\n").id_column, "Variant SKU");
  EXPECT_EQ(read("id,product_id,kind\na0,a1,x\na1,a2,y\na2,a0,x\n").id_column, "product_id");
  EXPECT_THAT([&] { read("id,ProductKey,kind\na0,a1,x\na1,a2,y\na2,a0,x\n"); },
              testing::ThrowsMessage<Error>(testing::HasSubstr(R"("id" or "ProductKey")")));
  options_.id_names = {"Ref"};
  EXPECT_EQ(read(two).id_column, "ref");
  EXPECT_EQ(read(two, {"id=id"}).id_column, "id");
}

TEST_F(FeatureEncodingTest, OnlyUsedColumnsMustBeUtf8) {
  const std::string text = "id,kind,note\na0,x,tea\na1,y,th\xe9\na2,x,th\xe9\n";
  EXPECT_THAT([&] { products(text); }, testing::ThrowsMessage<Error>(testing::AllOf(
                                           testing::HasSubstr(".csv:3"), testing::HasSubstr("--catalog-encoding"))));
  EXPECT_NO_THROW(products(text, {"note=ignore"}));
  options_.encoding = "latin1";
  EXPECT_NO_THROW(products(text));
}

TEST_F(FeatureEncodingTest, LongRowsAreFoundByName) {
  expect_same("meta_value,shop,id,meta_key\nx,s,a0,kind\n1,,a0,size\nx,t,a1,kind\n,,a1,size\ny,s,a2,kind\n2,,a2,size\n",
              "id,kind,size,shop\na0,x,1,s\na1,x,,t\na2,y,2,s\n");
}

TEST_F(FeatureEncodingTest, VariantsInheritFromTheirProduct) {
  expect_same("Handle,Type,Variant SKU\np,tea,a0\np,,a1\np,,\nq,,a2\n", "id,h,type\na0,p,tea\na1,p,tea\na2,q,\n");
  expect_same("ID,SKU,Kind,Parent\n1,a0,,id:3\n2,a1,own,a2\n3,a2,tea,\n4,a3,,a2\n",
              "ID,SKU,Kind,P\n1,a0,tea,id:3\n2,a1,own,a2\n3,a2,tea,\n4,a3,tea,a2\n");
}

TEST_F(FeatureEncodingTest, NestedAndLateFieldsAreFeatures) {
  const std::string plain = "id,paths,color\na0,x|y|z,\na1,x,red\na2,z|w,blue\n";
  expect_same(R"({"id":"a0","paths":[["x","y"],["z"]]})" + std::string(300'000, '\n') +
                  "{'id': 'a1', 'paths': 'x', 'more': {'color': 'red'}}\n" +
                  R"({"id":"a2","paths":["z","w"],"more":[{"color":"blue"}]})",
              plain);
  expect_same("id\tpaths\tmore\na0\tx > y, z\t{}\na1\tx\t{'color': 'red'}\na2\tz > w\t{'color': 'blue'}\n", plain);
}

TEST_F(FeatureEncodingTest, WeightedTagsKeepTheirPresence) {
  std::string text;
  for (int k = 0; k < 660; ++k) text += fmt::format("{{'id':'a{}','tags':{{'t{}':{}}}}}\n", k, k % 20, 1000 + k);
  const std::vector<float> all = products(text);
  for (std::size_t k = 0; k < 660; ++k) EXPECT_EQ(all[k] > 0.5F, k % 20 == 0);
}

TEST_F(FeatureEncodingTest, CodesAreCategoriesAndOnlyItemsUseWords) {
  std::string text = "id,department_no,shelf,name,image\n";
  for (int k = 0; k < 160; ++k)
    text += fmt::format("a{0},{1},{1},The w{2} n{0},https://example.com/a {0}.jpg\n", k, k % 40, k % 7);
  (void)products(text);
  EXPECT_EQ(describe(encoding_), R"("department_no" (category, 40 values), "shelf" (number and category), )"
                                 R"("name" (text, 7 words); left out: "image")");
  options_.side = Side::kUsers;
  (void)products(text);
  EXPECT_EQ(encoding_.columns[2].role, FeatureRole::kIgnore);
  EXPECT_EQ(encoding_.columns[2].example, "");
}

TEST_F(FeatureEncodingTest, HtmlAndListsOfSentencesAreTexts) {
  std::string text;
  for (int k = 0; k < 120; ++k)
    text += fmt::format("{{'id':'a{0}','Body (HTML)':'<p>a w{1}</p>','about':['Note','it is as w{1} as n{0}']}}\n", k,
                        k / 3);
  (void)products(text);
  for (const ColumnEncoding& column : encoding_.columns) EXPECT_EQ(column.role, FeatureRole::kText) << column.name;
}

TEST_F(FeatureEncodingTest, JsonInACellKeepsItsEscapedQuotes) {
  const std::string line = R"(a0,"[""15\"", black"",""9\""""]",x)";
  const std::string cell = R"(["15\", black","9\""])";
  EXPECT_EQ(read("id,sizes,kind\n" + line).columns[0].texts[0], cell);
}

TEST_F(FeatureEncodingTest, TooManyKeysAreRefused) {
  std::string text = "{'id':'a0'";
  for (std::size_t k = 0; k < kMaxFeatureColumns; ++k) text += fmt::format(",'{}':1", k);
  EXPECT_THAT([&] { read(text + "}"); }, testing::ThrowsMessage<Error>(testing::HasSubstr("100,000 columns")));
}

TEST_F(FeatureEncodingTest, FirstVersionEncodingsReadFilesAsBefore) {
  (void)products("id,price\na0,1\na1,2\n");
  encoding_.is_first_version = options_.is_first_version = true;
  FeatureTable table = read("id;price;handle\nb0;1.299;p\nb1;2,5;p\nb2;3 kr;p\nb3;;q\n");
  match_columns(table, encoding_, Log());
  EXPECT_THAT(table.columns[0].numbers, testing::ElementsAre(1.299F, 2.5, std::nullopt, std::nullopt));
}

}  // namespace
}  // namespace concerto
