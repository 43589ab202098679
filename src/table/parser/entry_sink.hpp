// The interface to which the reader delivers parsed interactions. Implementations store them in arrays (array_sink.hpp)
// or in files (data/build/lines.cpp). As in the parser, `side` is 0 for users and 1 for items.
#pragma once

#include <cstddef>
#include <string>

#include "base/team.hpp"
#include "table/parser/text_parser.hpp"
#include "table/reader.hpp"

namespace concerto::data {

class EntrySink {
 public:
  virtual ~EntrySink() = default;
  /// Starts a pass over the file and discards the results of any earlier pass.
  virtual void begin(const ParseRules& rules) = 0;
  /// Assigns numbers to the string ids of a chunk before it is appended. Called from several threads, in any order.
  virtual void number_labels(TextParser& chunk) = 0;
  /// Appends the interactions of a chunk. Called for one chunk at a time, in file order. `progress` is the fraction of
  /// the file that has been read.
  virtual void append(const TextParser& chunk, double progress) = 0;
  /// Lets the sink prepare for later chunks. Called by the thread that has just appended, after it has let the next
  /// thread proceed.
  virtual void prepare_next_append() {}
  /// Returns how many Parquet row groups may be decoded in advance. A sink with a memory limit allows none.
  [[nodiscard]] virtual unsigned row_groups_ahead() const { return 0; }
  /// Returns the workers that read the file together. Each worker's sink gets only the chunks of its own share.
  [[nodiscard]] virtual Team team() const { return {}; }
  /// Called after the last chunk has been appended.
  virtual void end() {}

  /// Sorts the string ids of a side, merges different spellings of the same whole number, and renumbers the
  /// interactions by sorted position. Returns an empty string on success. If `is_rounded_number` holds for an id,
  /// returns the first such id instead. `ArraySink` neither merges nor checks the ids of a data frame, which keep their
  /// spelling.
  [[nodiscard]] virtual std::string sort_labels(std::size_t side, bool saw_decimal, IdColumn& column) = 0;
  /// Returns the result of `find_dominant_missing_word` for a side. `column` must be the one that was passed to
  /// `sort_labels`.
  [[nodiscard]] virtual std::string dominant_missing_word(std::size_t side, const IdColumn& column) = 0;
  /// Adds the other triangle of a symmetric or skew-symmetric matrix. See `add_mirror_images`.
  virtual void mirror_triangle(int sign, const std::string& file) = 0;
};

}  // namespace concerto::data
