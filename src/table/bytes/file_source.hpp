// Opens input files, which may be on S3 or come from a pipe. Compression is detected from the first bytes, not from the
// file name.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>

#include "io/storage/object_store.hpp"
#include "table/bytes/byte_source.hpp"

namespace concerto::data {

/// Opens an input for exact reads by position. Throws Error{kIo} if it cannot be opened, and Error{kBadInput} if it is
/// a directory or a device.
[[nodiscard]] std::shared_ptr<const storage::Readable> open_input(const std::filesystem::path& path);

/// An input that is read by position. It is not mapped, so what was read does not count as the program's memory.
class InputFile {
 public:
  /// Throws like `open_input`.
  explicit InputFile(const std::filesystem::path& path);

  /// Reads up to `count` bytes at `offset`, and fewer only at the end of the file. Only one thread may call this at a
  /// time.
  std::size_t read_at(std::uint64_t offset, char* into, std::size_t count) const;
  /// Returns up to `count` bytes at `offset`.
  [[nodiscard]] std::string text_at(std::uint64_t offset, std::size_t count) const;

  [[nodiscard]] std::uint64_t size() const { return file_->size(); }
  /// Returns the path as messages show it.
  [[nodiscard]] const std::string& name() const noexcept { return name_; }

 private:
  std::string name_;
  bool is_remote_;
  std::shared_ptr<const storage::Readable> file_;
  mutable std::string window_;  // The bytes of a remote file from `first_` on.
  mutable std::uint64_t first_ = 0;
};

struct ByteRange {
  std::uint64_t begin = 0;
  std::uint64_t end = 0;
  [[nodiscard]] bool empty() const noexcept { return begin >= end; }
};

/// Opens an uncompressed, gzip, Zstandard, bzip2 or xz file. Concatenated members are read as one stream. Throws
/// Error{kCorrupt} if the file has an extension such as .gz but is not compressed.
[[nodiscard]] std::unique_ptr<ByteSource> open_file(const std::filesystem::path& path);

/// Opens a range of a file that is not compressed.
[[nodiscard]] std::unique_ptr<ByteSource> open_range(const std::filesystem::path& path, ByteRange range);

[[nodiscard]] bool is_compressed(const std::filesystem::path& path);

/// Removes a compression extension that `open_file` knows. For example, "ratings.csv.gz" becomes "ratings.csv".
[[nodiscard]] std::filesystem::path strip_compression_extension(const std::filesystem::path& name);

}  // namespace concerto::data
