// Reads and writes the header and chunks of an encrypted file (see file_cipher.hpp).
#include "io/encryption/file_cipher.hpp"

#include <algorithm>
#include <cstring>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"

namespace concerto {
namespace {

constexpr std::string_view kCipherMagic{"concerto-encrypted\n\0\0\0\0\0", 24};
constexpr std::uint32_t kCipherFormat = 1;
constexpr std::size_t kAuthenticatedHeaderBytes = 40;
constexpr std::size_t kSealedKeyBytes = AtRestKey::kBytes + crypto::kSealOverheadBytes;
/// The largest allowed chunk. It fits 1,024 rows of a factor matrix with the largest allowed number of factors.
constexpr std::uint64_t kMaxCipherChunkBytes = std::uint64_t{1} << 28U;

auto chunk_associated_data(std::uint64_t chunk, bool is_last) {
  return little_endian(chunk, static_cast<std::uint8_t>(is_last));
}

Error missing_key_error(const CipherHeader& header, const std::string& path) {
  std::string ids;
  for (std::size_t slot = 0; slot < CipherHeader::kSlots; ++slot) {
    if (header.key_id(slot) != 0) ids += (ids.empty() ? "" : " or ") + checksum_text(header.key_id(slot));
  }
  if (ids.empty()) return {ErrorCode::kCorrupt, "file is encrypted, but its header contains no key id", path};
  return {ErrorCode::kBadInput,
          fmt::format("file is encrypted with key {}, which was not provided; specify the key with --at-rest-key, "
                      "security.at_rest_key or {} (`concerto key show FILE` prints the id of a key file). The data "
                      "cannot be recovered without this key",
                      ids, kAtRestKeyVariable),
          path};
}

}  // namespace

std::optional<CipherHeader> CipherHeader::read_from(const InputFile& file) {
  if (file.size() < kCipherMagic.size()) return std::nullopt;
  CipherHeader header;
  file.read_at(0, std::span(header.bytes).first(kCipherMagic.size()));
  if (LittleEndianReader(header.bytes).text(kCipherMagic.size()) != kCipherMagic) return std::nullopt;
  file.read_at(0, header.bytes);
  return header;
}

std::uint64_t CipherHeader::key_id(std::size_t slot) const {
  return LittleEndianReader(std::span(bytes).subspan(slot_offset(slot))).number<std::uint64_t>();
}

FileCipher::FileCipher(SharedKey key, std::uint64_t chunk_bytes) : key_(std::move(key)), chunk_bytes_(chunk_bytes) {
  CONCERTO_CHECK(chunk_bytes > 0 && chunk_bytes <= kMaxCipherChunkBytes, "the size of a chunk");
  crypto::fill_random(file_key_);
  std::memcpy(header_.bytes.data(), kCipherMagic.data(), kCipherMagic.size());
  std::ranges::copy(little_endian(kCipherFormat, std::uint32_t{0}, chunk_bytes), &header_.bytes[kCipherMagic.size()]);
  std::ranges::copy(make_key_slot(*key_), &header_.bytes[CipherHeader::slot_offset(0)]);
}

FileCipher::FileCipher(const CipherHeader& header, std::string path) : path_(std::move(path)), header_(header) {
  LittleEndianReader in(std::span(header.bytes).subspan(kCipherMagic.size()));
  if (const auto format = in.number<std::uint32_t>(); format != kCipherFormat) {
    throw Error(ErrorCode::kUnsupported,
                fmt::format("file is encrypted in format {}, but this version of Concerto reads only format {}", format,
                            kCipherFormat),
                path_);
  }
  in.skip(sizeof(std::uint32_t));
  in.read(chunk_bytes_);
  const std::span<const std::byte> all(header.bytes);
  for (std::size_t slot = 0; slot < CipherHeader::kSlots; ++slot) {
    SharedKey key = header.key_id(slot) != 0 ? AtRestKey::find(header.key_id(slot)) : nullptr;
    if (!key) continue;
    key_ = std::move(key);
    const auto sealed = all.subspan(CipherHeader::slot_offset(slot) + sizeof(std::uint64_t), kSealedKeyBytes);
    const bool is_opened = crypto::unseal(key_->bytes(), all.first(kAuthenticatedHeaderBytes), sealed, file_key_);
    if (is_opened && chunk_bytes_ > 0 && chunk_bytes_ <= kMaxCipherChunkBytes) return;
  }
  if (!key_) throw missing_key_error(header, path_);
  throw Error(ErrorCode::kCorrupt, "file is corrupt or was modified: its header failed authentication", path_);
}

FileCipher::~FileCipher() {
  ::explicit_bzero(file_key_.data(), file_key_.size());
}

std::array<std::byte, CipherHeader::kSectorBytes> FileCipher::make_key_slot(const AtRestKey& key) const {
  std::array<std::byte, CipherHeader::kSectorBytes> slot{};
  std::ranges::copy(little_endian(key.id()), slot.begin());
  crypto::seal(key.bytes(), std::span(header_.bytes).first(kAuthenticatedHeaderBytes), file_key_,
               std::span(slot).subspan(sizeof(std::uint64_t), kSealedKeyBytes));
  return slot;
}

std::uint64_t FileCipher::size_of_content(std::uint64_t stored) const {
  const std::uint64_t body = stored - std::min<std::uint64_t>(stored, CipherHeader::kBytes);
  const std::uint64_t seals =
      (body + chunk_bytes_ + crypto::kSealOverheadBytes - 1) / (chunk_bytes_ + crypto::kSealOverheadBytes);
  const std::uint64_t size = body - std::min(body, seals * crypto::kSealOverheadBytes);
  if (stored_size(size) != stored) throw Error(ErrorCode::kCorrupt, "file is truncated", path_);
  return size;
}

void FileCipher::seal(std::uint64_t chunk, bool is_last, std::span<const std::byte> plain,
                      std::vector<std::byte>& sealed) const {
  sealed.resize(plain.size() + crypto::kSealOverheadBytes);
  crypto::seal(file_key_, chunk_associated_data(chunk, is_last), plain, sealed);
}

void FileCipher::unseal(std::uint64_t chunk, bool is_last, std::span<const std::byte> sealed,
                        std::span<std::byte> plain) const {
  if (crypto::unseal(file_key_, chunk_associated_data(chunk, is_last), sealed, plain)) return;
  throw Error(ErrorCode::kCorrupt,
              fmt::format("file is truncated or was modified: chunk {} failed authentication", chunk), path_);
}

}  // namespace concerto
