// Makes sure that the reason for a job's failure is shown once, and last. Workers often exit with identical errors,
// mixed with the output of other workers that are stopping. Error lines are therefore held back briefly, and identical
// lines are merged. Does no I/O, and takes the time as an argument.
#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "supervise/supervisor.hpp"

namespace concerto {

class ErrorLines {
 public:
  struct HeldLine {
    std::string text;
    std::vector<Rank> ranks;  ///< The workers that wrote the line, in order of arrival.
  };

  /// Call this for every line of every worker. Returns true if the line is held back. Otherwise the caller must print
  /// it now.
  [[nodiscard]] bool hold_if_error(const PrintLine& line, Tick now);
  /// Returns when `take_held_lines` must be called even if workers are still running, or nullopt if no line is held.
  [[nodiscard]] std::optional<Tick> deadline() const noexcept { return deadline_; }
  /// Returns the held lines, to be printed now. The earliest line comes last, because it is the most likely cause.
  [[nodiscard]] std::vector<HeldLine> take_held_lines();
  /// Returns the lines of the failed worker to quote under the final message. Normally this is its last error line, or
  /// nothing if that line is still on the screen. If there is no error line, a local worker's (`is_here`) last line
  /// takes its place. For a remote worker without an error line, all lines are returned.
  [[nodiscard]] std::vector<std::string> lines_to_quote(const JobFailure& failure, bool is_here) const;

 private:
  void note_shown(const std::string& text);

  std::vector<HeldLine> held_;
  std::optional<Tick> deadline_;
  std::deque<std::string> screen_;  ///< The beginnings of the most recently printed lines.
};

}  // namespace concerto
