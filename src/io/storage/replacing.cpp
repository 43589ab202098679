// Copies permissions and swaps directories (see replacing.hpp).
#include "io/storage/replacing.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <string>
#include <system_error>
#include <vector>

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "io/storage/storage.hpp"

namespace concerto::storage {
namespace {

namespace fs = std::filesystem;

/// Returns the target of `directory` if it is a symbolic link, even a dangling one, and otherwise the directory itself.
fs::path resolve_directory_link(const fs::path& directory) {
  const fs::path place = normalize_path(directory);
  std::error_code not_a_link;
  const fs::path linked = fs::read_symlink(place, not_a_link);
  return not_a_link ? place : normalize_path(place.parent_path() / linked);
}

std::string displaced_name_prefix(const fs::path& directory) {
  return "." + directory.filename().string() + ".concerto-old-";
}

/// Returns all versions of `directory` that were moved aside, newest first.
std::vector<fs::path> list_displaced_directories(const fs::path& directory) {
  const std::string prefix = displaced_name_prefix(directory);
  std::vector<fs::path> found;
  std::error_code ignored;
  for (const auto& entry :
       fs::directory_iterator(directory.has_parent_path() ? directory.parent_path() : ".", ignored)) {
    const std::string name = entry.path().filename().string();
    if (name.size() > prefix.size() && name.starts_with(prefix) &&
        name.find_first_not_of("0123456789", prefix.size()) == std::string::npos && entry.is_directory(ignored)) {
      found.push_back(entry.path());
    }
  }
  if (found.size() > 1)
    std::ranges::sort(found, std::greater(), [&](const fs::path& one) { return fs::last_write_time(one, ignored); });
  return found;
}

}  // namespace

void inherit_access(const fs::path& old, const fs::path& made) noexcept {
  struct stat before {};
  if (::stat(old.c_str(), &before) != 0) return;
  const bool has_group = ::chown(made.c_str(), before.st_uid, before.st_gid) == 0 ||
                         ::chown(made.c_str(), static_cast<uid_t>(-1), before.st_gid) == 0;
  if (!has_group) before.st_mode &= ~S_IRWXG | ((before.st_mode & S_IRWXO) << 3U);
  for (const char* name : {"system.posix_acl_access", "system.posix_acl_default"}) {
    std::array<char, 4096> list{};
    const ssize_t size = ::getxattr(old.c_str(), name, list.data(), list.size());
    if (size > 0 && has_group) (void)::setxattr(made.c_str(), name, list.data(), static_cast<std::size_t>(size), 0);
  }
  constexpr mode_t kPermissions = 0777;
  const mode_t own = S_ISDIR(before.st_mode) ? (S_IRWXU | (before.st_mode & S_ISGID)) : (S_IRUSR | S_IWUSR);
  (void)::chmod(made.c_str(), (before.st_mode & kPermissions) | own);
}

void inherit_access_of_directory(const fs::path& old, const fs::path& made) {
  std::error_code ignored;
  fs::path any_file;
  for (const auto& entry : fs::directory_iterator(old, ignored)) {
    if (entry.is_regular_file(ignored)) any_file = entry.path();
  }
  for (const auto& entry : fs::directory_iterator(made, ignored)) {
    const fs::path namesake = old / entry.path().filename();
    if (entry.is_regular_file(ignored)) inherit_access(is_file(namesake) ? namesake : any_file, entry.path());
  }
  inherit_access(old, made);
}

void exchange_directories(const fs::path& from, const fs::path& to) {
  if (::renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_EXCHANGE) == 0) return;
  if (errno != EINVAL && errno != ENOSYS && errno != ENOTSUP) throw io_error("move into place", to.string());
  const fs::path aside = to.parent_path() / (displaced_name_prefix(to) + std::to_string(::getpid()));
  std::error_code ignored;
  fs::remove_all(aside, ignored);  // The name may exist already, because process ids repeat in containers.
  if (::rename(to.c_str(), aside.c_str()) != 0) throw io_error("move aside", to.string());
  if (::rename(from.c_str(), to.c_str()) != 0) {
    const int reason = errno;
    (void)::rename(aside.c_str(), to.c_str());
    errno = reason;
    throw io_error("move into place", to.string());
  }
  (void)::rename(aside.c_str(), from.c_str());  // If this fails, the next run removes the old directory.
}

std::optional<fs::path> find_displaced_directory(const fs::path& directory) {
  if (directory.empty() || is_remote(directory) || is_present(directory)) return std::nullopt;
  const std::vector<fs::path> found = list_displaced_directories(resolve_directory_link(directory));
  return found.empty() ? std::nullopt : std::optional(found.front());
}

void recover_interrupted_exchanges(const fs::path& directory) {
  const fs::path place = resolve_directory_link(directory);
  for (const fs::path& aside : list_displaced_directories(place)) {
    std::error_code ignored;
    if (!is_present(place)) {
      if (::rename(aside.c_str(), place.c_str()) != 0) return;
    } else {
      fs::remove_all(aside, ignored);
    }
  }
}

fs::path unused_unpublished_path(const fs::path& target) {
  const std::string stem = normalize_path(target).string() + ".unpublished";
  std::string name = stem;
  for (unsigned number = 2; is_present(name); ++number) name = stem + "-" + std::to_string(number);
  return name;
}

}  // namespace concerto::storage
