// Classifies the lines at the top of a file by comparing them with the lines below. See sample.hpp.
#include "table/layout/sample.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <map>
#include <set>

#include "table/layout/column_names.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/times.hpp"
#include "table/text/values.hpp"

namespace concerto::data {
namespace {

/// Returns the separator that an Excel hint such as "sep=;" declares, or an empty string for any other line.
std::string_view separator_hint(std::string_view line) noexcept {
  line = without_return(line);
  if (line.size() > 1 && line.starts_with('"') && line.ends_with('"')) line = line.substr(1, line.size() - 2);
  const bool is_hint = line.size() == 5 && (line.starts_with("sep=") || line.starts_with("SEP="));
  return is_hint ? line.substr(4) : std::string_view();
}

bool has_letter(const Fields& fields) {
  return std::ranges::any_of(fields, [](std::string_view field) {
    return std::ranges::any_of(
        field, [](unsigned char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c >= 0x80; });
  });
}

/// Returns whether all lines have the same number of fields and start with two unsigned integers.
bool start_with_integer_ids(std::span<const Fields> lines) {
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
bool has_three_size_lines(std::span<const Fields> lines) {
  constexpr std::size_t kSizes = 3;
  if (lines.size() <= kSizes) return false;
  std::array<std::uint64_t, kSizes> sizes{};
  for (std::size_t line = 0; line < kSizes; ++line) {
    if (lines[line].size() != 1 || !is_digits(lines[line][0])) return false;
    sizes[line] = digits_value(lines[line][0]).value_or(0);
  }
  const std::span<const Fields> rest = lines.subspan(kSizes);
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

// Returns whether a field of the first line is a standard name of a user or item column and does not recur in its
// column.
bool has_id_column_name(std::span<const Fields> lines) {
  const Fields& top = lines.front();
  for (std::size_t column = 0; column < top.size() && lines.size() > 1; ++column) {
    const auto is_again = [&](const Fields& fields) { return cell_at(fields, column) == top[column]; };
    if ((is_known_name(top[column], ColumnRole::kUser) || is_known_name(top[column], ColumnRole::kItem)) &&
        std::none_of(lines.begin() + 1, lines.end(), is_again)) {
      return true;
    }
  }
  return false;
}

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
bool are_titles_with_values(std::span<const Fields> lines) {
  bool has_words = false;
  for (const Fields& fields : lines) {
    if (!is_digits(fields.back())) return false;
    has_words = has_words || (fields.size() > 2 && !std::all_of(fields.begin() + 1, fields.end(), is_digits));
  }
  return has_words;
}

/// Returns true if the first fields look like user ids: either all contain a digit, as "u17" or 17 do, or all are
/// distinct. Baskets of item names without digits, whose lines have no user id, rarely pass over many lines.
bool start_with_user_ids(std::span<const Fields> lines) {
  return std::ranges::all_of(lines, [](const Fields& fields) { return has_digit(fields[0]); }) ||
         are_cells_distinct(lines, 0);
}

}  // namespace

bool is_blank_line(std::string_view line) noexcept {
  return line.find_first_not_of(" \t\r,;|") == std::string_view::npos;
}

bool is_sql_client_decoration(std::string_view line) noexcept {
  line = line.substr(0, line.find_last_not_of(" \r") + 1);
  if (line.find_first_not_of("+-") == std::string_view::npos) {
    return line.contains('+') && line.contains("--");
  }
  const auto is_figure_after = [line](std::string_view words) {
    return line.starts_with(words) &&
           line.find_first_not_of("0123456789.,:+-() msT", words.size()) == std::string_view::npos;
  };
  const bool is_timing = (is_figure_after("Time: ") && line.contains(" ms")) || is_figure_after("Completion time: ");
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
      if (!is_blank_line(line) && !is_comment_line(line)) ++record;
      end += length + 1;
    }
    last = std::max(last, end);
  }
  return last;
}

// A comment starts with '#' or '%' followed by a blank or the end of the line, as in graph data sets. A Markdown code
// fence, which text copied from a web page may have, also counts.
bool is_comment_line(std::string_view line) noexcept {
  if (line.starts_with("```")) return true;
  if (line.empty() || (line[0] != '#' && line[0] != '%')) return false;
  return line.size() == 1 || line[1] == ' ' || line[1] == '\t' || line[1] == '\r';
}

SampleLines sample_lines(std::string_view sample, bool is_whole) {
  SampleLines lines;
  std::size_t begin = sample.size() - without_byte_order_mark(sample).size();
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
    if (is_blank_line(text)) continue;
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
    if (lines.text.size() > 1 && is_comment_line(text) && !text.contains('"')) continue;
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

bool join_quoted(SampleLines& lines, Delimiter delimiter) {
  if (!has_quotes(delimiter) || lines.text.empty()) return false;
  const char* const end = lines.text.back().end();
  const std::size_t before = lines.text.size();
  std::size_t kept = 0;
  for (std::size_t line = 0; line < before; ++line) {
    const std::string_view rest(lines.text[line].begin(), end);
    if (kept > 0 && rest.begin() < lines.text[kept - 1].end()) continue;
    lines.numbers[kept] = lines.numbers[line];
    lines.text[kept++] = rest.substr(0, quoted_line_end(rest, delimiter, true));
  }
  lines.text.resize(kept);
  lines.numbers.resize(kept);
  return kept < before;
}

std::vector<Fields> split_lines(const std::vector<std::string_view>& lines, Delimiter delimiter) {
  std::vector<Fields> all(lines.size());
  for (std::size_t index = 0; index < lines.size(); ++index) split_fields(lines[index], delimiter, all[index]);
  return all;
}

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

std::size_t count_filled_fields(const Fields& fields) {
  return static_cast<std::size_t>(std::ranges::count_if(fields, [](auto field) { return !field.empty(); }));
}

bool has_whole_numbers(std::span<const Fields> lines, std::size_t column) {
  std::size_t numbers = 0;
  std::size_t filled = 0;
  for (const Fields& fields : lines) {
    numbers += whole_number(cell_at(fields, column)).empty() ? 0 : 1;
    filled += cell_kind(cell_at(fields, column)) == CellKind::kData ? 1 : 0;
  }
  return numbers > 0 && 2 * numbers >= filled;
}

bool are_cells_distinct(std::span<const Fields> lines, std::size_t column) {
  std::set<std::string_view> seen;
  return std::ranges::all_of(lines, [&](const Fields& fields) { return seen.insert(cell_at(fields, column)).second; });
}

// The first line is a header if it names an id column, if it is above a column of numbers or dates, or if all its
// fields have type suffixes. There are three exceptions:
// - A line with only one field is data.
// - A line that contains a number is data, unless another field names an id column (pandas calls a column of counts
//   "0").
// - A line with a missing value above a filled column is data. This does not apply to the first field (above row
//   names), or if the line clearly names id columns.
bool is_header(std::span<const Fields> lines) {
  const Fields& top = lines.front();
  if (top.size() < 2) return false;
  const bool names_id = has_id_column_name(lines);
  if (!names_id && std::ranges::any_of(top, is_number)) return false;
  bool is_over_numbers = false;
  for (std::size_t column = 0; column < top.size(); ++column) {
    std::size_t numbers = 0;
    std::size_t filled = 0;
    const bool may_name_dates = name_score(top[column], ColumnRole::kTime) != 0 && !read_time(top[column]);
    for (const Fields& line : lines.subspan(1)) {
      const std::string_view cell = cell_at(line, column);
      numbers += is_number(cell) || (may_name_dates && read_time(cell)) ? 1 : 0;
      filled += cell.empty() ? 0 : 1;
    }
    const bool is_missing = cell_kind(top[column]) != CellKind::kData && !is_total(top[column]);
    if (column > 0 && is_missing && filled > 0 && !has_user_and_item_names(top) &&
        !(names_id && is_over_numbers && std::ranges::none_of(top, is_number)))
      return false;
    is_over_numbers = is_over_numbers || 2 * numbers > lines.size() - 1;
  }
  return is_over_numbers || names_id || has_user_and_item_names(top) || std::ranges::all_of(top, has_type_suffix);
}

// Leading lines are titles if they have an unusual number of fields or only one filled field, contain words, and are
// followed by a header or a table of numbers.
//
// A line directly above a header with user and item names is counted too if it has fewer filled fields than that
// header. Such a line names groups of columns.
std::size_t count_title_lines(std::span<const Fields> lines, const FirstLineTest& starts_table) {
  constexpr std::size_t kMost = 20;
  const std::size_t columns = count_fields(lines).modal;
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
  if (above == 0 || !std::ranges::all_of(lines.first(above), has_letter)) return 0;
  const std::span<const Fields> rest = lines.subspan(above);
  const bool has_integer_ids = rest.size() > 1 && start_with_integer_ids(rest);
  return is_header(rest) || has_integer_ids || (starts_table && starts_table(rest)) ? above : 0;
}

std::optional<SizeLine> find_size_line(std::span<const Fields> lines, bool is_whole) {
  constexpr std::size_t kMostColumns = 4;
  if (has_three_size_lines(lines)) return SizeLine{std::nullopt, 3};
  Fields top = lines.front();
  // The size line may use spaces even if the other lines do not.
  if (top.size() == 1) split_fields(std::string_view(top[0]), Delimiter::kSpace, top);
  if (lines.size() < 3 || top.size() > 3 || !std::ranges::all_of(top, is_digits)) return std::nullopt;
  const std::span<const Fields> rest = lines.subspan(1);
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

// A file that is misread as adjacency lists silently gives a meaningless model. Doubtful files are therefore treated as
// tabular data, whose parser is better at reporting lines that do not fit.
bool are_adjacency_lines(std::span<const Fields> lines, Delimiter delimiter, bool is_expected) {
  constexpr std::size_t kMaxColumns = 4;
  if (delimiter != Delimiter::kSpace && delimiter != Delimiter::kTab) return false;
  const auto are_ids = [](const Fields& fields) { return std::ranges::all_of(fields, is_plain_id); };
  const auto ends_in_time = [](const Fields& fields) { return fields.size() > 2 && is_unix_time(fields.back()); };
  if (!std::ranges::all_of(lines, are_ids) || std::ranges::all_of(lines, ends_in_time)) return false;
  if (is_expected) return true;
  const FieldCounts counts = count_fields(lines);
  if (counts.distinct == 1 || !start_with_user_ids(lines)) return false;
  // If at least half of the lines have the same small number of fields and few other lengths occur, the file holds
  // ratings with some malformed lines.
  if (counts.distinct < 4 && counts.modal <= kMaxColumns && 2 * counts.modal_lines >= lines.size()) return false;
  return !are_titles_with_values(lines);
}

}  // namespace concerto::data
