// Writes rows and lists in the chosen format, to standard output or a staged file.
#include "cli/output/list_output.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <filesystem>
#include <streambuf>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/delimited.hpp"
#include "base/json_text.hpp"
#include "cli/output/number_text.hpp"
#include "table/text/text_fields.hpp"

namespace concerto {
namespace {

std::string lower_extension(const std::string& path) {
  return data::in_lower_case(std::filesystem::path(path).extension().string());
}

/// Returns the format that a file's name asks for, or `otherwise` if it asks for none. Returns nothing if no list can
/// be written in that format.
std::optional<ListFormat> format_of_name(const std::string& path, ListFormat otherwise) {
  constexpr auto kOthers = std::to_array<std::string_view>(
      {".xls", ".ods", ".feather", ".npy", ".npz", ".pkl", ".html", ".xml", ".gz", ".bz2", ".xz", ".zst", ".zip"});
  const std::string extension = lower_extension(path);
  if (extension == ".csv") return ListFormat::kCsv;
  if (extension == ".tsv" || extension == ".tab") return ListFormat::kTsv;
  if (extension == ".json" || extension == ".jsonl" || extension == ".ndjson") return ListFormat::kJson;
  if (extension == ".xlsx") return ListFormat::kExcel;
  if (extension == ".parquet") return ListFormat::kParquet;
  if (std::ranges::count(kOthers, extension) > 0) return std::nullopt;
  return otherwise;
}

/// Whether a spreadsheet that opens a CSV file takes this field for a formula. A negative number is not a formula.
bool is_formula(std::string_view field) {
  field.remove_prefix(std::min(field.find_first_not_of(" \t\r\n"), field.size()));
  if (field.size() < 2 || !std::string_view("=+-@").contains(field.front())) return false;
  if (field.front() != '-' || std::isalpha(static_cast<unsigned char>(field[1])) != 0) return true;
  double number = 0.0;
  const char* const end = field.data() + field.size();
  return std::from_chars(field.data(), end, number).ptr != end;
}

/// The text of some lists, which one thread formats.
struct ListText {
  ListFormat format = ListFormat::kTsv;
  const Catalog* titles = nullptr;
  bool lists_users = false;
  std::string text{};
  std::string first_formula{};

  [[nodiscard]] char separator() const { return format == ListFormat::kCsv ? ',' : '\t'; }
  [[nodiscard]] std::string field(const std::string& id) {
    if (format == ListFormat::kCsv && first_formula.empty() && is_formula(id)) first_formula = id;
    return delimited_field(id, separator());
  }

  void add_rows(const QueryItemList& named, const IdMap& items) {
    const ItemList& list = named.list;
    if (list.items.empty()) return;
    const std::span<const RowIndex> ranks = items.rank_order();
    const std::string start = field(named.query) + separator();
    for (std::size_t k = 0; k < list.items.size(); ++k) {
      text += start;
      if (const std::optional<std::uint64_t> number = items.number_at(ranks[list.items[k]])) {
        append_number(text, *number);
      } else {
        text += field(items.text_at(ranks[list.items[k]]));
      }
      if (titles != nullptr) text += separator() + field(std::string(titles->title(list.items[k])));
      text += separator();
      append_score(list.scores[k] + list.offset, text);
      text += '\n';
    }
  }

  void add_json_object(const QueryItemList& named, const IdMap& items) {
    const ItemList& list = named.list;
    text += R"({"id": )" + json_quote(named.query) + (lists_users ? R"(, "users": [)" : R"(, "items": [)");
    for (std::size_t k = 0; k < list.items.size(); ++k) {
      text.append(k == 0 ? "" : ", ").append(lists_users ? R"({"user": )" : R"({"item": )");
      text += json_quote(items.text(list.items[k]));
      if (titles != nullptr) text += R"(, "title": )" + json_quote(std::string(titles->title(list.items[k])));
      text += R"(, "score": )";
      append_score(list.scores[k] + list.offset, text);
      text += '}';
    }
    text += "]}\n";
  }
};

}  // namespace

ListFormat ListArguments::chosen_format() const {
  if (!format.empty()) return parse_list_format(format);
  if (const auto named = format_of_name(out, ListFormat::kTsv)) return *named;
  throw Error(ErrorCode::kBadInput,
              "this format cannot be written; end the name in .csv, .tsv, .jsonl, .xlsx or .parquet, or pass "
              "--output-format",
              "--out " + out);
}

char delimiter_of_name(const std::string& path) {
  const std::optional<ListFormat> format = format_of_name(path, ListFormat::kCsv);
  if (format == ListFormat::kCsv) return ',';
  if (format == ListFormat::kTsv) return '\t';
  throw Error(ErrorCode::kBadInput, "this table is written as text; end the name in .csv or .tsv", path);
}

bool is_parquet_name(const std::string& path) {
  return lower_extension(path) == ".parquet";
}

std::vector<std::string> with_title_column(std::vector<std::string> columns, const std::string& catalog) {
  if (!catalog.empty()) columns.insert(columns.end() - 1, "title");
  return columns;
}

class ListOutput::File : private std::streambuf {
 public:
  explicit File(const std::string& path) : file_(path), stream_(this) {
    stream_.exceptions(std::ios::badbit);  // Makes the stream rethrow exceptions from its buffer.
  }
  [[nodiscard]] std::ostream& stream() noexcept { return stream_; }
  void commit() {
    flush_buffer();
    file_.commit();
  }

