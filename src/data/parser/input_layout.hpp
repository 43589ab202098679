// The layout of what a file holds as text, whatever it is written in.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/bytes/text_input.hpp"
#include "data/parser/text_layout.hpp"

namespace concerto::data {

/// Looks at the beginning of `input` as `detect_layout` does, and tells it what must be known to read on: the lines
/// above the entries, and the fields of JSON that are columns. Throws what opening and `detect_layout` throw.
[[nodiscard]] TextLayout layout_of(TextInput& input, const std::vector<PartFile>& files, const ReadOptions& options,
                                   bool may_have_size = true);

/// The first records of a file whose fields have names, as in JSON and Parquet.
struct NamedSample {
  std::function<std::string(const std::vector<JsonField>&)> rows;  ///< lines of these fields, separated by tabs
  std::string file;
  std::string where;  ///< the place that errors name
  bool is_whole = false;
  std::vector<std::string> partitions;  ///< the fields that come from the names of folders
};

/// Reorders `fields`, and removes lists that are not read, so that they are the columns of the layout.
[[nodiscard]] TextLayout layout_of_named_fields(std::vector<JsonField>& fields, const NamedSample& sample,
                                                const ReadOptions& options);

}  // namespace concerto::data
