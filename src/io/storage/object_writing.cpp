// Implements multipart uploads and conditional writes.
#include "io/storage/object_writing.hpp"

#include <algorithm>
#include <cstdlib>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "concerto/base/file.hpp"

#include "base/system/descriptor.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/remote_object.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "io/storage/write_claim.hpp"

namespace concerto::storage {
namespace {

/// An unlinked temporary file that buffers a part that is too large for memory.
class PartBufferFile {
 public:
  explicit PartBufferFile(std::size_t capacity) : capacity_(capacity) {
    std::error_code error;
    std::string name = (std::filesystem::temp_directory_path(error) / "concerto-part-XXXXXX").string();
    if (!error) descriptor_.reset(::mkostemp(name.data(), O_CLOEXEC));
    if (!descriptor_) return;
    ::unlink(name.c_str());
    mapping_ = ::mmap(nullptr, capacity_, PROT_READ, MAP_SHARED, descriptor_.get(), 0);
  }
  ~PartBufferFile() {
    if (mapping_ != MAP_FAILED) ::munmap(mapping_, capacity_);
  }
  PartBufferFile(const PartBufferFile&) = delete;
  PartBufferFile& operator=(const PartBufferFile&) = delete;

  /// Returns false if the disk is full or the file could not be created.
  [[nodiscard]] bool write_at(std::size_t offset, std::string_view bytes) const {
    return mapping_ != MAP_FAILED &&
           std::cmp_equal(::pwrite(descriptor_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)),
                          bytes.size());
  }
  [[nodiscard]] std::string_view first_bytes(std::size_t count) const {
    return {static_cast<const char*>(mapping_), count};
  }

 private:
  std::size_t capacity_;
  Descriptor descriptor_;
  void* mapping_ = MAP_FAILED;
};

/// A multipart upload in which all parts but the last have the same size, as Cloudflare R2 requires. An object of
/// unknown size therefore uses parts large enough for 5 TiB. It falls back to small parts if it ends within the first
/// large part, or if the temporary file has no room for that part.
class PartUpload final : public Upload {
 public:
  PartUpload(std::string address, std::optional<std::uint64_t> most_bytes)
      : address_(std::move(address)), limits_(object_store(address_).limits()), uses_file_(!most_bytes) {
    constexpr std::uint64_t kLeastPartsInLargestObject = 1U << 19U;
    part_bytes_ = part_bytes_for(address_, most_bytes.value_or(limits_.min_part_bytes * kLeastPartsInLargestObject));
  }
  ~PartUpload() override { abort_multipart_upload(address_, id_); }
  PartUpload(const PartUpload&) = delete;
  PartUpload& operator=(const PartUpload&) = delete;

  void write(std::span<const std::byte> bytes) override {
    const std::size_t in_memory = 4 * limits_.min_part_bytes;
    size_ += bytes.size();
    while (!bytes.empty()) {
      const std::size_t room = uses_file_ ? std::min(in_memory, part_bytes_ - in_file_)
                                          : std::max(part_bytes_, in_memory - in_memory % part_bytes_);
      waiting_.reserve(room);
      const std::size_t count = std::min(bytes.size(), room - waiting_.size());
      waiting_.append(reinterpret_cast<const char*>(bytes.data()), count);
      bytes = bytes.subspan(count);
      if (!bytes.empty()) flush_buffer(false);
    }
  }

  void finish() override {
    forget_listings();
    if (size_ <= limits_.min_part_bytes)
      return with_retries(address_, [&](ObjectStore& store) { store.put(address_, waiting_, std::nullopt); });
    flush_buffer(true);
    finish_multipart_upload(address_, id_, tags_, size_);
    id_.clear();
  }

  /// Sends `bytes` as the next parts.
  void send(std::string_view bytes) {
    if (id_.empty()) id_ = begin_multipart_upload(address_);
    const std::size_t first = tags_.size();
    tags_.resize(first + (bytes.size() + part_bytes_ - 1) / part_bytes_);
    if (tags_.size() > limits_.max_parts) throw_too_large();
    run_concurrently(address_, tags_.size() - first, [&](std::size_t k) {
      tags_[first + k] = put_part(address_, id_, first + k, bytes.substr(k * part_bytes_, part_bytes_));
    });
  }

 private:
  /// Moves `waiting_` to the temporary file or sends it to the store.
  void flush_buffer(bool is_last) {
    const bool ends_in_first_part = is_last && tags_.empty();
    if (uses_file_ && !ends_in_first_part && !file_) file_ = std::make_unique<PartBufferFile>(part_bytes_);
    if (!uses_file_) {
      send(waiting_);
    } else if (!ends_in_first_part && file_->write_at(in_file_, waiting_)) {
      in_file_ += waiting_.size();
      if (is_last || in_file_ == part_bytes_) send(file_->first_bytes(std::exchange(in_file_, 0)));
    } else {
      if (!tags_.empty()) throw_too_large();
      uses_file_ = false;
      part_bytes_ = limits_.min_part_bytes;
      if (file_) send(std::exchange(file_, nullptr)->first_bytes(in_file_));
      send(waiting_);
    }
    waiting_.clear();
  }

