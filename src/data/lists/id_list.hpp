// Reads user-supplied lists of ids, such as the items in stock, the items of one category, or a blocklist.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "concerto/data/id_map.hpp"

#include "data/held_out.hpp"

namespace concerto {

struct IdList {
  std::vector<RowIndex> rows;  ///< The rows of the listed ids for which `IdMap::is_used` holds, sorted and distinct.
  IdMatch match;               ///< The number of distinct ids in the list, and how many of them are unknown.
  std::vector<std::string> unknown;  ///< The distinct unknown ids, normalized and in file order.
  std::string read_as;               ///< Describes for messages where the ids were found, such as "in column 2".
};

/// Reads a list of users or items, and looks them up in `known`. The file may have one id per line, have all ids on one
/// line, or be a table. In a table, the id column is chosen by its name, or else guessed from the contents, usually as
/// the column with the most distinct ids from `known`. The same compressions and encodings are supported as for data
/// files. The file may be empty or contain only unknown ids. Memory use can grow with the size of the text.
///
/// Throws Error{kBadInput} with the file name if the id column is ambiguous, and Error{kIo} if reading fails.
[[nodiscard]] IdList read_id_list(const std::filesystem::path& path, const IdMap& known, Side side);
[[nodiscard]] inline IdList read_item_list(const std::filesystem::path& path, const IdMap& items) {
  return read_id_list(path, items, Side::kItems);
}

}  // namespace concerto
