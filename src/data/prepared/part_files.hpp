// Reads files that a distributed job has stored in parts as if they were whole. The caller must verify the checksums.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "data/prepared/part_table.hpp"
#include "io/encryption/stored_file.hpp"

namespace concerto::prepared {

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
