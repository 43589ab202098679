// Where a command says things: results, and beside them log lines and progress.
#pragma once

#include <ostream>
#include <string>
#include <string_view>

#include "concerto/base/log.hpp"

#include "monitor/log/events.hpp"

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
  bool has_settled = false;

  /// The command's files are final. From now on, a failure to print does not change the exit status.
  void begin_summary();
};

/// Logs `message`. In the JSON format, the line also has the name of the event and the fields.
void log_event(Console& console, std::string_view event, const std::string& message, const events::Fields& fields);
/// The same on standard output, and also with --quiet.
void print_result(Console& console, std::string_view event, const std::string& message, const events::Fields& fields);

}  // namespace concerto
