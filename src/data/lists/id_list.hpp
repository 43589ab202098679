// Reads user-supplied lists of ids, such as the items in stock, the items of one category, or a blocklist.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "concerto/data/id_map.hpp"

#include "data/held_out.hpp"
#include "table/reader.hpp"

namespace concerto {

struct IdList {
  std::vector<RowIndex> rows;  ///< The rows of the listed ids for which `IdMap::is_used` holds, sorted and distinct.
  IdMatch match;               ///< The number of distinct ids in the list, and how many of them are unknown.
  std::vector<std::string> unknown;  ///< The distinct unknown ids, normalized and in file order.
  std::string read_as;               ///< Describes for messages where the ids were found, such as "in column 2".
};

namespace data {

/// Options for reading a list of ids. Of each `ReadOptions`, only the columns, separator, header, encoding and
/// missing-value settings are used.
struct ListOptions {
  ReadOptions given;    ///< The options from the command line.
  ReadOptions trained;  ///< The options that the model was trained with. Each applies only if it fits the list.
  /// Whether `given` may be meant for another input file of the command. If so, each option applies only if it fits the
  /// list.
  bool is_shared = false;
  /// The model's item ids for a list of users, or its user ids for a list of items. They help to recognize a file of
  /// interactions without a header. May be null.
  const IdMap* other_ids = nullptr;
  /// Whether to reject a list whose column or header would have to be guessed. Commands that delete the listed ids set
  /// this.
  bool must_be_certain = false;
};

struct ListReadResult {
  IdList list;
  bool has_given_column = false;  ///< Whether the ids came from a column that `ListOptions::given` selects.
};

/// Reads a list of users or items, and looks them up in `known`. The file may have one id per line, have all ids on one
/// line, or be a table. In a table, the id column is chosen by its name, or else guessed from the contents, usually as
/// the column with the most distinct ids from `known`. The same compressions and encodings are supported as for data
/// files. The file may be empty or contain only unknown ids. Memory use can grow with the size of the text.
///
/// Throws Error{kBadInput} with the file name if the id column is ambiguous, or if a table with several columns lacks
/// the one that `options.given` selects and `options.is_shared` is not set. Throws Error{kIo} if reading fails.
[[nodiscard]] ListReadResult read_id_list(const std::filesystem::path& path, const IdMap& known, Side side,
                                          const ListOptions& options = {});

}  // namespace data

}  // namespace concerto
