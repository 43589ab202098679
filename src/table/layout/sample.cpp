// Classifies the lines at the top of a file by comparing them with the lines below. See sample.hpp.
#include "table/layout/sample.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <map>
#include <set>

#include "table/layout/header.hpp"
#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {

/// Returns whether a line has only blanks and separators, which is how spreadsheets write an empty row.
bool is_blank(std::string_view line) noexcept {
  return line.find_first_not_of(" \t\r,;|") == std::string_view::npos;
}

/// Returns the separator that an Excel hint such as "sep=;" declares, or an empty string for any other line.
std::string_view separator_hint(std::string_view line) noexcept {
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (line.size() > 1 && line.starts_with('"') && line.ends_with('"')) line = line.substr(1, line.size() - 2);
  const bool is_hint = line.size() == 5 && (line.starts_with("sep=") || line.starts_with("SEP="));
  return is_hint ? line.substr(4) : std::string_view();
}

std::size_t count_filled_fields(const Fields& fields) {
  return static_cast<std::size_t>(std::ranges::count_if(fields, [](auto field) { return !field.empty(); }));
}

std::size_t most_common_field_count(const std::vector<Fields>& lines) {
  std::map<std::size_t, std::size_t> seen;
  for (const Fields& fields : lines) ++seen[fields.size()];
  return std::ranges::max_element(seen, {}, [](const auto& entry) { return entry.second; })->first;
}

bool has_letter(const Fields& fields) {
  return std::ranges::any_of(fields, [](std::string_view field) {
    return std::ranges::any_of(
        field, [](unsigned char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c >= 0x80; });
  });
}

/// Returns whether all lines have the same number of fields and start with two unsigned integers.
bool start_with_integer_ids(const std::vector<Fields>& lines) {
  return std::ranges::all_of(lines, [&](const Fields& fields) {
    return fields.size() == lines.front().size() && fields.size() >= 2 && is_digits(fields[0]) && is_digits(fields[1]);
  });
}

/// The range and the distinct values of the ids in one column.
struct IdRange {
  std::uint64_t smallest = std::numeric_limits<std::uint64_t>::max();
  std::uint64_t largest = 0;
  std::set<std::uint64_t> distinct;

  void add(std::uint64_t id) {
    smallest = std::min(smallest, id);
    largest = std::max(largest, id);
    distinct.insert(id);
  }
  /// Returns whether `count` could be the declared number of ids in this column. Assumes that all its ids have been
  /// added.
  [[nodiscard]] bool matches_count(std::uint64_t count) const {
    return count == distinct.size() || count == largest || (smallest == 0 && count == largest + 1);
  }
};

/// Returns whether the first three lines hold the numbers of users, items and interactions, and are followed by `user
/// item count` lines that are consistent with them.
bool has_three_size_lines(const std::vector<Fields>& lines) {
  constexpr std::size_t kSizes = 3;
  if (lines.size() <= kSizes) return false;
  std::array<std::uint64_t, kSizes> sizes{};
  for (std::size_t line = 0; line < kSizes; ++line) {
    if (lines[line].size() != 1 || !is_digits(lines[line][0])) return false;
    sizes[line] = digits_value(lines[line][0]).value_or(0);
  }
  const std::vector<Fields> rest(lines.begin() + kSizes, lines.end());
  const auto fits = [&sizes](const Fields& fields) {
    return digits_value(fields[0]).value_or(0) <= sizes[0] && digits_value(fields[1]).value_or(0) <= sizes[1];
  };
  return start_with_integer_ids(rest) && rest.front().size() <= 3 && rest.size() <= sizes[2] &&
         std::ranges::all_of(rest, fits);
}

/// Recognizes "(3 rows)" from psql, "(3 rows affected)" from sqlcmd, "3 rows in set" from MySQL and "3 rows selected."
/// from Oracle.
bool is_row_count(std::string_view line) noexcept {
  const bool has_parentheses = line.starts_with('(');
  if (has_parentheses) line.remove_prefix(1);
  const std::size_t digits = line.find_first_not_of("0123456789");
  if (digits == 0 || digits == std::string_view::npos || !line.substr(digits).starts_with(" row")) return false;
  line.remove_prefix(digits + 4);
  if (line.starts_with('s')) line.remove_prefix(1);
  if (line.starts_with("(s)")) line.remove_prefix(3);
  if (has_parentheses) return line == ")" || line == " affected)";
  return line == " in set" || (line.starts_with(" in set") && line.ends_with(" sec)")) || line == " selected." ||
         (line.starts_with(" selected (") && line.ends_with(" seconds)"));
}

}  // namespace

