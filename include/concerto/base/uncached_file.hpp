// Large files that are written or read once, past the page cache (O_DIRECT): filling the cache takes more processor
// time than all else, and pushes out mapped training data. Small files, and file systems that refuse, go through the
// cache.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <future>
#include <memory>
#include <optional>
#include <span>

#include "concerto/base/file.hpp"

namespace concerto {

/// Either written from its beginning or read, by one thread. Error{kIo} naming the path.
class UncachedFile {
 public:
  /// What is moved at a time, and about the memory that this takes; a writer takes twice that.
  static constexpr std::size_t kTransferBytes = std::size_t{1} << 22U;
  enum class Open : std::uint8_t { kRead, kMake };

  UncachedFile(std::filesystem::path path, Open open);
  /// Makes a file of at most so many bytes. An object store takes it faster if that is known.
  UncachedFile(std::filesystem::path path, std::uint64_t most_bytes);
  ~UncachedFile();
  UncachedFile(const UncachedFile&) = delete;
  UncachedFile& operator=(const UncachedFile&) = delete;

  /// At most kTransferBytes, valid until the next call; Error{kCorrupt} where the file ends before.
  [[nodiscard]] std::span<const std::byte> read_at(std::uint64_t offset, std::size_t count);

  /// The disk takes one transfer while the caller fills the next; so an error may come with a later call.
  void write(std::span<const std::byte> bytes);
  /// Writes the rest; fsync and close.
  void finish();

 private:
  struct Unmap {
    void operator()(std::byte* buffer) const noexcept;
  };
  void pass_cache(bool passes);
  [[nodiscard]] bool may_try_again();
  void store(std::span<const std::byte> bytes);
  void await_disk();

  std::filesystem::path path_;
  std::unique_ptr<std::byte, Unmap> buffer_;
  std::unique_ptr<std::byte, Unmap> other_buffer_;  ///< of a writer: what the disk is taking
  std::shared_future<void> storing_;                ///< its error is that of every later transfer
  std::size_t filled_ = 0;
  std::optional<InputFile> object_;          ///< instead of the descriptor, for S3
  std::shared_ptr<storage::Upload> upload_;  ///< likewise
  int descriptor_ = -1;
  bool passes_cache_ = false;
};

}  // namespace concerto
