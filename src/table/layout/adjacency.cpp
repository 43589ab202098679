// Heuristics that detect adjacency lists. A file that is misread as adjacency lists silently gives a meaningless model.
// Doubtful files are therefore treated as tabular data, whose parser is better at reporting lines that do not fit.
#include "table/layout/adjacency.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>

#include "concerto/base/error.hpp"

#include "table/text/parse_number.hpp"
#include "table/text/times.hpp"
#include "table/text/values.hpp"

namespace concerto::data {
namespace {

/// Returns true for integers, names and keys. Returns false for decimal numbers and for fields that begin or end with
/// punctuation, as some words of a sentence do.
bool is_plain_id(std::string_view field) {
  const auto is_letter = [](char character) {
    const auto code = static_cast<unsigned char>(character);
    return (code >= '0' && code <= '9') || (code >= 'A' && code <= 'Z') || (code >= 'a' && code <= 'z') ||
           code == '_' || code >= 0x80;
  };
  if (field.empty() || !is_letter(field.front()) || !is_letter(field.back())) return false;
  return is_digits(field) || !is_number(field);
}

/// Returns true if every line ends in an integer and some lines have words before it. Such lines are ratings of titles
/// that contain the delimiter.
bool are_titles_with_values(const std::vector<Fields>& lines) {
  bool has_words = false;
  for (const Fields& fields : lines) {
    if (!is_digits(fields.back())) return false;
    has_words = has_words || (fields.size() > 2 && !std::all_of(fields.begin() + 1, fields.end(), is_digits));
  }
  return has_words;
}

/// Returns true if the first fields look like user ids: either all contain a digit, as "u17" or 17 do, or all are
/// distinct. Baskets of item names without digits, whose lines have no user id, rarely pass over many lines.
bool start_with_user_ids(const std::vector<Fields>& lines) {
  const auto has_digit = [](std::string_view field) {
    return field.find_first_of("0123456789") != std::string_view::npos;
  };
  if (std::all_of(lines.begin(), lines.end(), [&](const Fields& fields) { return has_digit(fields[0]); })) return true;
  std::set<std::string_view> seen;
  return std::all_of(lines.begin(), lines.end(), [&](const Fields& fields) { return seen.insert(fields[0]).second; });
}

bool end_in_times(const std::vector<Fields>& lines) {
  return std::all_of(lines.begin(), lines.end(),
                     [](const Fields& fields) { return fields.size() > 2 && is_unix_time(fields.back()); });
}

}  // namespace

FieldCounts count_fields(std::span<const Fields> lines) {
  std::map<std::size_t, std::size_t> seen;
  for (const Fields& fields : lines) ++seen[fields.size()];
  FieldCounts counts;
  counts.distinct = seen.size();
  for (const Fields& fields : lines) {
    const std::size_t lines_alike = seen[fields.size()];
    if (lines_alike > counts.modal_lines) {
      counts.modal = fields.size();
      counts.modal_lines = lines_alike;
    }
  }
  return counts;
}

bool are_adjacency_lines(const std::vector<Fields>& lines, const FieldCounts& counts, Delimiter delimiter,
                         bool is_expected) {
  constexpr std::size_t kMaxColumns = 4;
  if (delimiter != Delimiter::kSpace && delimiter != Delimiter::kTab) return false;
  const auto are_ids = [](const Fields& fields) { return std::all_of(fields.begin(), fields.end(), is_plain_id); };
  if (!std::all_of(lines.begin(), lines.end(), are_ids) || end_in_times(lines)) return false;
  if (is_expected) return true;
  if (counts.distinct == 1 || !start_with_user_ids(lines)) return false;
  // If at least half of the lines have the same small number of fields and few other lengths occur, the file holds
  // ratings with some malformed lines.
  if (counts.distinct < 4 && counts.modal <= kMaxColumns && 2 * counts.modal_lines >= lines.size()) return false;
  return !are_titles_with_values(lines);
}

void reject_leading_counts(const std::vector<Fields>& lines, const std::string& where) {
  constexpr std::size_t kMinLines = 4;  // With fewer lines, user ids may match the counts by chance.
  const bool are_counts = std::all_of(lines.begin(), lines.end(), [](const Fields& fields) {
    return digits_value(fields.front()) == std::optional<std::uint64_t>(fields.size() - 1);
  });
  if (lines.size() < kMinLines || !are_counts) return;
  throw Error(ErrorCode::kBadInput,
              "the first number of each line looks like a count of the items that follow, not a user id; replace it "
              "with a user id, for example with awk '{$1 = NR} 1', or set format = \"adjacency\" if it is a user id",
              where);
}

}  // namespace concerto::data
