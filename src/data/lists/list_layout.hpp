// Detects the layout of a file that lists user or item ids, based on its first lines.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/data/id_map.hpp"

#include "data/lists/list_options.hpp"
#include "table/bytes/text_input.hpp"
#include "table/text/text_fields.hpp"
#include "table/typed/table.hpp"

namespace concerto::data {

inline constexpr std::size_t kLongestListLine = std::size_t{1} << 26U;
inline constexpr const char* kListLineTooLong = "a line is longer than 64 MiB; write one id per line";

enum class ListShape : std::uint8_t {
  kLines,     ///< Each line is an id, even if it contains separators.
  kColumn,    ///< One column of a table has the ids.
  kFields,    ///< All fields from `column` on are ids.
  kBrackets,  ///< The ids are in lists in brackets, which may span lines.
};

struct ListLayout {
  ListShape shape = ListShape::kLines;
  Delimiter delimiter = Delimiter::kComma;
  std::size_t column = 0;   ///< The 0-based column of the ids.
  std::size_t columns = 0;  ///< The number of fields in most lines of a table.
  std::string header;       ///< The header line, or empty if there is none. It recurs in files that were concatenated.
  std::uint64_t skip_bytes = 0;
  std::uint64_t skip_lines = 0;
  bool has_numbers = false;  ///< Whether the ids are numbers, so that a word such as "None" is a missing value.
  bool has_given_column = false;
  std::string read_as;  ///< Describes for messages where the ids were found, such as "in column 2".
  std::string warning;  ///< A warning if the layout is ambiguous, and otherwise empty.
};

/// Returns the row of `id`, or nullopt if the id is unknown or `IdMap::is_used` is false for its row.
[[nodiscard]] std::optional<RowIndex> find_trained_row(std::string_view id, const IdMap& known);

/// Whether the line is a comment, or a rule or footer of an SQL client, such as "---+---" and "(3 rows)".
[[nodiscard]] bool is_list_comment(std::string_view line);

/// Detects the layout of a text file, and configures `input` for reading JSON lines or part files. Returns nullopt for
/// a file without data. Throws Error{kBadInput} if the file is not text or the id column cannot be identified.
[[nodiscard]] std::optional<ListLayout> find_list_layout(TextInput& input, const IdMap& known, Side side,
                                                         const ListOptions& options);

[[nodiscard]] ListLayout find_list_layout(const Table& table, const IdMap& known, Side side,
                                          const ListOptions& options);

}  // namespace concerto::data
