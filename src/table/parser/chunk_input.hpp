// The source of chunks for the reader's pipeline. A chunk is either lines of text or a batch of a typed table. Both go
// through the same parser, so that ids, values, times and missing cells follow the same rules.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "table/bytes/text_input.hpp"
#include "table/parser/line_chunks.hpp"
#include "table/parser/text_layout.hpp"
#include "table/reader.hpp"
#include "table/typed/table.hpp"

namespace concerto::data {

class ChunkInput {
 public:
  virtual ~ChunkInput() = default;
  /// Detects the layout of the input. See `detect_layout`.
  [[nodiscard]] virtual TextLayout layout(const ReadOptions& options, bool may_have_size) = 0;
  /// Starts a pass over one share of the input. Parquet input may decode up to `groups_ahead` row groups in advance.
  virtual void begin(const TextLayout& layout, const ReadOptions& options, unsigned groups_ahead, Share share) = 0;
  /// Reads the next chunk, or returns false at the end. Only one thread may call this at a time.
  virtual bool next(TextChunk& chunk) = 0;

  /// Returns the name of the first file that has data.
  [[nodiscard]] virtual std::string file() const = 0;
  /// Formats a location for an error message. `line` is 0-based within the current pass. `field` is 1-based, or 0 for
  /// the whole line.
  [[nodiscard]] virtual std::string format_location(std::uint64_t line, std::uint64_t field) const = 0;
  [[nodiscard]] virtual std::uint64_t bytes() const = 0;
  [[nodiscard]] virtual FileFormat format(const TextLayout& layout) const = 0;
};

/// These functions return a `ChunkInput` that reads text or a typed table. Their arguments must outlive the result.
[[nodiscard]] std::unique_ptr<ChunkInput> make_text_chunk_input(TextInput& text, const std::vector<PartFile>& files);
[[nodiscard]] std::unique_ptr<ChunkInput> make_table_chunk_input(Table& table);

}  // namespace concerto::data
