// From a file to a prepared directory: in memory where that surely fits, else through the disk. The bytes are the same.
#pragma once

#include <filesystem>
#include <functional>

#include "concerto/data/spill.hpp"

#include "setup/data/training_data.hpp"

namespace concerto {

struct Preparation : Loader {
  std::filesystem::path directory{};
  SharedKey key{};                       ///< Without one, the files are plain.
  std::function<void()> on_last_step{};  ///< Is called once a stop would no longer keep the directory from appearing.
};

/// Whether the training set comes from one text or Parquet input.
[[nodiscard]] bool can_spill(const Preparation& task);

/// Writes the directory in this process, and returns its record for check_data. Throws the errors of the loader and of
/// Dataset::write. Error{kOutOfMemory} names the memory that would do.
DataRecord prepare(const Preparation& task);

/// Does the same through the disk, on each member of a team that `writes`. Throws MemoryShortage on all members if the
/// ids or the interactions of one user do not fit.
DataRecord prepare_spilled(const Preparation& task, const data::Team& team = {}, bool writes = true);

}  // namespace concerto
