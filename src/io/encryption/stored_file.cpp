// Splits file contents into encrypted chunks and reassembles them (see stored_file.hpp). The format is described in
// file_cipher.hpp.
#include "io/encryption/stored_file.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "base/system/processors.hpp"
#include "io/encryption/file_cipher.hpp"
#include "io/storage/remote_object.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

/// The chunk size of sequentially written files. Reading a range decrypts less than two chunks of unneeded data.
constexpr std::uint64_t kStreamChunkBytes = std::uint64_t{64} << 10U;

std::shared_ptr<const FileCipher> open_file_cipher(const InputFile& file, const std::filesystem::path& path) {
  const std::optional<CipherHeader> header = CipherHeader::read_from(file);
  return header ? std::make_shared<const FileCipher>(*header, path.string()) : nullptr;
}

std::shared_ptr<const FileCipher> cipher_for_chunked_output(const std::filesystem::path& path,
                                                            std::uint64_t chunk_bytes, const SharedKey& key,
                                                            StoredPlaces::Open open) {
  if (open == StoredPlaces::Open::kMake) return key ? std::make_shared<const FileCipher>(key, chunk_bytes) : nullptr;
  auto cipher = open_file_cipher(InputFile(path), path);
  if ((cipher != nullptr) == (key != nullptr)) return cipher;
  throw Error(ErrorCode::kBadInput,
              "only some of the workers that write this file use encryption; give all workers the same at-rest key",
              path.string());
}

void write_slot(const std::filesystem::path& path, std::size_t slot, std::span<const std::byte> sector) {
  PlacedFile file(path);
  file.write_at(CipherHeader::slot_offset(slot), sector);
  file.finish();
}

}  // namespace

ThreadPool threads_to_move(std::uint64_t bytes) {
  constexpr std::uint64_t kBytesOfThread = std::uint64_t{16} << 20U;
  constexpr std::uint64_t kMostThreads = 8;
  const auto worth = static_cast<unsigned>(std::min(bytes / kBytesOfThread, kMostThreads));
  try {
    return ThreadPool(worth > 1 ? std::min(worth, default_threads()) : 1);
  } catch (const Error&) {
    return ThreadPool(1);  // Do not lose a trained model just because a thread cannot start.
  }
}

std::vector<std::uint64_t> key_ids_of(const std::filesystem::path& path) {
  if (!storage::is_file(path)) return {};
  const std::optional<CipherHeader> header = CipherHeader::read_from(InputFile(path));
  std::vector<std::uint64_t> ids;
  for (std::size_t slot = 0; header && slot < CipherHeader::kSlots; ++slot) {
    if (header->key_id(slot) != 0) ids.push_back(header->key_id(slot));
  }
  return ids;
}

void require_no_fall_back(const std::filesystem::path& present, const std::filesystem::path& place,
                          const SharedKey& key) {
  std::vector<std::uint64_t> ids;
  try {
    ids = key_ids_of(present);
  } catch (const Error&) {
    return;  // A file that is unreadable, or is being replaced right now, may be overwritten.
  }
  if (ids.empty() || (key && std::ranges::count(ids, key->id()) > 0)) return;
  if (key) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the existing output is encrypted with key {}, not {}; use that key, change it with "
                            "`concerto key change`, or write to another path",
                            checksum_text(ids.front()), checksum_text(key->id())),
                place.string());
  }
  throw Error(ErrorCode::kBadInput,
              fmt::format("the existing output is encrypted, but the new files would not be; specify a key with "
                          "security.at_rest_key, --at-rest-key or {}, or write to another path",
                          kAtRestKeyVariable),
              place.string());
}

StoredInput::StoredInput(const std::filesystem::path& path)
    : path_(path),
      file_(path),
      cipher_(open_file_cipher(file_, path)),
      size_(cipher_ ? cipher_->size_of_content(file_.size()) : file_.size()) {}

SharedKey StoredInput::key() const noexcept {
  return cipher_ ? cipher_->key() : nullptr;
}

void StoredInput::require_like(const SharedKey& key) const {
  if ((cipher_ != nullptr) == (key != nullptr)) return;
  throw Error(ErrorCode::kCorrupt,
              key ? "file was modified: it is not encrypted, but the files that belong with it are"
                  : "file was modified: it is encrypted, but the files that belong with it are not",
              path_.string());
}

void StoredInput::read_at(std::uint64_t offset, std::span<std::byte> bytes) const {
  if (!cipher_) return file_.read_at(offset, bytes);
  std::vector<std::byte> sealed;
  const auto fetch = [&](std::uint64_t from, std::size_t count) {
    sealed.resize(count);
    file_.read_at(from, sealed);
    return std::span<const std::byte>(sealed);
  };
  constexpr std::size_t kRequestBytes = storage::RemoteObject::kMaxRequestBytes;
  read_at(offset, bytes, fetch, storage::is_remote(path_) ? kRequestBytes : kStreamChunkBytes);
}

