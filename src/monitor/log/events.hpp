// Formats log messages, either as text or as one JSON object per line. The format is global to the process, because
// errors are reported from code that has no access to the options.
#pragma once

#include <cstdint>
#include <ostream>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "concerto/base/error.hpp"

namespace concerto::events {

inline constexpr const char* kFormatVariable = "CONCERTO_LOG_FORMAT";
inline constexpr const char* kFormatHelp = "Format of the log: text, or json for one JSON object per line";
/// A launcher sets this environment variable for its workers. It tells a worker that it may print `kSavingEvent`,
/// because the launcher removes that line from the output in either log format.
inline constexpr const char* kLauncherVariable = "CONCERTO_LAUNCHER_EVENTS";
inline constexpr std::string_view kSavingEvent = R"({"program":"concerto","event":"saving"})";

enum class Level : std::uint8_t { kInfo, kWarning, kError };
using Numbers = std::vector<std::pair<std::string, double>>;
using Fields = std::vector<std::pair<std::string, std::variant<std::string, std::uint64_t, double, Numbers>>>;

/// Sets the format from --log-format or the environment. Call it before parsing the options, so that their errors use
/// that format too. `program` must be a string literal.
void choose_format(const char* program, std::span<const std::string> words);
[[nodiscard]] bool is_json() noexcept;

/// Formats an event as a line of JSON. Neither this function nor those below append a newline to the lines they return.
[[nodiscard]] std::string json_line(Level level, std::string_view event, std::string_view message,
                                    const Fields& fields = {});
/// Formats a one-line message such as "concerto: error: TEXT". `fields` appear only in the JSON format.
[[nodiscard]] std::string format_notice(std::string text, Level level = Level::kInfo, const Fields& fields = {});
[[nodiscard]] std::string format_notice(const Error& error);
/// Returns whether a line of output of the program `concerto` has the level `kError`, in either format.
[[nodiscard]] bool is_error_line(std::string_view line);
/// Adds the rank to a JSON event in a worker's output, or wraps any other line in a new event.
[[nodiscard]] std::string json_line_of_worker(std::uint32_t rank, std::string_view line);

/// Returns the name of the reason as it appears in JSON events and in Python.
[[nodiscard]] const char* error_reason_name(ErrorReason reason);
/// Prints a `format_notice` in a single write, because processes may share a log and may be killed at any moment.
void print(std::ostream& err, const auto&... arguments) {
  err << format_notice(arguments...) + '\n' << std::flush;
}
/// Prints `kSavingEvent` if a launcher started this process. This asks the launcher for more time to save the last
/// epoch.
void announce_saving(std::ostream& err);

}  // namespace concerto::events
