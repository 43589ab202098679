// Converts a data file to a prepared directory. The data is spilled to disk if it may not fit in memory and its format
// allows that, and is otherwise prepared in memory. Both strategies give bit-identical directories.
#pragma once

#include <filesystem>
#include <functional>

#include "data/prepared/part_table.hpp"
#include "load/training_data.hpp"

namespace concerto {

struct Preparation : Loader {
  std::filesystem::path directory{};
  SharedKey key{};  ///< The encryption key, or null to write unencrypted files.
  /// Called once a stop request can no longer prevent the directory from being created. Not called if the data is
  /// spilled to disk.
  std::function<void()> on_last_step{};
};

/// Returns true if the workers of `team` can share the work. This is a collective.
[[nodiscard]] bool can_prepare_together(const Preparation& task, const data::Team& team);

/// Writes the directory in this process, and returns its record for `check_data`. Throws the errors of `Loader` and of
/// `Dataset::write`. The message of an Error{kOutOfMemory} says how much memory is needed.
DataRecord prepare(const Preparation& task);

/// Writes the directory like `prepare`, but always spills to disk. A team of workers writes it in parts, and `homes`
/// says which workers' directories keep each part. Throws `MemoryShortage` on all workers if the ids, or the
/// interactions of one user, do not fit in memory.
DataRecord prepare_spilled(const Preparation& task, const data::Team& team = {},
                           const prepared::PartHomes& homes = {{0}});

}  // namespace concerto