void StoredInput::read_at(std::uint64_t offset, std::span<std::byte> bytes, const Fetch& fetch,
                          std::size_t most) const {
  if (offset > size_ || bytes.size() > size_ - offset)
    throw Error(ErrorCode::kCorrupt, "file is truncated", path_.string());
  if (bytes.empty() && size_ > 0) return;
  const std::uint64_t step = cipher_->chunk_bytes();
  const std::uint64_t end = cipher_->chunk_count(offset + bytes.size());
  const std::uint64_t together = std::max<std::uint64_t>(most / (step + crypto::kSealOverheadBytes), 1);
  std::span<const std::byte> fetched;
  std::vector<std::byte> whole;
  for (std::uint64_t chunk = offset / step; chunk < end; ++chunk) {
    if (fetched.empty()) {
      const std::uint64_t from = cipher_->chunk_offset(chunk);
      fetched = fetch(from, std::min(cipher_->chunk_offset(std::min(chunk + together, end)), file_.size()) - from);
    }
    const std::uint64_t length = std::min(step, size_ - chunk * step);
    const std::uint64_t skipped = offset - chunk * step;
    const std::span<std::byte> wanted = bytes.first(std::min<std::uint64_t>(bytes.size(), length - skipped));
    const bool is_part = wanted.size() < length;
    if (is_part) whole.resize(length);
    cipher_->unseal(chunk, chunk + 1 == cipher_->chunk_count(size_), fetched.first(length + crypto::kSealOverheadBytes),
                    is_part ? whole : wanted);
    if (is_part) std::ranges::copy(std::span(whole).subspan(skipped, wanted.size()), wanted.begin());
    fetched = fetched.subspan(length + crypto::kSealOverheadBytes);
    bytes = bytes.subspan(wanted.size());
    offset += wanted.size();
  }
}

std::string StoredInput::text() const {
  std::string content(size_, '\0');
  read_at(0, std::as_writable_bytes(std::span(content)));
  return content;
}

MappedFile StoredInput::whole() const {
  if (!cipher_) return MappedFile(file_);
  return MappedFile::in_memory(size_, [this](std::span<std::byte> bytes) {
    constexpr std::size_t kBytesOfTask = 64 * kStreamChunkBytes;
    threads_to_move(size_).parallel_for(size_, kBytesOfTask, [&](std::size_t begin, std::size_t end, unsigned) {
      read_at(begin, bytes.subspan(begin, end - begin));
    });
  });
}

StoredStream::StoredStream(const SharedKey& key, Sink sink) : sink_(std::move(sink)) {
  if (!key) return;
  cipher_ = std::make_shared<const FileCipher>(key, kStreamChunkBytes);
  sink_(cipher_->header().bytes);
}

void StoredStream::put(std::span<const std::byte> chunk, bool is_last) {
  cipher_->seal(chunks_++, is_last, chunk, sealed_);
  sink_(sealed_);
}

void StoredStream::write(std::span<const std::byte> bytes) {
  if (!cipher_) return sink_(bytes);
  while (!bytes.empty()) {
    if (waiting_.size() == kStreamChunkBytes) {
      put(waiting_, false);
      waiting_.clear();
    }
    const auto piece = bytes.first(std::min<std::size_t>(bytes.size(), kStreamChunkBytes - waiting_.size()));
    bytes = bytes.subspan(piece.size());
    if (piece.size() == kStreamChunkBytes && !bytes.empty()) {
      put(piece, false);
    } else {
      waiting_.insert(waiting_.end(), piece.begin(), piece.end());
    }
  }
}

void StoredStream::finish() {
  if (cipher_) put(waiting_, true);
}

void StoredOutput::finish() {
  stream_.finish();
  file_.finish();
}

StoredPlaces::StoredPlaces(const std::filesystem::path& path, std::uint64_t size, std::uint64_t chunk_bytes,
                           const SharedKey& key, Open open)
    : cipher_(cipher_for_chunked_output(path, chunk_bytes, key, open)),
      size_(size),
      file_(open == Open::kMake ? PlacedFile(path, cipher_ ? cipher_->stored_size(size) : size) : PlacedFile(path)) {
  if (!cipher_ || open != Open::kMake) return;
  file_.write_at(0, cipher_->header().bytes);
  std::vector<std::byte> scratch;
  if (size == 0) write_at(0, {}, scratch);
  file_.sync();  // Writers on other machines need to read the header.
}

void StoredPlaces::write_at(std::uint64_t offset, std::span<const std::byte> chunk,
                            std::vector<std::byte>& scratch) const {
  constexpr std::uint64_t kStoredTogether = std::uint64_t{16} << 20U;
  if (cipher_) {
    const std::uint64_t step = cipher_->chunk_bytes();
    CONCERTO_CHECK(offset % step == 0 && chunk.size() == std::min(step, size_ - offset), "a whole chunk is written");
    cipher_->seal(offset / step, offset + chunk.size() == size_, chunk, scratch);
    file_.write_at(cipher_->chunk_offset(offset / step), scratch);
  } else {
    file_.write_at(offset, chunk);
  }
  if (offset / kStoredTogether != (offset + chunk.size()) / kStoredTogether) file_.begin_storing();
}

ScratchCipher::ScratchCipher() {
  crypto::fill_random(key_);
}

void ScratchCipher::apply(std::uint64_t offset, std::span<std::byte> bytes) const {
  crypto::xor_key_stream(key_, offset, bytes);
}

void change_key(std::span<const std::filesystem::path> files, const AtRestKey& key) {
  const auto open = [](const std::filesystem::path& path) {
    auto cipher = open_file_cipher(InputFile(path), path);
    if (!cipher) throw Error(ErrorCode::kBadInput, "file is not encrypted", path.string());
    return cipher;
  };
  const auto slot_of = [](const FileCipher& cipher, std::uint64_t id) -> std::size_t {
    return cipher.header().key_id(0) == id ? 0 : 1;
  };
  for (const auto& path : files) (void)open(path);
  // Reopen each file, because two paths may refer to the same file.
  for (const auto& path : files) {
    const auto cipher = open(path);
    if (cipher->key()->id() == key.id()) continue;
    write_slot(path, 1 - slot_of(*cipher, cipher->key()->id()), cipher->make_key_slot(key));
  }
  constexpr std::array<std::byte, CipherHeader::kSectorBytes> kEmptySlot{};
  for (const auto& path : files) write_slot(path, 1 - slot_of(*open(path), key.id()), kEmptySlot);
}

}  // namespace concerto
