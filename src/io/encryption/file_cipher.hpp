// The format of an encrypted file, and the cipher for one such file. By byte offset, a file contains:
//
//      0  "concerto-encrypted\n" zero-padded to 24 bytes, u32 format (1), u32 zero, u64 chunk size, zero padding
//    512  key slot 0: the u64 id of an at-rest key, then the file's own key, encrypted with that at-rest key
//   1024  key slot 1, with the same layout; an empty slot is all zeros
//   1536  the chunks, each encrypted with the file's own key
//
// Each encrypted value consists of a 12-byte nonce, the ciphertext and a 16-byte tag (see crypto_library.hpp). The tag
// of a slot also authenticates bytes 0 to 39 of the file. The tag of a chunk also authenticates the chunk's number
// (u64) and whether it is the last chunk (u8).
//
// All chunks but the last are full, and an empty file has one chunk. Each slot has its own disk sector, so that a torn
// write cannot damage the other slot.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/file.hpp"

#include "io/encryption/crypto_library.hpp"

namespace concerto {

struct CipherHeader {
  static constexpr std::size_t kSectorBytes = 512;
  static constexpr std::size_t kSlots = 2;
  static constexpr std::size_t kBytes = (1 + kSlots) * kSectorBytes;

  /// Reads the header of `file`, or returns nothing if the file is not encrypted. Throws Error{kCorrupt} if the header
  /// is truncated.
  [[nodiscard]] static std::optional<CipherHeader> read_from(const InputFile& file);
  [[nodiscard]] static constexpr std::size_t slot_offset(std::size_t slot) { return (1 + slot) * kSectorBytes; }
  /// Returns the id of the at-rest key in `slot`, or 0 if the slot is empty.
  [[nodiscard]] std::uint64_t key_id(std::size_t slot) const;

  std::array<std::byte, kBytes> bytes{};
};

/// Encrypts and decrypts the chunks of one file. Thread-safe.
class FileCipher {
 public:
  /// Creates the cipher for a new file, with a random file key.
  FileCipher(SharedKey key, std::uint64_t chunk_bytes);
  /// Creates the cipher for an existing file. Throws Error{kBadInput} if none of the keys named in the header is
  /// available, Error{kCorrupt} if the header is damaged, and Error{kUnsupported} if the format is unknown.
  FileCipher(const CipherHeader& header, std::string path);
  ~FileCipher();
  FileCipher(const FileCipher&) = delete;
  FileCipher& operator=(const FileCipher&) = delete;

  [[nodiscard]] const SharedKey& key() const noexcept { return key_; }
  [[nodiscard]] const CipherHeader& header() const noexcept { return header_; }
  /// Returns the contents of a key slot that lets `key` open this file.
  [[nodiscard]] std::array<std::byte, CipherHeader::kSectorBytes> make_key_slot(const AtRestKey& key) const;

  [[nodiscard]] std::uint64_t chunk_bytes() const noexcept { return chunk_bytes_; }
  [[nodiscard]] std::uint64_t chunk_count(std::uint64_t size) const noexcept {
    return size == 0 ? 1 : (size - 1) / chunk_bytes_ + 1;
  }
  [[nodiscard]] std::uint64_t chunk_offset(std::uint64_t chunk) const noexcept {
    return CipherHeader::kBytes + chunk * (chunk_bytes_ + crypto::kSealOverheadBytes);
  }
  [[nodiscard]] std::uint64_t stored_size(std::uint64_t size) const noexcept {
    return CipherHeader::kBytes + size + chunk_count(size) * crypto::kSealOverheadBytes;
  }
  /// Returns the plaintext size of a file of `stored` bytes. Throws Error{kCorrupt} if no valid file has that length.
  [[nodiscard]] std::uint64_t size_of_content(std::uint64_t stored) const;

  void seal(std::uint64_t chunk, bool is_last, std::span<const std::byte> plain, std::vector<std::byte>& sealed) const;
  /// Decrypts a chunk. Throws Error{kCorrupt} if `sealed` was modified, or belongs to another position or file.
  void unseal(std::uint64_t chunk, bool is_last, std::span<const std::byte> sealed, std::span<std::byte> plain) const;

 private:
  std::string path_;
  SharedKey key_;
  CipherHeader header_;
  std::uint64_t chunk_bytes_ = 0;
  std::array<std::byte, AtRestKey::kBytes> file_key_{};
};

}  // namespace concerto
