// The first lines of a file in steps: remarks, delimiter, header, adjacency lines or columns.
#include "table/parser/text_layout.hpp"

#include <algorithm>
#include <deque>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/bytes/file_source.hpp"
#include "table/layout/adjacency.hpp"
#include "table/layout/dialect.hpp"
#include "table/layout/events.hpp"
#include "table/layout/header.hpp"
#include "table/layout/list_columns.hpp"
#include "table/layout/sample.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/text/lists.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/times.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kMostTableColumns = 10'000;

bool is_movielens_name(const std::filesystem::path& file) {
  const std::filesystem::path name = strip_compression_extension(file.filename());
  return name == "u.data" || name == "ratings.dat" || name == "ratings.csv";
}

// R writes row names that the header does not name: 1, 2, 3 ...
bool has_row_numbers(const std::vector<Fields>& lines) {
  for (std::size_t line = 0; line < lines.size(); ++line) {
    if (lines[line].empty() || lines[line].front() != std::to_string(line + 1)) return false;
  }
  return true;
}

// Names of rows differ; a first field that comes again is an id.
bool has_first_twice(const std::vector<Fields>& lines) {
  std::set<std::string_view> seen;
  return !std::all_of(lines.begin(), lines.end(),
                      [&](const Fields& fields) { return seen.insert(fields.front()).second; });
}

// One name for each of `columns`. Commas at the ends of lines make columns without names and fields.
std::vector<std::string> names_of(Fields header, const std::vector<Fields>& lines, std::size_t columns,
                                  Delimiter delimiter, bool has_settings, const std::string& where) {
  const bool is_spaced = delimiter == Delimiter::kSpace;
  const bool is_from_r = delimiter == Delimiter::kQuotedSpace || delimiter == Delimiter::kQuotedTab;
  while (header.size() > columns && header.back().empty()) header.pop_back();
  if (header.size() + 1 == columns) {
    const bool is_last_empty = std::all_of(lines.begin(), lines.end(), [&](const Fields& fields) {
      return fields.size() < columns || fields.back().empty();
    });
    if (has_row_numbers(lines) || (is_from_r && !has_first_twice(lines))) {
      header.insert(header.begin(), std::string_view());
    } else if (is_last_empty || (header.size() == 2 && has_first_twice(lines))) {  // nobody names the value
      header.push_back({});
    }
  }
  if (is_spaced && header.size() > columns) return {};  // names of several words
  if (has_settings) header.resize(columns);
  if (header.size() != columns) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the header has {}, but the data lines have {}; specify the columns, for example with "
                            "--columns user=COLUMN,item=COLUMN",
                            counted(header.size(), "name"), counted(columns, "field")),
                where);
  }
  return {header.begin(), header.end()};
}

void refuse_single_column(const Fields& first, std::size_t columns, const std::string& file, std::uint64_t line) {
  if (columns >= 2) return;
  if (ListSplitter list; first.size() == 1 && list.split(first[0]) != ListKind::kNone) {
    throw Error(ErrorCode::kBadInput,
                "each line is a list without a user; put a user before each list, as in 7,[10, 11], or remove the "
                "brackets if a line is one interaction",
                place(file, line, 0));
  }
  throw Error(ErrorCode::kBadInput,
              fmt::format("expected at least 2 fields (user, item), found {}; separate fields with a tab, comma, "
                          "semicolon, space, | or ::",
                          first.size()),
              place(file, line, first.size() + 1));
}

// Files of the Netflix Prize have a line "1:" before the ratings of film 1.
void refuse_sections(const std::vector<Fields>& lines, const std::string& where) {
  const Fields& first = lines.front();
  const bool is_section =
      first.size() == 1 && first[0].ends_with(':') && is_digits(first[0].substr(0, first[0].size() - 1));
  if (!is_section || lines.size() < 2) return;
  throw Error(ErrorCode::kBadInput,
              "file lists each item id on its own line above its ratings (Netflix Prize format); add the item to every "
              "line, for example with awk -F, '/:$/ {item = $1 + 0; next} {print $1 \",\" item \",\" $2 \",\" $3}'",
              where);
}

