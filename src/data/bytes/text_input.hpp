// What a file, or a folder of part files, holds as text: unpacked, in UTF-8, with a newline behind each line.
// Everything that stands between the bytes on disk and the parser of lines is put together here.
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

#include "data/bytes/byte_source.hpp"
#include "data/bytes/encoding.hpp"
#include "data/bytes/file_shares.hpp"
#include "data/bytes/json_lines.hpp"
#include "data/bytes/part_files.hpp"
#include "data/bytes/partition_columns.hpp"
#include "data/bytes/parts_source.hpp"
#include "data/bytes/peeked_source.hpp"

namespace concerto::data {

/// The beginning of a text.
struct TextSample {
  std::string text;
  bool is_whole = false;
};

class TextInput {
 public:
  /// `files` are those of `path`. Their partitions become further columns if the parts have a header, or if `options`
  /// select columns. A column without a name could otherwise be mistaken for the values.
  TextInput(const std::filesystem::path& path, std::vector<PartFile> files, const ReadOptions& options);
  /// `encoding` is a name that iconv knows; empty: recognized. With `prefers_utf8` it is that of text without a mark
  /// that is not UTF-8. Error{kBadInput} for a folder of anything but parts.
  TextInput(const std::filesystem::path& path, std::string encoding, bool prefers_utf8 = false);

  /// Its first `bytes`. Of parts, lines at the top that the first one has too are left out. Throws what `open` throws.
  [[nodiscard]] TextSample sample(std::size_t bytes);
  /// All of it from its beginning; one source at a time. Opening and reading throw Error{kBadInput} for what is no
  /// text, and NotUtf8, after which `is_not_utf8` must be called.
  [[nodiscard]] std::unique_ptr<ByteSource> open() { return open(origins_); }

  /// The same text again, while another source is read and asked for places.
  [[nodiscard]] std::unique_ptr<ByteSource> open_ahead() { return open(origins_ahead_); }

  /// From now on all text that has no mark is taken for the given encoding, else for Windows-1252, or for UTF-8 with
  /// some odd bytes.
  void is_not_utf8();
  /// Returns `read()`, which is called again if the text turns out not to be UTF-8.
  template <class Read>
  auto in_any_encoding(const Read& read) {
    try {
      return read();
    } catch (const NotUtf8&) {
      is_not_utf8();
    }
    return read();
  }
  /// From now on `open` gives one share of the text. Plain files are cut between lines, but not within their first
  /// `uncut_bytes`. Any other file belongs to the share in which it begins. `sample` must have been called.
  void set_share(Share share, std::uint64_t uncut_bytes);
  /// From now on other parts may begin like the first one, whose entries follow after this.
  void set_top(TableTop top) { top_ = std::move(top); }
  /// From now on `open` gives, for lines of JSON, lines of these fields.
  void set_json_fields(std::vector<JsonField> fields) { json_fields_ = std::move(fields); }

  [[nodiscard]] bool is_json() const noexcept { return !json_fields_.empty(); }
  /// The first file with text in it, after `sample`.
  [[nodiscard]] const std::filesystem::path& file() const noexcept { return file_; }
  [[nodiscard]] std::vector<std::string> partition_names() const {
    return partitions_.empty() ? std::vector<std::string>() : names_of(partitions_.begin()->second);
  }
  /// For people, after `sample`: "UTF-8".
  [[nodiscard]] const std::string& encoding() const noexcept { return encoding_name_; }
  /// "FILE:LINE: field N" for a line of the source that was opened last, counted from 0.
  [[nodiscard]] std::string place_of(std::uint64_t line, std::uint64_t field) const;

 private:
  enum class Unmarked { kUtf8, kWindows1252, kMixed };
  std::unique_ptr<ByteSource> open(LineOrigins& origins);
  std::unique_ptr<PeekedSource> open_file_text(const std::filesystem::path& file, std::optional<ByteRange> range = {});
  [[nodiscard]] bool can_be_cut(const std::filesystem::path& file) const;
  std::unique_ptr<ByteSource> decoded(std::unique_ptr<PeekedSource> bytes, const std::string& file);

  std::unique_ptr<PeekedSource> with_partitions(std::unique_ptr<PeekedSource> text, const std::filesystem::path& file);

  std::vector<std::filesystem::path> files_;
  std::vector<PartFile> parts_;
  Share share_;
  std::vector<std::filesystem::path> own_files_;
  std::map<std::filesystem::path, ByteRange> own_ranges_;  // of the own files that are cut
  std::uint64_t first_byte_ = 0;                           // of the share, in its first file
  std::map<std::filesystem::path, std::vector<Partition>> partitions_;
  ReadOptions options_;
  std::optional<PartStyle> style_;
  bool is_folder_ = false;
  std::string wanted_encoding_;
  bool prefers_utf8_ = false;
  Unmarked unmarked_ = Unmarked::kUtf8;
  std::string encoding_name_;
  std::filesystem::path file_;
  TableTop top_;
  std::vector<JsonField> json_fields_;
  LineOrigins origins_;
  LineOrigins origins_ahead_;
};

}  // namespace concerto::data
