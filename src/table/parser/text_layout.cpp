// Delimited text may also hold a matrix or adjacency lists. JSON lines, Parquet and frames always name their columns,
// and may have columns of lists.
#include "table/parser/text_layout.hpp"

#include <algorithm>
#include <cstddef>
#include <exception>
#include <filesystem>
#include <functional>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "io/storage/storage.hpp"
#include "table/bytes/encoding.hpp"
#include "table/bytes/file_source.hpp"
#include "table/input/text_table.hpp"
#include "table/layout/column_names.hpp"
#include "table/layout/events.hpp"
#include "table/text/lists.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto::data {
namespace {

using Content = TableColumn::Content;

[[noreturn]] void reject_table(std::string problem, std::string where) {
  throw Error(ErrorCode::kBadInput, std::move(problem), std::move(where));
}

// How the chosen columns are written.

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
    const auto has_one = [&](const Fields& fields) { return has_decimal_comma(cell_at(fields, layout.places.value)); };
    return std::ranges::all_of(lines, has_one) ? DecimalMark::kComma : DecimalMark::kPoint;
  }
  return has_comma || (has_other_comma && !has_point) ? DecimalMark::kComma : DecimalMark::kEither;
}

bool has_booleans(const std::vector<Fields>& lines, unsigned column) {
  std::size_t booleans = 0;
  std::size_t others = 0;
  for (const Fields& fields : lines) {
    if (cell_kind(cell_at(fields, column)) != CellKind::kData) continue;
    const bool is_flag = fields[column] == "0" || fields[column] == "1";
    if (!is_flag) ++(is_boolean(fields[column]) ? booleans : others);
  }
  return booleans > others;
}

/// Describes the layout and the cells of the first interaction.
ReadAs explain(const TextLayout& layout, const std::vector<std::string>& names, const Fields& first) {
  ReadAs read_as;
  read_as.separator = delimiter_text(layout.delimiter);
  read_as.has_header = !names.empty();
  const auto set = [&](std::string ColumnNames::*member, unsigned column) {
    if (column == kNoColumn) return;
    read_as.columns.*member = column_name(names, column);
    read_as.first.*member = cell_at(first, column);
  };
  for (const RoleSetting& role : kRoles) set(role.setting, layout.places.*role.place);
  if (layout.format == FileFormat::kAdjacency) read_as.columns.item = "2 and on";
  if (layout.places.has_events) set(&ColumnNames::event, layout.places.value);
  for (unsigned column = 0; column < layout.filled_columns; ++column) {
    if (layout.places.uses_column(column)) continue;
    const std::string name = column_name(names, column);
    read_as.ignored.push_back(is_utf8(name) ? name : std::to_string(column + 1));
  }
  return read_as;
}

/// Finds out how the chosen columns are written, and fills `layout.read_as`.
void describe_cells(const TableSample& table, const ColumnsWithLists& found, const ReadOptions& options,
                    TextLayout& layout) {
  layout.has_booleans = has_booleans(table.lines, layout.places.value);
  layout.has_dates = std::ranges::any_of(table.lines, [&](const Fields& fields) {
    const std::string_view time = cell_at(fields, layout.places.time);
    return !time.empty() && !is_digits(time);
  });
  layout.decimal_mark = decimal_mark(table.lines, layout);
  ReadAs& read_as = layout.read_as = explain(layout, table.names, table.lines.front());
  read_as.event_hint = event_hint(table, options.columns, layout.places);
  read_as.is_by_contents = layout.places.is_by_contents;
  read_as.is_by_position = layout.places.is_by_position;
  read_as.item_separator = found.item_separator;
}

void refuse_many_columns(std::size_t columns, bool is_cut, const std::string& where) {
  constexpr std::size_t kMostColumns = 10'000;
  if (columns <= kMostColumns) return;
  reject_table(fmt::format("file has {}{} columns, but the limit is {}; save a matrix as `user item value` lines",
                           is_cut ? "at least " : "", columns, kMostColumns),
               where);
}

