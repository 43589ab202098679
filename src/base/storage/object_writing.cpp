// Uploads in growing parts, and conditional writes.
#include "base/storage/object_writing.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "concerto/base/file.hpp"

#include "base/storage/listing_cache.hpp"
#include "base/storage/remote_object.hpp"
#include "base/storage/requests.hpp"
#include "base/storage/storage.hpp"
#include "base/storage/write_claim.hpp"

namespace concerto::storage {
namespace {

class PartUpload final : public Upload {
 public:
  explicit PartUpload(std::string address) : address_(std::move(address)), limits_(object_store(address_).limits()) {}
  ~PartUpload() override {
    if (!id_.empty()) ignoring_errors([&] { object_store(address_).abort_upload(address_, id_); });
  }
  PartUpload(const PartUpload&) = delete;
  PartUpload& operator=(const PartUpload&) = delete;

  void write(std::span<const std::byte> bytes) override {
    constexpr std::size_t kPartsAtOnce = 4;
    size_ += bytes.size();
    while (!bytes.empty()) {
      if (waiting_.empty() || waiting_.back().size() == size_of_last_part()) {
        if (waiting_.size() * size_of_last_part() >= kPartsAtOnce * limits_.first_part_bytes) send_waiting();
        waiting_.emplace_back();
        waiting_.back().reserve(size_of_last_part());
      }
      const std::size_t count = std::min(bytes.size(), size_of_last_part() - waiting_.back().size());
      waiting_.back().append(reinterpret_cast<const char*>(bytes.data()), count);
      bytes = bytes.subspan(count);
    }
  }

  void finish() override {
    forget_listings();
    if (id_.empty() && waiting_.size() <= 1) {
      waiting_.resize(1);
      return with_retries(address_, [&](ObjectStore& store) { store.put(address_, waiting_.front(), std::nullopt); });
    }
    send_waiting();
    const std::string tag_before = RemoteObject(address_, 1).entry().tag;
    try {
      with_retries(address_, [&](ObjectStore& store) { store.finish_upload(address_, id_, tags_); });
    } catch (const Error&) {  // If the first answer was lost, the store no longer knows the upload.
      const Entry now = RemoteObject(address_, 1).entry();
      if (now.size != size_ || now.tag == tag_before) throw;
    }
    id_.clear();
  }

  void send_waiting() {
    if (id_.empty()) with_retries(address_, [&](ObjectStore& store) { id_ = store.begin_upload(address_); });
    const std::size_t first = tags_.size();
    tags_.resize(first + waiting_.size());
    concurrently(address_, waiting_.size(), [&](std::size_t k) {
      with_retries(address_, [&](ObjectStore& store) {
        tags_[first + k] = store.put_part(address_, id_, first + k + 1, waiting_[k]);
      });
    });
    waiting_.clear();
  }

 private:
  /// The size of the object is not known in advance. In the second half of the permitted parts, their size therefore
  /// doubles after every twentieth, up to S3's limit of 5 GiB.
  [[nodiscard]] std::size_t size_of_last_part() const {
    const std::size_t twentieth = 20 * (tags_.size() + waiting_.size()) / limits_.most_parts;
    return limits_.first_part_bytes << (std::clamp<std::size_t>(twentieth, 9, 18) - 9);
  }

  std::string address_;
  StoreLimits limits_;
  std::uint64_t size_ = 0;
  std::string id_;
  std::vector<std::string> tags_;
  std::vector<std::string> waiting_;
};

/// Returns false if the object no longer has this tag, and was certainly not written.
bool put_if_unchanged(const std::string& address, const std::string& content, const std::string& tag) {
  WriteClaim claim(address, tag);
  bool is_stored = false;
  bool may_be_stored = false;
  forget_listings();
  with_retries(address, [&](ObjectStore& store) {
    if (!claim.permits_write(store)) return;
    try {
      is_stored = store.put(address, content, tag);
    } catch (const RefusedForNow&) {
      throw;
    } catch (const TemporaryError&) {
      may_be_stored = true;
      claim.leave_to_expire();
      throw;
    }
  });
  if (is_stored || !may_be_stored) return is_stored;
  // An attempt whose answer was lost may itself be the change. Applying it twice could undo a later one.
  if (is_file(address) && read_file(address) == content) return true;
  throw Error(
      ErrorCode::kIo,
      "the store did not confirm the change, and another writer has made one since; check which model is current",
      address);
}

}  // namespace

std::shared_ptr<Upload> upload_to(const std::filesystem::path& address) {
  return std::make_shared<PartUpload>(address_of(address));
}

void change_file(const std::filesystem::path& path, const std::function<std::optional<std::string>()>& next) {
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
  PartUpload upload(address_of(kind == Kind::kDirectory ? path / ".write-test" : path));
  if (kind == Kind::kDirectory) upload.write(std::as_bytes(std::span("test")));  // Parts may need further permissions.
  try {
    upload.send_waiting();
  } catch (const Error& error) {
    throw Error(error.code(), error.message(), address_of(path));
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
    concurrently(address, page.entries.size(), [&](std::size_t k) { remove(address + '/' + page.entries[k].name); });
  } while (!page.next.empty());
}

}  // namespace concerto::storage
