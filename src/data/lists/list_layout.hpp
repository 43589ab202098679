// Finds where the ids are in a list of users or items, from the first lines of the file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/data/id_map.hpp"

#include "data/bytes/text_input.hpp"
#include "data/lists/list_options.hpp"
#include "data/table/table.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {

inline constexpr std::size_t kLongestListLine = std::size_t{1} << 26U;
inline constexpr const char* kListLineTooLong = "a line is longer than 64 MiB; write one id per line";

enum class ListShape : std::uint8_t {
  kLines,     ///< Each line is an id, even if it contains separators.
  kColumn,    ///< One column of a table has the ids.
  kFields,    ///< All fields from `column` on are ids.
  kBrackets,  ///< The file is one list in brackets, which may span lines.
};

struct ListLayout {
  ListShape shape = ListShape::kLines;
  Delimiter delimiter = Delimiter::kComma;
  std::size_t column = 0;   ///< counted from 0
  std::size_t columns = 0;  ///< the number of fields in most lines of a table
  std::string header;       ///< the header line, which is repeated in joined files; empty if there is none
  std::uint64_t skip_bytes = 0;
  std::uint64_t skip_lines = 0;
  bool has_numbers = false;  ///< The ids are numbers, so a word such as "None" is a missing value.
  bool has_given_column = false;
  std::string read_as;  ///< see IdList::read_as
  std::string warning;  ///< describes a choice that the file leaves in doubt; empty if there is none
};

/// The row of an id that has training interactions.
[[nodiscard]] std::optional<RowIndex> used_row_of(std::string_view id, const IdMap& known);

/// Whether the line is a comment, or a rule or footer of an SQL client, such as "---+---" and "(3 rows)".
[[nodiscard]] bool is_list_comment(std::string_view line);

/// Also prepares `input` for reading JSON lines or part files. Returns nothing for a file without data. Throws
/// Error{kBadInput} if the file is not text or the column cannot be identified.
[[nodiscard]] std::optional<ListLayout> find_list_layout(TextInput& input, const IdMap& known, Side side,
                                                         const ListOptions& options);

[[nodiscard]] ListLayout find_list_layout(const Table& table, const IdMap& known, Side side,
                                          const ListOptions& options);

}  // namespace concerto::data
