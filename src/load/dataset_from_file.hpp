// Reads a file of interactions and builds matrices from it. If a user-item pair occurs more than once, the rules may
// keep the newest occurrence. The timestamps for that are read in a second pass, and only if the file has such
// duplicates.
#pragma once

#include <filesystem>
#include <functional>

#include "concerto/base/error.hpp"

#include "base/thread_pool.hpp"
#include "data/build/repeats.hpp"
#include "data/dataset.hpp"
#include "data/spill/spill.hpp"
#include "load/entry_files.hpp"

namespace concerto {

/// Warns that the last line of duplicate pairs is kept instead of the newest, because `error` occurred in a timestamp.
void warn_of_invalid_timestamps(const Error& error, const Log& log);

/// Builds a data set from the interactions that `read` returns. `read` may be called again with other options. If there
/// are duplicate pairs and their timestamps cannot be read, the last line is kept and a warning is logged.
/// `before_building` may be empty.
[[nodiscard]] BuiltDataset build_dataset_from_file(const std::function<RawRatings(const ReadOptions&)>& read,
                                                   const FileRules& rules, ThreadPool& pool,
                                                   const std::function<void(const RawRatings&)>& before_building = {});

/// Maps `raw`, which was read from `path`, to the rows of the given id maps. The file is read again if timestamps are
/// needed. If `raw` has no values, the value filters such as `min_value` drop nothing.
[[nodiscard]] HeldOut build_with_id_maps(const std::filesystem::path& path, RawRatings raw, const IdMap& users,
                                         const IdMap& items, const FileRules& rules, ThreadPool& pool);

/// Works like `build_dataset_from_file`, but spills the text to disk and writes the data set as it is built.
/// `after_reading` may change the filters of `rules`. A validation split must also be set in the `JobPreparation` of
/// `work`.
BuildCounts spill_file(SpilledPreparation& work, const std::filesystem::path& path, const FileRules& rules,
                       const std::function<void(const RawRatings&, const ReadOptions&)>& after_reading,
                       const std::function<void()>& before_building = {});

/// Reads a test or validation file into `work`. This is the spilling counterpart of `load_with_id_maps`.
void spill_held_out_file(SpilledPreparation& work, SpilledPreparation::Input input, const std::filesystem::path& path,
                         const FileRules& rules);

}  // namespace concerto