void refuse_matrix(const std::vector<Fields>& lines, std::size_t columns, Delimiter delimiter,
                   const std::string& where) {
  const std::size_t most_columns = delimiter == Delimiter::kSpace ? 4 : 5;  // of tables that could be something else
  if (columns <= most_columns) return;
  const bool are_numbers = std::all_of(lines.begin(), lines.end(), [](const Fields& fields) {
    return std::all_of(fields.begin(), fields.end(), is_number);
  });
  if (!are_numbers) return;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format(
          "file looks like a dense matrix, with {} numbers in every line; save it as `user item value` lines, select "
          "columns with --columns user=COLUMN,item=COLUMN, or use --input-format adjacency "
          "for `user item item ...` lines",
          columns),
      where);
}

TextLayout libmf_layout() {
  TextLayout layout;
  layout.format = FileFormat::kLibmf;
  layout.columns = 3;
  layout.places.value = 2;
  layout.is_index = true;
  return layout;
}

// What the layout says, and what it finds in the first entry.
ReadAs explain(const TextLayout& layout, const std::vector<std::string>& names, const Fields& first) {
  ReadAs read_as;
  read_as.separator = delimiter_text(layout.delimiter);
  read_as.encoding = "UTF-8";
  read_as.has_header = !names.empty();
  const auto set = [&](std::string ColumnNames::*member, unsigned column) {
    if (column == kNoColumn) return;
    read_as.columns.*member = column_name(names, column);
    if (column < first.size()) read_as.first.*member = std::string(first[column]);
  };
  set(&ColumnNames::user, layout.places.user);
  set(&ColumnNames::item, layout.places.item);
  if (layout.format == FileFormat::kAdjacency) read_as.columns.item = "2 and on";
  set(&ColumnNames::value, layout.places.value);
  if (layout.places.has_events) set(&ColumnNames::event, layout.places.value);
  set(&ColumnNames::time, layout.places.time);
  for (unsigned column = 0; column < layout.filled_columns; ++column) {
    if (!layout.places.uses_column(column)) read_as.ignored.push_back(column_name(names, column));
  }
  return read_as;
}

ReadAs explain(const TextLayout& layout, const SampleLines& lines) {
  Fields first;
  if (!lines.text.empty()) split_fields(lines.text.front(), layout.delimiter, first);
  return explain(layout, {}, first);
}

bool has_dates(const std::vector<Fields>& lines, unsigned column) {
  return std::any_of(lines.begin(), lines.end(), [&](const Fields& fields) {
    return column < fields.size() && !fields[column].empty() && !is_digits(fields[column]);
  });
}

// One value that can have nothing but a decimal comma decides for the file. So does one in another column, as in
// "3.374;1.299,50", unless values have decimal points.
DecimalMark decimal_mark(const std::vector<Fields>& lines, const TextLayout& layout) {
  const Delimiter delimiter = layout.delimiter;
  const bool may_have_commas = delimiter != Delimiter::kSpace && delimiter != Delimiter::kQuotedSpace;
  if (!layout.has_values()) return DecimalMark::kPoint;
  bool has_comma = false;
  bool has_point = false;
  bool has_other_comma = false;
  for (const Fields& fields : lines) {
    for (unsigned column = 0; column < fields.size(); ++column) {
      if (column == layout.places.value) {
        has_comma = has_comma || has_decimal_comma(fields[column]);
        has_point = has_point || has_decimal_point(fields[column]);
      } else if (column != layout.places.user && column != layout.places.item) {
        has_other_comma = has_other_comma || has_decimal_comma(fields[column]);
      }
    }
  }
  if (!may_have_commas) {  // but in all values
    const auto has_one = [&](const Fields& fields) {
      return layout.places.value < fields.size() && has_decimal_comma(fields[layout.places.value]);
    };
    return std::all_of(lines.begin(), lines.end(), has_one) ? DecimalMark::kComma : DecimalMark::kPoint;
  }
  return has_comma || (has_other_comma && !has_point) ? DecimalMark::kComma : DecimalMark::kEither;
}

