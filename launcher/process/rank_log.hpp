// The log file of a rank, which takes a bounded part of the disk however long the job runs: a full FILE becomes FILE.1,
// and so on up to FILE.3.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

#include "process/descriptor.hpp"
#include "process/output_sink.hpp"

namespace concerto {

class RankLog {
 public:
  /// Appends to what is there. No file gets more than `most_bytes`, but for a single longer line; 0: any number. What
  /// is no regular file, a link included, is never rotated. Error{kIo}.
  RankLog(const std::filesystem::path& path, std::uint64_t most_bytes);

  /// Queues a line; files end at whole lines.
  void write_line(std::string_view line);
  /// Writes what is queued.
  void pump() noexcept { sink_.pump(); }
  /// The errno since which lines are dropped; 0: none is.
  [[nodiscard]] int error() const noexcept { return error_ != 0 ? error_ : sink_.error(); }
  [[nodiscard]] const std::string& path() const noexcept { return path_; }

 private:
  [[nodiscard]] bool open();
  [[nodiscard]] bool rotate();

  std::string path_;
  std::uint64_t most_bytes_;
  std::uint64_t bytes_ = 0;
  int error_ = 0;
  Descriptor file_;
  OutputSink sink_{-1};
};

}  // namespace concerto
