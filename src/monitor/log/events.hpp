// The format in which a program reports what happens: text for people, or one JSON object per line. The format belongs
// to the whole process, because errors are reported from places that know no options.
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
/// A launcher sets this variable to say that it takes kSavingEvent out of a worker's output, in either format.
inline constexpr const char* kLauncherVariable = "CONCERTO_LAUNCHER_EVENTS";
inline constexpr std::string_view kSavingEvent = R"({"program":"concerto","event":"saving"})";

enum class Level : std::uint8_t { kInfo, kWarning, kError };
using Numbers = std::vector<std::pair<std::string, double>>;
using Fields = std::vector<std::pair<std::string, std::variant<std::string, std::uint64_t, double, Numbers>>>;

/// Takes the format from --log-format or the environment before the options are parsed, so that their errors follow it.
/// `program` must be a literal.
void choose_format(const char* program, std::span<const std::string> words);
[[nodiscard]] bool is_json() noexcept;

/// None of these lines ends in a newline.
[[nodiscard]] std::string json_line(Level level, std::string_view event, std::string_view message,
                                    const Fields& fields = {});
/// Returns "concerto: error: TEXT" or the like, as one line. Only the JSON format has the fields.
[[nodiscard]] std::string notice(std::string text, Level level = Level::kInfo, const Fields& fields = {});
[[nodiscard]] std::string notice(const Error& error);
/// Tells whether a line of the program `concerto` has the level kError, in either format.
[[nodiscard]] bool is_error_line(std::string_view line);
/// Adds the rank to a worker's JSON event, or makes an event of any other line.
[[nodiscard]] std::string json_line_of_worker(std::uint32_t rank, std::string_view line);

/// Returns the name that JSON events and Python use.
[[nodiscard]] const char* name_of(ErrorReason reason);
/// Prints a notice in one write, because processes may share a log and may be killed at any moment.
void print(std::ostream& err, const auto&... arguments) {
  err << notice(arguments...) + '\n' << std::flush;
}
/// Asks the launcher, if there is one, for more time to save the last epoch.
void announce_saving(std::ostream& err);

}  // namespace concerto::events
