// Where the reader of text puts entries: into arrays (array_sink.hpp), or into files (spill/spilled_ratings.hpp).
// Sides are those of the parser: 0 for users, 1 for items.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "data/parser/text_parser.hpp"

namespace concerto::data {

class EntrySink {
 public:
  virtual ~EntrySink() = default;
  /// The file is read from its beginning, perhaps once more: what came before is void.
  virtual void begin(const ParseRules& rules) = 0;
  /// From several threads, in no order. False: there is no room for the labels of this chunk, and `end` will say so.
  [[nodiscard]] virtual bool admits(const TextParser& /*chunk*/) { return true; }
  /// One chunk at a time, in the order of the file, of which the share `progress` is read.
  virtual void append(const TextParser& chunk, double progress) = 0;
  /// From the thread that has appended, while no other waits for it.
  virtual void look_ahead() {}
  /// All chunks have come.
  virtual void end() {}

  /// Each id of a side becomes numbers[id].
  virtual void renumber(std::size_t side, std::span<const std::uint32_t> numbers) = 0;
  /// How many entries each id of a side has; all are below `ids`.
  [[nodiscard]] virtual std::vector<EntryIndex> count(std::size_t side, std::size_t ids) = 0;
  /// See add_mirror_images.
  virtual void mirror(int sign, const std::string& file) = 0;
};

}  // namespace concerto::data
