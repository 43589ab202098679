// Presents a file or a folder of part files as decompressed UTF-8 text with newline-terminated lines. All layers
// between the bytes on disk and the line parser are assembled here.
#pragma once

#include <cstddef>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/byte_source.hpp"
#include "table/bytes/encoding.hpp"
#include "table/bytes/file_shares.hpp"
#include "table/bytes/json_lines.hpp"
#include "table/bytes/part_files.hpp"
#include "table/bytes/partition_columns.hpp"
#include "table/bytes/parts_source.hpp"
#include "table/bytes/peeked_source.hpp"

namespace concerto::data {

/// The beginning of a text.
struct TextSample {
  std::string text;
  bool is_whole = false;
};

class TextInput {
 public:
  /// `files` are the part files of `path`. Their partition values are added as columns only if the parts are JSON or
  /// have a header, or if `options` selects columns. Otherwise an unnamed partition column could be mistaken for the
  /// values.
  TextInput(const std::filesystem::path& path, std::vector<PartFile> files, const ReadOptions& options);
  /// `encoding` is an iconv name, or empty to detect the encoding. If `prefers_utf8` is set, `encoding` applies only if
  /// the text is neither UTF-16, UTF-32 nor valid UTF-8. Throws Error{kBadInput} if a folder contains anything but part
  /// files.
  TextInput(const std::filesystem::path& path, std::string encoding, bool prefers_utf8 = false);

  /// Returns about the first `bytes` bytes of the text. Leading lines that a part shares with the first part are
  /// skipped. Throws the same errors as `open`.
  [[nodiscard]] TextSample sample(std::size_t bytes);
  /// Opens the text from its beginning. Only one such source may be in use at a time. Opening and reading throw
  /// Error{kBadInput} if the input is not text. They may also throw `NotUtf8`, after which `use_fallback_encoding` must
  /// be called.
  [[nodiscard]] std::unique_ptr<ByteSource> open() { return open(origins_); }

  /// Opens a second source for the same text. It does not disturb the source from `open` or the results of
  /// `format_location`.
  [[nodiscard]] std::unique_ptr<ByteSource> open_lookahead() { return open(origins_ahead_); }

  /// Switches to a fallback encoding after `NotUtf8`. This is the encoding given by the caller, if any. Otherwise it is
  /// Windows-1252, or UTF-8 mixed with Windows-1252, depending on the content. Throws Error{kBadInput} if neither is
  /// plausible.
  void use_fallback_encoding();
  /// Returns `read()`, which is called again if the text turns out not to be UTF-8.
  template <class Read>
  auto with_encoding_fallback(const Read& read) {
    try {
      return read();
    } catch (const NotUtf8&) {
      use_fallback_encoding();
    }
    return read();
  }
  /// Restricts `open` to one worker's share of the text. Files that need no conversion are split at line boundaries,
  /// but not within their first `uncut_bytes`. Any other file belongs to the share in which it begins. Call `sample`
  /// first.
  void set_share(Share share, std::uint64_t uncut_bytes);
  /// Sets the lines that precede the data in the first part, so that they are skipped if later parts repeat them.
  void set_preamble(TablePreamble top) { preamble_ = std::move(top); }
  /// Makes `open` convert JSON Lines to tab-separated lines with these fields.
  void set_json_fields(std::vector<JsonField> fields) { json_fields_ = std::move(fields); }

  [[nodiscard]] bool is_json() const noexcept { return !json_fields_.empty(); }
  /// Returns the first file that contains text. Valid after `sample`.
  [[nodiscard]] const std::filesystem::path& file() const noexcept { return file_; }
  [[nodiscard]] std::vector<std::string> partition_names() const {
    return partitions_.empty() ? std::vector<std::string>() : partition_column_names(partitions_.begin()->second);
  }
  /// Returns the display name of the encoding, such as "UTF-8". Valid after `sample`.
  [[nodiscard]] const std::string& encoding() const noexcept { return encoding_name_; }
  /// Returns "FILE:LINE: field N" for a zero-based line of the source that `open` returned last.
  [[nodiscard]] std::string format_location(std::uint64_t line, std::uint64_t field) const;

 private:
  enum class AssumedEncoding { kUtf8, kWindows1252, kMixed };
  std::unique_ptr<ByteSource> open(LineOrigins& origins);
  std::unique_ptr<PeekedSource> open_file_text(const std::filesystem::path& file, std::optional<ByteRange> range = {});
  [[nodiscard]] bool can_be_split(const std::filesystem::path& file) const;
  std::unique_ptr<ByteSource> decode_to_utf8(std::unique_ptr<PeekedSource> bytes, const std::string& file);

  std::unique_ptr<PeekedSource> with_partitions(std::unique_ptr<PeekedSource> text, const std::filesystem::path& file);

  std::vector<std::filesystem::path> files_;
  std::vector<PartFile> parts_;
  Share share_;
  std::vector<std::filesystem::path> own_files_;
  // The byte ranges to read from files that are only partly in this worker's share of the text (see `set_share`).
  std::map<std::filesystem::path, ByteRange> own_ranges_;
  std::uint64_t first_byte_ = 0;  // The offset in the first file at which this worker's share of the text starts.
  std::map<std::filesystem::path, std::vector<Partition>> partitions_;
  ReadOptions options_;
  std::optional<PartStyle> style_;
  bool is_folder_ = false;
  std::string wanted_encoding_;
  bool prefers_utf8_ = false;
  AssumedEncoding assumed_encoding_ = AssumedEncoding::kUtf8;
  std::string encoding_name_;
  std::filesystem::path file_;
  TablePreamble preamble_;
  std::vector<JsonField> json_fields_;
  LineOrigins origins_;
  LineOrigins origins_ahead_;
};

}  // namespace concerto::data
