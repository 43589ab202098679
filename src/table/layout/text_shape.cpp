// Chooses the delimiter that divides the lines most evenly, and then takes the titles, the header and the sizes off the
// top.
#include "table/layout/text_shape.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/layout/column_names.hpp"
#include "table/layout/columns.hpp"
#include "table/text/lists.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/values.hpp"

namespace concerto::data {
namespace {

// The candidate separators, in order of preference if they fit equally well.
constexpr std::array<std::pair<std::string_view, Delimiter>, 6> kSeparators = {{{"tab", Delimiter::kTab},
                                                                                {"semicolon", Delimiter::kSemicolon},
                                                                                {"comma", Delimiter::kComma},
                                                                                {"colons", Delimiter::kDoubleColon},
                                                                                {"pipe", Delimiter::kPipe},
                                                                                {"space", Delimiter::kSpace}}};

/// Returns the fields of `lines` from the first line below any titles.
std::vector<Fields> without_titles(std::vector<Fields> lines, const FirstLineTest& starts_table = {}) {
  lines.erase(lines.begin(), lines.begin() + static_cast<std::ptrdiff_t>(count_title_lines(lines, starts_table)));
  return lines;
}

std::vector<Fields> split_records(SampleLines lines, Delimiter delimiter) {
  join_quoted(lines, delimiter);
  return split_lines(lines.text, delimiter);
}

/// Returns `lines` without the first one, which may be a header, unless it is the only one.
template <class Line>
std::span<const Line> below_top(const std::vector<Line>& lines) {
  return std::span(lines).subspan(lines.size() > 1 ? 1 : 0);
}

double divided_fraction(const std::vector<Fields>& lines) {
  const auto divided = std::ranges::count_if(lines, [](const Fields& fields) { return fields.size() >= 2; });
  return static_cast<double>(divided) / static_cast<double>(lines.size());
}

// Scores how well `lines` were split. Returns 2 if the first line and at least 90% of the others have the same number
// of fields (two or more), 3 if their first two fields are also integers, and otherwise the fraction of lines with more
// than one field. The first line may be a header, which may lack a name for the column of row names.
double delimiter_score(const std::vector<Fields>& lines) {
  const std::span<const Fields> rows = below_top(lines);
  const FieldCounts counts = count_fields(rows);
  const std::size_t count = 10 * counts.modal_lines >= 9 * rows.size() ? counts.modal : 0;
  const std::size_t top = lines.front().size();
  if (count < 2 || (top != count && top + 1 != count)) return divided_fraction(lines);
  const auto has_ids = [count](const Fields& fields) {
    return fields.size() != count || (is_digits(fields[0]) && is_digits(fields[1]));
  };
  return std::ranges::all_of(rows, has_ids) ? 3.0 : 2.0;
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
  if (std::ranges::all_of(top, [&](std::string_view field) { return is_quoted(lines[0], field); })) {
    return quoted;
  }
  for (std::size_t column = 0; column < all.back().size(); ++column) {
    std::size_t line = lines.size() > 1 ? 1 : 0;
    while (line < lines.size() && column < all[line].size() && is_quoted(lines[line], all[line][column])) ++line;
    if (line == lines.size()) return quoted;
  }
  return delimiter;
}

/// Parses a separator setting such as "tab", ";" or "::". For tabs and spaces, returns the quoted variant if `lines`
/// use quotes.
Delimiter parse_separator(const std::string& text, const std::vector<std::string_view>& lines) {
  for (const auto& [word, delimiter] : kSeparators) {
    if (text == word || text == delimiter_text(delimiter)) return detect_quoting(lines, delimiter);
  }
  if (text == "\\t") return detect_quoting(lines, Delimiter::kTab);
  throw Error(ErrorCode::kBadInput,
              R"(unknown separator; use "," (comma), ";" (semicolon), "|" (pipe), "::" (colons), tab or space)",
              "separator " + quote(text));
}

/// Returns whether every comma of the rows is between two digits, as in "alice matrix 3,5".
bool are_commas_decimal(const std::vector<std::string_view>& lines) {
  return std::ranges::all_of(below_top(lines), [](std::string_view line) {
    for (std::size_t comma = line.find(','); comma != std::string_view::npos; comma = line.find(',', comma + 1)) {
      if (comma == 0 || !is_digits(line.substr(comma - 1, 1)) || !is_digits(line.substr(comma + 1, 1))) return false;
    }
    return true;
  });
}

Delimiter detect_delimiter(const SampleLines& lines) {
  Delimiter best = Delimiter::kSpace;
  double best_points = 0.0;
  std::size_t best_columns = 0;
  for (const auto& [word, separator] : kSeparators) {
    const Delimiter delimiter = detect_quoting(lines.text, separator);
    const std::vector<Fields> fields = without_titles(split_records(lines, delimiter));
    const double points = delimiter_score(fields);
    // Break ties by the number of columns, because one separator may occur inside the fields of another. Examples are
    // "4,5" between semicolons, "rock;pop" between commas, and "Jan 31, 2021" between pipes.
    const std::size_t columns = fields.back().size();
    const bool has_marks = best != Delimiter::kTab && best != Delimiter::kQuotedTab && separator != Delimiter::kSpace;
    const bool is_comma_first =
        separator == Delimiter::kComma && columns == best_columns && !are_commas_decimal(lines.text);
    const bool is_number_cut = separator == Delimiter::kSpace && best == Delimiter::kComma && columns > best_columns &&
                               are_commas_decimal(lines.text);
    const bool is_finer = (has_marks && (columns > best_columns || is_comma_first)) || is_number_cut;
    if (points < best_points || (points == best_points && !is_finer)) continue;
    best = delimiter;
    best_points = points;
    best_columns = columns;
  }
  return best;
}

/// Returns the first likely separator that divides the lines evenly, or else the one that divides the first line and
/// most others. Pipes must divide evenly, because they also join the elements of lists.
std::optional<Delimiter> find_likely_delimiter(const SampleLines& lines, const TableOptions& options) {
  std::optional<Delimiter> best;
  double best_fraction = 0.0;
  for (const std::string& separator : options.likely_separators) {
    if (separator.empty()) continue;
    const Delimiter delimiter = parse_separator(separator, lines.text);
    const std::vector<Fields> fields = without_titles(split_records(lines, delimiter), options.names_columns);
    const std::size_t top = fields.front().size();
    if (top < 2) continue;
    if (10 * std::ranges::count(fields, top, &Fields::size) >= 9 * std::ssize(fields)) return delimiter;
    if (delimiter == Delimiter::kPipe || divided_fraction(fields) <= best_fraction) continue;
    best = delimiter;
    best_fraction = divided_fraction(fields);
  }
  return best;
}

// The lines as one text with their unquoted lists masked, if most lines have brackets and there is such a list.
std::string masked_text(const std::vector<std::string_view>& lines) {
  const auto with_brackets = static_cast<std::size_t>(std::ranges::count_if(
      lines, [](std::string_view line) { return line.find_first_of("[{") != std::string_view::npos; }));
  if (with_brackets == 0 || 2 * with_brackets + 1 < lines.size()) return {};
  std::string text;
  std::string masked;
  bool has_list = false;
  for (const std::string_view line : lines) {
    has_list = mask_lists(line, masked) || has_list;
    text += masked;
    text += '\n';
  }
  return has_list ? text : std::string();
}

/// Returns whether the rows begin with row names that have no name in the header, as R writes them.
bool has_unnamed_row_names(const TextShape& shape) {
  const std::vector<Fields>& rows = shape.rows;
  const std::size_t named = shape.names.size();
  const auto has_more = [named](const Fields& fields) { return !cell_at(fields, named).empty(); };
  if (count_fields(rows).modal != named + 1 || std::ranges::none_of(rows, has_more)) return false;
  std::size_t number = 0;
  const auto is_numbered = [&number](const Fields& fields) { return cell_at(fields, 0) == std::to_string(++number); };
  const bool is_from_r = shape.delimiter == Delimiter::kQuotedSpace || shape.delimiter == Delimiter::kQuotedTab;
  return std::ranges::all_of(rows, is_numbered) || (is_from_r && are_cells_distinct(rows, 0));
}

class ShapeDetector {
 public:
  ShapeDetector(std::string_view sample, bool is_whole, const TableOptions& options)
      : sample_(sample), lines_(sample_lines(sample, is_whole)), options_(options) {}

