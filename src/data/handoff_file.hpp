// Reads and writes the temporary file through which a program passes its in-memory interactions to worker processes.
// The file holds the ids, values, times and shape of a `RawRatings` unchanged, so the workers build the same data set
// as the program would. Only the version of Concerto that wrote the file reads it.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string_view>

#include "table/reader.hpp"

namespace concerto::data {

/// Returns whether `head`, the first bytes of a file, identifies a handoff file.
[[nodiscard]] bool is_handoff_file(std::string_view head) noexcept;

/// Returns the number of interactions, given the first bytes of a handoff file.
[[nodiscard]] std::uint64_t handoff_entry_count(std::string_view head) noexcept;

/// Writes `ratings` to a handoff file. Throws Error{kIo} if writing fails.
void write_handoff_file(RawRatings ratings, const std::filesystem::path& path);

/// Returns which columns a handoff file has, given its first bytes.
[[nodiscard]] ReadAs recognize_handoff_file(std::string_view head);

/// Reads a handoff file. Throws Error{kCorrupt} if the file is damaged, and Error{kBadInput} if it lacks a column that
/// `options` requires.
[[nodiscard]] RawRatings read_handoff_file(const std::filesystem::path& path, const ReadOptions& options);

}  // namespace concerto::data