/// Returns the columns that normally get no role from their position: partitions and the index of a pandas frame.
std::vector<std::string> secondary_columns(const Table& table) {
  std::vector<std::string> names = table.index.columns;
  if (table.files.empty()) return names;
  for (const Partition& partition : table.files.front().partitions) names.push_back(partition.name);
  return names;
}

// Delimited text.

bool is_movielens_name(const std::filesystem::path& file) {
  const std::filesystem::path name = strip_compression_extension(file.filename());
  return name == "u.data" || name == "ratings.dat" || name == "ratings.csv";
}

// Words above columns of numbers, below the header: "(id),(id),(1 to 5)".
bool is_row_of_units(const std::vector<Fields>& lines, const ColumnAssignment& places) {
  if (lines.size() < 2 || places.value == kNoColumn) return false;
  const std::string_view value = cell_at(lines[0], places.value);
  return !value.empty() && !is_number(value) && is_number(cell_at(lines[1], places.value)) &&
         !is_digits(cell_at(lines[0], places.user)) && is_digits(cell_at(lines[1], places.user));
}

class DelimitedLayout {
 public:
  DelimitedLayout(const TextTable& table, const ReadOptions& options)
      : table_(table), options_(options), shape_(table.shape()) {}

  TextLayout detect() && {
    if (options_.format == FileFormat::kMatrixMarket || shape_.format == FileFormat::kMatrixMarket) {
      refuse_selected_columns("a MatrixMarket file");
      layout_ = matrix_market_layout(table_.sample().text, table_.name);
      Fields first;
      const SampleLines lines = sample_lines(std::string_view(table_.sample().text).substr(layout_.skip_bytes), true);
      if (!lines.text.empty()) split_fields(lines.text.front(), layout_.delimiter, first);
      layout_.read_as = explain(layout_, {}, first);
      return std::move(layout_);
    }
    refuse_many_columns(shape_.names.size(), shape_.lines.is_cut, place(table_.name, shape_.header_line, 0));
    if (shape_.rows.empty()) {
      reject_table(!table_.has_header      ? "file contains no interactions"
                   : shape_.lines.is_whole ? "file has a header but no interactions"
                                           : "the first interaction is too long to detect the columns; move a shorter "
                                             "line to the top, or remove the long field",
                   table_.name);
    }
    static_cast<TextDialect&>(layout_) = static_cast<const TextDialect&>(shape_);
    if (options_.format == FileFormat::kLibmf) {
      refuse_selected_columns("a LIBMF file");
      layout_.format = FileFormat::kLibmf;
      layout_.columns = 3;
      layout_.places.value = 2;
      layout_.is_index = true;
    } else if (is_adjacency()) {
      layout_.format = FileFormat::kAdjacency;
    } else {
      detect_columns();
    }
    if (layout_.format != FileFormat::kText) layout_.read_as = explain(layout_, {}, shape_.rows.front());
    layout_.read_as.lines_above = shape_.lines_above;
    return std::move(layout_);
  }

 private:
  [[nodiscard]] std::string where() const { return place(table_.name, shape_.skip_lines + 1, 0); }

  void refuse_selected_columns(const char* kind) const {
    if (options_.columns == ColumnNames{}) return;
    reject_table(
        fmt::format("columns cannot be selected in {}: the first column is always the user and the second is the item",
                    kind),
        table_.name);
  }

  // Files of the Netflix Prize have a line "1:" before the ratings of film 1.
  void refuse_sections() const {
    const Fields& first = shape_.rows.front();
    const bool is_section =
        first.size() == 1 && first[0].ends_with(':') && is_digits(first[0].substr(0, first[0].size() - 1));
    if (!is_section || shape_.rows.size() < 2) return;
    reject_table(
        "file lists each item id on its own line above its ratings (Netflix Prize format); add the item to every "
        "line, for example with awk -F, '/:$/ {item = $1 + 0; next} {print $1 \",\" item \",\" $2 \",\" $3}'",
        where());
  }

