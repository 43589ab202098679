// Describes how the large files of a job's prepared directory are divided into parts, one for each worker that prepared
// it, and reads such files as if they were whole. The caller must verify the checksums. See README.md.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "io/encryption/stored_file.hpp"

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

/// A function that fills `bytes` from a range that is not stored on this machine. `offset` is relative to the range,
/// and `first` is the range's offset in the whole file.
using RemoteRangeReader =
    std::function<void(const FileRange& range, std::uint64_t first, std::uint64_t offset, std::span<std::byte> bytes)>;

/// Reads `bytes` at `offset` within `range`. Returns false if the range is not stored on this machine.
[[nodiscard]] bool read_local_range(const std::filesystem::path& directory, const FileRange& range,
                                    std::uint64_t offset, std::span<std::byte> bytes);

/// Atomically writes a file of `bytes` bytes, whose content is supplied by calls of `read(offset, piece)`.
void copy_into_file(const std::filesystem::path& path, std::uint64_t bytes, const SharedKey& key,
                    const std::function<void(std::uint64_t, std::span<std::byte>)>& read);

/// Gives access to the files that are stored in parts. Thread-safe. A default-constructed object has no files.
class PartFiles {
 public:
  PartFiles() = default;
  PartFiles(std::filesystem::path directory, PartTable table, SharedKey key, RemoteRangeReader elsewhere)
      : directory_(std::move(directory)),
        table_(std::move(table)),
        key_(std::move(key)),
        read_remote_(std::move(elsewhere)) {}

  [[nodiscard]] const PartTable& table() const noexcept { return table_; }
  [[nodiscard]] bool is_encrypted() const noexcept { return key_ != nullptr; }
  /// Returns the length of each range of a file, or an empty vector if the file is stored whole.
  [[nodiscard]] std::vector<std::uint64_t> lengths(const std::string& name) const;
  void read_at(const std::string& name, std::uint64_t offset, std::span<std::byte> bytes) const;
  /// Writes a complete copy of the file into the directory, unless the file is already there.
  void assemble(const std::string& name) const;

 private:
  std::filesystem::path directory_;
  PartTable table_;
  SharedKey key_;
  RemoteRangeReader read_remote_;
};

}  // namespace concerto::prepared
