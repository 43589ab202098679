// Reads a list of ids, using the parsing options from the command line and from a model.
#pragma once

#include <filesystem>

#include "data/lists/id_list.hpp"
#include "table/reader.hpp"

namespace concerto::data {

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
  std::string warning;            ///< A warning if the layout of the file is ambiguous, and otherwise empty.
};

/// Reads a list of ids like the public overload of `read_id_list`, but with `options`. Also throws Error{kBadInput} if
/// a table with several columns lacks the one that `options.given` selects, unless `options.is_shared` is set.
[[nodiscard]] ListReadResult read_id_list(const std::filesystem::path& path, const IdMap& known, Side side,
                                          const ListOptions& options);

}  // namespace concerto::data