  void refuse_other_shapes(const FieldCounts& counts) const {
    refuse_many_columns(counts.modal, shape_.lines.is_cut, where());
    const Fields& first = shape_.rows.front();
    if (counts.modal < 2 && first.size() == 1 && ListSplitter().split(first[0]) != ListKind::kNone) {
      reject_table(
          "each line is a list without a user; put a user before each list, as in 7,[10, 11], or remove the brackets "
          "if a line is one interaction",
          where());
    }
    if (counts.modal < 2) {
      reject_table(fmt::format("expected at least 2 fields (user, item), found {}; separate fields with a tab, comma, "
                               "semicolon, space, | or ::",
                               first.size()),
                   place(table_.name, shape_.skip_lines + 1, first.size() + 1));
    }
    if (table_.has_header || selects_columns(options_.columns)) return;
    constexpr std::size_t kManyLengths = 4;
    if (counts.distinct >= kManyLengths && 2 * counts.modal_lines < shape_.rows.size()) {
      reject_table(
          fmt::format(
              "the number of fields varies, and most lines do not have {}; for lines of the form `user item item ...`, "
              "use data.format = \"adjacency\" or --input-format adjacency; if fields contain the separator, quote "
              "them",
              counted(counts.modal, "field")),
          where());
    }
    const auto are_numbers = [](const Fields& fields) { return std::ranges::all_of(fields, is_number); };
    if (counts.modal > (shape_.delimiter == Delimiter::kSpace ? 4 : 5) &&
        std::ranges::all_of(shape_.rows, are_numbers)) {
      reject_table(
          fmt::format("file looks like a dense matrix, with {} numbers in every line; save it as `user item value` "
                      "lines, select columns with --columns user=COLUMN,item=COLUMN, or use --input-format adjacency "
                      "for `user item item ...` lines",
                      counts.modal),
          where());
    }
  }

  // Among whole numbers, "1.200" is more likely 1200 than 1.2.
  void refuse_grouped_values() const {
    if (layout_.delimiter != Delimiter::kSemicolon || layout_.decimal_mark != DecimalMark::kEither) return;
    std::string_view grouped;
    bool has_whole = false;
    for (const Fields& fields : shape_.rows) {
      const std::string_view value = cell_at(fields, layout_.places.value);
      if (has_decimal_point(value)) return;
      if (has_grouping_point(value)) grouped = value;
      has_whole = has_whole || (is_digits(value) && value.size() > 1);
    }
    if (grouped.empty() || !has_whole) return;
    reject_table(quote(grouped) +
                     " is ambiguous among integer values: the point may be a thousands separator or a decimal point; "
                     "remove thousands separators, and avoid exactly three decimal places",
                 where());
  }

  [[nodiscard]] bool is_adjacency() const {
    const std::vector<Fields>& rows = shape_.rows;
    const bool has_settings = selects_columns(options_.columns);
    if (options_.format == FileFormat::kAdjacency) {
      if (has_settings) refuse_selected_columns("an adjacency list");
      return true;
    }
    refuse_sections();
    if (options_.format != FileFormat::kAuto || table_.has_header || has_settings || is_movielens_name(table_.name) ||
        !are_adjacency_lines(rows, shape_.delimiter, options_.expects_adjacency)) {
      return false;
    }
    const TableSample sample{static_cast<unsigned>(count_fields(rows).modal), {}, rows, where()};
    if (!options_.events.empty() && detect_event_column(sample, options_.events) != kNoColumn) return false;
    // Lines of the form `count item item ...` identify users by line number. A few user ids may match by chance.
    const auto counts_items = [](const Fields& fields) { return digits_value(fields.front()) == fields.size() - 1; };
    if (rows.size() < 4 || !std::ranges::all_of(rows, counts_items)) return true;
    reject_table(
        "the first number of each line looks like a count of the items that follow, not a user id; replace it with a "
        "user id, for example with awk '{$1 = NR} 1', or set format = \"adjacency\" if it is a user id",
        where());
  }

