// See missing.hpp. The word lists that are binary-searched must be sorted in byte order.
#include "table/text/missing.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

namespace concerto::data {
namespace {

constexpr std::size_t kLongest = 15;
constexpr auto kMissing = std::to_array<std::string_view>(
    {"",       "#DIV/0!", "#N/A",     "#N/A N/A", "#NA",    "#NAME?",          "#NULL!",
     "#NUM!",  "#REF!",   "#VALUE!",  "(NULL)",   "(none)", "(not provided)",  "(not set)",
     "(null)", "-NaN",    "-nan",     "<NA>",     "<NULL>", "<nil>",           "<null>",
     "N/A",    "NULL",    "NaN",      "NaT",      "[NULL]", "[object Object]", "\\N",
     "n/a",    "nan",     "undefined"});
constexpr auto kMissingOfNumbers = std::to_array<std::string_view>(
    {"(blank)", "(empty)", "(other)", "(unknown)", "-",         "--",        "---", ".",   "?",    "NA",      "NONE",
     "Nil",     "None",    "Null",    "UNDEFINED", "Undefined", "[deleted]", "na",  "nil", "none", "not set", "null"});
constexpr auto kTotals = std::to_array<std::string_view>(
    {"Grand Total", "Grand total", "Gesamt", "SUM", "Subtotal", "Sum", "Summe", "TOTAL", "Total", "Totals", "total"});

/// A filter that rules out nearly all ids without searching the word lists above. Bit n of `by_first[c]` is set if a
/// listed word of length n starts with the character c. `by_last` does the same for the last character.
struct WordLengths {
  std::array<std::uint16_t, 256> by_first{};
  std::array<std::uint16_t, 256> by_last{};
};
constexpr WordLengths kWordLengths = [] {
  WordLengths lengths;
  const auto add = [&](const auto& words) {
    for (const std::string_view word : words) {
      if (word.empty()) continue;
      const auto bit = static_cast<std::uint16_t>(1U << word.size());
      lengths.by_first[static_cast<unsigned char>(word.front())] |= bit;
      lengths.by_last[static_cast<unsigned char>(word.back())] |= bit;
    }
  };
  add(kMissing);
  add(kMissingOfNumbers);
  add(kTotals);
  return lengths;
}();
static_assert(std::ranges::is_sorted(kMissing) && std::ranges::is_sorted(kMissingOfNumbers));

}  // namespace

bool is_total(std::string_view text) noexcept {
  return std::ranges::find(kTotals, text) != kTotals.end();
}

CellKind cell_kind(std::string_view text) noexcept {
  if (text.empty()) return CellKind::kMissing;
  if (text.size() > kLongest) return CellKind::kData;
  const unsigned lengths = kWordLengths.by_first[static_cast<unsigned char>(text.front())] &
                           kWordLengths.by_last[static_cast<unsigned char>(text.back())];
  if (((lengths >> text.size()) & 1U) == 0) return CellKind::kData;
  if (std::ranges::binary_search(kMissing, text)) return CellKind::kMissing;
  const bool is_word = std::ranges::binary_search(kMissingOfNumbers, text) || is_total(text);
  return is_word ? CellKind::kMissingAmongNumbers : CellKind::kData;
}

std::string_view find_dominant_missing_word(const IdColumn& column,
                                            const std::function<std::vector<EntryIndex>()>& count_entries) {
  const auto place_of = [&](std::string_view word) {
    const auto found = std::ranges::lower_bound(column.labels, word);
    return found != column.labels.end() && *found == word ? static_cast<std::size_t>(found - column.labels.begin())
                                                          : column.labels.size();
  };
  const auto is_there = [&](std::string_view word) { return place_of(word) < column.labels.size(); };
  if (std::ranges::none_of(kMissingOfNumbers, is_there) && std::ranges::none_of(kTotals, is_there)) return {};
  const std::vector<EntryIndex> entries = count_entries();
  const auto most = std::ranges::max_element(entries);
  const std::string_view busiest = column.labels[static_cast<std::size_t>(most - entries.begin())];
  const bool is_alone = std::ranges::count(entries, *most) == 1;
  return is_alone && cell_kind(busiest) == CellKind::kMissingAmongNumbers ? busiest : std::string_view();
}

}  // namespace concerto::data
