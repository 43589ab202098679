// Reads a file that lists user or item ids, and looks up each id in the model.
#include "data/lists/id_list.hpp"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/lists/list_layout.hpp"
#include "data/lists/list_options.hpp"
#include "io/storage/listing_cache.hpp"
#include "table/parser/line_chunks.hpp"
#include "table/text/ids.hpp"
#include "table/text/lists.hpp"
#include "table/text/missing.hpp"

namespace concerto {
namespace data {
namespace {

/// A `ByteSource` that rejects an overlong line before the whole line has been read into memory.
class ListLineLimit final : public ByteSource {
 public:
  explicit ListLineLimit(TextInput& input) : source_(input.open()), file_(input.file().string()) {}
  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    const std::string_view text(into, source_->read(into, std::min<std::size_t>(count, 1U << 20U)));
    const std::size_t end = text.rfind('\n');
    line_bytes_ = end == std::string_view::npos ? line_bytes_ + text.size() : text.size() - end - 1;
    if (line_bytes_ <= kLongestListLine) return text.size();
    throw Error(ErrorCode::kBadInput, kListLineTooLong, file_);
  }

 private:
  std::unique_ptr<ByteSource> source_;
  std::string file_;
  std::size_t line_bytes_ = 0;
};

class ListCollector {
 public:
  ListCollector(const ListLayout& layout, const IdMap& known, const ListOptions& options)
      : layout_(layout),
        known_(known),
        keeps_words_(options.given.missing == MissingEntries::kKeep),
        has_numbers_(layout.has_numbers || known.kind() != IdKind::kLabel),
        is_listed_(known.size()) {}

  ListReadResult read(TextInput& input);
  ListReadResult read(const Table& table);

 private:
  ListReadResult finish();
  void parse_line(std::string_view line, bool is_json);
  void parse_cell(std::string_view cell);
  void parse_bracket_line(std::string_view line);
  void add_id(std::string_view id);
  bool add_if_known(std::string_view id);

  std::function<std::string()> place_;  // Returns the location of the current line, for errors.
  const ListLayout& layout_;
  const IdMap& known_;
  bool keeps_words_;
  bool has_numbers_;
  std::vector<bool> is_listed_;
  std::uint64_t line_ = 0;
  std::uint64_t missing_ = 0;
  std::unordered_set<std::string> unknown_;
  IdList list_;
  Fields fields_;
  ListSplitter splitter_;
  std::string unescaped_;
};

bool ListCollector::add_if_known(std::string_view id) {
  const auto row = find_trained_row(id, known_);
  if (row) is_listed_[*row] = true;
  return row.has_value();
}

void ListCollector::add_id(std::string_view id) {
  if (add_if_known(id)) return;
  std::string scratch;
  id = normalize_id(id, scratch);
  const CellKind kind = keeps_words_ && !id.empty() ? CellKind::kData : cell_kind(id);
  if (kind == CellKind::kMissing || (kind == CellKind::kMissingAmongNumbers && has_numbers_)) {
    missing_ += id.empty() && layout_.shape == ListShape::kFields ? 0 : 1;
    return;
  }
  if (has_control_character(id)) {
    throw Error(ErrorCode::kBadInput, quote(id) + " is not a valid id: it contains a control character", place_());
  }
  if (has_numbers_ && !whole_number(id).empty()) id = whole_number(id);
  if (unknown_.emplace(id).second) list_.unknown.emplace_back(id);
}

void ListCollector::parse_cell(std::string_view cell) {
  if (add_if_known(cell)) return;
  const ListKind kind = splitter_.split(cell);
  const Fields& elements = splitter_.elements();
  if (kind == ListKind::kNested || kind == ListKind::kAbbreviated) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the list {} is {}; write one id per line", quote(cell),
                            kind == ListKind::kNested ? "nested" : "abbreviated"),
                place_());
  }
  // An id such as "[deleted]" is not a list.
  const bool is_list = kind == ListKind::kFlat && (layout_.shape == ListShape::kBrackets || splitter_.is_certain() ||
                                                   elements.size() != 1 || find_trained_row(elements.front(), known_));
  if (!is_list) return add_id(cell);
  for (const std::string_view element : elements) {
    const bool is_null = (element == "null" || element == "None") && !find_trained_row(element, known_);
    add_id(is_null ? std::string_view() : element);
  }
}