// Columns at the end without names and values, as spreadsheets write them.
unsigned filled_columns(const std::vector<std::string>& names, const std::vector<Fields>& lines, std::size_t columns) {
  const auto is_empty = [&](std::size_t column) {
    return (column >= names.size() || names[column].empty()) &&
           std::all_of(lines.begin(), lines.end(),
                       [&](const Fields& fields) { return column >= fields.size() || fields[column].empty(); });
  };
  while (columns > 2 && is_empty(columns - 1)) --columns;
  return static_cast<unsigned>(columns);
}

// Dashes below the header, as in a terminal or in Markdown.
bool is_rule(const Fields& line) {
  const auto is_dashes = [](std::string_view field) {
    return field.size() > 1 && field.find_first_not_of("-:") == std::string_view::npos;
  };
  return std::ranges::any_of(line, is_dashes) &&
         std::ranges::all_of(line, [&](std::string_view field) { return field.empty() || is_dashes(field); });
}

bool has_booleans(const std::vector<Fields>& lines, unsigned column) {
  std::size_t booleans = 0;
  std::size_t others = 0;
  for (const Fields& fields : lines) {
    if (column >= fields.size() || cell_kind(fields[column]) != CellKind::kData) continue;
    const bool is_flag = fields[column] == "0" || fields[column] == "1";
    if (!is_flag) ++(is_boolean(fields[column]) ? booleans : others);
  }
  return booleans > others;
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

// Among whole numbers, "1.200" is more likely 1200 than 1.2.
void refuse_grouped_values(const std::vector<Fields>& lines, const TextLayout& layout, const std::string& where) {
  if (layout.delimiter != Delimiter::kSemicolon || layout.decimal_mark != DecimalMark::kEither) return;
  std::string_view grouped;
  bool has_whole = false;
  for (const Fields& fields : lines) {
    if (layout.places.value >= fields.size()) continue;
    const std::string_view value = fields[layout.places.value];
    if (has_decimal_point(value)) return;
    if (has_grouping_point(value)) grouped = value;
    has_whole = has_whole || (is_digits(value) && value.size() > 1);
  }
  if (grouped.empty() || !has_whole) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} is ambiguous among integer values: the point may be a thousands separator or a decimal "
                          "point; remove thousands separators, and avoid exactly three decimal places",
                          quote(grouped)),
              where);
}

// Words above columns of numbers, below the header: "(id),(id),(1 to 5)".
bool is_row_of_units(const std::vector<Fields>& lines, const ColumnAssignment& places) {
  if (lines.size() < 2 || places.value == kNoColumn) return false;
  const auto cell = [&](std::size_t line, unsigned column) {
    return column < lines[line].size() ? lines[line][column] : std::string_view();
  };
  const bool is_value = cell(0, places.value).empty() || is_number(cell(0, places.value));
  return !is_value && is_number(cell(1, places.value)) && !is_digits(cell(0, places.user)) &&
         is_digits(cell(1, places.user));
}

// Most lines have another length than the others: no table, and no lists that can be told by themselves.
void refuse_uneven_lines(const std::vector<Fields>& lines, const FieldCounts& counts, const std::string& where) {
  constexpr std::size_t kManyLengths = 4;
  if (counts.distinct < kManyLengths || 2 * counts.modal_lines >= lines.size()) return;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format(
          "the number of fields varies, and most lines do not have {}; for lines of the form `user item item ...`, use "
          "data.format = \"adjacency\" or --input-format adjacency; if fields contain the separator, quote them",
          counted(counts.modal, "field")),
      where);
}

void refuse_many_columns(std::size_t columns, bool is_cut, const std::string& where) {
  if (columns <= kMostTableColumns) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("file has {}{} columns, but the limit is {}; save a matrix as `user item value` lines",
                          is_cut ? "at least " : "", columns, kMostTableColumns),
              where);
}

// Columns are chosen in tables alone.
void refuse_columns_of(const ReadOptions& options, const char* kind, const std::string& file) {
  if (options.columns == ColumnNames{}) return;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("columns cannot be selected in {}: the first column is always the user and the second is the item",
                  kind),
      file);
}

