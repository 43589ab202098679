// Formats fields for writing comma-separated and tab-separated text.
#pragma once

#include <string>
#include <string_view>

namespace concerto {

/// Returns `text` as a single field, quoted as in RFC 4180 if it would otherwise be misread. If `separator` is a tab, a
/// quote character causes quoting only at the start of the field, because tools that simply split at tabs do not
/// understand quoting.
[[nodiscard]] std::string delimited_field(std::string_view text, char separator);

}  // namespace concerto