 private:
  static constexpr std::size_t kMaxBufferedBytes = std::size_t{1} << 18;

  std::streamsize xsputn(const char* text, std::streamsize size) override {
    const std::string_view more(text, static_cast<std::size_t>(size));
    if (buffered_.size() + more.size() < kMaxBufferedBytes) {
      buffered_ += more;
    } else {
      flush_buffer();
      file_.write(more);
    }
    return size;
  }
  int_type overflow(int_type character) override {
    if (character != traits_type::eof()) buffered_ += traits_type::to_char_type(character);
    return 0;
  }
  void flush_buffer() {
    file_.write(std::string_view(buffered_));
    file_.begin_storing();
    buffered_.clear();
  }

  StagedFile file_;
  std::string buffered_;
  std::ostream stream_;
};

ListOutput::ListOutput(const ListArguments& arguments, const std::vector<std::string>& columns,
                       const std::vector<NamedPath>& inputs, Console& console)
    : console_(console), format_(arguments.chosen_format()), lists_users_(columns[1] == "user") {
  if (format_ == ListFormat::kParquet) {
    if (arguments.out.empty() && console.is_terminal)
      throw Error(ErrorCode::kBadInput, "Parquet cannot be shown in a terminal; pass --out FILE.parquet",
                  "--output-format parquet");
    parquet_.emplace(columns, [this](std::span<const std::byte> bytes) {
      stream().write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
    });
  } else if (arguments.writes_header) {
    if (format_ == ListFormat::kJson) {
      throw Error(ErrorCode::kBadInput, "JSON has no header line; use --output-format tsv, csv or excel",
                  "--write-header");
    }
    if (format_ == ListFormat::kExcel) {
      workbook_.add_row(std::vector<std::string_view>(columns.begin(), columns.end()), std::nullopt);
    } else {
      header_ = fmt::format("{}\n", fmt::join(columns, format_ == ListFormat::kCsv ? "," : "\t"));
    }
  }
  note_inputs(inputs);
  const std::string& path = arguments.out;
  if (path.empty() && format_ == ListFormat::kExcel && console.is_terminal) {
    throw Error(ErrorCode::kBadInput, "a workbook cannot be shown in a terminal; pass --out FILE.xlsx",
                "--output-format excel");
  }
  if (path.empty()) return;
  require_file_target(path, "--out");
  require_no_overlap({"--out", path}, inputs);
  remove_stale_temporaries(path, console.log);
  file_ = std::make_unique<File>(path);
}

ListOutput::~ListOutput() = default;

void ListOutput::use_id_types(const Model& model, std::initializer_list<Side> columns) {
  for (std::size_t column = 0; parquet_ && column < columns.size(); ++column) {
    if (has_integer_ids(model, std::data(columns)[column])) parquet_->expect_integers(column);
  }
}

std::ostream& ListOutput::stream() {
  return (file_ ? file_->stream() : console_.out) << std::exchange(header_, {});
}

void ListOutput::warn_of_formula(std::string_view id) {
  if (!is_formula(id) || std::exchange(has_warned_of_formula_, true)) return;
  console_.log.warn(
      fmt::format("a spreadsheet would read the id {} as a formula; to open the output in a "
                  "spreadsheet, use --output-format excel",
                  json_quote(std::string(id))));
}

void ListOutput::write_row(std::initializer_list<std::string_view> ids, double number) {
  if (parquet_) return parquet_->add(ids, number);
  if (format_ == ListFormat::kExcel) return workbook_.add_row({ids.begin(), ids.size()}, number);
  const char separator = format_ == ListFormat::kCsv ? ',' : '\t';
  std::string line;
  for (const std::string_view id : ids) {
    if (format_ == ListFormat::kCsv) warn_of_formula(id);
    line += delimited_field(id, separator);
    line += separator;
  }
  append_score(number, line);
  stream() << line << '\n';
}

void ListOutput::write_lists(std::span<const QueryItemList> lists, const IdMap& items, ThreadPool& pool,
                             const Catalog* titles) {
  if (titles != nullptr && !titles->table()) titles = nullptr;
  if (parquet_ || format_ == ListFormat::kExcel) {
    for (const auto& [query, list] : lists) {
      for (std::size_t k = 0; k < list.items.size(); ++k) {
        const std::string item = items.text(list.items[k]);
        const double score = list.scores[k] + list.offset;
        titles != nullptr ? write_row({query, item, titles->title(list.items[k])}, score)
                          : write_row({query, item}, score);
      }
    }
    return;
  }
  std::vector<ListText> parts(std::min(lists.size(), std::size_t{4} * pool.size()));
  pool.parallel_for(parts.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    ListText own{format_, titles, lists_users_};  // A local object avoids false sharing between elements of `parts`.
    for (std::size_t k = part * lists.size() / parts.size(); k < (part + 1) * lists.size() / parts.size(); ++k)
      format_ == ListFormat::kJson ? own.add_json_object(lists[k], items) : own.add_rows(lists[k], items);
    parts[part] = std::move(own);
  });
  for (const ListText& part : parts) {
    warn_of_formula(part.first_formula);
    stream() << part.text;
  }
}

void ListOutput::finish() {
  if (parquet_) parquet_->finish();
  if (format_ == ListFormat::kExcel) stream() << std::move(workbook_).bytes();
  stream() << std::flush;
  if (file_) file_->commit();
}

}  // namespace concerto