  /// Returns one name for each column, or none if there is no usable header. Commas at the ends of lines make columns
  /// without names and cells.
  [[nodiscard]] std::vector<std::string> complete_names() const {
    const std::size_t columns = layout_.columns;
    std::vector<std::string> names(shape_.names.begin(), shape_.names.end());
    if (names.empty()) return names;
    while (names.size() > columns && names.back().empty()) names.pop_back();
    if (shape_.delimiter == Delimiter::kSpace && names.size() > columns) return {};  // The names have several words.
    const bool lacks_value_name = names.size() == 2 && !are_cells_distinct(shape_.rows, 0);
    const bool lacks_last_name = names.size() + 1 == columns && (lacks_value_name || is_empty_column(names.size()));
    if (lacks_last_name || selects_columns(options_.columns)) names.resize(columns);
    if (names.size() == columns) return names;
    reject_table(fmt::format("the header has {}, but the data lines have {}; specify the columns, for example with "
                             "--columns user=COLUMN,item=COLUMN",
                             counted(names.size(), "name"), counted(columns, "field")),
                 place(table_.name, shape_.header_line, 0));
  }

  [[nodiscard]] bool is_empty_column(std::size_t column) const {
    return std::ranges::all_of(shape_.rows, [column](const Fields& fields) { return cell_at(fields, column).empty(); });
  }

  void detect_columns() {
    const FieldCounts counts = count_fields(shape_.rows);
    refuse_other_shapes(counts);
    unsigned& filled = layout_.filled_columns = layout_.columns = static_cast<unsigned>(counts.modal);
    std::vector<std::string> names = complete_names();
    while (filled > 2 && (names.empty() || names[filled - 1].empty()) && is_empty_column(filled - 1)) --filled;
    if (!names.empty()) names.resize(filled);
    const bool may_be_lists = names.empty() && shape_.delimiter == Delimiter::kSpace && layout_.columns > 4;
    const std::vector<std::string> partitions = secondary_columns(table_);
    const TableSample sample{filled, names, shape_.rows, where(), may_be_lists, false, {}, partitions, options_.events};
    ColumnsWithLists found = find_columns_with_lists(sample, options_.columns, options_.item_separator, shape_.rows);
    layout_.places = found.places;
    for (unsigned column = 0; column < names.size(); ++column) {
      if (found.places.uses_column(column) && !is_utf8(names[column]))
        reject_table(not_utf8_message(names[column]), place(table_.name, shape_.header_line, 0));
    }
    layout_.lists = found.lists;
    if (table_.has_header && is_row_of_units(shape_.rows, layout_.places)) {
      if (options_.missing != MissingEntries::kSkip)
        reject_table(std::string("line is a row of units, not an interaction") + kSkipMissingHint, where());
      shape_.drop_rows(1);
      layout_.skip_bytes = shape_.skip_bytes;
      layout_.skip_lines = shape_.skip_lines;
      layout_.skipped_lines = 1;
    }
    std::string scratch;
    if (layout_.lists.empty()) unescape_quotes(shape_.lines.text[0], shape_.rows.front(), scratch);
    describe_cells(sample, found, options_, layout_);
    refuse_grouped_values();
    layout_.read_as.has_header = table_.has_header;
  }

  const TextTable& table_;
  const ReadOptions& options_;
  TextShape shape_;
  TextLayout layout_;
};

// Columns that only some part files have.

/// Returns whether a column called `name` would get a role for which `columns` has none yet.
bool fills_unassigned_role(const std::string& name, const std::vector<TableColumn>& columns,
                           const ReadOptions& options) {
  const auto takes = [&](const std::string& setting, const auto& is_known) {
    const auto fits = [&](const std::string& one) {
      return setting.empty() ? is_known(one) : name_key(one) == name_key(setting);
    };
    return fits(name) && std::ranges::none_of(columns, fits, &TableColumn::name);
  };
  const ColumnNames& given = options.columns;
  for (const RoleSetting& role : kRoles) {
    if (role.role == ColumnRole::kValue && options.may_lack_values && given.value.empty()) continue;
    if (takes(given.*role.setting, [&](const std::string& one) { return is_known_name(one, role.role); })) return true;
  }
  return !options.events.empty() && takes(given.event, is_event_column_name);
}