  [[nodiscard]] TextShape detect() const {
    const FileFormat format = options_.reading.format;
    if (lines_.text.empty()) return {};
    if (format == FileFormat::kLibmf) return split(LineForm::kFields, Delimiter::kSpace);
    if (format == FileFormat::kAuto && is_matrix_market(sample_)) {
      TextShape shape = split(LineForm::kFields, Delimiter::kSpace);
      shape.format = FileFormat::kMatrixMarket;
      while (shape.rows.size() > 1 && shape.lines.text.front().starts_with('%')) shape.drop_rows(1);
      shape.drop_rows(1);
      return shape;
    }
    TextShape shape = is_for(TableUse::kIds) ? split_list() : split(LineForm::kFields);
    if (format != FileFormat::kAdjacency && options_.reading.header != HeaderLine::kNo &&
        shape.form != LineForm::kBrackets) {
      take_header(shape);
      if (shape.names.empty() && !is_for(TableUse::kFeatures)) take_size(shape);
    }
    if (is_for(TableUse::kIds) && shape.form == LineForm::kFields && shape.names.empty() && shape.rows.size() == 1)
      shape.form = LineForm::kOneLine;
    return shape;
  }

 private:
  [[nodiscard]] bool is_for(TableUse use) const { return options_.use == use; }

