// The file in which a program hands interactions in memory to worker processes. It is an exact copy of RawRatings, so
// the workers build the same data set as the program would. It is temporary, and only the same version reads it.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string_view>

#include "concerto/data/reader.hpp"

namespace concerto::data {

/// Whether a file that begins with these bytes is such a file.
[[nodiscard]] bool is_handoff_file(std::string_view head) noexcept;

/// The number of interactions, from the first bytes of the file.
[[nodiscard]] std::uint64_t handoff_entries(std::string_view head) noexcept;

/// Throws Error{kIo}.
void write_handoff_file(const RawRatings& ratings, const std::filesystem::path& path);

/// The columns that the file has.
[[nodiscard]] ReadAs recognize_handoff_file(std::string_view head);

/// Throws Error{kCorrupt} if the file is damaged, and Error{kBadInput} if it lacks a column that `options` need.
[[nodiscard]] RawRatings read_handoff_file(const std::filesystem::path& path, const ReadOptions& options);

}  // namespace concerto::data
