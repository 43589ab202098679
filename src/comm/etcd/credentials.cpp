// The file's rights are those of the opened file, not of a name that may be another file a moment later.
#include "comm/etcd/credentials.hpp"

#include <array>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/system/descriptor.hpp"

namespace concerto::etcd {
namespace {

constexpr std::size_t kMaxFile = 4096;

[[noreturn]] void refuse(const std::filesystem::path& path, const std::string& why) {
  throw Error(ErrorCode::kBadInput, why, path.string());
}

std::string read_all(int descriptor, const std::filesystem::path& path) {
  std::string content;
  std::array<char, kMaxFile> part{};
  while (true) {
    const ssize_t count = ::read(descriptor, part.data(), part.size());
    if (count < 0) throw io_error("read", path.string());
    if (count == 0) return content;
    content.append(part.data(), static_cast<std::size_t>(count));
    if (content.size() > kMaxFile) refuse(path, "the file is too large to be a USER:PASSWORD file");
  }
}

}  // namespace

Login read_login(const std::filesystem::path& path) {
  // Not blocking: a pipe put there is refused below rather than waited for.
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (!file) throw io_error("read", path.string());
  struct stat status {};
  if (::fstat(file.get(), &status) != 0) throw io_error("read", path.string());
  if (!S_ISREG(status.st_mode)) refuse(path, "not a regular file");
  if (status.st_uid != ::geteuid() && status.st_uid != 0) refuse(path, "the file belongs to another user");
  if ((status.st_mode & (S_IRWXG | S_IRWXO)) != 0)
    refuse(path, "the file contains a password but is accessible to other users; it must have mode 0600");
  const std::string content = read_all(file.get(), path);
  std::string line = content.substr(0, content.find('\n'));
  if (line.ends_with('\r')) line.pop_back();
  const std::size_t colon = line.find(':');
  if (colon == std::string::npos || colon == 0 || colon + 1 == line.size())
    refuse(path, "the first line is not of the form USER:PASSWORD");
  return {line.substr(0, colon), line.substr(colon + 1)};
}

}  // namespace concerto::etcd
