// Reads additional interaction files, such as held-out sets, seen items and histories of new users, and maps their ids
// to the rows of a training set or a model.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>

#include "concerto/base/log.hpp"

#include "base/thread_pool.hpp"
#include "data/dataset.hpp"
#include "load/file_layout.hpp"
#include "load/reading_rules.hpp"

namespace concerto {

/// The options for reading an interaction file and building a matrix from it.
struct FileRules {
  ReadOptions reading;
  DatasetOptions building;
  /// The model's id for its first user. The first row of a matrix file gets this id, whatever number the file gives it.
  std::optional<std::uint32_t> first_user = {};
  /// The candidate text layouts. The first one that fits a file replaces the layout in `reading`.
  FileLayouts layouts = {};
  Log log = {};  ///< Receives a description of how the file was parsed, and warnings about invalid timestamps.
  bool wants_times = false;  ///< Whether the times are read too, if the file has valid ones.
  Splits splits = {};
  bool only_pairs = false;  ///< Whether every user-item pair is used, regardless of its value.
};

/// Logs one line on how a text file was parsed, and the reader's warning if there is one.
void log_file_layout(const std::filesystem::path& path, const ReadAs& read_as, const Log& log);

/// Reads a file, or the training set of a prepared directory.
[[nodiscard]] RawRatings read_entries(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool);

/// Selects which set of a prepared directory is read.
enum class PreparedPart { kTraining, kTest };

/// Reads a file, or only the set `part` of a prepared directory, and maps its ids to the rows of `users` and `items`.
/// Throws Error{kBadInput} if the test set is requested from a directory that has none.
[[nodiscard]] HeldOut load_with_id_maps(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                                        const FileRules& rules, PreparedPart part, ThreadPool& pool);

/// Logs how many ids of a file the model does not know, if there are any. Otherwise a file with the wrong ids would
/// silently have no effect.
void log_unknown_ids(const std::filesystem::path& path, const IdMatch& users, const IdMatch& items, const Log& log);

[[nodiscard]] bool has_same_ids(const Dataset& prepared, const IdMap& users, const IdMap& items);

}  // namespace concerto
