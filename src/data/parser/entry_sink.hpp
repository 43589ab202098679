// Where the reader of text puts entries: into arrays (array_sink.hpp), or into files (spill/spilled_ratings.hpp).
// Sides are those of the parser: 0 for users, 1 for items.
#pragma once

#include <cstddef>
#include <string>

#include "concerto/data/reader.hpp"

#include "data/parser/text_parser.hpp"
#include "data/team/team.hpp"

namespace concerto::data {

class EntrySink {
 public:
  virtual ~EntrySink() = default;
  /// The file is read from its beginning, perhaps once more: what came before is void.
  virtual void begin(const ParseRules& rules) = 0;
  /// Numbers the labels of a chunk before it is appended. Called from several threads, in no order.
  virtual void take_ids(TextParser& chunk) = 0;
  /// One chunk at a time, in the order of the file, of which the share `progress` is read.
  virtual void append(const TextParser& chunk, double progress) = 0;
  /// From the thread that has appended, while no other waits for it.
  virtual void look_ahead() {}
  /// The number of Parquet row groups that may wait in memory. A sink with a memory limit allows none.
  [[nodiscard]] virtual unsigned groups_ahead() const { return 0; }
  /// The workers that read the file together. Each sink then gets the chunks of its own share.
  [[nodiscard]] virtual Team team() const { return {}; }
  /// All chunks have come.
  virtual void end() {}

  /// Sorts the labels of a side, folds whole numbers, and replaces the ids of the entries with their ranks. If a label
  /// is_cut_number, returns the first such label instead.
  [[nodiscard]] virtual std::string sort_labels(std::size_t side, bool saw_decimal, IdColumn& column) = 0;
  /// See data::busiest_missing_word. `column` is the one that `sort_labels` was given.
  [[nodiscard]] virtual std::string busiest_word(std::size_t side, const IdColumn& column) = 0;
  /// See add_mirror_images.
  virtual void mirror(int sign, const std::string& file) = 0;
};

}  // namespace concerto::data
