// The temporary directory in which a job keeps its text or Parquet input in prepared form.
#pragma once

#include <filesystem>

#include "data/team/team.hpp"
#include "setup/data/preparing.hpp"

namespace concerto {

/// Whether several workers can share the work of filling.
[[nodiscard]] bool can_fill_together(const Preparation& task);

/// Fills the directory in this process, in memory if the data fits.
void fill_alone(const std::filesystem::path& directory, Preparation task, ThreadPool& pool, const Log& log);

/// Fills the directory of each member that `writes`, through the disk. Throws MemoryShortage on all members or none.
void fill_together(const std::filesystem::path& directory, Preparation task, const data::Team& team, bool writes,
                   ThreadPool& pool, const Log& log);

[[nodiscard]] SharedData open_text(const std::filesystem::path& directory, ThreadPool& pool);

}  // namespace concerto
