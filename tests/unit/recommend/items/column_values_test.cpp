// Filters and caps on single columns, against rows that are chosen by hand.
#include "recommend/items/column_values.hpp"

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

/// A column named z with a row for each cell. An empty cell is missing.
class IndexedCells {
 public:
  IndexedCells(std::initializer_list<std::string_view> cells) {
    for (const std::string_view cell : cells) {
      if (!cell.empty()) column_.add(rows_, cell);
      ++rows_;
    }
    values_.emplace(column_, rows_);
  }

  [[nodiscard]] std::vector<RowIndex> passing(const std::vector<std::string>& texts) const {
    std::vector<bool> passes(rows_, true);
    values_.value().keep_passing(parse_filter(texts).conditions.at(0), passes);
    std::vector<RowIndex> rows;
    for (RowIndex row = 0; row < rows_; ++row) {
      if (passes[row]) rows.push_back(row);
    }
    return rows;
  }

  [[nodiscard]] std::vector<std::string> warnings(const std::vector<std::string>& texts) const {
    std::vector<std::string> said;
    values_.value().check(parse_filter(texts).conditions.at(0), said);
    return said;
  }

  [[nodiscard]] CompressedRows groups() const { return values_.value().groups(); }

 private:
  FeatureColumn column_{"z"};
  RowIndex rows_ = 0;
  std::optional<ColumnValues> values_;
};

TEST(ColumnValuesTest, AnEqualsSignOutranksTheSignsInNamesAndPaths) {
  const ItemFilter filter = parse_filter(std::vector<std::string>{"a>b=c > d", "n>=1", "n<2", "n!=x=y"});
  EXPECT_THAT(filter.conditions,
              ElementsAre(ItemCondition{"a>b", std::vector<std::string>{"c > d"}},
                          ItemCondition{"n", std::nullopt, {"x=y"}, {{"1", false, true}, {"2", true, false}}}));
  for (const char* text : {"", "n", "=1", "!=1", ">=1", "<1"})
    EXPECT_THROW((void)parse_filter(std::vector<std::string>{text}), Error) << text;
}

TEST(ColumnValuesTest, ADecimalCommaMakesNoList) {
  const IndexedCells prices{"12,50", "50,00", "", "50,12"};
  EXPECT_THAT(prices.passing({"z=50"}), ElementsAre(1));
  EXPECT_THAT(prices.passing({"z>12.5", "z<=50"}), ElementsAre(1));
  EXPECT_THAT(prices.passing({"z!=12.5"}), ElementsAre(1, 2, 3));
  EXPECT_THROW((void)prices.passing({"z<1.299"}), Error);
  EXPECT_THAT(prices.passing({"z<1.2990"}), ElementsAre());
  EXPECT_THAT(prices.passing({"z<60.125"}), ElementsAre(0, 1, 3));
}

TEST(ColumnValuesTest, AnAmbiguousDateIsNoBound) {
  const IndexedCells unclear{"01/02/2026", "03/04/2026"};
  EXPECT_THROW((void)unclear.passing({"z<2026-02-01"}), Error);
  EXPECT_THAT(unclear.passing({"z=01/02/2026"}), ElementsAre(0));
  EXPECT_THROW((void)IndexedCells({"2026-01-02", "2026-03-04"}).passing({"z<01/02/2026"}), Error);
}

TEST(ColumnValuesTest, SinglePrecisionDoesNotMoveABound) {
  const IndexedCells weights{"2.0999999046325684", "2.1", "2.2"};
  EXPECT_THAT(weights.passing({"z>=2.1", "z<2.2"}), ElementsAre(0, 1));
}

TEST(ColumnValuesTest, APathMatchesFromItsBeginning) {
  const IndexedCells paths{"Home > Lights", "Home>Lights>Lamps", "Garden > Lights", "Sale > Home > Lights"};
  EXPECT_THAT(paths.passing({"z=home > lights"}), ElementsAre(0, 1));
  EXPECT_THAT(paths.passing({"z=Lights"}), ElementsAre(0, 1, 2, 3));
  EXPECT_THAT(paths.warnings({"z=Home > Ligths", "z=Lamps", "z=Home > Ligths"}),
              ElementsAre(HasSubstr(R"(did you mean "Home > Lights"?)")));
}

TEST(ColumnValuesTest, OnlyAMisspelledExcludedValueIsAnError) {
  const IndexedCells cells{"adult", "toy", "out of stock", "PG-13", "active", "XXL", "UK", "brand 7", "007", "Horror"};
  for (const char* text : {"z!=adults", "z!=toys", "z!=out_of_stock", "z!=PG13", "z!=7", "z!=Horor", "z!=Hroror"})
    EXPECT_THROW((void)cells.warnings({text}), Error) << text;
  for (const char* text : {"z!=ADULT", "z!=inactive", "z!=XXXL", "z!=US", "z!=brand 8", "z!=brand 70", "z!=", "z!=new"})
    EXPECT_THAT(cells.warnings({text}), ElementsAre()) << text;
}

TEST(ColumnValuesTest, ACapCountsTheDeepestPathsOfAnItem) {
  const IndexedCells paths{"Men, Men > Hats", "Men > Hats", "Men > Ties", "Men", "Women > Hats"};
  const CompressedRows groups = paths.groups();
  EXPECT_THAT(groups.offsets, ElementsAre(0, 1, 2, 3, 4, 5));
  EXPECT_THAT(groups.columns, ElementsAre(1, 1, 2, 0, 3));
}

}  // namespace
}  // namespace concerto
