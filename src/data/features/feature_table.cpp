// Reads feature files. Character encodings, separators and quotes are handled as in interaction files.
#include "data/features/feature_table.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numeric>
#include <set>
#include <unordered_map>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "data/features/id_column.hpp"
#include "data/features/table_builder.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/storage.hpp"
#include "table/bytes/input_file.hpp"
#include "table/bytes/text_input.hpp"
#include "table/layout/dialect.hpp"
#include "table/layout/header.hpp"
#include "table/layout/sample.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/npz/npy_matrix.hpp"
#include "table/npz/npz_reader.hpp"
#include "table/parser/line_chunks.hpp"
#include "table/parser/text_layout.hpp"
#include "table/text/ids.hpp"
#include "table/text/lists.hpp"
#include "table/text/missing.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto {
namespace data {
namespace {

class FeatureTextReader {
 public:
  FeatureTextReader(TextInput& input, const FeatureFileOptions& options, const std::string& source)
      : input_(input), options_(options), source_(source), builder_(source, options) {}

  FeatureTable read() && {
    TextSample sample = input_.sample(kSampleBytes);
    if (!sample.is_whole && std::ranges::count(sample.text, '\n') < 20) sample = input_.sample(32 * kSampleBytes);
    const bool has_objects = sample.text.starts_with("{'") || is_json_lines(sample.text, input_.file());
    if (has_objects && !options_.is_first_version) {
      for_each_line(input_.open(), source_, Delimiter::kTab, 0, 0,
                    std::bind_front(&FeatureTextReader::parse_object_line, this));
    } else {
      has_objects ? detect_json_layout(sample) : detect_text_layout(std::move(sample));
      for (const std::string& name : names_) builder_.add_column(name);
      for_each_line(input_.open(), source_, delimiter_, skip_bytes_, skip_lines_,
                    std::bind_front(&FeatureTextReader::parse_delimited_line, this));
    }
    return std::move(builder_).finish(has_header_, [this](RowIndex line) { return input_.format_location(line, 0); });
  }

 private:
  [[noreturn]] void throw_bad_input(const std::string& problem) const {
    throw Error(ErrorCode::kBadInput, problem, source_);
  }

  QuoteFacts split(std::string_view line, Fields& fields) {
    const bool may_have_lists = line.find('[') != std::string_view::npos && delimiter_ != Delimiter::kDoubleColon;
    if (may_have_lists) return split_around_lists(line, delimiter_, fields, masked_);
    return split_fields(line, delimiter_, fields);
  }

  /// Sets up JSON input for a model with the first version of the feature encoding (see
  /// `FeatureEncoding::is_first_version`). Such models were trained on the tab-separated table that the interaction
  /// reader produces from JSON.
  void detect_json_layout(const TextSample& sample) {
    const std::vector<JsonField> fields = json_fields(sample.text);
    if (fields.empty()) throw_bad_input("the file has no JSON object with fields; write one object per line");
    input_.set_json_fields(fields);
    delimiter_ = Delimiter::kTab;
    for (const JsonField& field : fields) names_.push_back(field.name);
  }

  /// Detects the field delimiter. Lists such as Action|Comedy must not be mistaken for fields, so a pipe is chosen only
  /// if the other separators do not fit.
  static Delimiter choose_delimiter(const SampleLines& lines) {
    if (!lines.separator.empty()) return parse_separator(std::string(lines.separator), lines.text);
    for (const char* separator : {"::", "\t", ";", ",", "|"}) {
      const Delimiter delimiter = parse_separator(separator, lines.text);
      const std::vector<Fields> fields = split_lines(join_quoted(lines.text, delimiter), delimiter);
      const auto alike = std::ranges::count(fields, fields.front().size(), &Fields::size);
      if (fields.front().size() > 1 && 10 * static_cast<std::size_t>(alike) >= 9 * fields.size()) return delimiter;
    }
    for (const char* separator : {"\t", ",", ";"}) {
      if (lines.text.front().find(separator) != std::string_view::npos) return parse_separator(separator, lines.text);
    }
    return detect_delimiter(lines.text);
  }

