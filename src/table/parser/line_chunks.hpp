// A stream of text cut into pieces of whole lines, the unit that a thread parses.
// Where it cuts depends on the text and on `chunk_bytes` alone, never on threads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "table/bytes/byte_source.hpp"
#include "table/text/text_fields.hpp"
#include "table/typed/cells.hpp"

namespace concerto::data {

/// Whole lines, the last one ended too; kReadAhead zero bytes follow the text. Reused from piece to piece.
struct TextChunk {
  std::vector<char> buffer;
  std::size_t size = 0;
  BatchLoader load_batch;  ///< rows of a typed table, instead of the text
  double progress = 0.0;   ///< share of the stored file consumed when this chunk was cut

  [[nodiscard]] const char* begin() const noexcept { return buffer.data(); }
  [[nodiscard]] const char* end() const noexcept { return buffer.data() + size; }
};

class LineChunks {
 public:
  /// `name` is the file as messages show it; the first `skip_bytes` are passed over. With `quoted`, the delimiter, line
  /// breaks in quoted fields end no line.
  LineChunks(std::unique_ptr<ByteSource> source, std::string name, std::size_t chunk_bytes, std::uint64_t skip_bytes,
             std::optional<Delimiter> quoted = std::nullopt);

  /// Opens the same text once more, so that a very long line is looked through before it is held in memory.
  using Reopen = std::function<std::unique_ptr<ByteSource>()>;
  void look_ahead_with(Reopen reopen) { reopen_ = std::move(reopen); }

  /// The next chunk, or false at the end. One thread at a time. A line longer than `chunk_bytes` makes its chunk grow;
  /// one beyond 1 GiB is Error{kBadInput}.
  bool next(TextChunk& chunk);

  /// Bytes of text so far, those passed over included.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_; }

 private:
  void require_line_end(std::uint64_t line_begin) const;
  /// Where the last whole line of `text` ends: the place of its newline, or npos.
  [[nodiscard]] std::size_t last_line_end(std::string_view text) const;

  std::unique_ptr<ByteSource> source_;
  std::string name_;
  std::size_t chunk_bytes_;
  Reopen reopen_;
  std::optional<Delimiter> quoted_;
  std::vector<char> carry_;  // the beginning of a line whose end was not in the last chunk
  bool at_end_ = false;
  std::uint64_t bytes_ = 0;
};

/// Calls `visit` with each line after `skip_bytes`, and with its number, which counts on from `number`. A quoted field
/// may contain line breaks.
void for_each_line(std::unique_ptr<ByteSource> source, const std::string& name, Delimiter delimiter,
                   std::uint64_t skip_bytes, std::uint64_t number,
                   const std::function<void(std::string_view, std::uint64_t)>& visit);

}  // namespace concerto::data
