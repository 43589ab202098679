// Reads and writes zip archives with libzip, for the .npz files of NumPy and for Excel workbooks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "table/bytes/file_source.hpp"

struct zip;
struct zip_file;

namespace concerto::data {

/// An archive that is open for reading. It may be on S3.
class ZipArchive {
 public:
  /// Throws Error{kCorrupt} if the central directory of the archive is missing or damaged.
  explicit ZipArchive(const std::filesystem::path& path);
  ~ZipArchive();
  ZipArchive(const ZipArchive&) = delete;
  ZipArchive& operator=(const ZipArchive&) = delete;

  [[nodiscard]] bool contains(const std::string& member) const;
  [[nodiscard]] const InputFile& file() const noexcept { return file_; }

 private:
  friend class ZipStream;
  struct Source;

  InputFile file_;
  std::unique_ptr<Source> source_;
  std::unique_ptr<zip, void (*)(zip*)> zip_;
};

/// Reads the bytes of one member in order. The archive must outlive it.
class ZipStream {
 public:
  /// Throws Error{kUnsupported} unless the member is unencrypted, and stored or deflated. Throws Error{kCorrupt} if its
  /// declared sizes are impossible.
  ZipStream(const ZipArchive& archive, const std::string& member);

  /// Reads exactly `count` bytes. Throws Error{kCorrupt} if there are fewer, or if the data is damaged.
  void read(void* into, std::size_t count);
  /// Returns the number of unread bytes, according to the central directory.
  [[nodiscard]] std::uint64_t bytes_left() const noexcept { return left_; }
  /// Verifies the checksum after the last byte. Throws Error{kCorrupt} if it differs or bytes are left.
  void finish();
  /// Returns "FILE: MEMBER", the location for error messages.
  [[nodiscard]] const std::string& where() const noexcept { return where_; }

 private:
  [[nodiscard]] std::size_t read_some(void* into, std::size_t count);
  [[noreturn]] void throw_corrupt(const std::string& problem) const;

  const ZipArchive& archive_;
  std::string where_;
  std::uint64_t left_ = 0;
  std::unique_ptr<zip_file, int (*)(zip_file*)> member_;
};

/// Returns an archive of deflated members, given as pairs of name and content. The same members always give a
/// bit-identical archive.
[[nodiscard]] std::string make_zip_archive(std::span<const std::pair<std::string, std::string>> members);

}  // namespace concerto::data
