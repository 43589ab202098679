// The layout of what a file holds as text, whatever it is written in.
#pragma once

#include "concerto/data/reader.hpp"

#include "data/bytes/text_input.hpp"
#include "data/parser/text_layout.hpp"

namespace concerto::data {

/// Looks at the beginning of `input` as `detect_layout` does, and tells it what must be known to read on: the lines
/// above the entries, and the fields of JSON that are columns. Throws what opening and `detect_layout` throw.
[[nodiscard]] TextLayout layout_of(TextInput& input, const ReadOptions& options, bool may_have_size = true);

}  // namespace concerto::data
