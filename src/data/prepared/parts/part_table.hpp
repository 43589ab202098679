// A job's directory has its large files in parts, one for each worker that prepared it. README.md describes this.
#pragma once

#include <cstdint>
#include <filesystem>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace concerto::prepared {

/// The bytes that one part has of a file.
struct FileRange {
  std::string whole;  ///< The name of the file.
  std::uint64_t part = 0;
  std::string name;  ///< The name of the range in the folder of the part.
  std::uint64_t bytes = 0;
};

/// Where the parts are kept. The workers that share a file system have one directory. Their home is the first of them.
struct PartHomes {
  static constexpr std::size_t kCopiesForRecovery = 2;

  std::vector<std::uint64_t> homes;  ///< by part
  std::uint64_t copies = kCopiesForRecovery;

  /// Returns all homes in the order in which they keep copies of a part. The part's own home comes first.
  [[nodiscard]] std::vector<std::uint64_t> keepers_of(std::uint64_t part) const;
};

struct PartTable : PartHomes {
  std::vector<FileRange> ranges{};  ///< Those of a file are in its order.
  /// The number of rows with entries, by the name of a matrix's offsets.
  std::vector<std::pair<std::string, std::uint64_t>> used_rows{};
};

[[nodiscard]] std::string encode_parts(const PartTable& table);
/// Throws Error{kCorrupt} naming `where`.
[[nodiscard]] PartTable decode_parts(std::span<const std::byte> bytes, const std::string& where);

/// The folders of the parts lie beside the directory.
[[nodiscard]] std::filesystem::path part_folder(const std::filesystem::path& directory, std::uint64_t part);

}  // namespace concerto::prepared
