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

  /// For each part, the lowest-numbered worker that shares a file system with the part's writer.
  std::vector<std::uint64_t> homes;
  std::uint64_t copies = kCopiesForRecovery;

  /// Returns all shared directories (homes) in the order in which they are chosen to keep copies of `part`. The home in
  /// which the part was written comes first.
  [[nodiscard]] std::vector<std::uint64_t> homes_in_copy_order(std::uint64_t part) const;
};

struct PartTable : PartHomes {
  /// The byte ranges of all divided files. The ranges of each file are in the order of their offsets.
  std::vector<FileRange> ranges{};
  /// For each matrix, the name of its offsets file and its number of non-empty rows.
  std::vector<std::pair<std::string, std::uint64_t>> used_rows{};
};

[[nodiscard]] std::string encode_parts(const PartTable& table);
/// Parses the result of `encode_parts`. Throws Error{kCorrupt} with the location `where` if it is invalid.
[[nodiscard]] PartTable decode_parts(std::span<const std::byte> bytes, const std::string& where);

/// Returns the folder of a part, which is a sibling of `directory`.
[[nodiscard]] std::filesystem::path part_folder(const std::filesystem::path& directory, std::uint64_t part);

}  // namespace concerto::prepared
