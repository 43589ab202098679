// Telling a frozen holder of a file's lock from a living or a dead one.
#pragma once

#include <chrono>
#include <filesystem>

namespace concerto {

/// Whether the flock of this file or directory is still held after `patience`; returns as soon as it is not. False for
/// what cannot be opened. Where there are no locks, whatever is there counts as held.
[[nodiscard]] bool stays_locked(const std::filesystem::path& path, std::chrono::milliseconds patience);

}  // namespace concerto
