// Checkpoints in an object store, which cannot rename. Workers upload their parts directly to FOLDER/.parts/RUN-TURN.
// The checkpoint's own name is then a pointer to those parts (base/storage/remote_directory.hpp), so it appears and
// disappears in one step.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>

namespace concerto::snapshots {

[[nodiscard]] std::filesystem::path remote_parts_path(const std::filesystem::path& folder, std::uint64_t run,
                                                      std::uint64_t turn);

/// Makes `to` a checkpoint that points to the parts at `from`, which is a prefix of uploaded parts or an existing
/// checkpoint. An existing checkpoint loses its old name.
void move_remote_snapshot(const std::filesystem::path& from, const std::filesystem::path& to);

/// Removes the parts that `is_chosen(run, turn)` selects, unless a checkpoint points to them.
void remove_unused_parts(const std::filesystem::path& folder,
                         const std::function<bool(std::uint64_t, std::uint64_t)>& is_chosen);

}  // namespace concerto::snapshots
