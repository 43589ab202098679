// Reads the files that a job has stored in parts, as if they were whole. The caller verifies the bytes.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/stored_file.hpp"

#include "data/prepared/parts/part_table.hpp"

namespace concerto::prepared {

/// Fills `bytes` from an `offset` within a range that this machine lacks. The range begins at `first` in its file.
using ReadElsewhere =
    std::function<void(const FileRange& range, std::uint64_t first, std::uint64_t offset, std::span<std::byte> bytes)>;

/// Returns false if this machine lacks the range.
[[nodiscard]] bool read_local_range(const std::filesystem::path& directory, const FileRange& range,
                                    std::uint64_t offset, std::span<std::byte> bytes);

/// Writes a file of so many `bytes`, which `read(offset, piece)` supplies. It appears whole or not at all.
void copy_into_file(const std::filesystem::path& path, std::uint64_t bytes, const SharedKey& key,
                    const std::function<void(std::uint64_t, std::span<std::byte>)>& read);

/// Several threads may use it at once. An object without a table has no files.
class PartFiles {
 public:
  PartFiles() = default;
  PartFiles(std::filesystem::path directory, PartTable table, SharedKey key, ReadElsewhere elsewhere)
      : directory_(std::move(directory)),
        table_(std::move(table)),
        key_(std::move(key)),
        elsewhere_(std::move(elsewhere)) {}

  [[nodiscard]] const PartTable& table() const noexcept { return table_; }
  /// Returns the lengths of the ranges of a file, or nothing if it is stored whole.
  [[nodiscard]] std::vector<std::uint64_t> lengths(const std::string& name) const;
  void read_at(const std::string& name, std::uint64_t offset, std::span<std::byte> bytes) const;
  /// Puts the whole file into the directory, unless it is there.
  void assemble(const std::string& name) const;

 private:
  std::filesystem::path directory_;
  PartTable table_;
  SharedKey key_;
  ReadElsewhere elsewhere_;
};

}  // namespace concerto::prepared
