// POSIX files: mappings, whole reads, and writes by temporary name, fsync and rename.
#include "concerto/base/file.hpp"

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdio>
#include <random>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/progress/activity.hpp"
#include "base/system/descriptor.hpp"
#include "base/system/large_array.hpp"
#include "io/file_pages.hpp"
#include "io/folder.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/readership.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

int open_for_reading(const fs::path& path) {
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) throw io_error("open", path.string());
  return descriptor;
}

std::size_t file_size(int descriptor, const fs::path& path) {
  struct stat status {};
  if (::fstat(descriptor, &status) != 0) throw io_error("stat", path.string());
  if (S_ISDIR(status.st_mode)) throw Error(ErrorCode::kIo, "the path is a directory, not a file", path.string());
  return static_cast<std::size_t>(status.st_size);
}

fs::path parent_of(const fs::path& path) {
  const fs::path parent = path.parent_path();
  return parent.empty() ? fs::path(".") : parent;
}

/// fsync where the file has one (a pipe has none), and close, which may be what reports a failed write.
void sync_and_close(int& descriptor, const fs::path& path) {
  const OpaqueWait wait;
  const bool is_pipe_like = ::fsync(descriptor) != 0;
  if (is_pipe_like && errno != EINVAL && errno != EROFS) throw io_error("fsync", path.string());
  if (::close(std::exchange(descriptor, -1)) != 0) throw io_error("close", path.string());
}

/// Where links lead, and without a trailing slash, so that siblings can be named.
fs::path real_target(const fs::path& target) {
  if (storage::is_remote(target)) return storage::normalize_path(target);
  fs::path normal = target.lexically_normal();
  if (normal.filename().empty()) normal = normal.parent_path();
  std::error_code error;
  if (!fs::is_symlink(fs::symlink_status(normal, error))) return normal;
  if (const auto aside = storage::find_displaced_directory(normal))
    return aside->parent_path() / storage::normalize_path(fs::read_symlink(normal)).filename();
  if (fs::exists(normal, error) && !fs::is_regular_file(normal, error) && !fs::is_directory(normal, error)) {
    return normal;  // such as /dev/stdout, which may lead to a pipe without a name
  }
  fs::path real = fs::canonical(normal, error);
  if (error) throw Error(ErrorCode::kBadInput, "broken symbolic link", target.string());
  return real;
}

/// At the end of a temporary name: what stood in the target's place, where the two could not be exchanged.
constexpr std::string_view kBefore = "~";

/// What temporary names beside `target` begin with.
std::string staging_prefix(const fs::path& target) {
  return "." + target.filename().string() + ".tmp-";
}

/// Of `name`, which begins so: six letters, as earlier versions drew them, or digits. Others are somebody's own files.
bool is_drawn(std::string_view rest) {
  const auto is_digit = [](unsigned char one) { return std::isdigit(one) != 0; };
  const auto is_letter = [](unsigned char one) { return std::isalnum(one) != 0; };
  if (rest.ends_with(kBefore)) rest.remove_suffix(kBefore.size());
  return !rest.empty() &&
         (std::ranges::all_of(rest, is_digit) || (rest.size() == 6 && std::ranges::all_of(rest, is_letter)));
}

/// Makes something by `make` under a new temporary name beside `target`, and locks it as long as the descriptor lives,
/// which `path` then belongs to. Where there are no locks, what is left behind stays.
int make_staged(const fs::path& target, fs::path& path, bool (*make)(const fs::path&)) {
  std::random_device draw;
  for (;;) {
    path = parent_of(target) / (staging_prefix(target) + std::to_string(draw()));
    if (!make(path)) {
      if (errno == EEXIST) continue;
      throw io_error("create", path.string());
    }
    const int lock = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (lock < 0 && errno == ENOENT) continue;
    if (lock < 0) throw io_error("create", path.string());
    (void)::flock(lock, LOCK_EX);
    struct stat locked {};
    struct stat there {};
    const bool is_there = ::fstat(lock, &locked) == 0 && ::stat(path.c_str(), &there) == 0;
    if (is_there && locked.st_ino == there.st_ino) return lock;
    ::close(lock);  // another process took it for abandoned before it was locked
  }
}

