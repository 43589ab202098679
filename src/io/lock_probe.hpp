// Detects whether the holder of a file lock is hung, as opposed to running normally or dead.
#pragma once

#include <chrono>
#include <filesystem>

namespace concerto {

/// Waits up to `patience` for the flock on a file or directory to be released, and returns true if it is still held.
/// Returns false if the path cannot be opened. On a file system without locks, any existing path counts as locked.
[[nodiscard]] bool stays_locked(const std::filesystem::path& path, std::chrono::milliseconds patience);

}  // namespace concerto