bool is_sql_client_decoration(std::string_view line) noexcept {
  line = line.substr(0, line.find_last_not_of(" \r") + 1);
  if (line.find_first_not_of("+-") == std::string_view::npos) {
    return line.find('+') != std::string_view::npos && line.find("--") != std::string_view::npos;
  }
  const auto is_figure_after = [line](std::string_view words) {
    return line.starts_with(words) &&
           line.find_first_not_of("0123456789.,:+-() msT", words.size()) == std::string_view::npos;
  };
  const bool is_timing =
      (is_figure_after("Time: ") && line.find(" ms") != std::string_view::npos) || is_figure_after("Completion time: ");
  return is_timing || is_row_count(line);
}

std::size_t end_of_first_records(std::string_view text, bool is_whole) {
  constexpr int kRecords = 4;
  std::size_t last = 0;
  for (const Delimiter delimiter : {Delimiter::kComma, Delimiter::kSemicolon, Delimiter::kQuotedTab}) {
    std::size_t end = 0;
    for (int record = 0; record < kRecords;) {
      const std::size_t length = quoted_line_end(text.substr(end), delimiter, is_whole);
      if (length == std::string_view::npos) return length;
      const std::string_view line = text.substr(end, length);
      if (!is_blank(line) && !is_comment_line(line)) ++record;
      end += length + 1;
    }
    last = std::max(last, end);
  }
  return last;
}

void SampleLines::drop_first(std::size_t count) {
  text.erase(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(count));
  numbers.erase(numbers.begin(), numbers.begin() + static_cast<std::ptrdiff_t>(count));
}

// A comment starts with '#' or '%' followed by a blank or the end of the line, as in graph data sets. A Markdown code
// fence, which text copied from a web page may have, also counts.
bool is_comment_line(std::string_view line) noexcept {
  if (line.starts_with("```")) return true;
  if (line.empty() || (line[0] != '#' && line[0] != '%')) return false;
  return line.size() == 1 || line[1] == ' ' || line[1] == '\t' || line[1] == '\r';
}

SampleLines sample_lines(std::string_view sample, bool is_whole, std::size_t begin) {
  SampleLines lines;
  bool is_top = true;
  // Include the first records in full, even if their quoted fields span many lines.
  const std::size_t least = end_of_first_records(sample, true);
  for (std::uint64_t number = 0; begin < sample.size() && (lines.text.size() < kSampleLines || begin < least);
       ++number) {
    const std::size_t end = sample.find('\n', begin);
    // The last line of a truncated sample is incomplete, so it is used only if there is no other.
    if (end == std::string_view::npos && !is_whole && !lines.text.empty()) break;
    const std::string_view text = sample.substr(begin, end == std::string_view::npos ? end : end - begin);
    begin = end == std::string_view::npos ? sample.size() : end + 1;
    if (is_blank(text)) continue;
    if (is_sql_client_decoration(text)) {
      lines.is_boxed = lines.is_boxed || (text.starts_with('+') && sample.substr(begin).starts_with('|'));
      continue;
    }
    if (is_top && is_comment_line(text)) {
      lines.last_comment = text.substr(1);
      continue;
    }
    // Skip later comments, so that they do not influence the separator. A line with a quote is kept, because it may end
    // a quoted field.
    if (lines.text.size() > 1 && is_comment_line(text) && text.find('"') == std::string_view::npos) continue;
    if (is_top && lines.separator.empty()) {
      lines.separator = separator_hint(text);
      if (!lines.separator.empty()) continue;
    }
    is_top = false;
    lines.is_cut = end == std::string_view::npos && !is_whole;
    lines.text.push_back(text);
    lines.numbers.push_back(number);
  }
  lines.is_whole = is_whole && begin >= sample.size();
  return lines;
}

std::vector<std::string_view> join_quoted(const std::vector<std::string_view>& lines, Delimiter delimiter) {
  if (!has_quotes(delimiter) || lines.empty()) return lines;
  const char* const end = lines.back().data() + lines.back().size();
  std::vector<std::string_view> joined;
  for (const std::string_view line : lines) {
    if (!joined.empty() && line.data() < joined.back().data() + joined.back().size()) continue;
    const std::string_view rest(line.data(), static_cast<std::size_t>(end - line.data()));
    joined.push_back(rest.substr(0, quoted_line_end(rest, delimiter, true)));
  }
  return joined;
}

