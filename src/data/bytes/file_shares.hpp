// Divides the files of a table among workers by their bytes.
#pragma once

#include <cstdint>
#include <filesystem>
#include <span>
#include <vector>

#include "data/bytes/part_files.hpp"
#include "data/team/team.hpp"

namespace concerto::data {

struct ByteRange {
  std::uint64_t begin = 0;
  std::uint64_t end = 0;
  [[nodiscard]] bool empty() const noexcept { return begin >= end; }
};

/// Returns the bytes of each file that belong to the share, if the files are laid end to end.
[[nodiscard]] std::vector<ByteRange> bytes_of_share(std::span<const PartFile> files, Share share);

/// Returns the offset after the first newline from `offset` on, or the size of the file.
[[nodiscard]] std::uint64_t next_line_start(const PartFile& file, std::uint64_t offset);
[[nodiscard]] std::uint64_t lines_before(const std::filesystem::path& file, std::uint64_t offset);

/// Whether all members have the same bytes at `path`. They read them only if sizes and times leave that open.
[[nodiscard]] bool have_same_files(const Team& team, const std::filesystem::path& path);

}  // namespace concerto::data
