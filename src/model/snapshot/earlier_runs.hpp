// Lets a new run inspect and remove the checkpoints of an earlier run.
#pragma once

#include <filesystem>
#include <string>

#include "model/snapshot/snapshot.hpp"
#include "model/snapshot/snapshot_writer.hpp"

namespace concerto {

/// Records in the file `.finished` that the run of the newest checkpoint is complete and need not be resumed. Throws
/// Error{kIo} on failure.
void mark_run_as_finished(const std::filesystem::path& folder);
[[nodiscard]] bool is_of_finished_run(const Snapshot& snapshot);

/// Removes all checkpoints that are not set aside. The one named `spared`, and any that contain unrelated files, are
/// set aside instead. Throws Error{kIo} on failure.
void clear_snapshots(const SnapshotFolder& folder, const std::string& spared);

}  // namespace concerto
