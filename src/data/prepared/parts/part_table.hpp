// Describes how the large files of a job's prepared directory are divided into parts, one for each worker that prepared
// it. See ../README.md.
#pragma once

#include <cstdint>
#include <filesystem>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace concerto::prepared {

/// The byte range of a file that one part holds.
struct FileRange {
  std::string whole;  ///< The name of the whole file.
  std::uint64_t part = 0;
  std::string name;  ///< The name of the file that holds this range in the part's folder.
  std::uint64_t bytes = 0;
};

/// Describes where the parts are kept. Workers that share a file system share one directory, called their home. A home
/// is identified by the lowest-numbered of these workers.
struct PartHomes {
  static constexpr std::size_t kCopiesForRecovery = 2;

  std::vector<std::uint64_t> homes;  ///< The home of each part.
  std::uint64_t copies = kCopiesForRecovery;

  /// Returns all homes in the order in which they keep copies of a part. The part's own home comes first.
  [[nodiscard]] std::vector<std::uint64_t> homes_in_copy_order(std::uint64_t part) const;
};

struct PartTable : PartHomes {
  std::vector<FileRange> ranges{};  ///< The ranges of all files. Those of one file are in file order.
  /// For each matrix, the name of its offsets file and its number of non-empty rows.
  std::vector<std::pair<std::string, std::uint64_t>> used_rows{};
};

[[nodiscard]] std::string encode_parts(const PartTable& table);
/// Parses the result of `encode_parts`. Throws Error{kCorrupt} with the location `where` if it is invalid.
[[nodiscard]] PartTable decode_parts(std::span<const std::byte> bytes, const std::string& where);

/// Returns the folder of a part, which is a sibling of `directory`.
[[nodiscard]] std::filesystem::path part_folder(const std::filesystem::path& directory, std::uint64_t part);

}  // namespace concerto::prepared