  [[nodiscard]] Delimiter choose_delimiter(const SampleLines& lines) const {
    if (!options_.reading.separator.empty()) return parse_separator(options_.reading.separator, lines.text);
    if (!lines_.separator.empty()) return parse_separator(std::string(lines_.separator), lines.text);
    if (lines_.is_boxed) return Delimiter::kPipe;
    const std::optional<Delimiter> likely = find_likely_delimiter(lines, options_);
    return likely ? *likely : detect_delimiter(lines);
  }

  [[nodiscard]] TextShape split(LineForm form, std::optional<Delimiter> delimiter = {}) const {
    TextShape shape;
    shape.form = form;
    shape.lines = lines_;
    shape.delimiter = delimiter ? *delimiter : choose_delimiter(lines_);
    shape.is_boxed = lines_.is_boxed && shape.delimiter == Delimiter::kPipe;
    shape.has_line_breaks = join_quoted(shape.lines, shape.delimiter);
    const bool may_split_lists = !delimiter && !shape.has_line_breaks && delimiter_text(shape.delimiter) != "\t" &&
                                 options_.reading.format != FileFormat::kAdjacency;
    if (const std::string masked = may_split_lists ? masked_text(lines_.text) : ""; !masked.empty()) {
      if (const SampleLines plain = sample_lines(masked, true); !plain.text.empty())
        shape.delimiter = choose_delimiter(plain);
      const char mark = delimiter_text(shape.delimiter).front();
      std::ptrdiff_t marks = 0;
      for (const std::string_view line : lines_.text) marks += std::ranges::count(line, mark);
      shape.has_bare_lists = std::ranges::count(masked, mark) < marks;
    }
    // Only the parser of interactions is slowed down by looking for lists in every line.
    shape.has_bare_lists = shape.has_bare_lists || !is_for(TableUse::kInteractions);
    std::string scratch;
    for (const std::string_view line : shape.lines.text) shape.split(line, shape.rows.emplace_back(), scratch);
    shape.skip_bytes = static_cast<std::uint64_t>(lines_.text.front().data() - sample_.data());
    shape.skip_lines = lines_.numbers.front();
    return shape;
  }

  [[nodiscard]] TextShape split_list() const {
    TextShape whole = split(LineForm::kWhole, Delimiter::kComma);
    // A first line such as "[deleted]" above plain ids is just an id.
    const std::string_view first = whole.rows.front().front();
    const bool is_open = !first.contains(']');
    const bool is_closed = first.ends_with(']') && (whole.rows.size() == 1 || whole.rows[1].front().starts_with('['));
    if (trimmed(lines_.text.front()).starts_with('[') && (is_open || is_closed) && !options_.is_id(first))
      return split(LineForm::kBrackets, Delimiter::kTab);
    TextShape table = split(LineForm::kFields);
    return are_whole_lines_ids(table, whole.rows) ? std::move(whole) : std::move(table);
  }

  [[nodiscard]] std::size_t count_ids(std::span<const Fields> rows, std::size_t column) const {
    std::set<std::string_view> ids;
    for (const Fields& fields : rows) {
      if (options_.is_id(cell_at(fields, column))) ids.insert(cell_at(fields, column));
    }
    return ids.size();
  }