/// See find_columns_with_lists for `lines` and `texts`.
void choose_columns(const TableSample& table, std::vector<Fields>& lines, std::deque<std::string>& texts,
                    const ReadOptions& options, TextLayout& layout) {
  ColumnsWithLists found = find_columns_with_lists(table, options.columns, lines, texts);
  layout.places = std::move(found.places);
  layout.lists = std::move(found.lists);
}

/// Finds out how the chosen columns are written, and fills `layout.read_as`.
void describe_cells(const TableSample& table, const std::string& file, const ReadOptions& options, TextLayout& layout) {
  layout.has_booleans = has_booleans(table.lines, layout.places.value);
  layout.has_dates = layout.places.time != kNoColumn && has_dates(table.lines, layout.places.time);
  layout.decimal_mark = decimal_mark(table.lines, layout);
  ReadAs& read_as = layout.read_as = explain(layout, table.names, table.lines.front());
  read_as.event_hint = layout.places.joined_warnings();
  read_as.is_by_contents = layout.places.is_by_contents;
  const bool has_other_columns = layout.has_values() || !read_as.ignored.empty();
  if (!options.events.empty() && !layout.places.has_events && has_other_columns &&
      options.columns.event != kNoValueColumn) {
    read_as.warning =
        fmt::format("{}: no event column found, so the event weights do not apply; specify it with {}", file,
                    table.is_in_memory ? R"(columns={"event": NAME})" : "--columns event=COLUMN, or pass event=none");
  }
}

// A table or adjacency lines, whose first lines are taken away one after the other.
class TableFinder {
 public:
  TableFinder(std::string_view sample, SampleLines lines, const std::filesystem::path& file, const ReadOptions& options,
              std::span<const std::string> partitions)
      : sample_(sample),
        lines_(std::move(lines)),
        file_(file),
        name_(file.string()),
        options_(options),
        partitions_(partitions) {}

  TextLayout find(bool may_have_size);

 private:
  void split();
  void drop_first(std::size_t count);
  void drop_above(std::size_t count);
  void take_header();
  void take_size(bool may_have_size);
  bool find_adjacency(const FieldCounts& counts);
  void find_table(const FieldCounts& counts);
  void take_units();
  [[nodiscard]] std::string where() const { return place(name_, lines_.numbers[0] + 1, 0); }

  std::string_view sample_;
  SampleLines lines_;
  const std::filesystem::path& file_;
  const std::string name_;
  const ReadOptions& options_;
  std::span<const std::string> partitions_;
  TextLayout layout_;
  std::vector<Fields> fields_;          // of `lines_`
  std::deque<std::string> list_texts_;  // the elements that stand for lists in `fields_`
  Fields header_;
  std::uint64_t header_line_ = 0;  // from 1
  std::uint64_t lines_above_ = 0;
};

void TableFinder::split() {
  const std::string hint = options_.separator.empty() ? std::string(lines_.separator) : options_.separator;
  const auto delimiter_of = [&](const std::vector<std::string_view>& lines) {
    if (!hint.empty()) return parse_separator(hint, lines);
    return lines_.is_boxed ? Delimiter::kPipe : detect_delimiter(lines);
  };
  layout_.delimiter = delimiter_of(lines_.text);
  layout_.is_boxed = lines_.is_boxed && layout_.delimiter == Delimiter::kPipe;
  layout_.has_line_breaks = join_quoted(lines_, layout_.delimiter);
  const bool may_split_lists = !layout_.has_line_breaks && delimiter_text(layout_.delimiter) != "\t" &&
                               options_.format != FileFormat::kAdjacency;
  if (const std::string masked = may_split_lists ? masked_text(lines_.text) : ""; !masked.empty()) {
    const SampleLines plain = sample_lines(masked, true, 0);
    if (!plain.text.empty()) layout_.delimiter = delimiter_of(plain.text);
    const char mark = delimiter_text(layout_.delimiter).front();
    std::ptrdiff_t marks = 0;
    for (const std::string_view line : lines_.text) marks += std::ranges::count(line, mark);
    layout_.has_bare_lists = std::ranges::count(masked, mark) < marks;
  }
  fields_.resize(lines_.text.size());
  std::string scratch;
  for (std::size_t line = 0; line < fields_.size(); ++line) {
    split_line(lines_.text[line], layout_, fields_[line], scratch);
  }
}