bool make_private_directory(const fs::path& path) {
  return ::mkdir(path.c_str(), 0700) == 0;
}

bool make_file(const fs::path& path) {
  const int file = storage::create_file(path, O_EXCL);
  return file >= 0 && ::close(file) == 0;
}

}  // namespace

void sync_directory(const fs::path& path) {
  if (storage::is_remote(path)) return;
  const Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (directory.get() < 0) throw io_error("open", path.string());
  const OpaqueWait wait;
  if (::fsync(directory.get()) != 0) throw io_error("fsync", path.string());
}

std::optional<FolderLock> FolderLock::take(const fs::path& folder) {
  if (storage::is_remote(folder)) return FolderLock(-1);
  const fs::path path = folder / ".lock";  // NFS locks only what is open for writing, which a directory cannot be
  FolderLock lock(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0666));
  if (lock.descriptor_ < 0) throw io_error("create", path.string());
  if (::flock(lock.descriptor_, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) return std::nullopt;
  return lock;
}

FolderLock::~FolderLock() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

FolderLock::FolderLock(FolderLock&& other) noexcept : descriptor_(std::exchange(other.descriptor_, -1)) {}

std::vector<fs::path> remove_abandoned(const fs::path& target) {
  if (storage::is_remote(target)) return {};
  const fs::path real = real_target(target);
  const std::string prefix = staging_prefix(real);
  std::error_code error;
  std::vector<fs::path> found;
  for (const fs::directory_entry& entry : fs::directory_iterator(parent_of(real), error)) {
    const std::string name = entry.path().filename().string();
    if (name.starts_with(prefix) && is_drawn(std::string_view(name).substr(prefix.size())))
      found.push_back(entry.path());
  }
  const std::size_t in_use = std::erase_if(found, [](const fs::path& path) {
    const Descriptor left(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    if (left.get() < 0 || ::flock(left.get(), LOCK_EX | LOCK_NB) != 0) return true;
    std::error_code failed;
    fs::remove_all(path, failed);
    return static_cast<bool>(failed);
  });
  if (in_use == 0) storage::recover_interrupted_exchanges(real);
  return found;
}

void require_replaceable(const fs::path& target, std::span<const std::string_view> names) {
  const auto refuse = [&](const std::string& why) {
    throw Error(ErrorCode::kBadInput,
                "the path already exists and does not look like output of this command (" + why +
                    "); choose another name or remove it",
                target.string());
  };
  if (storage::is_remote(target)) {
    if (const std::string why = storage::why_not_replaceable(target, names); !why.empty()) refuse(why);
    return;
  }
  std::error_code error;
  if (!fs::exists(target, error)) return;
  if (!fs::is_directory(target, error)) refuse("it is not a directory");
  if (fs::is_empty(target, error)) return;
  if (!fs::exists(target / names.front(), error)) refuse("it contains no " + std::string(names.front()));
  for (const fs::directory_entry& entry : fs::directory_iterator(target)) {
    const std::string name = entry.path().filename().string();
    const bool is_known = std::ranges::find(names, name) != names.end();
    if (!is_known || !entry.is_regular_file()) refuse("it contains " + name);
  }
}

MappedFile::MappedFile(const fs::path& path) : MappedFile(InputFile(path)) {}

MappedFile::MappedFile(const InputFile& file) : size_(file.size()) {
  if (size_ == 0) return;
  if (file.object_) {
    size_ = 0;
    *this = in_memory(file.size(), [&](std::span<std::byte> bytes) { file.read_at(0, bytes); });
    return;
  }
  void* address = ::mmap(nullptr, size_, PROT_READ, MAP_SHARED, file.descriptor_, 0);
  if (address == MAP_FAILED) throw io_error("map", file.path_.string());
  data_ = static_cast<const std::byte*>(address);
  add_file_mapping(bytes());
}

MappedFile MappedFile::in_memory(std::size_t size, const std::function<void(std::span<std::byte>)>& fill) {
  MappedFile memory;
  if (size == 0) return memory;
  void* const address = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (address == MAP_FAILED) throw std::bad_alloc();
  memory.data_ = static_cast<const std::byte*>(address);
  memory.size_ = size;
  prefer_large_pages(address, size);
  fill({static_cast<std::byte*>(address), size});
  return memory;
}

MappedFile::~MappedFile() {
  if (data_ == nullptr) return;
  remove_file_mapping(data_);
  ::munmap(const_cast<std::byte*>(data_), size_);  // NOLINT(*-const-cast): it takes void*
}

MappedFile::MappedFile(MappedFile&& other) noexcept
    : data_(std::exchange(other.data_, nullptr)), size_(std::exchange(other.size_, 0)) {}

MappedFile& MappedFile::operator=(MappedFile&& other) noexcept {
  std::swap(data_, other.data_);
  std::swap(size_, other.size_);
  return *this;
}

InputFile::InputFile(const fs::path& path) : path_(path) {
  if (storage::is_remote(path)) {
    object_ = storage::open_readable(path);
    size_ = object_->size();
    return;
  }
  descriptor_ = open_for_reading(path);
  try {
    size_ = file_size(descriptor_, path);
  } catch (...) {
    ::close(descriptor_);
    throw;
  }
}

InputFile::~InputFile() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

InputFile::InputFile(InputFile&& other) noexcept
    : path_(std::move(other.path_)),
      object_(std::move(other.object_)),
      descriptor_(std::exchange(other.descriptor_, -1)),
      size_(other.size_) {}

void InputFile::read_at(std::uint64_t offset, std::span<std::byte> bytes) const {
  if (object_) return object_->read_at(offset, bytes);
  while (!bytes.empty()) {
    const ssize_t count = ::pread(descriptor_, bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (count < 0) {
      if (errno == EINTR) continue;
      throw io_error("read", path_.string());
    }
    if (count == 0) throw Error(ErrorCode::kCorrupt, "file is truncated", path_.string());
    bytes = bytes.subspan(static_cast<std::size_t>(count));
    offset += static_cast<std::uint64_t>(count);
  }
}

FileIdentity identity_of(const fs::path& path) noexcept {
  constexpr std::int64_t kNanoseconds = 1'000'000'000;
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) return {};
  return {status.st_dev, status.st_ino, status.st_ctim.tv_sec * kNanoseconds + status.st_ctim.tv_nsec};
}

std::string read_file(const fs::path& path) {
  if (storage::is_remote(path)) {
    const InputFile object(path);
    std::string content(object.size(), '\0');
    object.read_at(0, std::as_writable_bytes(std::span(content)));
    return content;
  }
  const Descriptor descriptor(open_for_reading(path));
  std::string content(file_size(descriptor.get(), path), '\0');
  std::size_t filled = 0;
  for (;;) {
    // One byte more than the size known so far tells the end of the file from a file that grows or has no size (/proc).
    if (filled == content.size()) content.resize(filled + 4096);
    const ssize_t count = ::read(descriptor.get(), content.data() + filled, content.size() - filled);
    if (count < 0) {
      if (errno == EINTR) continue;
      throw io_error("read", path.string());
    }
    if (count == 0) break;
    filled += static_cast<std::size_t>(count);
  }
  content.resize(filled);
  return content;
}

void write_file(const fs::path& path, std::string_view content) {
  StagedFile file(path);
  file.write(content);
  file.commit();
}

OutputFile::OutputFile(const fs::path& path)
    : path_(path),
      upload_(storage::is_remote(path) ? storage::upload_to(path) : nullptr),
      descriptor_(upload_ ? -1 : storage::create_file(path, O_TRUNC)) {
  if (!upload_ && descriptor_ < 0) throw io_error("create", path_.string());
}

OutputFile::~OutputFile() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

OutputFile::OutputFile(OutputFile&& other) noexcept
    : path_(std::move(other.path_)),
      upload_(std::move(other.upload_)),
      descriptor_(std::exchange(other.descriptor_, -1)) {}

void OutputFile::write(std::span<const std::byte> bytes) {
  if (upload_) return upload_->write(bytes);
  while (!bytes.empty()) {
    const ssize_t count = ::write(descriptor_, bytes.data(), bytes.size());
    if (count < 0) {
      if (errno == EINTR) continue;
      throw io_error("write", path_.string());
    }
    bytes = bytes.subspan(static_cast<std::size_t>(count));
  }
}

void OutputFile::write(std::string_view text) {
  write(std::as_bytes(std::span(text.data(), text.size())));
}

void OutputFile::begin_storing() const noexcept {
  if (!upload_) (void)::sync_file_range(descriptor_, 0, 0, SYNC_FILE_RANGE_WRITE);
}

void OutputFile::finish() {
  if (upload_) return upload_->finish();
  sync_and_close(descriptor_, path_);
}

PlacedFile::PlacedFile(const fs::path& path, std::uint64_t size)
    : path_(path), descriptor_(storage::create_file(path, O_EXCL)) {
  if (descriptor_ < 0) throw io_error("create", path_.string());
  if (::ftruncate(descriptor_, static_cast<off_t>(size)) != 0) {
    const Error error = io_error("write", path_.string());
    ::close(descriptor_);
    throw error;
  }
}

PlacedFile::PlacedFile(const fs::path& path) : path_(path), descriptor_(::open(path.c_str(), O_WRONLY | O_CLOEXEC)) {
  if (descriptor_ < 0) throw io_error("open", path_.string());
}

PlacedFile::~PlacedFile() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

PlacedFile::PlacedFile(PlacedFile&& other) noexcept
    : path_(std::move(other.path_)), descriptor_(std::exchange(other.descriptor_, -1)) {}

void PlacedFile::write_at(std::uint64_t offset, std::span<const std::byte> bytes) const {
  while (!bytes.empty()) {
    const ssize_t count = ::pwrite(descriptor_, bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (count < 0) {
      if (errno == EINTR) continue;
      throw io_error("write", path_.string());
    }
    bytes = bytes.subspan(static_cast<std::size_t>(count));
    offset += static_cast<std::uint64_t>(count);
  }
}

void PlacedFile::begin_storing() const noexcept {
  (void)::sync_file_range(descriptor_, 0, 0, SYNC_FILE_RANGE_WRITE);
}

void PlacedFile::sync() const {
  const OpaqueWait wait;
  if (::fdatasync(descriptor_) != 0) throw io_error("fsync", path_.string());
}

void PlacedFile::finish() {
  sync_and_close(descriptor_, path_);
}

StagedFile::Staging StagedFile::stage(const fs::path& target) {
  if (storage::is_remote(target)) return {};  // an upload appears whole by itself
  std::error_code ignored;
  const fs::file_status status = fs::status(target, ignored);
  if (fs::is_directory(status))
    throw Error(ErrorCode::kBadInput, "the path is a directory, not a file", target.string());
  if (fs::exists(status) && !fs::is_regular_file(status)) return {};  // a pipe, a terminal
  remove_abandoned(target);
  Staging staging;
  staging.lock = make_staged(target, staging.path, make_file);
  storage::inherit_access(target, staging.path);
  return staging;
}

StagedFile::StagedFile(const fs::path& target)
    : target_(real_target(target)), staging_(stage(target_)), file_(staging_.path.empty() ? target_ : staging_.path) {}

StagedFile::~StagedFile() {
  if (staging_.path.empty()) return;
  const bool is_gone = state_ == State::kNew || state_ == State::kReplaced;
  if (!is_gone) ::unlink(staging_.path.c_str());  // what was not committed, or what stood in its place
  if (state_ == State::kReplaced) ::unlink(before().c_str());
  ::close(staging_.lock);
}

/// Where something stands already, the two change places, so that this can be undone.
void StagedFile::place() {
  if (staging_.path.empty()) return;
  const char* const from = staging_.path.c_str();
  std::error_code ignored;
  if (fs::is_directory(target_, ignored))
    throw Error(ErrorCode::kIo, "a directory was created at this path while the file was being written",
                target_.string());
  if (::renameat2(AT_FDCWD, from, AT_FDCWD, target_.c_str(), RENAME_EXCHANGE) == 0) {
    state_ = State::kExchanged;
    return;
  }
  const bool is_new = !fs::exists(target_, ignored);
  // A second name keeps what stands there, so that this can be undone here too.
  const bool has_before = !is_new && ::link(target_.c_str(), before().c_str()) == 0;
  if (::rename(from, target_.c_str()) != 0) {
    const Error error = io_error("write", target_.string());
    if (has_before) ::unlink(before().c_str());
    throw error;
  }
  state_ = is_new ? State::kNew : State::kReplaced;
}

std::string StagedFile::before() const {
  return staging_.path.string() + std::string(kBefore);
}

void StagedFile::undo() noexcept {
  if (state_ == State::kNew) ::unlink(target_.c_str());
  if (state_ == State::kReplaced) (void)::rename(before().c_str(), target_.c_str());
  if (state_ != State::kExchanged) return;
  (void)::renameat2(AT_FDCWD, staging_.path.c_str(), AT_FDCWD, target_.c_str(), RENAME_EXCHANGE);
}

void StagedFile::commit() {
  StagedFile* const one = this;
  commit_all({&one, 1});
}

void StagedFile::commit_all(std::span<StagedFile* const> files) {
  for (StagedFile* file : files) file->file_.finish();
  try {
    for (StagedFile* file : files) file->place();
  } catch (const Error&) {
    for (StagedFile* file : files) file->undo();
    throw;
  }
  for (const StagedFile* file : files) {
    if (!file->staging_.path.empty()) sync_directory(parent_of(file->target_));
  }
}

StagedDirectory::StagedDirectory(const fs::path& target, std::span<const std::string_view> names)
    : target_(real_target(target)) {
  require_replaceable(target_, names);
  const bool is_remote = storage::is_remote(target_);
  const fs::path beside = is_remote ? storage::folder_beside(target_) / "concerto-upload" : target_;
  remove_abandoned(beside);
  lock_ = make_staged(beside, staging_, is_remote ? make_private_directory : storage::create_directory);
}

StagedDirectory::~StagedDirectory() {
  std::error_code ignored;
  if (!committed_) fs::remove_all(staging_, ignored);
  ::close(lock_);
}

void StagedDirectory::commit() {
  const bool is_remote = storage::is_remote(target_);
  if (!is_remote) sync_directory(staging_);
  const bool replaces = is_remote || fs::exists(target_);
  committed_ = true;  // whatever happens now, what has been written is not removed
  try {
    if (is_remote) {
      storage::publish_directory(staging_, target_);
    } else if (replaces) {
      storage::inherit_access_of_directory(target_, staging_);
      storage::exchange_directories(staging_, target_);
    } else if (::rename(staging_.c_str(), target_.c_str()) != 0) {
      throw io_error("move into place", target_.string());
    }
  } catch (const Error& error) {
    fs::path kept =
        is_remote ? storage::move_to_recovery_folder(staging_, target_) : storage::unused_unpublished_path(target_);
    if (!is_remote && ::rename(staging_.c_str(), kept.c_str()) != 0) kept = staging_;
    throw Error(error.code(), error.message() + "; the output is kept in " + kept.string(), error.where())
        .because(ErrorReason::kOutputKept);
  }
  if (replaces) {
    std::error_code ignored;  // what stood there before now bears the temporary name
    fs::remove_all(staging_, ignored);
  }
  sync_directory(parent_of(target_));
}

}  // namespace concerto
