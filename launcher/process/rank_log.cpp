// Counts the bytes written, and rotates the files by renaming them.
#include "process/rank_log.hpp"

#include <cerrno>
#include <cstdio>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include "concerto/base/error.hpp"

namespace concerto {

RankLog::RankLog(const std::filesystem::path& path, std::uint64_t most_bytes)
    : path_(path.string()), max_bytes_(most_bytes) {
  if (!open()) throw io_error("write", path_);
}

bool RankLog::open() {
  file_ = Descriptor(::open(path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666));
  struct stat facts {};
  if (!file_ || ::lstat(path_.c_str(), &facts) != 0) return false;
  if (!S_ISREG(facts.st_mode)) max_bytes_ = 0;
  bytes_ = static_cast<std::uint64_t>(facts.st_size);
  sink_ = OutputSink(file_.get());
  return true;
}

bool RankLog::rotate() {
  constexpr int kOlderFiles = 3;
  const auto name = [this](int age) { return age == 0 ? path_ : fmt::format("{}.{}", path_, age); };
  for (int age = kOlderFiles; age > 0; --age) {
    if (std::rename(name(age - 1).c_str(), name(age).c_str()) != 0 && errno != ENOENT) return false;
  }
  return open();
}

void RankLog::write_line(std::string_view line) {
  if (max_bytes_ > 0 && bytes_ > 0 && bytes_ + line.size() + 1 > max_bytes_) {
    write_queued();
    if (error() == 0 && !rotate()) error_ = errno;
  }
  if (error() != 0) return;
  sink_.write_line("", line);
  bytes_ += line.size() + 1;
}

}  // namespace concerto
