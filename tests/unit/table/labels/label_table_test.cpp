// Distinct texts in byte order, against a std::set, whatever threads put them in and however they begin.
#include "table/labels/label_table.hpp"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "base/thread_pool.hpp"
#include "table/text/plain_field.hpp"

namespace concerto::data {
namespace {

/// Puts `texts` in, in pieces and by all threads, and compares what comes out.
void expect_sorted(const std::vector<std::string>& texts, unsigned threads) {
  const std::vector<std::string_view> views(texts.begin(), texts.end());
  ThreadPool pool(threads);
  LabelTable table;
  std::vector<std::uint32_t> numbers(texts.size());
  pool.parallel_for(texts.size(), 777, [&](std::size_t begin, std::size_t end, unsigned) {
    table.insert(std::span(views).subspan(begin, end - begin), numbers.data() + begin);
  });
  std::vector<std::uint32_t> ranks;
  const std::vector<std::string> sorted = table.take_sorted(ranks, pool);
  const std::set<std::string> expected(texts.begin(), texts.end());
  EXPECT_TRUE(std::equal(sorted.begin(), sorted.end(), expected.begin(), expected.end()));
  std::size_t wrong = 0;
  for (std::size_t k = 0; k < texts.size(); ++k) wrong += sorted.at(ranks.at(numbers[k])) == texts[k] ? 0 : 1;
  EXPECT_EQ(wrong, 0U);
}

std::string random_text(Random& random, std::size_t most, std::uint32_t letters) {
  std::string text(random.below(static_cast<std::uint32_t>(most + 1)), ' ');
  for (char& letter : text) letter = static_cast<char>(random.below(letters));
  return text;
}

TEST(LabelTable, GivesDistinctTextsInByteOrder) {
  Random random(11);
  for (const unsigned threads : {1U, 3U}) {
    // Few letters and short texts: many are equal, or the beginning of others, and zeros stand at their ends.
    for (const std::uint32_t letters : {2U, 256U}) {
      std::vector<std::string> texts(50000);
      for (std::string& text : texts) text = random_text(random, letters == 2 ? 18 : 12, letters);
      expect_sorted(texts, threads);
    }
  }
}

TEST(LabelTable, SortsTextsThatBeginAlike) {
  Random random(12);
  const std::vector<std::vector<std::string>> beginnings = {{"https://shop.example/products/"},
                                                            {"customer-00000", "employee-00000"},
                                                            {"customer-00000", "customer-00000", "", "x"}};
  for (const std::vector<std::string>& some : beginnings) {
    std::vector<std::string> texts(40000);
    for (std::string& text : texts) {
      text = some[random.below(static_cast<std::uint32_t>(some.size()))] + std::to_string(random.below(30000));
    }
    expect_sorted(texts, 2);
  }
}

TEST(LabelTable, IsEmptyAfterwards) {
  ThreadPool pool(2);
  LabelTable table;
  std::vector<std::uint32_t> ranks;
  EXPECT_TRUE(table.take_sorted(ranks, pool).empty());
  for (const std::string_view text : {"ann", "bo"}) {
    std::uint32_t number = 0;
    table.insert({&text, 1}, &number);
    EXPECT_EQ(table.take_sorted(ranks, pool), std::vector<std::string>{std::string(text)});
    EXPECT_EQ(ranks.at(number), 0U);
  }
}

TEST(PlainField, EndsAtWhatIsNotPlain) {
  for (int code = 0; code < 256; ++code) {
    const char character = static_cast<char>(code);
    const bool is_plain = code >= 0x20 && code < 0x7f && character != '"' && character != ';';
    for (std::size_t place = 0; place < 20; ++place) {
      std::string text(64, 'a');
      text[25] = ';';
      text[place] = character;
      EXPECT_EQ(find_plain_field_end(text.data(), ';') - text.data(),
                is_plain ? 25 : static_cast<std::ptrdiff_t>(place))
          << code << " at " << place;
    }
  }
}

}  // namespace
}  // namespace concerto::data
