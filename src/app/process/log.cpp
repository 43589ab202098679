// Log lines by spdlog; the only file that sees it.
#include "app/process/log.hpp"

#include <memory>

#include <spdlog/logger.h>
#include <spdlog/sinks/ostream_sink.h>

namespace concerto {

Log log_to(std::ostream& stream, bool is_quiet) {
  const auto logger =
      std::make_shared<spdlog::logger>("concerto", std::make_shared<spdlog::sinks::ostream_sink_mt>(stream, true));
  logger->set_pattern("%Y-%m-%dT%H:%M:%S%z %v");
  return Log([logger, is_quiet](LogLevel level, const std::string& line) {
    if (level == LogLevel::kWarning) {
      logger->warn("warning: {}", line);
    } else if (!is_quiet) {
      logger->info("{}", line);
    }
  });
}

}  // namespace concerto
