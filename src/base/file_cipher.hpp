// The format of an encrypted file, and the key of one such file.
//
//      0  "concerto-encrypted\n" and zeros up to 24, u32 format (1), u32 zero, u64 bytes of a chunk, zeros
//    512  a slot: u64 id of a key at rest, then the file's own key, sealed under that one and bound to bytes 0 to 39
//   1024  another slot; an empty one is zeros
//   1536  the chunks, each sealed under the file's key, and bound to its number (u64) and to whether it is the last
//   (u8)
//
// Sealed bytes are a nonce of 12, the cipher text and a tag of 16 (crypto_library.hpp). All chunks but the last are
// full; an empty file has one. A slot has a sector to itself, so that a torn write leaves the other one.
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

#include "base/crypto_library.hpp"

namespace concerto {

struct CipherHeader {
  static constexpr std::size_t kSectorBytes = 512;
  static constexpr std::size_t kSlots = 2;
  static constexpr std::size_t kBytes = (1 + kSlots) * kSectorBytes;

  /// Nothing of a plain file. Error{kCorrupt} where it is cut within the header.
  [[nodiscard]] static std::optional<CipherHeader> of(const InputFile& file);
  [[nodiscard]] static constexpr std::size_t place_of_slot(std::size_t slot) { return (1 + slot) * kSectorBytes; }
  /// 0: the slot is empty.
  [[nodiscard]] std::uint64_t key_id(std::size_t slot) const;

  std::array<std::byte, kBytes> bytes{};
};

/// Thread-safe.
class FileCipher {
 public:
  /// Of a new file: draws its key.
  FileCipher(SharedKey key, std::uint64_t chunk_bytes);
  /// Error{kBadInput} where the process holds none of the keys that it names; kCorrupt, kUnsupported.
  FileCipher(const CipherHeader& header, std::string path);
  ~FileCipher();
  FileCipher(const FileCipher&) = delete;
  FileCipher& operator=(const FileCipher&) = delete;

  [[nodiscard]] const SharedKey& key() const noexcept { return key_; }
  [[nodiscard]] const CipherHeader& header() const noexcept { return header_; }
  /// The sector of a slot by which `key` opens the file.
  [[nodiscard]] std::array<std::byte, CipherHeader::kSectorBytes> slot_for(const AtRestKey& key) const;

  [[nodiscard]] std::uint64_t chunk_bytes() const noexcept { return chunk_bytes_; }
  [[nodiscard]] std::uint64_t chunks(std::uint64_t size) const noexcept {
    return size == 0 ? 1 : (size - 1) / chunk_bytes_ + 1;
  }
  [[nodiscard]] std::uint64_t place_of_chunk(std::uint64_t chunk) const noexcept {
    return CipherHeader::kBytes + chunk * (chunk_bytes_ + crypto::kSealBytes);
  }
  [[nodiscard]] std::uint64_t stored_size(std::uint64_t size) const noexcept {
    return CipherHeader::kBytes + size + chunks(size) * crypto::kSealBytes;
  }
  /// Error{kCorrupt} where no file is that long.
  [[nodiscard]] std::uint64_t size_of_content(std::uint64_t stored) const;

  void seal(std::uint64_t chunk, bool is_last, std::span<const std::byte> plain, std::vector<std::byte>& sealed) const;
  /// Error{kCorrupt} where it is not that chunk of this file.
  void unseal(std::uint64_t chunk, bool is_last, std::span<const std::byte> sealed, std::span<std::byte> plain) const;

 private:
  std::string path_;
  SharedKey key_;
  CipherHeader header_;
  std::uint64_t chunk_bytes_ = 0;
  std::array<std::byte, AtRestKey::kBytes> own_key_{};
};

}  // namespace concerto
