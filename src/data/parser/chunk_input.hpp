// What the reader's pipeline reads from: lines of text, or batches of a typed table. Both go through one parser, so
// that ids, values, times and missing cells follow the same rules.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/bytes/text_input.hpp"
#include "data/parser/line_chunks.hpp"
#include "data/parser/text_layout.hpp"
#include "data/table/table.hpp"

namespace concerto::data {

class ChunkInput {
 public:
  virtual ~ChunkInput() = default;
  /// See `detect_layout`.
  [[nodiscard]] virtual TextLayout layout(const ReadOptions& options, bool may_have_size) = 0;
  /// Starts a pass over a share of the input. Parquet may decode up to `groups_ahead` row groups before their turn.
  virtual void begin(const TextLayout& layout, const ReadOptions& options, unsigned groups_ahead, Share share) = 0;
  /// Returns false at the end. One thread calls it at a time.
  virtual bool next(TextChunk& chunk) = 0;

  /// The first file with data.
  [[nodiscard]] virtual std::string file() const = 0;
  /// For a line of the current pass, counted from 0, and a field, counted from 1. Field 0 stands for the whole line.
  [[nodiscard]] virtual std::string place_of(std::uint64_t line, std::uint64_t field) const = 0;
  [[nodiscard]] virtual std::uint64_t bytes() const = 0;
  [[nodiscard]] virtual FileFormat format(const TextLayout& layout) const = 0;
};

/// The arguments must outlive the result.
[[nodiscard]] std::unique_ptr<ChunkInput> text_chunks(TextInput& text, const std::vector<PartFile>& files);
[[nodiscard]] std::unique_ptr<ChunkInput> table_chunks(Table& table);

}  // namespace concerto::data