/// Returns the named columns of one part. There are none if it has no rows or cannot be read, which the pass reports
/// when it reaches that part.
std::vector<TableColumn> columns_of_part(const PartFile& file, bool is_text, const ReadOptions& options) {
  if (!is_text) {
    const auto part = open_parquet(file, storage::ParquetTypes::kFlat);
    return part->rows() == 0 ? std::vector<TableColumn>() : part->columns();
  }
  try {
    const TextTable part(file.path, {{file.path, file.size}}, {.reading = options, .sample_bytes = 1U << 14U});
    if (part.has_header) return part.columns;
  } catch (const Error&) {
    // The part has no columns.
  }
  return {};
}

/// Adds the columns of later parts that would get a role. It inspects up to 64 evenly spaced parts, but only the last
/// one on an object store, where each part costs requests.
void add_later_part_columns(Table& table, bool is_text, const ReadOptions& options) {
  std::vector<PartFile> files = table.files;
  std::erase_if(files, [](const PartFile& file) { return file.size == 0; });
  if (files.size() < 2) return;
  // The parser skips unknown JSON fields. Without a value field, check every part so that no values are dropped.
  const bool may_drop_values = is_text && fills_unassigned_role("rating", table.columns, options);
  const std::size_t most = may_drop_values ? files.size() : storage::is_remote(files.front().path) ? 1 : 64;
  const std::size_t count = std::min(files.size() - 1, most);
  for (std::size_t k = 1; k <= count; ++k) {
    for (const TableColumn& column : columns_of_part(files[k * (files.size() - 1) / count], is_text, options)) {
      if (fills_unassigned_role(column.name, table.columns, options)) table.columns.push_back(column);
    }
  }
}

// Tables that name their columns.

/// Returns `options` with the frame's own choice of columns. A column name in `options`, which comes from a model, is
/// kept only if the frame has that column and does not choose one itself.
ReadOptions with_frame_roles(const Table& table, ReadOptions options) {
  if (!table.frame) return options;
  const ColumnNames trained = std::exchange(options.columns, table.frame->columns);
  const bool has_own_ids = !options.columns.user.empty() || !options.columns.item.empty();
  for (const RoleSetting& role : kRoles) {
    const std::string& name = trained.*role.setting;
    const bool is_there = !is_digits(name) && std::ranges::count(table.columns, name, &TableColumn::name) > 0;
    if (is_there && (options.columns.*role.setting).empty() && (!has_own_ids || role.role == ColumnRole::kValue))
      options.columns.*role.setting = name;
  }
  return options;
}

/// Returns the columns to sample. List and text columns may be large, so they are left out if the column names show
/// that they will get no role.
std::vector<std::size_t> columns_to_sample(const Table& table, const ReadOptions& options) {
  const auto is_named = [&](const RoleSetting& role) {
    const auto is_known = [&](const TableColumn& one) { return is_known_name(one.name, role.role); };
    return !(options.columns.*role.setting).empty() || std::ranges::any_of(table.columns, is_known);
  };
  std::vector<std::size_t> sampled = table.all_columns();
  if (!is_named(kRoles[0]) || !is_named(kRoles[1]) || !options.events.empty() || sampled.size() <= 4) return sampled;
  const bool skips_text = is_named(kRoles[3]) && !table.files.empty();
  std::erase_if(sampled, [&](std::size_t k) {
    const std::string& name = table.columns[k].name;
    const Content content = table.columns[k].content;
    const auto may_be = [&](const RoleSetting& role) {
      const std::string& setting = options.columns.*role.setting;
      // Beside a "rating", a weaker name such as "review" is never chosen for the values.
      const int least = role.role == ColumnRole::kValue && is_named(role) ? kKnownNameScore : 1;
      return is_digits(setting) || name_key(name) == name_key(setting) || name_score(name, role.role) >= least;
    };
    const bool may_have_role = std::ranges::any_of(kRoles, may_be) || is_event_column_name(name) || name.contains('.');
    return !may_have_role && (content == Content::kList || (content == Content::kText && skips_text));
  });
  return sampled;
}

class NamedLayout {
 public:
  NamedLayout(const Table& table, std::vector<std::vector<std::string>> sample, const ReadOptions& options,
              std::string where)
      : table_(table), sample_(std::move(sample)), options_(options), where_(std::move(where)) {}

