// What a new run needs to know about the checkpoints of an earlier one, and how it clears them away.
#pragma once

#include <filesystem>
#include <string>

#include "concerto/model/snapshot.hpp"
#include "concerto/model/snapshot_writer.hpp"

namespace concerto {

/// Notes in the file `.finished` that the run of the newest checkpoint needs no continuation. Throws Error{kIo}.
void mark_run_as_finished(const std::filesystem::path& folder);
[[nodiscard]] bool is_of_finished_run(const Snapshot& snapshot);

/// Removes the checkpoints, except those that are set aside. The one named `spared`, and any that hold other files too,
/// are set aside instead. Throws Error{kIo}.
void clear_snapshots(const SnapshotFolder& folder, const std::string& spared);

}  // namespace concerto