  void detect_text_layout(TextSample sample) {
    text_ = std::move(sample.text);
    reject_unsupported_text(text_, input_.file().string());
    SampleLines lines = sample_lines(text_, sample.is_whole, 0);
    if (lines.text.empty()) throw_bad_input("the file is empty");
    delimiter_ = choose_delimiter(lines);
    join_quoted(lines, delimiter_);
    for (const std::string_view line : lines.text) split(line, first_lines_.emplace_back());
    const auto is_title = [&] {  // Detects a spreadsheet title above the header.
      const auto filled = [](const Fields& line) {
        return line.size() - static_cast<std::size_t>(std::ranges::count(line, ""));
      };
      return first_lines_.size() > 2 && filled(first_lines_[0]) == 1 && filled(first_lines_[1]) > 1 &&
             first_lines_[0][0].find(' ') != std::string_view::npos && !is_known_id(first_lines_[0][0]);
    };
    const std::size_t titles = is_title() ? 1 : 0;
    if (titles > 0) first_lines_.erase(first_lines_.begin());
    const std::string_view first = lines.text[titles];
    skip_bytes_ = static_cast<std::uint64_t>(first.data() - text_.data());
    skip_lines_ = lines.numbers[titles];
    const Fields top = first_lines_.front();
    if (top.empty()) throw_bad_input("the first line has no fields");
    has_header_ = has_header();
    for (std::size_t k = 0; k < top.size(); ++k)
      names_.push_back(has_header_ ? std::string(top[k]) : std::to_string(k + 1));
    if (!has_header_) return;
    header_ = first.substr(0, first.size() - (first.ends_with('\r') ? 1 : 0));
    first_lines_.erase(first_lines_.begin());
    input_.set_preamble({text_.substr(0, skip_bytes_ + first.size() + 1), delimiter_});
  }

  [[nodiscard]] bool is_known_id(std::string_view id) const {
    std::string scratch;
    return options_.known->find(feature_token(id, scratch)).has_value();
  }

  [[nodiscard]] bool has_header() const {
    const Fields& top = first_lines_.front();
    if (is_known_id(top.front())) return false;
    const auto is_name = [this](std::string_view cell) {
      return !is_digits(cell) &&
             (find_role_override(cell, options_.roles) || std::ranges::count(options_.column_names, cell) > 0);
    };
    if (top.front().empty() || id_name_priority(top.front(), options_) != std::string::npos ||
        std::ranges::any_of(top, is_name))
      return true;
    if (is_number(top.front()) || options_.had_header == false) return false;
    if (is_header(first_lines_)) return true;
    // The first line may be a header, or the row of an unknown id. It is probably a data row if its first field
    // contains a digit, or if one of its values recurs in the same column.
    const auto recurs = [&](const Fields& line) {
      return &line != &top && std::ranges::mismatch(line, top, std::not_equal_to()).in2 != top.end();
    };
    return top.front().find_first_of("0123456789") == std::string_view::npos && std::ranges::none_of(top, is_number) &&
           std::ranges::none_of(first_lines_, recurs) && first_lines_.size() > 1;
  }

  void parse_object_line(std::string_view line, std::uint64_t number) {
    if (is_ignorable_json_line(line)) return;
    builder_.begin_line(number);
    if (line[line.find_first_not_of(" \t\r")] == '{' && builder_.add_nested("", line)) return;
    throw Error(ErrorCode::kBadInput,
                "the line is not one complete JSON object of at most 32 levels: " + quote(line) +
                    "; use `jq -c . FILE > LINES` to write one object per line",
                input_.format_location(number, 0));
  }

