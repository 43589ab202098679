// Reads and writes secret files. To avoid races, the permissions are set at creation and checked on the open file.
#include "io/encryption/secret_file.hpp"

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "io/folder.hpp"

namespace concerto {

void write_secret_file(const std::filesystem::path& path, std::string_view content) {
  const int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0 && errno == EEXIST) {
    throw Error(ErrorCode::kBadInput, "file already exists and was not overwritten; choose another file name",
                path.string());
  }
  if (file < 0) throw io_error("create", path.string());
  errno = ENOSPC;  // A short write does not set errno, and means that the disk is full.
  const bool is_written = ::write(file, content.data(), content.size()) == std::ssize(content) && ::fsync(file) == 0;
  const int reason = errno;
  ::close(file);
  if (!is_written) {
    ::unlink(path.c_str());
    errno = reason;
    throw io_error("write", path.string());
  }
  sync_directory(std::filesystem::absolute(path).parent_path());
}

std::string read_secret_file(const std::filesystem::path& path) {
  constexpr std::size_t kMostSecretBytes = std::size_t{64} << 10U;
  const auto unreadable = [&] {
    return Error(ErrorCode::kBadInput, fmt::format("cannot read: {}", std::strerror(errno)), path.string());
  };
  const auto close_file = [](std::FILE* open) { (void)std::fclose(open); };
  const std::unique_ptr<std::FILE, decltype(close_file)> file(std::fopen(path.c_str(), "rbe"), close_file);
  struct stat facts {};
  if (!file || ::fstat(::fileno(file.get()), &facts) != 0) throw unreadable();
  // Group access is allowed, because Kubernetes uses it to give a container's user access to a Secret.
  if (S_ISREG(facts.st_mode) && (facts.st_mode & 007U) != 0) {
    throw Error(ErrorCode::kBadInput, fmt::format("file is accessible to all users; run chmod 600 {}", path.string()),
                path.string());
  }
  std::string content(kMostSecretBytes, '\0');
  content.resize(std::fread(content.data(), 1, content.size(), file.get()));
  if (std::ferror(file.get()) != 0) throw unreadable();
  return content;
}

}  // namespace concerto