void TableFinder::drop_first(std::size_t count) {
  lines_.drop_first(count);
  fields_.erase(fields_.begin(), fields_.begin() + static_cast<std::ptrdiff_t>(count));
}

void TableFinder::drop_above(std::size_t count) {
  drop_first(count);
  lines_above_ += count;
}

void TableFinder::take_header() {
  if (options_.format == FileFormat::kAdjacency || options_.header == HeaderLine::kNo) return;
  if (options_.header == HeaderLine::kAuto) drop_above(count_title_lines(fields_));
  if (options_.header == HeaderLine::kYes || contains_configured_names(fields_.front(), options_.columns) ||
      is_header(fields_)) {
    header_ = std::move(fields_.front());
    header_line_ = lines_.numbers[0] + 1;
    layout_.header = lines_.text[0];
    if (layout_.header.ends_with('\r')) layout_.header.pop_back();
    refuse_many_columns(header_.size(), lines_.is_cut, where());
    drop_first(1);
    if (!fields_.empty() && is_rule(fields_.front())) drop_first(1);
    if (fields_.empty()) {
      throw Error(ErrorCode::kBadInput,
                  lines_.is_whole ? "file has a header but no interactions"
                                  : "the first interaction is too long to detect the columns; move a shorter line to "
                                    "the top, or remove the long field",
                  name_);
    }
    return;
  }
  Fields remark;  // "# user item rating", as numpy writes it
  split_fields(lines_.last_comment, layout_.delimiter, remark);
  if (remark.size() == fields_.front().size() && has_user_and_item_names(remark)) {
    header_ = std::move(remark);
    header_line_ = lines_.numbers[0];
  }
}

void TableFinder::take_size(bool may_have_size) {
  if (options_.format == FileFormat::kAdjacency || options_.header == HeaderLine::kNo || !header_.empty()) return;
  const auto size = find_size_line(fields_, lines_.is_whole);
  if (!size || (size->entries && !may_have_size)) return;
  layout_.presumed_entries = size->entries;
  drop_above(size->lines);
}

bool TableFinder::find_adjacency(const FieldCounts& counts) {
  const bool may_be = options_.format == FileFormat::kAuto && header_.empty() && !selects_columns(options_.columns) &&
                      !is_movielens_name(file_);
  const bool is_set = options_.format == FileFormat::kAdjacency;
  if (is_set && selects_columns(options_.columns)) refuse_columns_of(options_, "an adjacency list", name_);
  if (!is_set && !(may_be && are_adjacency_lines(fields_, counts, layout_.delimiter, options_.expects_adjacency))) {
    return false;
  }
  const TableSample table{static_cast<unsigned>(counts.modal), {}, fields_, where()};
  if (may_be && !options_.events.empty() && detect_event_column(table, options_.events) != kNoColumn) return false;
  if (may_be) reject_leading_counts(fields_, where());
  layout_.format = FileFormat::kAdjacency;
  layout_.read_as = explain(layout_, {}, fields_.front());
  return true;
}

void TableFinder::find_table(const FieldCounts& counts) {
  refuse_many_columns(counts.modal, lines_.is_cut, where());
  refuse_single_column(fields_.front(), counts.modal, name_, lines_.numbers[0] + 1);
  const bool has_settings = selects_columns(options_.columns);
  if (header_.empty() && !has_settings) refuse_uneven_lines(fields_, counts, where());
  if (header_.empty() && !has_settings) refuse_matrix(fields_, counts.modal, layout_.delimiter, where());
  layout_.columns = static_cast<unsigned>(counts.modal);
  std::vector<std::string> names;
  if (!header_.empty()) {
    names = names_of(header_, fields_, counts.modal, layout_.delimiter, has_settings, place(name_, header_line_, 0));
  }
  layout_.filled_columns = filled_columns(names, fields_, counts.modal);
  if (!names.empty()) names.resize(layout_.filled_columns);
  const bool may_be_lists = names.empty() && layout_.delimiter == Delimiter::kSpace && layout_.columns > 4;
  const TableSample table{layout_.filled_columns, names, fields_, where(), may_be_lists, false, {}, partitions_,
                          options_.events};
  choose_columns(table, fields_, list_texts_, options_, layout_);
  if (!header_.empty()) take_units();
  std::string scratch;
  if (layout_.lists.empty()) unescape_quotes(lines_.text[0], fields_.front(), scratch);
  describe_cells(table, name_, options_, layout_);
  refuse_grouped_values(fields_, layout_, where());
  layout_.read_as.has_header = !header_.empty();
}