  /// Columns of lists are read only if one of them holds the users or the items.
  [[nodiscard]] TextLayout detect() const {
    if (sample_.empty()) reject_table("file contains no interactions", table_.name);
    std::vector<std::size_t> all = table_.all_columns();
    std::vector<std::size_t> scalars = all;
    const auto is_scalar = [this](std::size_t column) { return table_.columns[column].content != Content::kList; };
    if (table_.frame || std::erase_if(scalars, std::not_fn(is_scalar)) == 0) return detect_among(all);
    // Lists come last, so that they do not take the place of a column that is identified by its position.
    std::ranges::stable_partition(all, is_scalar);
    std::exception_ptr failure;
    const auto try_columns = [&](const std::vector<std::size_t>& columns) -> std::optional<TextLayout> {
      try {
        return detect_among(columns);
      } catch (const Error&) {
        // Keep the first error, because its message names the lists too.
        if (!failure) failure = std::current_exception();
        return std::nullopt;
      }
    };
    const std::optional<TextLayout> listed = try_columns(all);
    const std::optional<TextLayout> plain = try_columns(scalars);
    const bool is_rated = plain && is_known_name(plain->read_as.columns.value, ColumnRole::kValue);
    if (listed && !is_rated && !(is_scalar(listed->places.user) && is_scalar(listed->places.item))) return *listed;
    if (!plain) std::rethrow_exception(failure);
    return *plain;
  }

 private:
  /// Returns the settings of the columns. A role that is unset takes a nested field such as "business.business_id",
  /// unless a top-level field has a standard name for it.
  [[nodiscard]] ColumnNames with_inner_fields(const std::vector<std::size_t>& chosen) const {
    ColumnNames names = options_.columns;
    for (const RoleSetting& role : kRoles) {
      const auto is_outer = [&](std::size_t k) { return is_known_name(table_.columns[k].name, role.role); };
      const auto is_inner = [&](std::size_t k) {
        return table_.columns[k].content != Content::kList &&
               is_known_name(innermost_name(table_.columns[k].name), role.role);
      };
      if (!(names.*role.setting).empty() || std::ranges::any_of(chosen, is_outer)) continue;
      if (const auto found = std::ranges::find_if(chosen, is_inner); found != chosen.end())
        names.*role.setting = table_.columns[*found].name;
    }
    return names;
  }

  /// Detects the layout as if the table had only the `chosen` columns, in this order.
  [[nodiscard]] TextLayout detect_among(const std::vector<std::size_t>& chosen) const {
    if (chosen.size() < 2) reject_table("expected at least 2 columns (user, item)", where_);
    const std::vector<std::string> secondary = secondary_columns(table_);
    std::vector<Fields> lines(sample_.size());
    TableSample cells{.columns = static_cast<unsigned>(chosen.size()),
                      .names = {},
                      .lines = lines,
                      .where = where_,
                      .is_in_memory = table_.frame.has_value(),
                      .partitions = secondary,
                      .events = options_.events,
                      .has_given_values = table_.frame && table_.frame->has_given_values};
    for (const std::size_t column : chosen) {
      if (table_.frame && table_.columns[column].content == Content::kText)
        cells.strings.push_back(static_cast<unsigned>(cells.names.size()));
      cells.names.push_back(table_.columns[column].name);
      for (std::size_t row = 0; row < lines.size(); ++row) lines[row].emplace_back(sample_[row][column]);
    }
    const ColumnsWithLists found =
        find_columns_with_lists(cells, with_inner_fields(chosen), options_.item_separator, lines);
    TextLayout layout;
    layout.delimiter = Delimiter::kTab;
    layout.filled_columns = cells.columns;
    layout.places = found.places;
    describe_cells(cells, found, options_, layout);
    layout.read_as.separator.clear();

    layout.columns = layout.filled_columns = static_cast<unsigned>(table_.columns.size());
    for (const RoleSetting& role : kRoles) {
      unsigned& column = layout.places.*role.place;
      if (column == kNoColumn) continue;
      const bool has_lists = std::ranges::count(found.lists, column) > 0;
      column = static_cast<unsigned>(chosen[column]);
      // The lists of a column may be too rare for the detection to notice.
      const Content content = table_.columns[column].content;
      if (has_lists || content == Content::kList) layout.lists.push_back(column);
      if (role.role == ColumnRole::kValue && content == Content::kNumber) layout.decimal_mark = DecimalMark::kPoint;
    }
    std::ranges::sort(layout.lists);
    return layout;
  }

