// Presents a file or a folder of part files as decompressed and decoded text with newline-terminated lines. All layers
// between the bytes on disk and the line parser are assembled here.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/byte_source.hpp"
#include "table/bytes/file_shares.hpp"
#include "table/bytes/json_lines.hpp"
#include "table/bytes/part_files.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {

/// The beginning of a text.
struct TextSample {
  std::string text;
  bool is_whole = false;
};

/// The changes that are made to the text of each part, once its layout is known.
struct TextConversions {
  std::optional<Delimiter> delimiter{};  ///< Unset for JSON lines.
  /// The header line as the files have it, without its line ending. Empty if there is none.
  std::string header{};
  bool adds_partitions = false;          ///< Whether the Hive partitions of a part are appended to each of its lines.
  std::string preamble{};                ///< The lines before the data, which are skipped if a later part repeats them.
  std::vector<JsonField> json_fields{};  ///< If not empty, JSON lines become tab-separated lines with these fields.
};

class TextInput {
 public:
  /// `files` are the part files of `path`. `encoding` is an iconv name, or empty for UTF-8. It applies to
  /// files without a byte order mark, and with `prefers_utf8` only to those that are not UTF-8.
  TextInput(const std::filesystem::path& path, std::vector<PartFile> files, std::string encoding,
            bool prefers_utf8 = false);

  /// Returns about the first `bytes` bytes of the text. Leading lines that a part shares with the first part are
  /// skipped. Throws the same errors as `open`.
  [[nodiscard]] TextSample sample(std::size_t bytes);

  /// Opens the text from its beginning. Opening and reading throw Error{kBadInput} if the input is not text, or if a
  /// later part begins with a line that resembles the header but differs from it. A source for `looks_ahead` does not
  /// affect `format_location`.
  [[nodiscard]] std::unique_ptr<ByteSource> open(bool looks_ahead = false);

  /// Restricts `open` to one worker's share of the text. Files that need no conversion are split at line boundaries,
  /// but not within their first `uncut_bytes`. Any other file belongs to one share. Call `sample` first.
  void set_share(Share share, std::uint64_t uncut_bytes);

  /// Returns the first file that contains text. Valid after `sample`.
  [[nodiscard]] const std::filesystem::path& file() const noexcept { return files_[first_file_].path; }
  /// Returns the display name of the encoding, such as "UTF-8". Valid after `sample`.
  [[nodiscard]] const std::string& encoding() const noexcept { return encoding_name_; }

  /// Returns "FILE:LINE" for a zero-based line of the source that `open` returned last. May be called while another
  /// thread reads.
  [[nodiscard]] std::string format_location(std::uint64_t line) const;

  TextConversions conversions;

 private:
  class JoinedParts;

  /// A file, or the part of it that is in this worker's share.
  struct Piece {
    const PartFile* file;
    std::optional<ByteRange> range{};
  };

  /// The place at which a piece begins in the joined text.
  struct Origin {
    const Piece* piece;
    std::uint64_t line;
    std::uint64_t left_out;  // The number of its first lines that were skipped.
  };

  std::unique_ptr<PeekedSource> open_piece(const Piece& piece);
  /// Returns the encoding from which a file that begins with `head` is converted, or an empty string for UTF-8.
  [[nodiscard]] std::string foreign_encoding(std::string_view head) const;
  [[nodiscard]] bool can_be_split(const PartFile& file) const;

  std::vector<PartFile> files_;
  std::size_t first_file_ = 0;
  bool is_folder_;
  Share share_;
  std::vector<Piece> pieces_;
  std::string wanted_encoding_;
  bool prefers_utf8_;
  std::string encoding_name_;
  mutable std::mutex mutex_;  // Guards `origins_`.
  std::vector<Origin> origins_;
};

}  // namespace concerto::data
