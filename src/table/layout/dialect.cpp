// Scores delimiters by how evenly they divide the lines into fields.
#include "table/layout/dialect.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/layout/adjacency.hpp"
#include "table/layout/sample.hpp"
#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {

// The candidate separators, in order of preference if they fit equally well.
constexpr std::array<std::pair<std::string_view, Delimiter>, 6> kSeparators = {{{"tab", Delimiter::kTab},
                                                                                {"semicolon", Delimiter::kSemicolon},
                                                                                {"comma", Delimiter::kComma},
                                                                                {"colons", Delimiter::kDoubleColon},
                                                                                {"pipe", Delimiter::kPipe},
                                                                                {"space", Delimiter::kSpace}}};

// Scores how well `lines` were split. Returns 2 if the first line and at least 90% of the others have the same number
// of fields (two or more), 3 if their first two fields are also integers, and otherwise the fraction of lines with more
// than one field. The first line may be a header, which may lack a name for the column of row names.
double delimiter_score(std::vector<Fields> lines) {
  lines.erase(lines.begin(), lines.begin() + static_cast<std::ptrdiff_t>(count_title_lines(lines)));
  const std::size_t first = lines.size() > 1 ? 1 : 0;
  const FieldCounts counts = count_fields(std::span(lines).subspan(first));
  const std::size_t count = 10 * counts.modal_lines >= 9 * (lines.size() - first) ? counts.modal : 0;
  const std::size_t top = lines.front().size();
  if (count >= 2 && (top == count || top + 1 == count)) {
    const auto has_ids = [count](const Fields& fields) {
      return fields.size() != count || (is_digits(fields[0]) && is_digits(fields[1]));
    };
    const bool has_numbers = std::all_of(lines.begin() + static_cast<std::ptrdiff_t>(first), lines.end(), has_ids);
    return has_numbers ? 3.0 : 2.0;
  }
  const auto divided =
      std::count_if(lines.begin(), lines.end(), [](const Fields& fields) { return fields.size() >= 2; });
  return static_cast<double>(divided) / static_cast<double>(lines.size());
}

bool is_quoted(std::string_view line, std::string_view field) {
  const auto begin = static_cast<std::size_t>(field.data() - line.data());
  const std::size_t end = begin + field.size();
  return begin > 0 && end < line.size() && line[begin - 1] == '"' && line[end] == '"';
}

// Returns the quoted variant of a tab or space delimiter if `lines` use quoting. With these delimiters, quotes may be
// literal text, as in the title "Heroes". They count as quoting only if they enclose all fields of the first line, or
// all fields of a column.
Delimiter detect_quoting(const std::vector<std::string_view>& lines, Delimiter delimiter) {
  if (delimiter != Delimiter::kTab && delimiter != Delimiter::kSpace) return delimiter;
  const Delimiter quoted = delimiter == Delimiter::kTab ? Delimiter::kQuotedTab : Delimiter::kQuotedSpace;
  const std::vector<Fields> all = split_lines(lines, quoted);
  const Fields& top = all.front();
  if (std::all_of(top.begin(), top.end(), [&](std::string_view field) { return is_quoted(lines[0], field); })) {
    return quoted;
  }
  for (std::size_t column = 0; column < all.back().size(); ++column) {
    std::size_t line = lines.size() > 1 ? 1 : 0;
    while (line < lines.size() && column < all[line].size() && is_quoted(lines[line], all[line][column])) ++line;
    if (line == lines.size()) return quoted;
  }
  return delimiter;
}

}  // namespace

Delimiter parse_separator(const std::string& text, const std::vector<std::string_view>& lines) {
  for (const auto& [word, delimiter] : kSeparators) {
    if (text == word || text == delimiter_text(delimiter)) return detect_quoting(lines, delimiter);
  }
  if (text == "\\t") return detect_quoting(lines, Delimiter::kTab);
  throw Error(ErrorCode::kBadInput,
              R"(unknown separator; use "," (comma), ";" (semicolon), "|" (pipe), "::" (colons), tab or space)",
              "separator " + quote(text));
}

std::vector<Fields> split_lines(const std::vector<std::string_view>& lines, Delimiter delimiter) {
  std::vector<Fields> all(lines.size());
  for (std::size_t index = 0; index < lines.size(); ++index) split_fields(lines[index], delimiter, all[index]);
  return all;
}

/// Returns whether every comma is between two digits, as in "alice matrix 3,5". Skips the first of several lines, which
/// may be a header.
bool are_commas_decimal(const std::vector<std::string_view>& lines) {
  const auto is_digit = [](char character) { return character >= '0' && character <= '9'; };
  return std::all_of(lines.begin() + (lines.size() > 1 ? 1 : 0), lines.end(), [&](std::string_view line) {
    for (std::size_t comma = line.find(','); comma != std::string_view::npos; comma = line.find(',', comma + 1)) {
      if (comma == 0 || comma + 1 == line.size() || !is_digit(line[comma - 1]) || !is_digit(line[comma + 1]))
        return false;
    }
    return true;
  });
}

Delimiter detect_delimiter(const std::vector<std::string_view>& lines) {
  Delimiter best = Delimiter::kSpace;
  double best_points = 0.0;
  std::size_t best_columns = 0;
  for (const auto& [word, separator] : kSeparators) {
    const Delimiter delimiter = detect_quoting(lines, separator);
    const std::vector<Fields> fields = split_lines(join_quoted(lines, delimiter), delimiter);
    const double points = delimiter_score(fields);
    // Break ties by the number of columns, because one separator may occur inside the fields of another. Examples are
    // "4,5" between semicolons, "rock;pop" between commas, and "Jan 31, 2021" between pipes.
    const std::size_t columns = fields.back().size();
    const bool has_marks = best != Delimiter::kTab && best != Delimiter::kQuotedTab && separator != Delimiter::kSpace;
    const bool is_comma_first = separator == Delimiter::kComma && columns == best_columns && !are_commas_decimal(lines);
    const bool is_number_cut = separator == Delimiter::kSpace && best == Delimiter::kComma && columns > best_columns &&
                               are_commas_decimal(lines);
    const bool is_finer = (has_marks && (columns > best_columns || is_comma_first)) || is_number_cut;
    if (points < best_points || (points == best_points && !is_finer)) continue;
    best = delimiter;
    best_points = points;
    best_columns = columns;
  }
  return best;
}

}  // namespace concerto::data
