// Stacks the layers that handle decompression, encoding, line endings and JSON. Uncompressed UTF-8 passes through all
// of them without being copied.
#include "table/bytes/text_input.hpp"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string_view>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/bytes/byte_source.hpp"
#include "table/bytes/encoding.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/part_files.hpp"
#include "table/layout/columns.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

enum class LineEnds {
  kUsual,
  kReturns,        ///< A lone CR, as in classic Mac OS.
  kDoubledReturns  ///< CR CR LF, which results from converting line endings twice.
};

/// Converts the line endings of a source to LF.
class LineEndSource final : public ByteSource {
 public:
  LineEndSource(std::unique_ptr<ByteSource> source, LineEnds ends) : source_(std::move(source)), ends_(ends) {}

  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    for (;;) {
      const std::size_t got = source_->read(into, count);
      if (ends_ == LineEnds::kReturns) {
        std::replace(into, into + got, '\r', '\n');
        return got;
      }
      const auto kept = static_cast<std::size_t>(std::remove(into, into + got, '\r') - into);
      if (kept > 0 || got == 0) return kept;
    }
  }

 private:
  std::unique_ptr<ByteSource> source_;
  LineEnds ends_;
};

LineEnds recognize_line_ends(std::string_view head) noexcept {
  const std::size_t first = head.find('\r');
  if (first == std::string_view::npos) return LineEnds::kUsual;
  if (head.find('\n') == std::string_view::npos) return first + 1 < head.size() ? LineEnds::kReturns : LineEnds::kUsual;
  return head.find("\r\r\n") == std::string_view::npos ? LineEnds::kUsual : LineEnds::kDoubledReturns;
}

constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

/// Returns the length in bytes of the leading lines that `text` has in common with `first`.
std::size_t shared_leading_line_bytes(std::string_view text, std::string_view first) {
  const auto alike = static_cast<std::size_t>(std::ranges::mismatch(text, first).in1 - text.begin());
  // If there is no newline, npos + 1 is 0.
  return alike == text.size() ? alike : text.substr(0, alike).rfind('\n') + 1;
}

}  // namespace

TextInput::TextInput(const std::filesystem::path& path, std::vector<PartFile> files, const ReadOptions& options)
    : options_(options),
      is_folder_(files.size() != 1 || files[0].path != path),
      wanted_encoding_(options.encoding),
      prefers_utf8_(options.prefers_utf8),
      file_(files[0].path) {
  for (PartFile& file : files) {
    files_.push_back(file.path);
    parts_.push_back({file.path, file.size});
    if (!file.partitions.empty()) partitions_[file.path] = std::move(file.partitions);
  }
}

TextInput::TextInput(const std::filesystem::path& path, std::string encoding, bool prefers_utf8)
    : TextInput(path, list_part_files(path), ReadOptions{}) {
  wanted_encoding_ = std::move(encoding);
  prefers_utf8_ = prefers_utf8;
}

std::unique_ptr<PeekedSource> TextInput::with_partitions(std::unique_ptr<PeekedSource> text,
                                                         const std::filesystem::path& file) {
  if (partitions_.empty() || text->head().empty()) return text;
  if (!style_) style_ = style_of_part(text->head(), options_.separator, options_.header);
  if (style_->delimiter && style_->header.empty() && !selects_columns(options_.columns)) return text;
  return std::make_unique<PeekedSource>(
      std::make_unique<PartitionColumns>(std::move(text), *style_, partitions_.at(file)));
}

std::unique_ptr<ByteSource> TextInput::decode_to_utf8(std::unique_ptr<PeekedSource> bytes, const std::string& file) {
  if (!wanted_encoding_.empty() && !prefers_utf8_) {
    encoding_name_ = wanted_encoding_;
    return std::make_unique<IconvSource>(std::move(bytes), wanted_encoding_, wanted_encoding_, file);
  }
  const std::string_view head = bytes->head();
  const Encoding encoding = recognize_encoding(head);
  encoding_name_ = encoding.name;
  if (!encoding.iconv_name.empty()) {
    return std::make_unique<IconvSource>(std::move(bytes), encoding.iconv_name, encoding.name, file);
  }
  if (assumed_encoding_ == AssumedEncoding::kUtf8) return std::make_unique<Utf8Source>(std::move(bytes));
  const bool keeps_utf8 = assumed_encoding_ == AssumedEncoding::kMixed;
  encoding_name_ = keeps_utf8 ? "UTF-8 and Windows-1252" : "Windows-1252";
  return std::make_unique<Windows1252Source>(std::move(bytes), keeps_utf8);
}