/// Parses a line that holds a list in brackets, or a part of such a list.
void ListCollector::parse_bracket_line(std::string_view line) {
  line.remove_prefix(line.find_first_not_of(" \t,"));
  line = line.substr(0, line.find_last_not_of(" \t,") + 1);
  parse_cell(fmt::format("{}{}{}", line.starts_with('[') ? "" : "[", line, line.ends_with(']') ? "" : "]"));
}

void ListCollector::parse_line(std::string_view line, bool is_json) {
  if (line.starts_with("\xef\xbb\xbf")) line.remove_prefix(3);
  if (line.find_first_not_of(" \t,;|") == std::string_view::npos || line == layout_.header) return;
  const bool is_whole = layout_.shape == ListShape::kLines || layout_.shape == ListShape::kBrackets;
  if (is_whole && add_if_known(line)) return;
  const bool is_comment = !is_json && is_list_comment(line);
  if (is_whole && is_comment) return;
  if (layout_.shape == ListShape::kBrackets) return parse_bracket_line(line);
  const bool may_have_lists = layout_.shape == ListShape::kColumn && line.find_first_of("[{") != std::string_view::npos;
  const QuoteFacts quotes = may_have_lists ? split_around_lists(line, layout_.delimiter, fields_, unescaped_)
                                           : split_fields(line, layout_.delimiter, fields_);
  if (quotes.has_escapes) unescape_quotes(line, fields_, unescaped_);
  if (is_whole) return parse_cell(fields_.size() == 1 ? fields_.front() : line);
  const bool is_row = fields_.size() == layout_.columns && layout_.column < fields_.size();
  if (is_comment && !(is_row && find_trained_row(fields_[layout_.column], known_))) return;
  const std::size_t end = layout_.shape == ListShape::kFields ? fields_.size() : layout_.column + 1;
  fields_.resize(std::max(fields_.size(), end));
  for (std::size_t column = layout_.column; column < end; ++column) parse_cell(fields_[column]);
}

ListReadResult ListCollector::read(TextInput& input) {
  place_ = [&] { return input.format_location(line_, 0); };
  // A list in brackets does not follow the quoting rules of CSV.
  const Delimiter delimiter = layout_.shape == ListShape::kBrackets ? Delimiter::kTab : layout_.delimiter;
  for_each_line(std::make_unique<ListLineLimit>(input), input.file().string(), delimiter, layout_.skip_bytes,
                layout_.skip_lines, [&](std::string_view line, std::uint64_t number) {
                  line_ = number;
                  parse_line(line, input.is_json());
                });
  return finish();
}

ListReadResult ListCollector::read(const Table& table) {
  const std::unique_ptr<TableRows> rows = table.rows({{layout_.column}});
  place_ = [&] { return rows->format_location(line_); };
  while (const BatchLoader load = rows->reserve()) {
    const RowBatch batch = load();
    for (std::size_t row = 0; row < batch.rows; ++row, ++line_) parse_cell(batch.columns[layout_.column].to_text(row));
  }
  return finish();
}

ListReadResult ListCollector::finish() {
  for (RowIndex row = 0; row < known_.size(); ++row) {
    if (is_listed_[row]) list_.rows.push_back(row);
  }
  list_.match.unknown = list_.unknown.size();
  list_.match.ids = list_.rows.size() + list_.unknown.size();
  list_.read_as = layout_.read_as;
  if (missing_ > 0) list_.read_as += fmt::format("; skipped {}", counted(missing_, "missing id"));
  return {std::move(list_), layout_.has_given_column, layout_.warning};
}

ListReadResult read_list_input(TextInput& input, const IdMap& known, Side side, const ListOptions& options) {
  const std::optional<ListLayout> layout = find_list_layout(input, known, side, options);
  if (layout) return ListCollector(*layout, known, options).read(input);
  ListReadResult empty;
  empty.list.read_as = "because the file is empty";
  return empty;
}

}  // namespace

ListReadResult read_id_list(const std::filesystem::path& path, const IdMap& known, Side side,
                            const ListOptions& options) {
  const storage::ListingCache listings;
  if (const std::unique_ptr<Table> table = open_table(path))
    return ListCollector(find_list_layout(*table, known, side, options), known, options).read(*table);
  const bool is_given = !options.given.encoding.empty();
  TextInput input(path, is_given ? options.given.encoding : options.trained.encoding, !is_given || options.is_shared);
  return input.with_encoding_fallback([&] { return read_list_input(input, known, side, options); });
}

}  // namespace data

IdList read_id_list(const std::filesystem::path& path, const IdMap& known, Side side) {
  return data::read_id_list(path, known, side, {}).list;
}

}  // namespace concerto
