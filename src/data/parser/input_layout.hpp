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

/// Finds the layout of a table that has only these fields.
using DetectLayout = std::function<TextLayout(const std::vector<JsonField>&, const ReadOptions&)>;

/// For fields with names, as in JSON and Parquet. With `moves_lists`, lists go to the end of `fields`, or are removed
/// if they are not read. The columns of the layout are the fields that remain.
[[nodiscard]] TextLayout layout_of_named_fields(std::vector<JsonField>& fields, const DetectLayout& detect,
                                                const ReadOptions& options, bool moves_lists);

}  // namespace concerto::data