  const Table& table_;
  std::vector<std::vector<std::string>> sample_;
  const ReadOptions& options_;
  std::string where_;
};

}  // namespace

TextLayout detect_layout(Table& table, const ReadOptions& options) {
  const auto* const text = dynamic_cast<const TextTable*>(&table);
  TextLayout layout;
  if (text != nullptr && !text->is_json()) {
    layout = DelimitedLayout(*text, options).detect();
  } else {
    const ReadOptions own = with_frame_roles(table, options);
    const std::vector<std::size_t> sampled = columns_to_sample(table, own);
    if (text == nullptr || !text->sample().is_whole) add_later_part_columns(table, text != nullptr, own);
    const std::string where = text != nullptr ? place(table.name, 1, 0) : table.name;
    if (text != nullptr) refuse_many_columns(table.columns.size(), false, where);
    layout = NamedLayout(table, table.first_rows(sampled), own, where).detect();
    layout.format = text != nullptr ? FileFormat::kJsonLines : FileFormat::kParquet;
  }
  layout.read_as.encoding = text != nullptr ? text->encoding() : "UTF-8";
  layout.read_as.is_parquet = text == nullptr && !table.files.empty();
  layout.read_as.is_frame = table.frame.has_value();
  return layout;
}

std::unique_ptr<TableRows> begin_pass(const Table& table, const TextLayout& layout, const ReadOptions& options,
                                      unsigned groups_ahead, Share share) {
  const auto* const text = dynamic_cast<const TextTable*>(&table);
  // Frames get larger batches, because each batch needs calls into Python.
  const std::size_t bytes_of_row = table.files.empty() ? 8 : 16;
  TablePass pass{{}, options.chunk_bytes / bytes_of_row + 1, options.chunk_bytes, groups_ahead, share};
  for (unsigned column = 0; column < table.columns.size(); ++column) {
    const bool is_unused_time = text == nullptr && column == layout.places.time && !options.keep_times;
    if (layout.places.uses_column(column) && !is_unused_time) pass.columns.push_back(column);
  }
  if (text != nullptr) return text->rows(std::move(pass), layout, layout.mirror_sign == 0);
  if (table.frame && options.may_lack_values && layout.has_values()) pass.optional_column = layout.places.value;
  ReadOptions used = with_frame_roles(table, options);
  if (!options.keep_times) used.columns.time = kNoValueColumn;
  pass.check_column = [&table, used](const TableColumn& column) {
    if (fills_unassigned_role(column.name, table.columns, used)) throw_missing_column(column.name, table.files.front());
  };
  return table.rows(std::move(pass));
}

void require_same_columns(const Table& table, const ReadOptions& options) {
  const auto* const text = dynamic_cast<const TextTable*>(&table);
  if (text == nullptr || text->is_json() || table.files.size() < 2) return;
  std::vector<TableColumn> first_columns;
  const PartFile* first = nullptr;
  for (const PartFile& file : table.files) {
    if (file.size == 0) continue;
    const std::vector<TableColumn> columns = columns_of_part(file, true, options);
    if (first == nullptr) {
      first = &file;
      first_columns = columns;
    }
    const auto is_in = [](const std::vector<TableColumn>& all, const TableColumn& one) {
      return std::ranges::count(all, one.name, &TableColumn::name) > 0;
    };
    if (std::ranges::none_of(columns, std::bind_front(is_in, first_columns))) return;  // This line is not a header.
    for (const TableColumn& column : first_columns) {
      if (!is_in(columns, column)) throw_missing_column(column.name, file);
    }
    for (const TableColumn& column : columns) {
      if (!is_in(first_columns, column)) throw_missing_column(column.name, *first);
    }
  }
}

}  // namespace concerto::data
