// The copies stay open until the process ends, and are opened again through /proc.
#include "io/storage/pipes.hpp"

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <map>
#include <mutex>
#include <string>
#include <system_error>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/system/descriptor.hpp"

namespace concerto::storage {
namespace {

struct PipeCopies {
  std::mutex mutex;
  bool are_accepted = false;
  std::map<std::filesystem::path, std::filesystem::path> by_name;
  std::map<std::pair<dev_t, ino_t>, Descriptor> by_identity;  // A pipe can have several names.
};

PipeCopies& pipe_copies() {
  static PipeCopies copies;
  return copies;
}

Descriptor copy_pipe(const std::filesystem::path& path) {
  const Descriptor pipe = path == "-" ? Descriptor(::dup(STDIN_FILENO)) : Descriptor::open(path, O_RDONLY);
  std::error_code no_folder;
  std::string name = std::filesystem::temp_directory_path(no_folder) / "concerto-input-XXXXXX";
  Descriptor copy(no_folder ? -1 : ::mkostemp(name.data(), O_CLOEXEC));
  const auto failure = [&path] { return io_error("copy the pipe to a temporary file in TMPDIR", path.string()); };
  if (!copy || ::unlink(name.c_str()) != 0) throw failure();
  std::string block(std::size_t{1} << 16U, '\0');
  while (const ssize_t got = ::read(pipe.get(), block.data(), block.size())) {
    if (got < 0 && errno != EINTR) throw io_error("read", path.string());
    for (ssize_t done = 0; done < got;) {
      const ssize_t written = ::write(copy.get(), block.data() + done, got - done);
      if (written < 0) throw failure();
      done += written;
    }
  }
  return copy;
}

}  // namespace

void accept_pipes() {
  pipe_copies().are_accepted = true;
}

bool is_pipe(const std::filesystem::path& path) {
  std::error_code ignored;
  return path == "-" || std::filesystem::is_fifo(path, ignored);
}

std::filesystem::path resolve_pipe(const std::filesystem::path& path) {
  PipeCopies& copies = pipe_copies();
  if (!copies.are_accepted) return path;
  const std::scoped_lock lock(copies.mutex);
  if (copies.by_name.contains(path)) return copies.by_name.at(path);
  if (!is_pipe(path)) return path;
  struct stat status {};
  if ((path == "-" ? ::fstat(STDIN_FILENO, &status) : ::stat(path.c_str(), &status)) != 0)
    throw io_error("open", path.string());
  Descriptor& copy = copies.by_identity[{status.st_dev, status.st_ino}];
  if (!copy) copy = copy_pipe(path);
  return copies.by_name[path] = fmt::format("/proc/self/fd/{}", copy.get());
}

}  // namespace concerto::storage
