// Why a job failed is shown once, and last. Ranks often end with the very same error, amid what others say as they
// stop; so their error lines are held back for a moment, and equal ones become one. Pure; time is an argument.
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
  struct Held {
    std::string text;
    std::vector<Rank> ranks;  ///< that have written it, in that order
  };

  /// Is told every line of a rank, and returns whether it holds it back; else the caller shows it now.
  [[nodiscard]] bool holds(const PrintLine& line, Tick now);
  /// When release() is due though ranks still run; nothing where nothing is held.
  [[nodiscard]] std::optional<Tick> deadline() const noexcept { return deadline_; }
  /// What is held, to be shown now. The first to come is last: it is the likeliest cause.
  [[nodiscard]] std::vector<Held> release();
  /// Those of the failed rank's last lines that belong under the final message. Of a rank here, at most the one that
  /// says why, if it has left the screen; of another machine's, its error unless that was shown here too, or else all.
  [[nodiscard]] std::vector<std::string> to_quote(const JobFailure& failure, bool is_here) const;

 private:
  void note_shown(const std::string& text);

  std::vector<Held> held_;
  std::optional<Tick> deadline_;
  std::deque<std::string> screen_;  ///< the beginnings of the last lines shown
};

}  // namespace concerto
