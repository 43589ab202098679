// Positioned reads through pread.
#include "table/bytes/input_file.hpp"

#include <algorithm>
#include <cerrno>
#include <mutex>
#include <span>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "io/storage/storage.hpp"

namespace concerto::data {

/// Each request takes a round trip, so reads that follow one another fetch growing ranges ahead.
class InputFile::Remote {
 public:
  explicit Remote(const std::filesystem::path& path) : object_(storage::open_readable(path)) {}
  [[nodiscard]] std::uint64_t size() const { return object_->size(); }

  std::size_t read_at(std::uint64_t offset, char* into, std::size_t count) {
    constexpr std::size_t kLeastAhead = std::size_t{1} << 12U;
    constexpr std::size_t kMostAhead = std::size_t{1} << 24U;
    const std::scoped_lock lock(mutex_);
    std::size_t done = 0;
    while (done < count && offset + done < size()) {
      const std::uint64_t at = offset + done;
      if (at < first_ || at >= first_ + window_.size()) {
        const std::size_t ahead = at == first_ + window_.size() ? 4 * window_.size() : 0;
        std::string fetched(
            std::min<std::uint64_t>(std::clamp(std::max(ahead, count - done), kLeastAhead, kMostAhead), size() - at),
            '\0');
        object_->read_at(at, std::as_writable_bytes(std::span(fetched)));
        window_ = std::move(fetched);
        first_ = at;
      }
      done += window_.copy(into + done, count - done, at - first_);
    }
    return done;
  }

 private:
  std::shared_ptr<const storage::Readable> object_;
  std::mutex mutex_;
  std::string window_;
  std::uint64_t first_ = 0;
};

InputFile::InputFile(const std::filesystem::path& path) : name_(path.string()) {
  if (storage::is_remote(path)) {
    remote_ = std::make_unique<Remote>(path);
    size_ = remote_->size();
    return;
  }
  struct stat status {};
  if (::stat(name_.c_str(), &status) != 0) throw io_error("open", name_);
  if (S_ISDIR(status.st_mode)) throw Error(ErrorCode::kBadInput, "expected a data file, found a directory", name_);
  if (!S_ISREG(status.st_mode)) throw Error(ErrorCode::kBadInput, "not a regular file", name_);
  descriptor_ = Descriptor::open(path, O_RDONLY);
  size_ = static_cast<std::uint64_t>(status.st_size);
  ::posix_fadvise(descriptor_.get(), 0, 0, POSIX_FADV_SEQUENTIAL);
}

InputFile::~InputFile() = default;

std::size_t InputFile::read_at(std::uint64_t offset, char* into, std::size_t count) const {
  if (remote_) return remote_->read_at(offset, into, count);
  std::size_t done = 0;
  while (done < count) {
    const ssize_t got = ::pread(descriptor_.get(), into + done, count - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) throw io_error("read", name_);
    if (got == 0) break;
    done += static_cast<std::size_t>(got);
  }
  return done;
}

}  // namespace concerto::data
