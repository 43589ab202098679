// Cuts a stream of text into lines, or into chunks of whole lines, which are the unit that a thread parses. The cuts
// depend only on the text and the options, never on threads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/byte_source.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {

/// Whole lines, each with its newline, followed by `kReadAhead` zero bytes. The buffer is reused for the next chunk.
struct TextChunk {
  std::vector<char> buffer;
  std::size_t size = 0;
  double progress = 0.0;  ///< The fraction of the stored file that had been consumed when this chunk was cut.

  [[nodiscard]] const char* begin() const noexcept { return buffer.data(); }
  [[nodiscard]] const char* end() const noexcept { return buffer.data() + size; }
};

/// The length limits of a line. The shorter one applies to JSON lines and to lists of ids.
enum class LineLimit : std::uint32_t { k64MiB = 1U << 26U, k1GiB = 1U << 30U };

struct LineOptions {
  std::string file;  ///< The name of the file in messages.
  /// Line breaks in quoted fields do not end a line if this delimiter has quotes.
  Delimiter delimiter = Delimiter::kTab;
  LineLimit limit = LineLimit::k1GiB;
  std::uint64_t skip_bytes = 0;
  std::size_t chunk_bytes = std::size_t{1} << 16U;
  /// If set, opens the same text again, so that a very long line is checked before it is held in memory.
  std::function<std::unique_ptr<ByteSource>()> reopen{};
};

class LineChunks {
 public:
  /// `source` must outlive this object.
  LineChunks(ByteSource& source, LineOptions options);

  /// Reads the next chunk, or returns false at the end. A long line makes its chunk grow. Throws Error{kBadInput} if
  /// the line exceeds the limit.
  bool next(TextChunk& chunk);

  /// Calls `visit` with each line of the next chunk, without its line ending, and with the number of lines that were
  /// visited before it. Returns false at the end.
  bool visit_next(const std::function<void(std::string_view, std::uint64_t)>& visit);

  /// Returns the number of bytes read so far, including the skipped ones.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_; }

 private:
  [[noreturn]] void reject_long_line() const;
  void require_line_end(std::uint64_t line_begin) const;
  /// Returns the position of the newline that ends the last whole line of `text`, or npos.
  [[nodiscard]] std::size_t last_line_end(std::string_view text) const;

  ByteSource& source_;
  LineOptions options_;
  std::vector<char> carry_;  // The beginning of a line whose end was not in the last chunk.
  TextChunk visited_;
  bool at_end_ = false;
  std::uint64_t bytes_ = 0;
  std::uint64_t lines_ = 0;
};

/// A function that appends the new form of a line, without a newline, to a text. It also gets the 0-based line number.
using ConvertLine = std::function<void(std::string_view line, std::uint64_t number, std::string& text)>;

/// Returns a source in which each line of `source` is replaced by the output of `convert`.
[[nodiscard]] std::unique_ptr<ByteSource> convert_lines(std::unique_ptr<ByteSource> source, LineOptions options,
                                                        ConvertLine convert);

}  // namespace concerto::data
