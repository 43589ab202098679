// Converts a data file to a prepared directory. This chooses the budget of the builder, on which the result does not
// depend.
#pragma once

#include <filesystem>

#include "data/build/workspace.hpp"
#include "data/prepared/part_files.hpp"
#include "load/training_data.hpp"

namespace concerto {

struct Preparation : Loader {
  std::filesystem::path directory{};
  SharedKey key{};  ///< The encryption key, or null to write unencrypted files.
};

/// Returns true if the workers of `team` can share the work. This is a collective.
[[nodiscard]] bool can_prepare_together(const Preparation& task, const data::Team& team);

/// Writes the directory in this process, and returns its record for `check_data`. Throws the errors of `Loader` and of
/// the builder. The message of an Error{kOutOfMemory} says how much memory is needed.
DataRecord prepare(const Preparation& task);

/// Writes the directory like `prepare`, but always spills to disk. A team of workers writes it in parts, and `homes`
/// says which workers' directories keep each part. Throws `MemoryShortage` on all workers if the ids, or the
/// interactions of one user, do not fit in memory.
DataRecord prepare_spilled(const Preparation& task, const data::Team& team = {},
                           const prepared::PartHomes& homes = {{0}});

}  // namespace concerto
