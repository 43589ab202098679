// Finds out who may read a file, and restricts new files accordingly (see readership.hpp).
#include "io/storage/readership.hpp"

#include <mutex>
#include <optional>
#include <system_error>
#include <vector>

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

namespace concerto {
namespace {

/// Returns `path` and, if it is a directory, the regular files directly in it that are not hidden.
std::vector<std::filesystem::path> path_and_files(const std::filesystem::path& path) {
  std::vector paths{path};
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(path, ignored)) {
    if (entry.is_regular_file(ignored) && !entry.path().filename().native().starts_with('.')) paths.push_back(entry);
  }
  return paths;
}

/// The readership of all that this process has read. Like the umask, it is a property of the process.
struct ProcessSources {
  std::mutex mutex;
  std::optional<Readership> readership;  ///< Empty unless the outputs derive from the sources.
};

ProcessSources& process_sources() {
  static ProcessSources sources;
  return sources;
}

Readership readership_of_outputs() {
  const std::scoped_lock lock(process_sources().mutex);
  return process_sources().readership.value_or(Readership());
}

}  // namespace

Readership::Readership(const std::filesystem::path& source) {
  for (const std::filesystem::path& path : path_and_files(source)) {
    struct stat status {};
    if (::stat(path.c_str(), &status) != 0 || !(S_ISREG(status.st_mode) || S_ISDIR(status.st_mode))) continue;
    const mode_t of_others = S_ISDIR(status.st_mode) ? S_IXOTH : S_IROTH;
    Readership own;
    own.is_public_ = (status.st_mode & of_others) != 0;
    // With an access control list, the group's bits are the list's mask, and the group itself may have no access.
    if ((status.st_mode & (of_others << 3U)) != 0 &&
        ::getxattr(path.c_str(), "system.posix_acl_access", nullptr, 0) <= 0)
      own.group_ = status.st_gid;
    *this &= own;
  }
}

Readership Readership::nobody() noexcept {
  Readership owner_only;
  owner_only.is_public_ = false;
  return owner_only;
}

Readership& Readership::operator&=(const Readership& other) noexcept {
  if (is_public_) return *this = other;
  if (!other.is_public_ && group_ != other.group_) group_.reset();
  return *this;
}

unsigned Readership::mask() const noexcept {
  return S_IRWXU | (is_public_ || group_ ? S_IRWXG : 0) | (is_public_ ? S_IRWXO : 0);
}

void Readership::restrict(const std::filesystem::path& made) const {
  if (is_public_) return;
  for (const std::filesystem::path& path : path_and_files(made)) {
    const bool has_group = group_ && ::chown(path.c_str(), static_cast<uid_t>(-1), *group_) == 0;
    std::error_code ignored;  // Some file systems have no permissions.
    // NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): perms is a bit mask.
    std::filesystem::permissions(path, static_cast<std::filesystem::perms>(S_IRWXO | (has_group ? 0 : S_IRWXG)),
                                 std::filesystem::perm_options::remove, ignored);
  }
}

void storage::derive_outputs_from_sources() {
  const std::scoped_lock lock(process_sources().mutex);
  process_sources().readership.emplace();
}

Readership storage::note_source(const Readership& source) {
  const std::scoped_lock lock(process_sources().mutex);
  if (std::optional<Readership>& all = process_sources().readership) *all &= source;
  return source;
}

int storage::create_file(const std::filesystem::path& path, int flags) {
  const Readership readership = readership_of_outputs();
  const bool is_new = ::access(path.c_str(), F_OK) != 0;
  const int descriptor = ::open(path.c_str(), flags | O_WRONLY | O_CREAT | O_CLOEXEC, 0666 & readership.mask());
  if (descriptor >= 0 && is_new) readership.restrict(path);
  return descriptor;
}

bool storage::create_directory(const std::filesystem::path& path) {
  const Readership readership = readership_of_outputs();
  if (::mkdir(path.c_str(), readership.mask()) != 0) return false;
  readership.restrict(path);
  return true;
}

}  // namespace concerto
