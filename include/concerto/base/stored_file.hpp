// The files of models, snapshots and prepared directories: plain, or encrypted in chunks that are read and written
// apart (AES-256-GCM). Offsets and sizes are those of the content either way. Each file has a key of its own, which its
// header holds under the key at rest (at_rest_key.hpp); so that one can be changed without writing the content again.
//
// Errors name the path: kIo; kCorrupt for encrypted bytes that were altered, moved or cut; kBadInput for a missing key.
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
#include "concerto/base/thread_pool.hpp"

namespace concerto {

class FileCipher;

/// As many as it pays to have read or write so many bytes: at most 8, and default_threads(). The caller alone below
/// 32 MiB, and where the system starts no more.
[[nodiscard]] ThreadPool threads_to_move(std::uint64_t bytes);

/// Of the keys that open the file; none where it is plain, or no file. Needs no key.
[[nodiscard]] std::vector<std::uint64_t> key_ids_of(const std::filesystem::path& path);
[[nodiscard]] inline bool is_encrypted(const std::filesystem::path& path) {
  return !key_ids_of(path).empty();
}

/// Error{kBadInput} where `present` is encrypted and what is to replace or follow it, in `place`, has no `key` or
/// another.
void require_no_fall_back(const std::filesystem::path& present, const std::filesystem::path& place,
                          const SharedKey& key);

/// From several threads at once. Move-only.
class StoredInput {
 public:
  explicit StoredInput(const std::filesystem::path& path);

  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  /// Null: it is plain.
  [[nodiscard]] SharedKey key() const noexcept;
  /// Error{kCorrupt} unless it is encrypted exactly where `key`, of the file that lists it, is not null.
  void require_like(const SharedKey& key) const;

  /// Of an encrypted file all chunks that `bytes` touch are read.
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const;
  /// Bytes of the file as they lie there, valid until the next call.
  using Fetch = std::function<std::span<const std::byte>(std::uint64_t offset, std::size_t count)>;
  /// Of an encrypted file, by another way to its bytes: `fetch` is asked for whole chunks, up to `most` bytes of them.
  void read_at(std::uint64_t offset, std::span<std::byte> bytes, const Fetch& fetch, std::size_t most) const;

  [[nodiscard]] std::string text() const;
  /// A mapping of a plain file; else memory of the process.
  [[nodiscard]] MappedFile whole() const;

 private:
  std::filesystem::path path_;
  InputFile file_;
  std::shared_ptr<const FileCipher> cipher_;
  std::uint64_t size_;
};

/// Turns a content, piece by piece, into the bytes of its file.
class StoredStream {
 public:
  using Sink = std::function<void(std::span<const std::byte>)>;
  StoredStream(const SharedKey& key, Sink sink);
  void write(std::span<const std::byte> bytes);
  /// Without it an encrypted file is one that was cut.
  void finish();

 private:
  void put(std::span<const std::byte> chunk, bool is_last);

  Sink sink_;
  std::shared_ptr<const FileCipher> cipher_;
  std::uint64_t chunks_ = 0;
  std::vector<std::byte> waiting_;  ///< until it is known whether more follows
  std::vector<std::byte> sealed_;
};

/// As OutputFile.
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

/// As PlacedFile, of `size` bytes that are written in chunks of `chunk_bytes`; the last may be shorter. Move-only.
class StoredPlaces {
 public:
  enum class Open : std::uint8_t { kMake, kExisting };
  StoredPlaces(const std::filesystem::path& path, std::uint64_t size, std::uint64_t chunk_bytes, const SharedKey& key,
               Open open);
  /// One whole chunk; from several threads at once, each with `scratch` of its own. The disk begins with it soon, while
  /// the next ones are made.
  void write_at(std::uint64_t offset, std::span<const std::byte> chunk, std::vector<std::byte>& scratch) const;
  void finish() { file_.finish(); }

 private:
  std::shared_ptr<const FileCipher> cipher_;
  std::uint64_t size_;
  PlacedFile file_;
};

/// For files that end with their process: hides their bytes under a key that is drawn and never written
/// (AES-256-CTR). Sizes and offsets stay, and nothing is authenticated.
class ScratchCipher {
 public:
  ScratchCipher();
  /// Encrypts or decrypts what stands at `offset`.
  void apply(std::uint64_t offset, std::span<std::byte> bytes) const;

 private:
  std::array<std::byte, AtRestKey::kBytes> key_{};
};

/// Afterwards `key` opens the files, and no other key. Writes 1 KiB of each. Killed at any moment, the old key or the
/// new one opens them all, and a second call ends the change. Nothing is written unless all can be opened.
void change_key(std::span<const std::filesystem::path> files, const AtRestKey& key);

}  // namespace concerto