  [[noreturn]] void throw_too_large() const {
    throw Error(ErrorCode::kIo, "the object is too large; up to 5 TiB are possible if TMPDIR has room for 530 MiB",
                address_);
  }

  std::string address_;
  StoreLimits limits_;
  bool uses_file_;
  std::size_t part_bytes_;
  std::uint64_t size_ = 0;
  std::string id_;
  std::vector<std::string> tags_;
  std::unique_ptr<PartBufferFile> file_;
  std::size_t in_file_ = 0;
  std::string waiting_;  ///< Buffered bytes that follow those in the temporary file.
};

/// Writes the object if its ETag is still `tag`. Returns false if the tag has changed and the write certainly had no
/// effect.
bool put_if_unchanged(const std::string& address, const std::string& content, const std::string& tag) {
  WriteClaim claim(address, tag);
  bool is_stored = false;
  bool may_be_stored = false;
  forget_listings();
  with_retries(address, [&](ObjectStore& store) {
    if (!claim.permits_write(store)) return;
    try {
      is_stored = store.put(address, content, claim.condition());
    } catch (const TemporaryRejection&) {
      throw;
    } catch (const TemporaryError&) {
      may_be_stored = true;
      claim.leave_to_expire();
      throw;
    }
  });
  if (is_stored || !may_be_stored) return is_stored;
  // The ETag has changed, but an earlier attempt whose response was lost may have changed it. Writing again could undo
  // another writer's later change, so only compare the content.
  if (is_file(address) && read_file(address) == content) return true;
  throw Error(
      ErrorCode::kIo,
      "the store did not confirm the change, and another writer has made one since; check which model is current",
      address);
}

}  // namespace

std::shared_ptr<Upload> upload_to(const std::filesystem::path& address, std::optional<std::uint64_t> most_bytes) {
  return std::make_shared<PartUpload>(address_of(address), most_bytes);
}

std::size_t part_bytes_for(const std::string& address, std::uint64_t most_bytes) {
  const StoreLimits limits = object_store(address).limits();
  return limits.min_part_bytes * (1 + most_bytes / (limits.min_part_bytes * limits.max_parts));
}

std::string begin_multipart_upload(const std::string& address) {
  std::string upload;
  with_retries(address, [&](ObjectStore& store) { upload = store.begin_upload(address); });
  return upload;
}

std::string put_part(const std::string& address, const std::string& upload, std::size_t part, std::string_view bytes) {
  std::string tag;
  with_retries(address, [&](ObjectStore& store) { tag = store.put_part(address, upload, part + 1, bytes); });
  return tag;
}

void finish_multipart_upload(const std::string& address, const std::string& upload, std::span<const std::string> tags,
                             std::uint64_t bytes) {
  forget_listings();
  const std::string tag_before = RemoteObject(address, 1).entry().tag;
  try {
    with_retries(address, [&](ObjectStore& store) { store.finish_upload(address, upload, tags); });
  } catch (const Error&) {  // A retry fails if an earlier attempt succeeded but its response was lost.
    const Entry now = RemoteObject(address, 1).entry();
    if (now.size != bytes || now.tag == tag_before) throw;
  }
}

void abort_multipart_upload(const std::string& address, const std::string& upload) {
  if (!upload.empty()) ignoring_errors([&] { object_store(address).abort_upload(address, upload); });
}

void update_file_atomically(const std::filesystem::path& path,
                            const std::function<std::optional<std::string>()>& next) {
  constexpr int kMostAttempts = 100;
  const ListingCache cache;
  for (int attempt = 0; attempt < kMostAttempts; ++attempt) {
    forget_listings();
    const std::string tag = is_remote(path) ? object_status(address_of(path)).tag : "";
    const std::optional<std::string> content = next();
    if (!content) return;
    if (!is_remote(path)) return write_file(path, *content);
    if (put_if_unchanged(address_of(path), *content, tag)) return;
  }
  throw Error(ErrorCode::kIo, "other writers keep changing the object; try again", path.string());
}

void require_writable(const std::filesystem::path& path, Kind kind) {
  const std::string address = address_of(kind == Kind::kDirectory ? path / ".write-test" : path);
  try {
    // For a directory, also upload a part, which may need more permissions than starting an upload.
    PartUpload(address, 0).send(kind == Kind::kDirectory ? "test" : "");
    if (kind == Kind::kDirectory) const WriteClaim claim(address, "");
  } catch (const Error& error) {
    throw Error(error.code(), error.message(), error.where().starts_with("s3:") ? address_of(path) : error.where());
  }
}

void remove_objects(const std::string& address) {
  if (std::ranges::count(address, '/') == 2) return;  // A whole bucket is never emptied.
  forget_listings();
  const bool is_object = is_file(address);
  forget_listings();
  const auto remove = [](const std::string& one) { with_retries(one, [&](ObjectStore& store) { store.remove(one); }); };
  if (is_object) return remove(address);
  ListingPage page;
  do {
    with_retries(address, [&](ObjectStore& store) { page = store.list(address + '/', true, page.next); });
    run_concurrently(address, page.entries.size(),
                     [&](std::size_t k) { remove(address + '/' + page.entries[k].name); });
  } while (!page.next.empty());
}

}  // namespace concerto::storage
