// Reads a list of ids with the reading options of a command line and of a model.
#pragma once

#include <filesystem>

#include "concerto/data/id_list.hpp"
#include "concerto/data/reader.hpp"

namespace concerto::data {

/// Only the columns, separator, header, encoding and missing values of the ReadOptions are used.
struct ListOptions {
  ReadOptions given;    ///< from the command line
  ReadOptions trained;  ///< from the model; applies only where it fits the list
  /// Whether `given` may describe another file of the command. It then applies only where it fits the list.
  bool is_shared = false;
  /// The model's ids of the other side, which help to recognize interactions without a header. May be null.
  const IdMap* other_ids = nullptr;
  /// Rejects a list whose column or header would be a guess, for commands that remove what it names.
  bool must_be_certain = false;
};

struct ListRead {
  IdList list;
  bool has_given_column = false;  ///< whether the ids came from a column that ListOptions::given selects
  std::string warning;            ///< describes a choice that the file leaves in doubt; empty if there is none
};

/// Like the installed read_id_list. Also throws Error{kBadInput} if a table lacks the given column, unless the options
/// are shared.
[[nodiscard]] ListRead read_id_list(const std::filesystem::path& path, const IdMap& known, Side side,
                                    const ListOptions& options);

}  // namespace concerto::data
