// A library for LD_PRELOAD that makes one process's disk fail, or kills the process at a chosen call.
//
//   DISK_FAULT="KIND N WORD"
//
// Calls that change a path with WORD in it are counted from 1. KIND is what happens at the Nth:
//   kill         SIGKILL before it; of a write, half is written
//   stop         SIGSTOP before it
//   hang         it never returns
//   busy         it computes for three seconds first
//   eio          it fails with EIO
//   enospc       it and all later ones that need room fail with ENOSPC
//   unreadable   reads are counted instead, and it and all later ones fail with EIO
//   trace        nothing, and every call is told
// A new connection counts as a change of the path "<peer>".
// Each fault is a line "disk fault: CALL PATH" on standard error. bench/end_to_end/damage_trials.py compiles it.
#include <cerrno>
#include <chrono>
#include <climits>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include <dlfcn.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

namespace {

enum class Call { kNeedsRoom, kRemoves, kReads };
enum class Fault { kNone, kFails, kKills };

Fault fault_at(const char* name, Call call, const char* path) {
  static long calls = 0;
  const char* const wish = std::getenv("DISK_FAULT");
  if (wish == nullptr) return Fault::kNone;
  const auto is = [&](const char* kind) { return std::strncmp(wish, kind, std::strlen(kind)) == 0; };
  char* word = nullptr;
  const long chosen = std::strtol(std::strchr(wish, ' '), &word, 10);
  if (std::strstr(path, word + 1) == nullptr || is("unreadable") != (call == Call::kReads)) return Fault::kNone;
  const long count = __atomic_add_fetch(&calls, 1, __ATOMIC_SEQ_CST);
  const bool lasts = is("enospc") || is("unreadable") || is("trace");
  if (count < chosen || (count > chosen && !lasts) || (is("enospc") && call == Call::kRemoves)) return Fault::kNone;
  ::dprintf(STDERR_FILENO, "disk fault: %s %s\n", name, path);
  if (is("stop")) (void)::raise(SIGSTOP);
  while (is("hang")) ::pause();
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(3);
  while (is("busy") && std::chrono::steady_clock::now() < end) continue;
  if (is("trace") || is("stop") || is("busy")) return Fault::kNone;
  errno = is("enospc") ? ENOSPC : EIO;
  return is("kill") ? Fault::kKills : Fault::kFails;
}

Fault fault_at(const char* name, Call call, int descriptor) {
  char link[32];
  char file[PATH_MAX] = {};
  (void)std::snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
  return ::readlink(link, file, sizeof file - 1) > 0 ? fault_at(name, call, file) : Fault::kNone;
}

template <class Result, class... Arguments>
Result perform(Fault fault, const char* name, Arguments... arguments) {
  if (fault == Fault::kKills) (void)::raise(SIGKILL);
  if (fault == Fault::kFails) return -1;
  return reinterpret_cast<Result (*)(Arguments...)>(::dlsym(RTLD_NEXT, name))(arguments...);
}

template <class Where, class... Rest>
int change(const char* name, Call call, Where where, Rest... rest) {
  return perform<int>(fault_at(name, call, where), name, where, rest...);
}

template <class... Offset>
ssize_t put(const char* name, int descriptor, const void* bytes, size_t count, Offset... offset) {
  const Fault fault = fault_at(name, Call::kNeedsRoom, descriptor);
  if (fault == Fault::kKills) perform<ssize_t>(Fault::kNone, name, descriptor, bytes, count / 2, offset...);
  return perform<ssize_t>(fault, name, descriptor, bytes, count, offset...);
}

}  // namespace

// NOLINTBEGIN(readability-identifier-naming): The parameters have the names that the C library gives them.
extern "C" {

ssize_t write(int fd, const void* buf, size_t n) {
  return put("write", fd, buf, n);
}
ssize_t pwrite(int fd, const void* buf, size_t n, off_t offset) {
  return put("pwrite", fd, buf, n, offset);
}
ssize_t pread(int fd, void* buf, size_t nbytes, off_t offset) {
  return perform<ssize_t>(fault_at("pread", Call::kReads, fd), "pread", fd, buf, nbytes, offset);
}
int connect(int fd, const sockaddr* addr, socklen_t len) {
  return perform<int>(fault_at("connect", Call::kRemoves, "<peer>"), "connect", fd, addr, len);
}
int fsync(int fd) {
  return change("fsync", Call::kNeedsRoom, fd);
}
int mkdir(const char* path, mode_t mode) noexcept {
  const bool changes_nothing = ::access(path, F_OK) == 0;
  return perform<int>(changes_nothing ? Fault::kNone : fault_at("mkdir", Call::kNeedsRoom, path), "mkdir", path, mode);
}
int rename(const char* old, const char* _new) noexcept {
  return change("rename", Call::kNeedsRoom, old, _new);
}
int renameat2(int oldfd, const char* old, int newfd, const char* _new, unsigned flags) noexcept {
  return perform<int>(fault_at("rename", Call::kNeedsRoom, old), "renameat2", oldfd, old, newfd, _new, flags);
}
int remove(const char* filename) noexcept {
  return change("remove", Call::kRemoves, filename);
}
int unlink(const char* name) noexcept {
  return change("unlink", Call::kRemoves, name);
}
int unlinkat(int fd, const char* name, int flag) noexcept {
  return change("unlinkat", Call::kRemoves, fd, name, flag);
}

}  // extern "C"
// NOLINTEND(readability-identifier-naming)
