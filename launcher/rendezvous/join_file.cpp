// One line in a private file.
#include "rendezvous/join_file.hpp"

#include <cerrno>
#include <cstring>
#include <fstream>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/system/descriptor.hpp"

namespace concerto {
namespace {

/// More than a token takes: whatever else lies there is not read.
constexpr off_t kMostBytes = 4'096;
constexpr std::string_view kOtherWay =
    "give every launcher a token from concerto-launch --new-join-token, in CONCERTO_JOIN_TOKEN or on a read-only mount";

Failure refused(const std::filesystem::path& path, std::string_view why) {
  return {FailureKind::kRefused, fmt::format("{}: {}", path.string(), why)};
}

bool is_on_read_only_mount(const std::filesystem::path& path) {
  struct statvfs mount {};
  return ::statvfs(path.empty() ? "." : path.c_str(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0;
}

std::optional<std::string> objection_to_open(const Descriptor& file, const struct stat& facts) {
  if (!S_ISREG(facts.st_mode)) return "not a regular file";
  struct statvfs mount {};
  const bool is_read_only = ::fstatvfs(file.get(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0;
  return objection_to({facts.st_uid, facts.st_mode, is_read_only}, ::geteuid());
}

/// Whoever owns it, so to recognize and not to believe; empty where there is nothing to read.
std::string beginning_of(const std::filesystem::path& path) {
  std::error_code ignored;
  if (!std::filesystem::is_regular_file(path, ignored)) return {};
  std::string text(kMostBytes, ' ');
  text.resize(static_cast<std::size_t>(std::ifstream(path).read(text.data(), kMostBytes).gcount()));
  return text;
}

/// Whether nothing is lost with what lies there: it is absent, empty, or the token that a launcher 0 wrote.
bool is_replaceable(const std::filesystem::path& path) {
  const std::string text = beginning_of(path);  // first, as its job may remove it meanwhile
  struct stat facts {};
  if (::lstat(path.c_str(), &facts) != 0) return true;  // writing tells what is wrong with the place
  if (!S_ISREG(facts.st_mode) || facts.st_size > kMostBytes) return false;
  try {
    if (facts.st_size > 0) (void)parse_join_token(text, path.string());
    return true;
  } catch (const Error&) {
    return false;
  }
}

/// By errno.
Failure unopened(const std::filesystem::path& path) {
  const int error = errno;
  if (error == ELOOP) return refused(path, "the file is a symbolic link, which is allowed only on a read-only mount");
  if (error != ENOENT && error != ESTALE) return refused(path, std::strerror(error));
  return {FailureKind::kUnreachable,
          fmt::format("{}: {}; launcher 0 creates this file and removes it when all launchers have joined; without a "
                      "shared file system, copy its contents into CONCERTO_JOIN_TOKEN; to join a running job, use "
                      "--join with a token from `concerto job token`",
                      path.string(), std::strerror(error))};
}

}  // namespace

AnyToken parse_any_token(const std::string& text, const std::string& where) {
  if (is_advance_token(text)) return parse_advance_token(text, where);
  return parse_join_token(text, where);
}

std::optional<std::string> objection_to(const JoinFileFacts& facts, uid_t user) {
  if (facts.owner != user && !(facts.is_mounted_read_only && facts.owner == 0)) {
    return fmt::format("the file belongs to another user; if the file system does not support ownership, {}",
                       kOtherWay);
  }
  if ((facts.mode & (facts.is_mounted_read_only ? 022U : 077U)) != 0) {
    return fmt::format(
        "the file can be read or written by others; it must have mode 600; if the file system does not support "
        "permissions, {}",
        kOtherWay);
  }
  return std::nullopt;
}

void write_join_file(const std::filesystem::path& path, const JoinToken& token) {
  if (!is_replaceable(path)) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("{} already exists and cannot be read as a join token, so it was not overwritten; specify "
                            "a new file, or a readable file that contains only a token from --new-join-token",
                            path.string()),
                "--join-file");
  }
  // Not by the number of the process, which is the same in every container.
  const std::string temporary = fmt::format("{}.new-{:.12}", path.string(), token.fingerprint);
  Descriptor out(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!out) {
    throw Error(ErrorCode::kIo,
                fmt::format("cannot write: {}; choose another location, or {}", std::strerror(errno), kOtherWay),
                path.string());
  }
  // Before the secret is in it. Another owner does no harm to whoever copies the line.
  struct stat facts {};
  if (::fstat(out.get(), &facts) == 0 && (facts.st_mode & 077U) != 0) {
    ::unlink(temporary.c_str());
    throw Error(ErrorCode::kIo, fmt::format("the file system does not support mode 600; {}", kOtherWay), path.string());
  }
  const std::string text = format_join_token(token) + '\n';
  std::size_t done = 0;
  while (done < text.size()) {
    const ssize_t count = ::write(out.get(), text.data() + done, text.size() - done);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) break;
    done += static_cast<std::size_t>(count);
  }
  if (done < text.size() || ::fsync(out.get()) != 0 || ::rename(temporary.c_str(), path.c_str()) != 0) {
    const Error error = io_error("write", path.string());
    ::unlink(temporary.c_str());
    throw error;
  }
}

Result<AnyToken> read_join_file(const std::filesystem::path& path) {
  // Kubernetes mounts a Secret as links into a folder that it can exchange.
  const int links = is_on_read_only_mount(path.parent_path()) ? 0 : O_NOFOLLOW;
  const Descriptor in(::open(path.c_str(), O_RDONLY | links | O_NONBLOCK | O_CLOEXEC));
  struct stat facts {};
  if (!in || ::fstat(in.get(), &facts) != 0) return unopened(path);
  if (const auto objection = objection_to_open(in, facts)) return refused(path, *objection);
  if (facts.st_size > kMostBytes) {
    return Failure{FailureKind::kCorrupt, path.string() + ": the file is too large to be a join token"};
  }
  std::string text(static_cast<std::size_t>(facts.st_size), '\0');
  std::size_t done = 0;
  while (done < text.size()) {
    const ssize_t count = ::read(in.get(), text.data() + done, text.size() - done);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return Failure{FailureKind::kCorrupt, path.string() + ": cannot read the whole file"};
    done += static_cast<std::size_t>(count);
  }
  try {
    return parse_any_token(text, path.string());
  } catch (const Error& error) {
    return Failure{FailureKind::kCorrupt, error.what()};
  }
}

bool is_given_join_file(const std::filesystem::path& path) {
  return is_on_read_only_mount(path) || is_advance_token(beginning_of(path));
}

void remove_join_file(const std::filesystem::path& path, const JoinToken& token) {
  if (beginning_of(path) == format_join_token(token) + '\n') ::unlink(path.c_str());
}

}  // namespace concerto
