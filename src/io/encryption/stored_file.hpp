// Reads and writes the files of models, checkpoints and prepared directories. A file is either unencrypted, or
// encrypted with AES-256-GCM in chunks that can be read and written independently. Offsets and sizes always refer to
// the plaintext. Each encrypted file has its own key, which is stored in its header, encrypted with the at-rest key
// (see at_rest_key.hpp). The at-rest key can therefore be changed without rewriting the content.
//
// Errors about a file include its path. They have the code kIo for I/O failures, kCorrupt for encrypted data that was
// modified, reordered or truncated, kBadInput for a missing key, and kUnsupported for an unknown encryption format.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/file.hpp"

#include "base/thread_pool.hpp"

namespace concerto {

class FileCipher;

/// Returns a thread pool of a suitable size for reading or writing `bytes` bytes. It has at most 8 threads, and at most
/// `default_threads()`. It uses only the calling thread below 32 MiB, or if no threads can be started.
[[nodiscard]] ThreadPool threads_to_move(std::uint64_t bytes);

/// Returns the ids of the keys that can open the file, without needing a key. The list is empty if the file is
/// unencrypted or missing.
[[nodiscard]] std::vector<std::uint64_t> key_ids_of(const std::filesystem::path& path);
[[nodiscard]] inline bool is_encrypted(const std::filesystem::path& path) {
  return !key_ids_of(path).empty();
}

/// Prevents encrypted output from being replaced or continued without its key. Throws Error{kBadInput} if the existing
/// file `present` is encrypted and `key` is null or a different key. `place` is the output path shown in the error.
void require_no_fall_back(const std::filesystem::path& present, const std::filesystem::path& place,
                          const SharedKey& key);

/// Reads a file that may be encrypted. Thread-safe and move-only.
class StoredInput {
 public:
  explicit StoredInput(const std::filesystem::path& path);

  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  /// Returns the key that opened the file, or null if the file is unencrypted.
  [[nodiscard]] SharedKey key() const noexcept;
  /// Checks that this file is encrypted if and only if `key` is not null, and otherwise throws Error{kCorrupt}. Pass
  /// the key of the file that lists this one, such as a manifest.
  void require_like(const SharedKey& key) const;

  /// Fills `bytes` from `offset`. For an encrypted file, this reads every chunk that overlaps the range.
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const;
  /// Returns raw bytes of the file as they are stored. They must stay valid until the next call.
  using Fetch = std::function<std::span<const std::byte>(std::uint64_t offset, std::size_t count)>;
  /// Reads from an encrypted file, but gets the raw bytes from `fetch`. Each call of `fetch` requests as many whole
  /// chunks as are needed and fit in `most` bytes, but at least one.
  void read_at(std::uint64_t offset, std::span<std::byte> bytes, const Fetch& fetch, std::size_t most) const;

  [[nodiscard]] std::string text() const;
  /// Returns the whole content. An unencrypted local file is memory-mapped. Any other file is read into memory.
  [[nodiscard]] MappedFile whole() const;

 private:
  std::filesystem::path path_;
  InputFile file_;
  std::shared_ptr<const FileCipher> cipher_;
  std::uint64_t size_;
};

/// Passes a stream of content to a sink, and encrypts it on the way if the key is not null.
class StoredStream {
 public:
  using Sink = std::function<void(std::span<const std::byte>)>;
  StoredStream(const SharedKey& key, Sink sink);
  void write(std::span<const std::byte> bytes);
  /// Writes the last chunk. Without this call, an encrypted file is treated as truncated.
  void finish();

 private:
  void put(std::span<const std::byte> chunk, bool is_last);

  Sink sink_;
  std::shared_ptr<const FileCipher> cipher_;
  std::uint64_t chunks_ = 0;
  std::vector<std::byte> waiting_;  ///< The current chunk, held back until it is known whether it is the last.
  std::vector<std::byte> sealed_;
};

/// Writes a file sequentially like `OutputFile`, and encrypts it if the key is not null.
class StoredOutput {
 public:
  StoredOutput(const std::filesystem::path& path, const SharedKey& key)
      : file_(path), stream_(key, [this](std::span<const std::byte> bytes) { file_.write(bytes); }) {}
  StoredOutput(const StoredOutput&) = delete;
  StoredOutput& operator=(const StoredOutput&) = delete;
  void write(std::span<const std::byte> bytes) { stream_.write(bytes); }
  void write(std::string_view text) { write(std::as_bytes(std::span(text))); }
  void finish();

 private:
  OutputFile file_;
  StoredStream stream_;
};

/// Writes a file at arbitrary offsets like `PlacedFile`, and encrypts it if the key is not null. The content has `size`
/// bytes and is written in chunks of `chunk_bytes`, of which the last may be shorter. Move-only.
class StoredPlaces {
 public:
  enum class Open : std::uint8_t { kMake, kExisting };
  StoredPlaces(const std::filesystem::path& path, std::uint64_t size, std::uint64_t chunk_bytes, const SharedKey& key,
               Open open);
  /// Writes one whole chunk. Several threads may call this at once, each with its own `scratch`. Writeback starts
  /// early, so that the disk works while later chunks are produced.
  void write_at(std::uint64_t offset, std::span<const std::byte> chunk, std::vector<std::byte>& scratch) const;
  void finish() { file_.finish(); }

 private:
  std::shared_ptr<const FileCipher> cipher_;
  std::uint64_t size_;
  PlacedFile file_;
};

/// Encrypts temporary files that do not outlive their process. It uses AES-256-CTR with a random key that is never
/// stored. Sizes and offsets are unchanged, and the data is not authenticated.
class ScratchCipher {
 public:
  ScratchCipher();
  /// Encrypts or decrypts `bytes` in place. `offset` is their position in the file.
  void apply(std::uint64_t offset, std::span<std::byte> bytes) const;

 private:
  std::array<std::byte, AtRestKey::kBytes> key_{};
};

/// Makes `key` the only key that opens `files`. Writes at most 1 KiB to each file, and writes nothing unless all files
/// can be opened. If the process is killed at any point, either the old key or the new key opens all files, and a
/// second call completes the change.
void change_key(std::span<const std::filesystem::path> files, const AtRestKey& key);

}  // namespace concerto
