// A stream into a staged file.
#include "app/output/list_output.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <filesystem>
#include <streambuf>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

namespace concerto {
namespace {

struct NamedFormat {
  std::string_view extension;
  std::string_view format;  ///< the value of --format; empty if there is none
};

constexpr auto kNamedFormats = std::to_array<NamedFormat>(
    {{".csv", "csv"}, {".tsv", "tsv"}, {".tab", "tsv"}, {".json", "json"}, {".jsonl", "json"}, {".ndjson", "json"},
     {".xlsx", ""},   {".xls", ""},    {".ods", ""},    {".parquet", ""},  {".feather", ""},   {".npy", ""},
     {".npz", ""},    {".pkl", ""},    {".html", ""},   {".xml", ""},      {".gz", ""},        {".bz2", ""},
     {".xz", ""},     {".zst", ""},    {".zip", ""}});

void warn_of_misleading_name(const ListArguments& arguments, const Log& log) {
  std::string extension = std::filesystem::path(arguments.out).extension().string();
  for (char& letter : extension) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  const auto* const named = std::ranges::find(kNamedFormats, extension, &NamedFormat::extension);
  if (named == kNamedFormats.end() || named->format == arguments.format) return;
  const char* const written = arguments.format == "tsv"   ? "tab-separated text"
                              : arguments.format == "csv" ? "comma-separated text"
                                                          : "JSON lines";
  log.warn(fmt::format("--out {}: the file will contain {}, although its name ends in {}; {}", arguments.out, written,
                       extension,
                       named->format.empty() ? "--format can be tsv, csv or json"
                                             : fmt::format("pass --format {} to match the name", named->format)));
}

}  // namespace

class ListOutput::File : private std::streambuf {
 public:
  explicit File(const std::string& path) : file_(path), stream_(this) {
    stream_.exceptions(std::ios::badbit);  // with it a stream passes on what its buffer throws
  }
  [[nodiscard]] std::ostream& stream() noexcept { return stream_; }
  void commit() {
    write_out();
    file_.commit();
  }

 private:
  static constexpr std::size_t kMostBuffered = std::size_t{1} << 20;

  std::streamsize xsputn(const char* text, std::streamsize size) override {
    buffered_.append(text, static_cast<std::size_t>(size));
    if (buffered_.size() >= kMostBuffered) write_out();
    return size;
  }
  int_type overflow(int_type character) override {
    if (character != traits_type::eof()) buffered_ += traits_type::to_char_type(character);
    return 0;
  }
  void write_out() {
    file_.write(std::string_view(buffered_));
    buffered_.clear();
  }

  StagedFile file_;
  std::string buffered_;
  std::ostream stream_;
};

ListOutput::ListOutput(const ListArguments& arguments, const std::vector<std::string>& columns,
                       const std::vector<NamedPath>& inputs, Console& console)
    : console_(console), format_(parse_list_format(arguments.format)) {
  if (arguments.writes_header) {
    if (format_ == ListFormat::kJson) {
      throw Error(ErrorCode::kBadInput, "JSON has no header line; use --format tsv or csv", "--write-header");
    }
    header_ = fmt::format("{}\n", fmt::join(columns, format_ == ListFormat::kCsv ? "," : "\t"));
  }
  const std::string& path = arguments.out;
  if (path.empty()) return;
  require_file_target(path, "--out");
  require_apart({"--out", path}, inputs);
  warn_of_misleading_name(arguments, console.log);
  clear_abandoned(path, console.log);
  file_ = std::make_unique<File>(path);
}

ListOutput::~ListOutput() = default;

std::ostream& ListOutput::stream() {
  return (file_ ? file_->stream() : console_.out) << std::exchange(header_, {});
}

void ListOutput::finish() {
  stream() << std::flush;
  if (file_) file_->commit();
}

}  // namespace concerto
