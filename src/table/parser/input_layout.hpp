// Detects the layout of an input file, whether it is delimited text or JSON lines.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "table/bytes/text_input.hpp"
#include "table/parser/text_layout.hpp"
#include "table/reader.hpp"

namespace concerto::data {

/// Runs `detect_layout` on the beginning of `input`. Also configures `input` with what it needs to read on, namely the
/// header lines and the JSON fields that become columns. Propagates the errors from opening the file and from
/// `detect_layout`.
[[nodiscard]] TextLayout detect_input_layout(TextInput& input, const std::vector<PartFile>& files,
                                             const ReadOptions& options, bool may_have_size = true);

/// A function that detects the layout of a table that has only the given fields.
using DetectLayout = std::function<TextLayout(const std::vector<JsonField>&, const ReadOptions&)>;

/// Detects the layout of a format with named fields, such as JSON or Parquet. With `moves_lists`, list fields are moved
/// to the end of `fields`, or are removed if they will not be read. The layout's column numbers refer to the resulting
/// `fields`.
[[nodiscard]] TextLayout layout_of_named_fields(std::vector<JsonField>& fields, const DetectLayout& detect,
                                                const ReadOptions& options, bool moves_lists);

}  // namespace concerto::data
