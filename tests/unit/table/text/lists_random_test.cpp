// Seeded property tests: however programs write a list, its elements come back.
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>

#include "base/random/rng.hpp"
#include "data/lists/id_list.hpp"
#include "table/text/lists.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

struct ListStyle {
  const char* opening;
  const char* separator;
  const char* closing;
};
constexpr std::array kListStyles = {ListStyle{"[", ", ", "]"}, ListStyle{"[", ",", "]"},   ListStyle{"{", ",", "}"},
                                    ListStyle{"(", ", ", ")"}, ListStyle{"c(", ", ", ")"}, ListStyle{"[", " ", "]"}};

TEST(RandomLists, ElementsComeBackInEveryStyle) {
  Random random(7, 0);
  data::ListSplitter splitter;
  for (int round = 0; round < 3000; ++round) {
    const ListStyle& style = kListStyles.at(random.below(kListStyles.size()));
    const std::string quote = std::array{"", "'", "\""}.at(random.below(3));
    std::vector<std::string> elements(2 + random.below(6));
    std::vector<std::string> written;
    for (std::string& element : elements) {
      element = std::to_string(random.below(100'000));
      if (!quote.empty()) element += std::array{"", " a", ", b", "]", "\xC3\xA9"}.at(random.below(5));
      written.push_back(fmt::format("{0}{1}{0}", quote, element));
    }
    const std::string field = fmt::format("{}{}{}", style.opening, fmt::join(written, style.separator), style.closing);
    ASSERT_EQ(splitter.split(field), data::ListKind::kFlat) << field;
    EXPECT_EQ(std::vector<std::string>(splitter.elements().begin(), splitter.elements().end()), elements) << field;
  }
}

using RandomIdLists = ReaderTest;

TEST_F(RandomIdLists, TheSameIdsComeBackInEveryLayout) {
  Random random(8, 0);
  std::vector<std::uint64_t> known;
  for (std::uint64_t id = 1000; id < 1100; id += 2) known.push_back(id);
  const IdMap items = IdMap::integers(known, kRowOrderSeed, 1);
  for (int round = 0; round < 300; ++round) {
    std::vector<std::uint64_t> ids(2 + random.below(8));
    std::vector<RowIndex> rows;
    for (std::uint64_t& id : ids) {
      id = 1000 + random.below(100);
      if (const auto row = items.find(id); row && std::ranges::count(rows, *row) == 0) rows.push_back(*row);
    }
    std::ranges::sort(rows);
    const std::array layouts = {fmt::format("{}\n", fmt::join(ids, "\n")),
                                fmt::format("\xEF\xBB\xBFitem_id\r\n{}", fmt::join(ids, "\r\n")),
                                fmt::format("[{}]", fmt::join(ids, ", ")),
                                fmt::format("note,item\n\"a\nb\",{}\n", fmt::join(ids, "\n\"1000,1002\",")),
                                fmt::format("{{\"item\": {}}}\n", fmt::join(ids, "}\n{\"item\": "))};
    const std::string& text = layouts.at(static_cast<std::size_t>(round) % layouts.size());
    EXPECT_EQ(data::read_id_list(write("list.txt", text), items, Side::kItems).list.rows, rows) << text;
  }
}

}  // namespace
}  // namespace concerto::test