  void parse_delimited_line(std::string_view line, std::uint64_t number) {
    if (line == header_) return;
    if (split(line, fields_).has_escapes) unescape_quotes(line, fields_, unescaped_);
    while (fields_.size() > names_.size() && fields_.back().empty()) fields_.pop_back();
    if (std::ranges::all_of(fields_, &std::string_view::empty)) return;
    if (fields_.size() != names_.size() && (is_comment_line(line) || is_sql_client_decoration(line))) return;
    if (fields_.size() > names_.size()) {
      throw Error(
          ErrorCode::kBadInput,
          fmt::format("the line has {}, but the first line has {}; put quotes around fields that contain the separator",
                      counted(fields_.size(), "field"), names_.size()),
          input_.format_location(number, 0));
    }
    builder_.begin_line(number);
    for (std::size_t k = 0; k < fields_.size(); ++k) builder_.add_cell(k, fields_[k]);
  }

  TextInput& input_;
  const FeatureFileOptions& options_;
  std::string source_;
  FeatureTableBuilder builder_;
  bool has_header_ = true;
  std::string text_;
  std::vector<Fields> first_lines_;  // The fields of the sampled lines, which point into `text_`.
  std::vector<std::string> names_;
  std::string header_;
  Delimiter delimiter_ = Delimiter::kComma;
  std::uint64_t skip_bytes_ = 0;
  std::uint64_t skip_lines_ = 0;
  Fields fields_;
  std::string masked_;
  std::string unescaped_;
};

/// Reads features from a Parquet table or a data frame. The part files of a Parquet table are read separately, because
/// each has its own columns and its own pandas index.
FeatureTable read_typed_features(std::unique_ptr<Table> table, const std::string& path,
                                 const FeatureFileOptions& options) {
  std::vector<std::unique_ptr<Table>> parts;
  std::uint64_t values = 0;
  for (const PartFile& file : table->files) {
    parts.push_back(std::make_unique<ParquetTable>(std::vector{file}, storage::ParquetTypes::kAll));
    for (const TableColumn& column : parts.back()->columns) values += column.vector_values;
  }
  options.require_memory(values * kBytesOfFeatureValue);
  const std::string source = parts.empty() ? table->name : path;
  if (parts.empty()) parts.push_back(std::move(table));
  FeatureTableBuilder builder(source, options);
  for (const auto& part : parts) builder.add_rows(*part);
  return std::move(builder).finish(true, [&](RowIndex row) { return fmt::format("{}: row {}", source, row + 1); });
}

CompressedMatrix read_dense_features(const std::filesystem::path& path, const FeatureFileOptions& options) {
  const NpyMatrix dense =
      read_npy_matrix(path, true, [&](std::uint64_t values) { options.require_memory(values * kBytesOfFeatureValue); });
  CompressedMatrix matrix{static_cast<RowIndex>(dense.values.size() / dense.columns), dense.columns, {0}, {}, {}};
  matrix.columns.reserve(dense.values.size());
  matrix.values.reserve(dense.values.size());
  for (std::size_t k = 0; k < dense.values.size(); ++k) {
    if (std::isfinite(dense.values[k])) {
      matrix.columns.push_back(static_cast<RowIndex>(k % dense.columns));
      matrix.values.push_back(dense.values[k]);
    }
    if ((k + 1) % dense.columns == 0) matrix.offsets.push_back(matrix.columns.size());
  }
  return matrix;
}

CompressedMatrix read_sparse_features(const std::filesystem::path& path, const FeatureFileOptions& options) {
  constexpr std::uint64_t kBytesOfRowOrColumn = 32;
  options.require_memory(InputFile(path).size());
  const RawRatings raw = read_npz(path, {});
  options.require_memory(raw.size() * kBytesOfFeatureValue / 2 +
                         (std::uint64_t{raw.shape_users} + raw.shape_items) * kBytesOfRowOrColumn);
  CompressedMatrix matrix{raw.shape_users, raw.shape_items, std::vector<EntryIndex>(raw.shape_users + std::size_t{1}),
                          std::vector<RowIndex>(raw.size()), std::vector<float>(raw.size(), 1.0F)};
  for (const RowIndex row : raw.users.values) ++matrix.offsets[row + std::size_t{1}];
  std::partial_sum(matrix.offsets.begin(), matrix.offsets.end(), matrix.offsets.begin());
  std::vector<EntryIndex> next = matrix.offsets;
  for (std::size_t k = 0; k < raw.size(); ++k) {
    const EntryIndex place = next[raw.users.values[k]]++;
    matrix.columns[place] = raw.items.values[k];
    if (!raw.values.empty()) matrix.values[place] = raw.values[k];
  }
  return matrix;
}

FeatureTable read_feature_matrix(const std::filesystem::path& path, const FeatureFileOptions& options) {
  FeatureTable table{path.string()};
  table.is_dense = path.extension() == ".npy";
  table.matrix = table.is_dense ? read_dense_features(path, options) : read_sparse_features(path, options);
  const RowIndex rows = table.matrix->rows;
  const std::filesystem::path id_file = std::filesystem::path(path).replace_extension(".ids.txt");
  if (!storage::is_file(id_file)) {
    for (RowIndex row = 0; row < rows; ++row) table.ids.add(std::to_string(row));
    return table;
  }
  TextInput input(id_file, "");
  std::string scratch;
  for_each_line(input.open(), id_file.string(), Delimiter::kTab, 0, 0,
                [&](std::string_view line, std::uint64_t number) {
                  const std::string_view id = feature_token(line, scratch);
                  if (!id.empty() && table.ids.add(id) != number)
                    throw Error(ErrorCode::kBadInput, "each line must have an id of its own; correct " + quote(id),
                                input.format_location(number, 0));
                });
  if (table.ids.size() == rows) return table;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("there are {} ids for the {} rows of the matrix; write one id per line", table.ids.size(), rows),
      id_file.string());
}

}  // namespace
}  // namespace data

