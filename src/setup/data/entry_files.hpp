// Files of entries beside training data or a model, in the rows that these have: held-out entries, what users have
// seen, histories of new users.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"

#include "setup/data/file_layout.hpp"
#include "setup/data/reading_rules.hpp"

namespace concerto {

/// How such a file is read and built.
struct FileRules {
  ReadOptions reading;
  DatasetOptions building;
  /// What a model calls the first user of a matrix, whatever number the file gives it.
  std::optional<std::uint32_t> first_user = {};
  FileLayouts layouts = {};  ///< what `reading` says of text holds for files that have it
  Log log = {};              ///< is told how the file was read, and of times that cannot be read
  bool wants_times = false;  ///< Whether the times are read too, if the file has valid ones.
  Splits splits = {};
  bool only_pairs = false;  ///< Whether every pair counts, whatever its value.
};

/// One line on how such a file was read, if it is text.
void log_read_as(const std::filesystem::path& path, const ReadAs& read_as, const Log& log);

/// Reads a file, or the training set of a prepared directory.
[[nodiscard]] RawRatings read_entries(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool);

/// Which part of a prepared directory stands for it.
enum class PreparedPart { kTraining, kTest };

/// Reads a file, or a part of a prepared directory and nothing else of it, into the rows of two id maps.
/// Error{kBadInput} for a directory that lacks the test part.
[[nodiscard]] HeldOut load_into_rows(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                                     const FileRules& rules, PreparedPart part, ThreadPool& pool);

/// One line on how many ids of a file have no training entries, if there are such: a file of other ids than the model's
/// would else do nothing without a word.
void log_unknown_ids(const std::filesystem::path& path, const IdMatch& users, const IdMatch& items, const Log& log);

[[nodiscard]] bool has_same_ids(const Dataset& prepared, const IdMap& users, const IdMap& items);

}  // namespace concerto