  /// Returns whether each whole line of a list is one id, even if it contains the delimiter of `table`.
  [[nodiscard]] bool are_whole_lines_ids(const TextShape& table, const std::vector<Fields>& whole) const {
    const bool is_spaced = delimiter_text(table.delimiter) == " ";
    const bool has_one_name = table.rows.front().size() == 1;
    const std::size_t columns = table.rows.size() == 2 ? table.rows.back().size() : count_fields(table.rows).modal;
    if (columns == 1 && (is_spaced || has_one_name)) return true;
    if (is_spaced && options_.has_spaced_ids && sample_.find_first_of("\"\t") == std::string_view::npos) return true;

    std::size_t in_fields = 0;
    for (std::size_t column = 0; column < columns; ++column) {
      const std::size_t count = count_ids(table.rows, column);
      in_fields = std::max(in_fields, count);
    }
    const std::size_t in_lines = count_ids(whole, 0);
    if (in_lines > 0 && in_lines >= in_fields) return true;
    const std::string_view first = whole.front().front();
    const bool is_enclosed =
        (first.starts_with('(') && first.ends_with(')')) || (first.starts_with('{') && first.ends_with('}'));
    if (whole.size() == 1 && is_enclosed) return true;

    // Do not split unknown ids such as "Ann Lee" and "Lee, Ann".
    if (!is_spaced && !whole.back().front().contains(", ")) return false;
    const std::vector<Fields> rows = without_titles(table.rows);
    const bool has_one_heading = rows.size() == whole.size() && options_.names_columns(whole);
    if (has_one_heading && (has_one_name || (is_spaced && in_fields == 0 && !has_user_and_item_names(rows.front()))))
      return true;
    return options_.has_string_ids && in_fields == 0 && !options_.names_columns(rows);
  }

  /// A title above a single column has as many cells as a row, so only the header below it can show that it is one.
  [[nodiscard]] std::size_t count_titles_of_one_column(std::span<const Fields> rows) const {
    constexpr std::size_t kMost = 3;
    for (std::size_t above = 1; above <= kMost && above + 1 < rows.size(); ++above) {
      const Fields& title = rows[above - 1];
      if (count_filled_fields(title) > 1 || options_.is_id(cell_at(title, 0))) break;
      const std::span<const Fields> rest = rows.subspan(above);
      if (count_filled_fields(rest.front()) == 1 && options_.names_columns(rest) && count_ids(rest, 0) > 0)
        return above;
    }
    return 0;
  }

  [[nodiscard]] std::size_t count_titles(std::span<const Fields> rows) const {
    const Fields& top = rows.front();
    if (options_.reading.header != HeaderLine::kAuto || options_.is_id(cell_at(top, 0))) return 0;
    if (!is_for(TableUse::kFeatures)) {
      const std::size_t titles = count_title_lines(rows, options_.names_columns);
      return titles == 0 && is_for(TableUse::kIds) ? count_titles_of_one_column(rows) : titles;
    }
    // The rows of features may leave out their last cells, so a header may be longer than most of them.
    if (count_filled_fields(top) > 1)
      return top.size() > count_fields(rows).modal ? 0 : count_title_lines(rows, options_.names_columns);
    const bool is_phrase = cell_at(top, 0).contains(' ');
    return count_title_lines(rows, [&](std::span<const Fields> rest) { return is_phrase || has_header(rest); });
  }

  [[nodiscard]] bool has_header(std::span<const Fields> rows) const {
    const Fields& top = rows.front();
    const std::string_view first = cell_at(top, 0);
    if (options_.names_columns(rows) || contains_configured_names(top, options_.reading.columns)) return true;
    if (is_for(TableUse::kIds) ? std::ranges::any_of(top, options_.is_id) : options_.is_id(first)) return false;
    if (options_.reading.header == HeaderLine::kYes) return true;
    if (top.size() > 1 && options_.likely_header != HeaderLine::kAuto)
      return options_.likely_header == HeaderLine::kYes;
    if (is_for(TableUse::kFeatures) && is_number(first)) return false;
    if (is_header(rows)) return true;

    // The first line may be a header, or the row of an unknown id. It is probably a row if its first cell has a digit.
    const std::span<const Fields> rest = rows.subspan(1);
    if (is_for(TableUse::kInteractions) || rest.empty() || has_digit(first)) return false;
    if (is_for(TableUse::kIds)) {
      const bool is_caption = options_.may_have_caption && first.contains(' ');
      return cell_kind(first) == CellKind::kData &&
             (has_whole_numbers(rest, 0) || (is_caption && count_ids(rest, 0) > 0));
    }
    const auto repeats_cell = [&top](const Fields& line) {
      return std::ranges::mismatch(line, top, std::not_equal_to()).in2 != top.end();
    };
    return std::ranges::none_of(top, is_number) && std::ranges::none_of(rest, repeats_cell);
  }

