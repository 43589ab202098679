// Samples a text for the detection of its shape, and reads its rows.
#include "table/input/text_table.hpp"

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/layout/columns.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/typed/frame.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto::data {
namespace {

// Returns a sample of the input that contains its first records in full, unless they are too long or have too many
// fields.
TextSample sample_first_records(TextInput& input, std::size_t least_bytes) {
  constexpr std::size_t kMostBytes = std::size_t{1} << 26U;
  constexpr std::ptrdiff_t kMostSeparators = std::ptrdiff_t{1} << 21U;
  const auto is_separator = [](char character) {
    return character == ',' || character == ';' || character == '|' || character == '\t' || character == ' ' ||
           character == '\n';
  };
  TextSample best = input.sample(least_bytes);
  bool is_enough = best.is_whole || end_of_first_records(best.text, false) != std::string_view::npos;
  for (std::size_t bytes = 4 * least_bytes; !is_enough && bytes <= kMostBytes; bytes *= 4) {
    TextSample longer = input.sample(bytes);
    const std::size_t end = end_of_first_records(longer.text, longer.is_whole);
    is_enough = longer.is_whole || end != std::string_view::npos;
    if (end != std::string_view::npos && longer.text.size() > end + least_bytes) {
      longer.text.resize(end + least_bytes);
      longer.is_whole = false;
    }
    // The separators of a JSON line do not make columns.
    const bool is_first_object = best.text.starts_with('{') && !best.text.contains('\n');
    if (!is_first_object && std::ranges::count_if(longer.text, is_separator) > kMostSeparators) break;
    if (is_enough || longer.text.find('\n', best.text.size()) != std::string::npos) best = std::move(longer);
  }
  return best;
}

}  // namespace

class TextTable::Rows final : public TableRows {
 public:
  Rows(const TextTable& table, TablePass pass, TextDialect dialect)
      : TableRows(std::move(pass)),
        table_(table),
        dialect_(std::move(dialect)),
        source_(table.input_.open()),
        lines_(*source_, {table.name, dialect_.has_line_breaks ? dialect_.delimiter : Delimiter::kTab,
                          table.options_.use == TableUse::kIds ? LineLimit::k64MiB : LineLimit::k1GiB,
                          pass_.share.index == 0 ? dialect_.skip_bytes : 0, pass_.chunk_bytes,
                          [&table] { return table.input_.open(true); }}) {}

  bool next(TableChunk& chunk) override { return lines_.next(chunk); }

  void for_each(const RowVisitor& visit) override {
    const auto visit_line = [&](std::string_view line, std::uint64_t number) {
      if (table_.options_.use == TableUse::kVerbatim ? split_verbatim(line) : split_row(line))
        visit(fields_, dialect_.skip_lines + number);
    };
    while (lines_.visit_next(visit_line)) {
    }
  }

  [[nodiscard]] std::uint64_t bytes() const override { return lines_.bytes(); }
  [[nodiscard]] std::string format_location(std::uint64_t row) const override {
    return table_.input_.format_location(row);
  }

 private:
  bool split_verbatim(std::string_view line) {
    fields_ = {line};
    if (dialect_.delimiter == Delimiter::kTab) return true;
    split_fields(line, dialect_.delimiter, fields_);
    unescape_quotes(line, fields_, unescaped_);
    if (!fields_.empty() && !line.starts_with('"')) fields_.front() = line.substr(0, line.find('\t'));
    return true;
  }

  /// Sets `fields_`, and returns whether the line is a row.
  bool split_row(std::string_view line) {
    line = without_byte_order_mark(line);
    if (dialect_.form == LineForm::kObjects) {
      fields_ = {line};
      return !is_ignorable_json_line(line);
    }
    if (is_blank_line(line)) return false;
    if (dialect_.split(line, fields_, masked_).has_escapes) unescape_quotes(line, fields_, unescaped_);
    if (table_.is_json()) return true;
    const bool is_row = dialect_.is_row(line, fields_, table_.columns.size());
    const TableOptions& options = table_.options_;
    if (options.use != TableUse::kIds) return is_row;
    // In a list, a known id is taken as it is written, even if it has quotes or looks like a comment.
    if (dialect_.form == LineForm::kWhole && fields_.front() != line && options.is_id(line)) fields_ = {line};
    if (is_row && !is_comment_line(line) && !is_rule(fields_)) return true;
    return line != dialect_.header && (is_row || fields_.size() == 1) &&
           options.is_id(cell_at(fields_, pass_.columns.front()));
  }

  const TextTable& table_;
  TextDialect dialect_;
  std::unique_ptr<ByteSource> source_;
  LineChunks lines_;
  Fields fields_;
  std::string masked_;
  std::string unescaped_;
};

TextTable::TextTable(const std::filesystem::path& path, std::vector<PartFile> parts, TableOptions options)
    : Table({.name = {}, .files = std::move(parts)}),
      options_(std::move(options)),
      input_(path, files, options_.reading.encoding, options_.reading.prefers_utf8) {
  detect();
}

void TextTable::keep_first_line() {
  options_.may_have_size = false;
  detect();
}

void TextTable::detect() {
  TextConversions& conversions = input_.conversions = {};
  detect_in_sample();
  if (!is_json()) conversions = {shape_.delimiter, shape_.header};
  // Without a header or a choice of columns, an unnamed partition column could be mistaken for the values.
  const bool has_names = is_json() || (!shape_.header.empty() && shape_.form == LineForm::kFields);
  if (files.front().partitions.empty() || !(has_names || selects_columns(options_.reading.columns))) return;
  if (!is_json() && columns.size() == 1 && options_.reading.separator.empty())
    conversions.delimiter = Delimiter::kComma;
  conversions.adds_partitions = true;
  detect_in_sample();
}

void TextTable::detect_in_sample() {
  const FileFormat format = options_.reading.format;
  sample_ = sample_first_records(input_, options_.sample_bytes);
  name = input_.file().string();
  shape_ = {};
  columns = {{}};
  has_header = true;
  if (options_.use == TableUse::kVerbatim) {
    shape_.delimiter = options_.reading.separator.empty() ? Delimiter::kTab : Delimiter::kQuotedTab;
    return;
  }
  const bool may_be_json = format == FileFormat::kAuto || format == FileFormat::kJsonLines;
  if ((options_.keeps_objects && sample_.text.starts_with("{'")) || (may_be_json && is_json_lines(sample_.text, name)))
    return detect_json_fields();
  if (format == FileFormat::kJsonLines)
    throw Error(ErrorCode::kBadInput, "file is not in JSON lines format (one object per line)", name);

  reject_unsupported_text(sample_.text, name);
  shape_ = detect_shape(sample_.text, sample_.is_whole, options_);
  has_header = !shape_.names.empty();
  if (has_header) {
    columns.clear();
    for (const std::string_view column : shape_.names) columns.push_back({std::string(column)});
  } else if (shape_.form == LineForm::kFields && !shape_.rows.empty()) {
    columns.resize(std::max(shape_.rows.front().size(), count_fields(shape_.rows).modal));
  }
}

void TextTable::detect_json_fields() {
  shape_.format = FileFormat::kJsonLines;
  shape_.delimiter = Delimiter::kTab;
  if (options_.keeps_objects) {
    shape_.form = LineForm::kObjects;
    return;
  }
  const std::vector<JsonField> fields = json_fields(sample_.text);
  json_rows_ = json_rows(sample_.text, fields);
  shape_.rows = split_lines(sample_lines(json_rows_, true).text, Delimiter::kTab);
  if (shape_.rows.empty()) {
    input_.conversions.json_fields = {{}};
    (void)input_.sample(options_.sample_bytes);  // Throws if the first line is malformed.
    const bool is_cut = !sample_.is_whole && !sample_.text.contains('\n');
    throw Error(ErrorCode::kBadInput,
                is_cut ? "the first line is too long to detect the fields; move a shorter line to the top"
                       : "the JSON objects contain no strings or numbers in their first four levels of nesting",
                name);
  }
  columns.clear();
  for (const JsonField& field : fields)
    columns.push_back({field.name, field.is_list ? TableColumn::Content::kList : TableColumn::Content::kText});
}

std::vector<std::vector<std::string>> TextTable::first_rows(std::vector<std::size_t> /*wanted*/) const {
  std::vector<std::vector<std::string>> cells;
  cells.reserve(shape_.rows.size());
  for (const Fields& row : shape_.rows) cells.emplace_back(row.begin(), row.end()).resize(columns.size());
  return cells;
}

std::unique_ptr<TableRows> TextTable::rows(TablePass pass) const {
  TextDialect dialect = shape_;  // NOLINT(cppcoreguidelines-slicing): The first rows are not needed.
  dialect.has_line_breaks = true;
  return rows(std::move(pass), dialect, false);
}

std::unique_ptr<TableRows> TextTable::rows(TablePass pass, const TextDialect& dialect, bool can_split) const {
  TextConversions& conversions = input_.conversions;
  conversions.json_fields.clear();
  if (!shape_.names.empty()) conversions.preamble = sample_.text.substr(0, dialect.skip_bytes);
  if (is_json() && !options_.keeps_objects) {
    for (const TableColumn& column : columns)
      conversions.json_fields.push_back({column.name, false, column.content == TableColumn::Content::kList});
    for (const std::size_t column : pass.columns) conversions.json_fields[column].is_wanted = true;
  }
  input_.set_share(pass.share, can_split && !dialect.has_line_breaks ? dialect.skip_bytes : UINT64_MAX);
  return std::make_unique<Rows>(*this, std::move(pass), dialect);
}

std::unique_ptr<Table> open_table(const std::filesystem::path& path, const TableOptions& options) {
  if (std::unique_ptr<Table> registered = RegisteredTable::open_at(path)) return registered;
  if (path.extension() == kStoredFrameExtension) return std::make_unique<Frame>(Frame::load(path));
  std::vector<PartFile> files = list_part_files(path);
  if (are_parquet(files)) return std::make_unique<ParquetTable>(std::move(files));
  if (options.reading.format == FileFormat::kParquet) {
    throw Error(ErrorCode::kBadInput, "not a Parquet file; remove the format setting to detect the format",
                path.string());
  }
  return std::make_unique<TextTable>(path, std::move(files), options);
}

}  // namespace concerto::data
