// The outputs of a command: results, log lines and progress.
#pragma once

#include <ostream>
#include <string>
#include <string_view>

#include "concerto/base/log.hpp"

#include "monitor/log/events.hpp"

namespace concerto {

/// Returns a log that writes timestamped lines to `stream`, or only warnings if `is_quiet`. `stream` must outlive it.
[[nodiscard]] Log log_to(std::ostream& stream, bool is_quiet = false);

struct Console {
  std::ostream& out;  ///< The stream for results.
  std::ostream& err;  ///< The stream for the progress bar and errors.
  const Log& log;
  bool shows_bar = false;    ///< Set if `err` is a terminal, except with --quiet or JSON logging.
  bool is_quiet = false;     ///< Set by --quiet. Summaries are shortened to one line or omitted.
  bool is_terminal = false;  ///< Set if `out` is a terminal.
  bool has_settled = false;

  /// Call this once the command's files are final. From then on, a failure to print does not change the exit status.
  void begin_summary();
};

/// Logs `message`. In the JSON format, the line also has the name of the event and the fields.
void log_event(Console& console, std::string_view event, const std::string& message, const events::Fields& fields);
/// Prints `message` on standard output, even with --quiet. In the JSON format, the line is as for `log_event`.
void print_result(Console& console, std::string_view event, const std::string& message, const events::Fields& fields);

}  // namespace concerto