void TableFinder::take_units() {
  if (!is_row_of_units(fields_, layout_.places)) return;
  if (options_.missing != MissingEntries::kSkip) {
    throw Error(ErrorCode::kBadInput, std::string("line is a row of units, not an interaction") + kSkipMissingHint,
                where());
  }
  drop_first(1);
  layout_.skipped_lines = 1;
}

TextLayout TableFinder::find(bool may_have_size) {
  split();
  take_header();
  if (options_.format != FileFormat::kAdjacency) refuse_sections(fields_, where());
  take_size(may_have_size);
  const FieldCounts counts = count_fields(fields_);
  if (!find_adjacency(counts)) find_table(counts);
  layout_.skip_bytes = static_cast<std::uint64_t>(lines_.text[0].data() - sample_.data());
  layout_.skip_lines = lines_.numbers[0];
  layout_.read_as.lines_above = lines_above_;
  return std::move(layout_);
}

}  // namespace

QuoteFacts split_line(std::string_view line, const TextLayout& layout, Fields& fields, std::string& scratch) {
  if (layout.is_boxed && line.size() > 1 && line.starts_with('|')) line.remove_prefix(1);
  if (layout.has_bare_lists) return split_around_lists(line, layout.delimiter, fields, scratch);
  return split_fields(line, layout.delimiter, fields);
}

TextLayout layout_of_cells(const TableSample& table, std::vector<Fields>& lines, const ReadOptions& options) {
  if (table.columns < 2) throw Error(ErrorCode::kBadInput, "expected at least 2 columns (user, item)", table.where);
  TextLayout layout;
  layout.delimiter = Delimiter::kTab;
  layout.columns = layout.filled_columns = table.columns;
  std::deque<std::string> texts;
  choose_columns(table, lines, texts, options, layout);
  describe_cells(table, table.where, options, layout);
  return layout;
}

TextLayout detect_layout(std::string_view sample, bool is_whole, const std::filesystem::path& file,
                         const ReadOptions& options, bool may_have_size, std::span<const std::string> partitions) {
  const std::string name = file.string();
  reject_unsupported_text(sample, name);
  if (options.format == FileFormat::kMatrixMarket ||
      (options.format == FileFormat::kAuto && is_matrix_market(sample))) {
    refuse_columns_of(options, "a MatrixMarket file", name);
    TextLayout layout = matrix_market_layout(sample, name);
    const auto begin = std::min<std::size_t>(layout.skip_bytes, sample.size());
    layout.read_as = explain(layout, sample_lines(sample, is_whole, begin));
    return layout;
  }
  const std::size_t mark = sample.starts_with("\xef\xbb\xbf") ? 3 : 0;  // a byte order mark
  SampleLines lines = sample_lines(sample, is_whole, mark);
  if (lines.text.empty()) throw Error(ErrorCode::kBadInput, "file contains no interactions", name);
  if (options.format != FileFormat::kLibmf) {
    return TableFinder(sample, std::move(lines), file, options, partitions).find(may_have_size);
  }
  refuse_columns_of(options, "a LIBMF file", name);
  TextLayout layout = libmf_layout();
  layout.skip_bytes = static_cast<std::uint64_t>(lines.text[0].data() - sample.data());
  layout.skip_lines = lines.numbers[0];
  layout.read_as = explain(layout, lines);
  return layout;
}

}  // namespace concerto::data
