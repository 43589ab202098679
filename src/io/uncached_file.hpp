// Reads and writes large files with O_DIRECT, bypassing the page cache. For a file that is used only once, filling the
// cache takes more CPU time than everything else, and evicts memory-mapped training data. Small files still go through
// the cache, as do files on file systems without O_DIRECT.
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

/// A file that is opened either for reading or for sequential writing, and is used by one thread. Failures throw
/// Error{kIo} with the path.
class UncachedFile {
 public:
  /// The size of one transfer. For a local file, a reader uses about this much memory, and a writer uses twice as much.
  static constexpr std::size_t kTransferBytes = std::size_t{1} << 22U;
  enum class Open : std::uint8_t { kRead, kMake };

  UncachedFile(std::filesystem::path path, Open open);
  /// Creates a file of at most `most_bytes` bytes. Knowing this limit speeds up uploads to an object store.
  UncachedFile(std::filesystem::path path, std::uint64_t most_bytes);
  ~UncachedFile();
  UncachedFile(const UncachedFile&) = delete;
  UncachedFile& operator=(const UncachedFile&) = delete;

  /// Reads `count` bytes, at most `kTransferBytes`. The result is valid until the next call. Throws Error{kCorrupt} if
  /// the file is too short.
  [[nodiscard]] std::span<const std::byte> read_at(std::uint64_t offset, std::size_t count);

  /// Appends `bytes`. One buffer is written in the background while the caller fills the next, so a write error may be
  /// thrown by a later call.
  void write(std::span<const std::byte> bytes);
  /// Writes the remaining bytes, then syncs and closes the file.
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
  /// The buffer that is being written in the background. Null for a reader.
  std::unique_ptr<std::byte, Unmap> other_buffer_;
  std::shared_future<void> storing_;  ///< The background write. If it fails, every later transfer rethrows its error.
  std::size_t filled_ = 0;
  std::optional<InputFile> object_;          ///< Used instead of `descriptor_` to read from S3.
  std::shared_ptr<storage::Upload> upload_;  ///< Used instead of `descriptor_` to write to S3.
  int descriptor_ = -1;
  bool passes_cache_ = false;
};

}  // namespace concerto