std::unique_ptr<PeekedSource> TextInput::open_file_text(const std::filesystem::path& file,
                                                        std::optional<ByteRange> range) {
  auto bytes = std::make_unique<PeekedSource>(range ? open_range(file, range->begin, range->end) : open_file(file));
  if (range && range->begin > 0) return std::make_unique<PeekedSource>(std::make_unique<Utf8Source>(std::move(bytes)));
  reject_binary_format(bytes->head(), file, is_folder_);
  auto text = std::make_unique<PeekedSource>(decode_to_utf8(std::move(bytes), file.string()));
  if (text->head().starts_with(kByteOrderMark)) text->skip(kByteOrderMark.size());
  const LineEnds ends = recognize_line_ends(text->head());
  if (ends != LineEnds::kUsual) {
    text = std::make_unique<PeekedSource>(std::make_unique<LineEndSource>(std::move(text), ends));
  }
  text = with_partitions(std::move(text), file);
  if (json_fields_.empty()) return text;
  return std::make_unique<PeekedSource>(
      std::make_unique<JsonLinesSource>(std::move(text), json_fields_, file.string()));
}

TextSample TextInput::sample(std::size_t bytes) {
  TextSample sample;
  for (const std::filesystem::path& file : files_) {
    const std::unique_ptr<PeekedSource> source = open_file_text(file);
    std::string text(bytes - sample.text.size(), '\0');
    text.resize(source->read(text.data(), text.size()));
    char more = '\0';
    const bool is_all = source->read(&more, 1) == 0;  // This read also throws any delayed error.
    if (sample.text.empty()) {
      file_ = file;
      sample.text = std::move(text);
    } else {
      if (!sample.text.ends_with('\n')) sample.text += '\n';
      sample.text += text.substr(shared_leading_line_bytes(text, sample.text));
    }
    sample.is_whole = is_all && &file == &files_.back();
    if (!is_all || sample.text.size() >= bytes) break;
  }
  return sample;
}

bool TextInput::can_be_split(const std::filesystem::path& file) const {
  const bool is_converted =
      assumed_encoding_ != AssumedEncoding::kUtf8 || (!wanted_encoding_.empty() && !prefers_utf8_);
  if (is_converted || is_json() || !partitions_.empty() || is_compressed(file)) return false;
  const PeekedSource bytes(open_file(file));
  return recognize_encoding(bytes.head()).iconv_name.empty() && recognize_line_ends(bytes.head()) == LineEnds::kUsual;
}

void TextInput::set_share(Share share, std::uint64_t uncut_bytes) {
  share_ = share;
  own_files_.clear();
  own_ranges_.clear();
  first_byte_ = 0;
  if (share.count == 1) return;
  // Skip leading empty files, so that the first worker's share of the text contains the table's header.
  const std::span<const PartFile> parts(std::ranges::find(parts_, file_, &PartFile::path), parts_.end());
  const std::vector<ByteRange> ranges = share_byte_ranges(parts, share);
  for (std::size_t k = 0; k < parts.size(); ++k) {
    const PartFile& part = parts[k];
    if (ranges[k].empty()) continue;
    const auto cut_at = [&](std::uint64_t offset) {
      if (offset == 0 || offset == part.size) return offset;
      if (uncut_bytes >= part.size || !can_be_split(part.path)) return part.size;
      return next_line_start(part, std::max(offset, uncut_bytes + kByteOrderMark.size()));
    };
    const ByteRange range{cut_at(ranges[k].begin), cut_at(ranges[k].end)};
    if (range.empty()) continue;
    if (own_files_.empty()) first_byte_ = range.begin;
    own_files_.push_back(part.path);
    if (range.end - range.begin < part.size) own_ranges_[part.path] = range;
  }
}

std::unique_ptr<ByteSource> TextInput::open(LineOrigins& origins) {
  if (!is_folder_ && share_.count == 1) return open_file_text(files_[0]);
  const auto open_part = [this](const std::filesystem::path& file) {
    return own_ranges_.contains(file) ? open_file_text(file, own_ranges_.at(file)) : open_file_text(file);
  };
  auto parts = std::make_unique<PartsSource>(share_.count == 1 ? files_ : own_files_, open_part, preamble_, origins);
  if (share_.index > 0) parts->continue_table(first_byte_ > 0);
  return parts;
}

void TextInput::use_fallback_encoding() {
  style_.reset();
  json_fields_.clear();
  preamble_ = {};
  if (!wanted_encoding_.empty()) {
    prefers_utf8_ = false;
    return;
  }
  EncodingStatistics others;
  for (const std::filesystem::path& file : files_) {
    PeekedSource bytes(open_file(file));
    if (recognize_encoding(bytes.head()).iconv_name.empty()) others.count(bytes);
  }
  if (others.utf8 <= others.invalid_bytes && others.invalid_bytes > others.letters) {
    throw Error(ErrorCode::kBadInput,
                "cannot detect the text encoding; save the file as UTF-8, or specify it with data.encoding or "
                "--encoding, for example windows-1251",
                files_[0].string());
  }
  // Valid multi-byte UTF-8 characters hardly ever occur by chance.
  assumed_encoding_ = others.utf8 > others.invalid_bytes ? AssumedEncoding::kMixed : AssumedEncoding::kWindows1252;
}

std::string TextInput::format_location(std::uint64_t line, std::uint64_t field) const {
  if (!is_folder_ && share_.count == 1) return place(file_.string(), line + 1, field);
  return origins_.format_location(line, field, first_byte_ > 0 ? lines_before(own_files_.front(), first_byte_) : 0);
}

}  // namespace concerto::data
