// Files of entries, read and built in one go. Of several entries of a pair the newest may be the one that counts; times
// are read for that only where pairs do repeat, by reading the file again.
#pragma once

#include <filesystem>
#include <functional>
#include <optional>

#include "concerto/base/error.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/data/spill.hpp"

#include "data/dataset/repeats.hpp"
#include "setup/data/entry_files.hpp"

namespace concerto {

/// Training data of a file, and how the file was read.
struct BuiltFile {
  BuiltDataset data;
  FileFormat format;
  ReadAs read_as;
};

/// Held-out parts to split off.
struct Splits {
  std::optional<SplitOptions> test;
  std::optional<SplitOptions> validation;
};

/// Warns that the order of lines decides between duplicates, because of this error in a timestamp.
void warn_of_unread_times(const Error& error, const Log& log);

/// `after_reading` is called before anything is built. Where pairs repeat and times, which decide between them, cannot
/// be read, the last line counts, and a warning says so.
[[nodiscard]] BuiltFile build_file(const std::filesystem::path& path, const FileRules& rules, const Splits& splits,
                                   ThreadPool& pool, const std::function<void(const ReadAs&)>& after_reading);

/// `raw`, which was read of `path`, in the rows of two id maps. Where values may be missing and are, no entry is below
/// `min_value`.
[[nodiscard]] HeldOut build_in_rows(const std::filesystem::path& path, RawRatings raw, const IdMap& users,
                                    const IdMap& items, const FileRules& rules, ThreadPool& pool);

/// What build_file does, for text that is spilled and written as it is built. `add_test` is called before each
/// attempt to write. A validation split must also be in the JobPreparation of `work`.
[[nodiscard]] PreparedFacts spill_file(SpilledPreparation& work, const std::filesystem::path& path,
                                       const FileRules& rules, const Splits& splits,
                                       const std::function<void(const RawRatings&)>& after_reading,
                                       const std::function<void()>& add_test);

/// Reads its test file, as load_into_rows does.
void spill_test_file(SpilledPreparation& work, const std::filesystem::path& path, const FileRules& rules);

}  // namespace concerto
