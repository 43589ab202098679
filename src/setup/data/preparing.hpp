// From a file to a prepared directory: in memory where that surely fits, else through the disk. The bytes are the same.
#pragma once

#include <filesystem>
#include <functional>

#include "concerto/data/spill.hpp"

#include "data/prepared/parts/part_table.hpp"
#include "setup/data/training_data.hpp"

namespace concerto {

struct Preparation : Loader {
  std::filesystem::path directory{};
  SharedKey key{};                       ///< Without one, the files are plain.
  std::function<void()> on_last_step{};  ///< Is called once a stop would no longer keep the directory from appearing.
};

/// Whether the members of a team can share the work. They all call this together.
[[nodiscard]] bool can_prepare_together(const Preparation& task, const data::Team& team);

/// Writes the directory in this process, and returns its record for check_data. Throws the errors of the loader and of
/// Dataset::write. Error{kOutOfMemory} names the memory that would do.
DataRecord prepare(const Preparation& task);

/// Does the same through the disk. A team writes the directory in parts, which it keeps in `homes`. Throws
/// MemoryShortage on all members if the ids or the interactions of one user do not fit.
DataRecord prepare_spilled(const Preparation& task, const data::Team& team = {},
                           const prepared::PartHomes& homes = {{0}});

}  // namespace concerto
