// Cells that hold nothing, and rows that are no entries, as databases, spreadsheets and programs write them.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "concerto/data/reader.hpp"

namespace concerto::data {

/// Ends messages about what is missing.
inline constexpr const char* kSkipRemedy = "; to skip such lines, use data.missing = \"skip\" or --missing skip";

enum class CellKind : std::uint8_t {
  kData,
  kMissing,           ///< nothing, or what nobody is called: "", "NULL", "nan", "#N/A"
  kMissingOfNumbers,  ///< "None", "NA", "Total": a word like others, unless all others are numbers
};
[[nodiscard]] CellKind cell_kind(std::string_view text) noexcept;

/// "Total", "Grand Total": the name of a row of sums.
[[nodiscard]] bool is_total(std::string_view text) noexcept;

/// The id among words, such as "None", that has more entries than any other one, as missing ids have; empty if there is
/// none. Asks for the entries of each label only where there is such a word.
[[nodiscard]] std::string_view busiest_missing_word(const IdColumn& column,
                                                    const std::function<std::vector<EntryIndex>()>& count_entries);

}  // namespace concerto::data