void FeatureColumn::convert_to_text() {
  if (raw_numbers.empty()) return;
  std::unordered_map<std::uint64_t, std::uint32_t> by_bits;
  for (std::uint32_t& cell : cells) {
    const auto [named, is_new] = by_bits.try_emplace(std::bit_cast<std::uint64_t>(raw_numbers[cell]));
    if (is_new) {
      named->second = texts.add(format_raw_number(cell));
      converted_numbers.push_back(raw_numbers[cell]);
    }
    cell = named->second;
  }
  raw_numbers = std::vector<double>();
}

std::string FeatureColumn::format_raw_number(std::uint32_t cell) const {
  return has_floats ? fmt::to_string(static_cast<float>(raw_numbers[cell])) : fmt::to_string(raw_numbers[cell]);
}

bool are_continuous_values(std::span<const double> numbers) {
  constexpr double kFirstUnixTime = 5e8;
  std::set<double> distinct;
  for (std::size_t k = 0; k < numbers.size() && distinct.size() <= kMaxExactKnots; ++k) distinct.insert(numbers[k]);
  return distinct.size() > kMaxExactKnots && std::ranges::any_of(distinct, [](double number) {
           return number != std::trunc(number) && number < kFirstUnixTime;
         });
}

bool is_missing_feature(std::string_view cell) noexcept {
  return data::cell_kind(cell) == data::CellKind::kMissing;
}

std::string_view feature_token(std::string_view text, std::string& scratch) {
  text = data::normalize_id(text, scratch);
  const std::string_view whole = data::whole_number(text);
  return whole.empty() ? text : whole;
}

FeatureTable read_feature_table(const std::filesystem::path& path, const FeatureFileOptions& options) {
  const storage::ListingCache listings;
  if (path.extension() == ".npy" || path.extension() == ".npz") return data::read_feature_matrix(path, options);
  if (auto table = data::open_table(path)) return data::read_typed_features(std::move(table), path.string(), options);
  data::TextInput input(path, options.encoding, true);
  return input.with_encoding_fallback([&] { return data::FeatureTextReader(input, options, path.string()).read(); });
}

}  // namespace concerto
