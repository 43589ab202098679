// The log file of a worker. Rotation bounds its disk usage however long the job runs: a full FILE is renamed to FILE.1,
// and so on up to FILE.3.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

#include "base/system/descriptor.hpp"
#include "process/output_sink.hpp"

namespace concerto {

class RankLog {
 public:
  /// Opens the file for appending. No file grows beyond `most_bytes` unless a single line is longer, and 0 means no
  /// limit. A path that is not a regular file, such as a symbolic link, is never rotated. Throws Error{kIo} if the file
  /// cannot be opened.
  RankLog(const std::filesystem::path& path, std::uint64_t most_bytes);

  /// Queues a line. A line is never split between two files.
  void write_line(std::string_view line);
  /// Writes the queued lines.
  void write_queued() noexcept { sink_.pump(); }
  /// Returns the errno of the failure that causes lines to be dropped, or 0 if there was none.
  [[nodiscard]] int error() const noexcept { return error_ != 0 ? error_ : sink_.error(); }
  [[nodiscard]] const std::string& path() const noexcept { return path_; }

 private:
  [[nodiscard]] bool open();
  [[nodiscard]] bool rotate();

  std::string path_;
  std::uint64_t max_bytes_;
  std::uint64_t bytes_ = 0;
  int error_ = 0;
  Descriptor file_;
  OutputSink sink_{-1};
};

}  // namespace concerto
