// Stacks the layers that handle decompression, encoding, line endings, partitions and JSON.
// Uncompressed UTF-8 passes through all of them without being copied.
#include "table/bytes/text_input.hpp"

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "base/delimited.hpp"
#include "table/bytes/encoding.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/line_chunks.hpp"
#include "table/layout/column_names.hpp"
#include "table/layout/unsupported_formats.hpp"

namespace concerto::data {
namespace {

enum class LineEnds {
  kUsual,
  kReturns,        ///< A lone CR, as in classic Mac OS.
  kDoubledReturns  ///< CR CR LF, which results from converting line endings twice.
};

/// Converts the line endings of a source to LF.
class LineEndSource final : public FilterSource {
 public:
  LineEndSource(std::unique_ptr<ByteSource> text, LineEnds ends) : FilterSource(std::move(text)), ends_(ends) {}

 private:
  std::size_t read_some(char* into, std::size_t count) override {
    for (;;) {
      const std::size_t got = source().read(into, count);
      if (ends_ == LineEnds::kReturns) std::replace(into, into + got, '\r', '\n');
      const auto kept = static_cast<std::size_t>(std::remove(into, into + got, '\r') - into);
      if (kept > 0 || got == 0) return kept;
    }
  }

  LineEnds ends_;
};

LineEnds recognize_line_ends(std::string_view head) noexcept {
  const std::size_t first = head.find('\r');
  if (first == std::string_view::npos) return LineEnds::kUsual;
  if (!head.contains('\n')) return first + 1 < head.size() ? LineEnds::kReturns : LineEnds::kUsual;
  return head.contains("\r\r\n") ? LineEnds::kDoubledReturns : LineEnds::kUsual;
}

/// Returns the length in bytes of the leading lines that `text` has in common with `first`.
std::size_t shared_leading_line_bytes(std::string_view text, std::string_view first) {
  const auto alike = static_cast<std::size_t>(std::ranges::mismatch(text, first).in1 - text.begin());
  // If there is no newline, npos + 1 is 0.
  return alike == text.size() ? alike : text.substr(0, alike).rfind('\n') + 1;
}

std::string json_string(std::string_view text) {
  std::string quoted = "\"";
  for (const char letter : text) {
    const bool is_special = letter == '"' || letter == '\\' || static_cast<unsigned char>(letter) < ' ';
    quoted += is_special ? fmt::format("\\u{:04x}", static_cast<int>(letter)) : std::string(1, letter);
  }
  return quoted + '"';
}

/// Escapes a value for a format without quoting. Separators and control characters become %XX, as in Hive.
std::string escape_unquoted_field(std::string_view text, char separator) {
  if (text.empty() && separator == ' ') return "NULL";
  std::string field;
  for (const char letter : text) {
    const bool is_special = letter == separator || static_cast<unsigned char>(letter) < ' ';
    field += is_special ? fmt::format("%{:02X}", static_cast<int>(letter)) : std::string(1, letter);
  }
  return field;
}

/// Appends the Hive partition values of `file` to each line of `text`, as extra columns or JSON fields.
std::unique_ptr<ByteSource> append_partitions(std::unique_ptr<ByteSource> text, const PartFile& file,
                                              const TextConversions& style) {
  const Delimiter delimiter = style.delimiter.value_or(Delimiter::kTab);
  const std::string mark(delimiter_text(delimiter));
  const auto field = [&](const std::string& plain) {
    return mark + (has_quotes(delimiter) ? delimited_field(plain, mark[0]) : escape_unquoted_field(plain, mark[0]));
  };
  Fields header;
  split_fields(style.header, delimiter, header);
  std::string names;
  std::string values;
  for (const auto& [name, value] : file.partitions) {
    if (std::ranges::count(header, name) > 0) continue;  // Some writers also keep the column in the files.
    names += field(name);
    values += style.delimiter ? field(value) : fmt::format(",{}:{}", json_string(name), json_string(value));
  }
  const auto append = [=](std::string_view line, std::uint64_t /*number*/, std::string& converted) {
    const std::size_t end = style.delimiter ? line.size() : std::min(line.rfind('}'), line.size());
    converted += line.substr(0, end);
    if (line.find_first_not_of(" \t{}") != std::string_view::npos) converted += line == style.header ? names : values;
    converted += line.substr(end);
  };
  return convert_lines(std::move(text), {file.path.string(), delimiter}, append);
}

}  // namespace

TextInput::TextInput(const std::filesystem::path& path, std::vector<PartFile> files, std::string encoding,
                     bool prefers_utf8)
    : files_(std::move(files)),
      is_folder_(files_.size() != 1 || files_[0].path != path),
      wanted_encoding_(std::move(encoding)),
      prefers_utf8_(prefers_utf8) {
  set_share({}, 0);
}

std::string TextInput::foreign_encoding(std::string_view head) const {
  std::string encoding = marked_encoding(head);
  if (encoding.empty()) encoding = wanted_encoding_;
  return name_key(encoding) == "utf8" ? "" : encoding;
}

std::unique_ptr<PeekedSource> TextInput::open_piece(const Piece& piece) {
  const std::filesystem::path& file = piece.file->path;
  auto text = std::make_unique<PeekedSource>(piece.range ? open_range(file, *piece.range) : open_file(file));
  const auto peeked = [](std::unique_ptr<ByteSource> layer) {
    return std::make_unique<PeekedSource>(std::move(layer));
  };
  if (piece.range && piece.range->begin > 0) return text;
  reject_binary_format(text->head(), file, is_folder_);
  const std::string encoding = foreign_encoding(text->head());
  const bool may_be_utf8 = encoding.empty() || (prefers_utf8_ && is_utf8_block(text->head()));
  encoding_name_ = may_be_utf8 ? "UTF-8" : encoding;
  if (!encoding.empty())
    text = peeked(std::make_unique<IconvSource>(std::move(text), encoding, may_be_utf8, file.string()));
  if (text->head().starts_with(kByteOrderMark)) text->skip(kByteOrderMark.size());
  if (const LineEnds ends = recognize_line_ends(text->head()); ends != LineEnds::kUsual)
    text = peeked(std::make_unique<LineEndSource>(std::move(text), ends));
  if (conversions.adds_partitions) text = peeked(append_partitions(std::move(text), *piece.file, conversions));
  if (!conversions.json_fields.empty())
    text = peeked(convert_json_lines(std::move(text), conversions.json_fields, file.string()));
  return text;
}

TextSample TextInput::sample(std::size_t bytes) {
  TextSample sample;
  for (std::size_t k = 0; k < files_.size(); ++k) {
    const std::unique_ptr<PeekedSource> source = open_piece({&files_[k]});
    std::string text(bytes - sample.text.size(), '\0');
    text.resize(source->read(text.data(), text.size()));
    char more = '\0';
    const bool is_all = source->read(&more, 1) == 0;  // This read also throws any delayed error.
    if (sample.text.empty()) {
      first_file_ = k;
      sample.text = std::move(text);
    } else {
      if (!sample.text.ends_with('\n')) sample.text += '\n';
      sample.text += text.substr(shared_leading_line_bytes(text, sample.text));
    }
    sample.is_whole = is_all && k + 1 == files_.size();
    if (!is_all || sample.text.size() >= bytes) break;
  }
  return sample;
}

bool TextInput::can_be_split(const PartFile& file) const {
  if (!conversions.json_fields.empty() || !file.partitions.empty() || is_compressed(file.path)) return false;
  const PeekedSource bytes(open_file(file.path));
  return foreign_encoding(bytes.head()).empty() && recognize_line_ends(bytes.head()) == LineEnds::kUsual;
}

void TextInput::set_share(Share share, std::uint64_t uncut_bytes) {
  share_ = share;
  pieces_.clear();
  // Skip leading empty files, so that the first worker's share of the text contains the table's header.
  const auto parts = std::span(files_).subspan(first_file_);
  const std::vector<ByteRange> ranges = share_byte_ranges(parts, share, [&](const PartFile& part) {
    return uncut_bytes < part.size && can_be_split(part) ? FileCuts() : FileCuts(std::in_place);
  });
  for (std::size_t k = 0; k < parts.size(); ++k) {
    const PartFile& part = parts[k];
    const auto cut_at = [&](std::uint64_t offset) {
      if (offset == 0 || offset == part.size) return offset;
      return next_line_start(part, std::max(offset, uncut_bytes + kByteOrderMark.size()));
    };
    const ByteRange range{cut_at(ranges[k].begin), cut_at(ranges[k].end)};
    if (range.empty() && share.count > 1) continue;
    pieces_.push_back({&part, range.end - range.begin < part.size ? std::optional(range) : std::nullopt});
  }
}

}  // namespace concerto::data
