// Where a command says things: results, and beside them log lines and progress.
#pragma once

#include <ostream>

#include "concerto/base/log.hpp"

namespace concerto {

/// A log whose lines go to `stream` with date, time and zone; only warnings where `is_quiet`. `stream` outlives it.
[[nodiscard]] Log log_to(std::ostream& stream, bool is_quiet = false);

struct Console {
  std::ostream& out;  ///< results
  std::ostream& err;  ///< the progress bar and errors
  const Log& log;
  bool shows_bar = false;    ///< `err` is a terminal
  bool is_quiet = false;     ///< of results that people read, one line is enough
  bool is_terminal = false;  ///< `out` is a terminal
};

}  // namespace concerto
