// Divides the files of a table among workers by byte ranges.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "base/team.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/part_files.hpp"

namespace concerto::data {

/// The ascending offsets within a file at which a share may begin, or nothing if it may begin anywhere.
using FileCuts = std::optional<std::vector<std::uint64_t>>;

/// Treats the files as one concatenated byte sequence that is divided among the workers. Returns the range of each file
/// that belongs to one worker's `share`. The largest share is within about 3 % of the smallest that the cuts allow.
/// `find_cuts` is called only for files in which a share might begin. Without it, files are cut anywhere.
[[nodiscard]] std::vector<ByteRange> share_byte_ranges(std::span<const PartFile> files, Share share,
                                                       const std::function<FileCuts(const PartFile&)>& find_cuts = {});

/// Returns the offset just after the first newline at or after `offset`, or the file size if there is none.
[[nodiscard]] std::uint64_t next_line_start(const PartFile& file, std::uint64_t offset);
[[nodiscard]] std::uint64_t lines_before(const std::filesystem::path& file, std::uint64_t offset);

/// Returns whether all members of `team` see identical data at `path`. If the sizes and modification times all match,
/// only samples of the contents are compared.
[[nodiscard]] bool have_same_files(const Team& team, const std::filesystem::path& path);

}  // namespace concerto::data
