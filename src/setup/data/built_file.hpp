// Files of entries, read and built in one go. Of several entries of a pair the newest may be the one that counts; times
// are read for that only where pairs do repeat, by reading the file again.
#pragma once

#include <filesystem>
#include <functional>

#include "concerto/base/error.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/data/spill.hpp"

#include "data/dataset/repeats.hpp"
#include "setup/data/entry_files.hpp"

namespace concerto {

/// Warns that the order of lines decides between duplicates, because of this error in a timestamp.
void warn_of_unread_times(const Error& error, const Log& log);

/// Builds what `read` returns, which may be called again with other options. If pairs repeat and their times cannot be
/// read, the last line counts, and a warning says so. `before_building` may be empty.
[[nodiscard]] BuiltDataset build_file(const std::function<RawRatings(const ReadOptions&)>& read, const FileRules& rules,
                                      ThreadPool& pool,
                                      const std::function<void(const RawRatings&)>& before_building = {});

/// `raw`, which was read of `path`, in the rows of two id maps. Where values may be missing and are, no entry is below
/// `min_value`.
[[nodiscard]] HeldOut build_in_rows(const std::filesystem::path& path, RawRatings raw, const IdMap& users,
                                    const IdMap& items, const FileRules& rules, ThreadPool& pool);

/// Does what build_file does, for text that is spilled and written as it is built. `after_reading` may change the
/// filters of `rules`. A validation split must also be in the JobPreparation of `work`.
BuildCounts spill_file(SpilledPreparation& work, const std::filesystem::path& path, const FileRules& rules,
                       const std::function<void(const RawRatings&, const ReadOptions&)>& after_reading,
                       const std::function<void()>& before_building = {});

/// Reads its test file, as load_into_rows does.
void spill_held_out_file(SpilledPreparation& work, SpilledPreparation::Input input, const std::filesystem::path& path,
                         const FileRules& rules);

}  // namespace concerto
