// Ids that are text, however they stand in their line: drawn tables are written, read, and compared with what was
// drawn.
#include <algorithm>
#include <iterator>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using LabelReader = ReaderTest;

/// An id, and how a line may write it.
struct Written {
  std::string id;
  std::string text;
};

Written draw_id(Random& random, char delimiter) {
  const std::string number = std::to_string(random.below(300));
  switch (random.below(8)) {
    case 0:
      return {"tea " + number, "tea " + number};
    case 1:
      return {"tea " + number, "  tea " + number + " "};
    case 2:
      return {"a, b; " + number, "\"a, b; " + number + "\""};
    case 3:
      return {number + "7", number + "7"};
    case 4:
      return {"00" + number, "\"00" + number + "\""};
    case 5:
      return {"caf\xc3\xa9-" + number, "caf\xc3\xa9-" + number};
    case 6:
      return {"5\" disk " + number, "5\" disk " + number};
    default:
      return {"A0" + number + delimiter, "\"A0" + number + delimiter + "\""};
  }
}

void expect_ids(const IdColumn& column, const std::vector<std::string>& ids) {
  ASSERT_TRUE(column.is_label);
  ASSERT_EQ(column.values.size(), ids.size());
  EXPECT_EQ(std::ranges::adjacent_find(column.labels, std::greater_equal<>{}), column.labels.end());
  for (std::size_t entry = 0; entry < ids.size(); ++entry) {
    ASSERT_EQ(column.labels.at(column.values[entry]), ids[entry]) << "entry " << entry;
  }
}

TEST_F(LabelReader, FindsTheIdsThatWereWritten) {
  Random random(5);
  for (const char delimiter : {',', ';', '|'}) {
    std::vector<std::string> users;
    std::vector<std::string> items;
    std::vector<float> values;
    std::string text = std::string("item") + delimiter + "note" + delimiter + "rating" + delimiter + "user\n";
    for (int line = 0; line < 3000; ++line) {
      const Written user = draw_id(random, delimiter);
      const Written item = draw_id(random, delimiter);
      const std::uint64_t value = random.below(50);
      const char* const note = random.below(3) == 0 ? "\"a\"" : "a b";
      text += item.text + delimiter + note + delimiter + std::to_string(value) + delimiter + user.text;
      text += random.below(4) == 0 ? "\r\n" : "\n";
      users.push_back(user.id);
      items.push_back(item.id);
      values.push_back(static_cast<float>(value));
    }
    ReadOptions options;
    options.chunk_bytes = 5000;
    const RawRatings ratings = read_text(text, options);
    expect_ids(ratings.users, users);
    expect_ids(ratings.items, items);
    EXPECT_EQ(ratings.values, values);
  }
}

}  // namespace
}  // namespace concerto::test
