// Recognizes the markers for missing values and for rows of totals that databases, spreadsheets and programs write.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "table/reader.hpp"

namespace concerto::data {

/// The hint that is appended to error messages about missing values.
inline constexpr const char* kSkipMissingHint = "; to skip such lines, use data.missing = \"skip\" or --missing skip";

enum class CellKind : std::uint8_t {
  kData,
  kMissing,              ///< Missing among both numbers and strings, such as "", "NULL", "nan" or "#N/A".
  kMissingAmongNumbers,  ///< Missing among numbers but valid among strings, such as "None", "NA" or "Total".
};
[[nodiscard]] CellKind cell_kind(std::string_view text) noexcept;

/// Returns whether `text` labels a row of totals, such as "Total" or "Grand Total".
[[nodiscard]] bool is_total(std::string_view text) noexcept;

/// Returns the most frequent id of `column` if it is a word such as "None", which then probably marks missing ids.
/// Returns an empty string otherwise, or if there is a tie. `count_entries` returns the number of interactions of each
/// label, and is called only if the column contains such a word.
[[nodiscard]] std::string_view find_dominant_missing_word(
    const IdColumn& column, const std::function<std::vector<EntryIndex>()>& count_entries);

}  // namespace concerto::data