  void take_header(TextShape& shape) const {
    shape.lines_above = count_titles(shape.rows);
    shape.drop_rows(shape.lines_above);
    if (has_header(shape.rows)) {
      shape.names = shape.rows.front();
      shape.header = without_return(shape.lines.text.front());
      shape.header_line = shape.skip_lines + 1;
      shape.drop_rows(shape.rows.size() > 1 && is_rule(shape.rows[1]) ? 2 : 1);
      if (has_unnamed_row_names(shape)) shape.names.insert(shape.names.begin(), std::string_view());
      return;
    }
    Fields remark;  // NumPy writes the header as a comment, such as "# user item rating".
    split_fields(lines_.last_comment, shape.delimiter, remark);
    if (remark.size() != shape.rows.front().size() || !has_user_and_item_names(remark)) return;
    shape.names = std::move(remark);
    shape.header_line = shape.skip_lines;
  }

  void take_size(TextShape& shape) const {
    const std::optional<SizeLine> size = find_size_line(shape.rows, lines_.is_whole);
    if (!size || (size->lines == 1 && options_.is_id(shape.lines.text.front()))) return;
    // Only the reader of interactions counts the rows, and finds out if the line was one of them.
    if (size->entries && !(options_.may_have_size && (lines_.is_whole || is_for(TableUse::kInteractions)))) return;
    shape.presumed_entries = size->entries;
    shape.lines_above += size->lines;
    shape.drop_rows(size->lines);
  }

  std::string_view sample_;
  SampleLines lines_;
  const TableOptions& options_;
};

}  // namespace

QuoteFacts TextDialect::split(std::string_view line, Fields& fields, std::string& scratch) const {
  if (form == LineForm::kFields || form == LineForm::kOneLine) {
    if (is_boxed && line.size() > 1 && line.starts_with('|')) line.remove_prefix(1);
    const bool has_lists = has_bare_lists && (line.contains('[') || line.contains('{'));
    return has_lists ? split_around_lists(line, delimiter, fields, scratch) : split_fields(line, delimiter, fields);
  }
  const QuoteFacts quotes = split_fields(line, delimiter, fields);
  if (fields.size() == 1) return quotes;
  fields = {trimmed(without_return(line))};
  return {};
}

bool TextDialect::is_row(std::string_view line, const Fields& fields, std::size_t columns) const {
  const bool is_header_again = !header.empty() && without_return(without_byte_order_mark(line)) == header;
  return !std::ranges::all_of(fields, &std::string_view::empty) && !is_header_again &&
         !(is_comment_line(line) && fields.size() != columns) && !is_sql_client_decoration(line);
}

void TextShape::drop_rows(std::size_t count) {
  // Without a next row, the table begins after the last line that is dropped.
  const bool has_next = count < rows.size();
  const char* const begin = has_next ? lines.text[count].begin() : lines.text.back().end();
  skip_bytes += static_cast<std::uint64_t>(begin - lines.text.front().begin());
  skip_lines = has_next ? lines.numbers[count] : lines.numbers.back();
  const auto drop = [count](auto& all) { all.erase(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(count)); };
  drop(lines.text);
  drop(lines.numbers);
  drop(rows);
}

// Dashes below the header, as in a terminal or in Markdown.
bool is_rule(const Fields& line) {
  const auto is_dashes = [](std::string_view field) {
    return field.size() > 1 && field.find_first_not_of("-:") == std::string_view::npos;
  };
  return std::ranges::any_of(line, is_dashes) &&
         std::ranges::all_of(line, [&](std::string_view field) { return field.empty() || is_dashes(field); });
}

bool is_matrix_market(std::string_view sample) {
  return starts_with_ignoring_case(sample, "%%matrixmarket");
}

TextShape detect_shape(std::string_view sample, bool is_whole, const TableOptions& options) {
  return ShapeDetector(sample, is_whole, options).detect();
}

}  // namespace concerto::data
