// Lists of words, in the order of their bytes.
#include "data/text/missing.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

namespace concerto::data {
namespace {

constexpr std::size_t kLongest = 11;
constexpr auto kMissing =
    std::to_array<std::string_view>({"",      "#DIV/0!", "#N/A",   "#N/A N/A", "#NA",  "#NAME?", "#NULL!", "#NUM!",
                                     "#REF!", "#VALUE!", "(null)", "-NaN",     "-nan", "<NA>",   "<null>", "N/A",
                                     "NULL",  "NaN",     "NaT",    "[NULL]",   "\\N",  "n/a",    "nan"});
constexpr auto kMissingOfNumbers = std::to_array<std::string_view>(
    {"-", "--", "---", ".", "?", "NA", "NONE", "Nil", "None", "Null", "na", "nil", "none", "null"});
constexpr auto kTotals = std::to_array<std::string_view>(
    {"Grand Total", "Grand total", "Gesamt", "SUM", "Subtotal", "Sum", "Summe", "TOTAL", "Total", "Totals", "total"});

/// Does one of the words begin so?
constexpr std::array<bool, 256> kFirst = [] {
  std::array<bool, 256> first{};
  const auto add = [&](const auto& words) {
    for (const std::string_view word : words) first[word.empty() ? 0U : static_cast<unsigned char>(word[0])] = true;
  };
  add(kMissing);
  add(kMissingOfNumbers);
  add(kTotals);
  return first;
}();
static_assert(std::ranges::is_sorted(kMissing) && std::ranges::is_sorted(kMissingOfNumbers));

}  // namespace

bool is_total(std::string_view text) noexcept {
  return std::ranges::find(kTotals, text) != kTotals.end();
}

CellKind cell_kind(std::string_view text) noexcept {
  if (text.empty()) return CellKind::kMissing;
  if (text.size() > kLongest || !kFirst[static_cast<unsigned char>(text[0])]) return CellKind::kData;
  if (std::ranges::binary_search(kMissing, text)) return CellKind::kMissing;
  const bool is_word = std::ranges::binary_search(kMissingOfNumbers, text) || is_total(text);
  return is_word ? CellKind::kMissingOfNumbers : CellKind::kData;
}

std::string_view busiest_missing_word(const IdColumn& column,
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
  return is_alone && cell_kind(busiest) == CellKind::kMissingOfNumbers ? busiest : std::string_view();
}

}  // namespace concerto::data
