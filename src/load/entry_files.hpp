// Reads interaction files for the builder. Held-out sets, seen items and histories of new users are mapped to the rows
// of a training set or a model.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>

#include "concerto/base/error.hpp"
#include "concerto/base/log.hpp"

#include "base/thread_pool.hpp"
#include "data/dataset.hpp"
#include "load/file_layout.hpp"
#include "load/reading_rules.hpp"
#include "load/user_items.hpp"

namespace concerto {

/// The options for reading an interaction file and building a matrix from it.
struct FileRules {
  ReadOptions reading;
  DataSpec building;
  /// The model's id for its first user. The first row of a matrix file gets this id, whatever number the file gives it.
  std::optional<std::uint32_t> first_user = {};
  /// The candidate text layouts. The first one that fits a file replaces the layout in `reading`.
  FileLayouts layouts = {};
  Log log = {};                    ///< Receives a description of how the file was parsed.
  bool only_pairs = false;         ///< Whether every user-item pair is used, regardless of its value.
  bool stores_times = false;       ///< Whether the file has timestamps that a later update or run may need.
  bool needs_valid_times = false;  ///< Whether timestamps that are wanted or stored must be readable.
};

using ReadLines = std::function<builder::Lines(const ReadOptions&)>;
/// Builds matrices from lines. With `stops_at_repeat`, it keeps nothing and returns false if a pair occurs more than
/// once.
using BuildLines = std::function<bool(builder::Lines, const DataSpec&, bool stops_at_repeat)>;

/// Reads a file and builds from it. If the rules keep the newest occurrence of a pair, the timestamps for that are read
/// in a second pass, and only if the file has such duplicates. Timestamps that the result depends on must be valid.
void read_and_build(const ReadLines& read, const BuildLines& build, const FileRules& rules,
                    const builder::Workspace& space);
/// Works like `read_and_build` for a test or validation file that is no prepared directory. `other` is as for
/// `read_lines`.
void read_held_out_and_build(const std::filesystem::path& path, const BuildLines& build, FileRules rules,
                             builder::Workspace& space, builder::Lines* other = nullptr);

/// Logs one line on how a text file was parsed, and the reader's warning if there is one. The training data has no
/// `path`.
void log_file_layout(const std::filesystem::path& path, const ReadAs& read_as, const Log& log);

/// Reads a file, or the training set of a prepared directory.
[[nodiscard]] RawRatings read_entries(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool);

/// Selects which set of a prepared directory is read.
enum class PreparedPart { kTraining, kTest };

/// Reads a file, or only the set `part` of a prepared directory, and maps its ids to the rows of `users` and `items`.
/// Throws Error{kBadInput} if the test set is requested from a directory that has none.
[[nodiscard]] HeldOut load_with_id_maps(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                                        const FileRules& rules, PreparedPart part, ThreadPool& pool);

/// Returns the test set of a prepared directory as lines, to which the limits on values have already been applied.
/// Throws Error{kBadInput} if there is none, or if its duplicates were merged by a rule that contradicts `rules`.
[[nodiscard]] RawRatings stored_test_lines(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool);

/// Maps `raw`, which was read from `path`, to the rows of the given id maps. The file is read again if timestamps are
/// needed. If `raw` has no values, the value filters such as `min_value` drop nothing.
[[nodiscard]] HeldOut build_with_id_maps(const std::filesystem::path& path, RawRatings raw, const IdMap& users,
                                         const IdMap& items, const FileRules& rules, ThreadPool& pool);

/// Returns true if the file should be spilled to disk. The estimate assumes that it has no more users than `users`.
[[nodiscard]] bool is_large_text(const std::filesystem::path& path, const IdMap& users, const FileRules& rules);

/// Works like `map_user_items` for a text file. With `spills`, the file goes through the system's temporary directory.
[[nodiscard]] UserItems load_pairs(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                                   FileRules rules, bool spills, ThreadPool& pool, const CheckPairs& check);

/// Logs how many ids of a file the model does not know, if there are any. Otherwise a file with the wrong ids would
/// silently have no effect.
void log_unknown_ids(const std::filesystem::path& path, const IdMatch& users, const IdMatch& items, const Log& log);

[[nodiscard]] bool has_same_ids(const Dataset& prepared, const IdMap& users, const IdMap& items);

}  // namespace concerto
