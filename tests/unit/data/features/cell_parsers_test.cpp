// Amounts, dates, words and nested values in the cells of feature files.
#include <array>
#include <ctime>
#include <random>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <gmock/gmock.h>

#include "data/features/column_numbers.hpp"
#include "data/features/words.hpp"
#include "table/bytes/json_lines.hpp"

namespace concerto {
namespace {

std::vector<std::optional<double>> numbers_in_column(const std::vector<std::string>& cells, bool is_doubtful = false) {
  FeatureColumn column{"x"};
  for (const std::string& cell : cells) column.add(0, cell);
  EXPECT_EQ(read_column_numbers(column, nullptr).doubt.empty(), !is_doubtful) << cells.front();
  std::vector<std::optional<double>> numbers(cells.size());
  for (std::size_t k = 0; k < cells.size(); ++k) numbers[k] = column.numbers[column.cells[k]];
  return numbers;
}

TEST(CellParsersTest, AmountsKeepTheirValueInEverySpelling) {
  constexpr std::array kMarks{".", ",", ".,", ",.", ", ", ",\u00a0", ",\u202f", ".\u2009", ".'", ".\u2019"};
  constexpr std::array kUnits{"{}",     "${}",    "{}\u00a0\u20ac", "R$ {}", "Rs. {}",
                              "{} kr.", "SEK {}", "{}kg",           "{} m2", "{} %"};
  for (unsigned seed = 0; seed < 200; ++seed) {
    std::mt19937 random(seed);
    const std::string marks = kMarks[seed % 10];  // The decimal mark, and then the one between thousands.
    std::vector<std::string> cells;
    std::vector<std::optional<double>> expected;
    for (int k = 0; k < 40; ++k) {
      const auto whole = random() % (k % 2 == 0 ? 2000 : seed % 3 == 0 ? 90'000'000 : 90'000);
      std::string text = std::to_string(whole);
      for (std::size_t at = text.size(); at > 3; at -= 3) text.insert(at - 3, marks.substr(1));
      const bool has_decimals = seed < 100 && k % 3 == 0;
      if (has_decimals) text += marks.substr(0, 1) + "25";
      cells.push_back((k == 7 ? "-" : "") + fmt::format(fmt::runtime(kUnits[seed / 10 % 10]), text));
      expected.emplace_back((static_cast<double>(whole) + (has_decimals ? 0.25 : 0.0)) * (k == 7 ? -1 : 1));
    }
    ASSERT_EQ(numbers_in_column(cells), expected) << testing::PrintToString(cells);
  }
}

TEST(CellParsersTest, DatesKeepTheirValueInEverySpelling) {
  unsigned seed = 0;
  for (const char* form : {"{:%F}",
                           "{:%d/%m/%Y}",
                           "{:%m/%d/%y}",
                           "{:%d-%m-%Y}",
                           "{:%d.%m.%Y}",
                           "{:%d. %m. %Y}",
                           "{:%d-%b-%y}",
                           "{:%A, %B %dth, %Y}",
                           "{:%d%b%Y}",
                           "{:%Y-%b-%d}",
                           "{:%Y%m%d}",
                           "{:%Y%m%dT000000Z}",
                           "{:%FT02:00+02:00}",
                           "{:%F 01:00:00 CET}",
                           "{:%m/%d/%Y, 12:00 AM}",
                           "{:%a, %d %b %Y %T GMT}",
                           "{:%a %b %e %T %Y}",
                           "{:%a %b %d %Y 01:00:00 GMT+0100 (CET)}",
                           "{:%Y\u5e74%m\u6708%d\u65e5}",
                           "{1}",
                           "{1}000"}) {
    std::mt19937 random(++seed);
    std::vector<std::string> cells;
    std::vector<std::optional<double>> expected;
    for (int k = 0; k < 50; ++k) {
      const auto day = static_cast<std::time_t>(7000 + random() % 15000);
      cells.push_back(fmt::format(fmt::runtime(form), fmt::gmtime(day * 86400), day * 86400));
      expected.emplace_back(static_cast<double>(day));
    }
    EXPECT_EQ(numbers_in_column(cells), expected) << form;
  }
  EXPECT_THAT(numbers_in_column({"1. M\u00e4rz 1970", "1 de marzo de 1970", "March 1970", "1970-03", "03/1970"}),
              testing::Each(59.0));
}

TEST(CellParsersTest, DoubtsAreReportedAndNamesAreNotNumbers) {
  EXPECT_THAT(numbers_in_column({"01/02/1970"}, true), testing::ElementsAre(1.0));
  EXPECT_THAT(numbers_in_column({"1.125", "2"}), testing::ElementsAre(1.125, 2.0));
  for (const std::vector<std::string>& cells : std::vector<std::vector<std::string>>{
           {"1.125", "320"}, {"1.125", "1,5", "1.5"}, {"5 g", "7 g", "1 kg", "3"}, {"$1", "C$2"}, {"1 SEK", "2 NOK"}})
    (void)numbers_in_column(cells, true);
  EXPECT_THAT(numbers_in_column({"5 g", "7 g", "3"}), testing::ElementsAre(5.0, 7.0, 3.0));
  EXPECT_THAT(numbers_in_column({"$1", "$2", "3 USD", "$4 each"}), testing::ElementsAre(1.0, 2.0, 3.0, 4.0));
  EXPECT_THAT(numbers_in_column({"\uff11\uff12\uff0e\uff15", "3.5"}), testing::ElementsAre(12.5, 3.5));  // Full width.
  EXPECT_THAT(numbers_in_column({"950", "1.2K"}), testing::ElementsAre(950.0, std::nullopt));
  EXPECT_THAT(numbers_in_column({"$1", "2 EUR"}, true), testing::ElementsAre(1.0, 2.0));
  EXPECT_THAT(numbers_in_column({"5 g", "7g", "1.5 KG", "2 m"}), testing::ElementsAre(5.0, 7.0, 1500.0, std::nullopt));
  EXPECT_THAT(numbers_in_column({"B12", "size 3", "1,2,3", "10.0.0.1", "7.jpg", "[1.5]", "3 x 4"}),
              testing::Each(std::nullopt));
}

TEST(CellParsersTest, WordsIgnoreCasePunctuationAndMarkup) {
  EXPECT_THAT(words_in_text("<p class='x'>CAF\u00c9&nbsp;mug/Cup, 2</p>\u7dd1\u8336"),
              testing::ElementsAre("caf\u00e9", "mug", "cup", "2", "\u7dd1", "\u7dd1\u8336"));
}

TEST(CellParsersTest, NestedValuesAreFoundAtAnyDepthAndCutOffTextIsRejected) {
  for (unsigned seed = 0; seed < 100; ++seed) {
    std::mt19937 random(seed);
    std::string text = R"({"v": "a\"]\u00e9\nb"})";
    std::string path = ".v";
    for (auto depth = random() % data::kMaxNestingDepth; depth > 0; --depth) {
      const bool is_array = random() % 2 == 0;
      text = is_array ? fmt::format("[ {}, []]", text) : fmt::format("{{'k':{},\"n\":null}}", text);
      if (!is_array) path.insert(0, ".k");
    }
    const auto values = data::flatten_nested(text).value_or(std::vector<data::NestedValue>(1));
    EXPECT_EQ(values.front().path, path);
    EXPECT_EQ(values.front().text, "a\"]\u00e9 b");
    EXPECT_FALSE(data::flatten_nested(text.substr(0, random() % text.size())));
  }
  EXPECT_FALSE(data::flatten_nested(std::string(33, '[') + std::string(33, ']')));
}

}  // namespace
}  // namespace concerto
