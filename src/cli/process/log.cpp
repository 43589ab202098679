// Log lines by spdlog; the only file that sees it.
#include "cli/process/log.hpp"

#include <csignal>
#include <memory>

#include <spdlog/logger.h>
#include <spdlog/sinks/ostream_sink.h>

namespace concerto {

Log log_to(std::ostream& stream, bool is_quiet) {
  const auto logger =
      std::make_shared<spdlog::logger>("concerto", std::make_shared<spdlog::sinks::ostream_sink_mt>(stream, true));
  logger->set_pattern(events::is_json() ? "%v" : "%Y-%m-%dT%H:%M:%S%z %v");
  return Log([logger, is_quiet](LogLevel level, const std::string& line) {
    if (events::is_json()) {
      const bool is_warning = level == LogLevel::kWarning;
      if (is_warning || !is_quiet)
        logger->info("{}", events::json_line(is_warning ? events::Level::kWarning : events::Level::kInfo, "log", line));
    } else if (level == LogLevel::kWarning) {
      logger->warn("warning: {}", line);
    } else if (!is_quiet) {
      logger->info("{}", line);
    }
  });
}

void Console::begin_summary() {
  has_settled = true;
  (void)std::signal(SIGPIPE, SIG_IGN);
}

void log_event(Console& console, std::string_view event, const std::string& message, const events::Fields& fields) {
  if (!events::is_json()) return console.log.info(message);
  if (!console.is_quiet)
    console.err << events::json_line(events::Level::kInfo, event, message, fields) + '\n' << std::flush;
}

void print_result(Console& console, std::string_view event, const std::string& message, const events::Fields& fields) {
  console.out << (events::is_json() ? events::json_line(events::Level::kInfo, event, message, fields) : message) + '\n'
              << std::flush;
}

}  // namespace concerto