bool join_quoted(SampleLines& lines, Delimiter delimiter) {
  std::vector<std::string_view> joined = join_quoted(lines.text, delimiter);
  if (joined.size() == lines.text.size()) return false;
  std::vector<std::uint64_t> numbers;
  for (std::size_t index = 0; index < lines.text.size(); ++index) {
    if (lines.text[index].data() == joined[numbers.size()].data()) numbers.push_back(lines.numbers[index]);
    if (numbers.size() == joined.size()) break;
  }
  lines.text = std::move(joined);
  lines.numbers = std::move(numbers);
  return true;
}

// Leading lines are titles if they have an unusual number of fields or only one filled field, contain words, and are
// followed by a header or a table of numbers.
//
// A line directly above a header with user and item names is counted too if it has fewer filled fields than that
// header. Such a line names groups of columns.
std::size_t count_title_lines(const std::vector<Fields>& lines) {
  constexpr std::size_t kMost = 20;
  const std::size_t columns = most_common_field_count(lines);
  const auto has_columns = [&](const Fields& fields) {
    return fields.size() == columns || fields.size() + 1 == columns;
  };
  const auto is_title = [&](const Fields& fields) {
    return (!has_columns(fields) || count_filled_fields(fields) < 2) && !has_user_and_item_names(fields);
  };
  std::size_t above = 0;
  while (above < lines.size() && is_title(lines[above])) ++above;
  if (above >= std::min(kMost, lines.size()) || columns < 2) return 0;
  if (above + 1 < lines.size() && !has_user_and_item_names(lines[above]) && has_user_and_item_names(lines[above + 1]) &&
      count_filled_fields(lines[above]) < count_filled_fields(lines[above + 1])) {
    return above + 1;
  }
  if (above == 0 || !std::all_of(lines.begin(), lines.begin() + static_cast<std::ptrdiff_t>(above), has_letter))
    return 0;
  const std::vector<Fields> rest(lines.begin() + static_cast<std::ptrdiff_t>(above), lines.end());
  return is_header(rest) || (rest.size() > 1 && start_with_integer_ids(rest)) ? above : 0;
}

std::optional<SizeLine> find_size_line(const std::vector<Fields>& lines, bool is_whole) {
  constexpr std::size_t kMostColumns = 4;
  if (has_three_size_lines(lines)) return SizeLine{std::nullopt, 3};
  Fields top = lines.front();
  // The size line may use spaces even if the other lines do not.
  if (top.size() == 1) split_fields(std::string_view(top[0]), Delimiter::kSpace, top);
  if (lines.size() < 3 || top.size() > 3 || !std::ranges::all_of(top, is_digits)) return std::nullopt;
  const std::vector<Fields> rest(lines.begin() + 1, lines.end());
  if (!start_with_integer_ids(rest) || rest.front().size() > kMostColumns) return std::nullopt;
  std::array<std::uint64_t, 3> sizes{};
  for (std::size_t field = 0; field < top.size(); ++field) sizes[field] = digits_value(top[field]).value_or(0);
  if (top.size() == 1) return SizeLine{};
  std::array<IdRange, 2> ids;
  for (const Fields& fields : rest) {
    for (std::size_t side = 0; side < 2; ++side) ids[side].add(digits_value(fields[side]).value_or(0));
  }
  const bool has_items = top.size() == 3;
  if (lines.front().size() != rest.front().size()) {
    const bool is_size = sizes[0] >= ids[0].largest && (!has_items || sizes[1] >= ids[1].largest);
    return is_size ? std::optional(SizeLine{}) : std::nullopt;
  }
  const std::uint64_t entries = sizes[top.size() - 1];
  const bool is_size = is_whole ? entries == rest.size() && ids[0].matches_count(sizes[0]) &&
                                      (!has_items || ids[1].matches_count(sizes[1]))
                                : entries > rest.size() && sizes[0] >= ids[0].largest && sizes[1] > ids[1].largest;
  return is_size ? std::optional(SizeLine{entries}) : std::nullopt;
}

}  // namespace concerto::data
