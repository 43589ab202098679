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

/// Writes the directory like `prepare`, but always spills to disk, which leaves the memory to a run that is training.
DataRecord prepare_spilled(const Preparation& task);

/// Writes the directory in parts, one for each worker of `team`. `homes` says which workers' directories keep each
/// part. The workers spill only if the share of one does not fit in its memory. Throws `MemoryShortage` on all workers
/// if the ids, or the interactions of one user, do not fit either.
DataRecord prepare_together(const Preparation& task, const data::Team& team, const prepared::PartHomes& homes);

}  // namespace concerto
