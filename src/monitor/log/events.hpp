// The format in which a program reports what happens: text for people, or one JSON object per line. The format belongs
// to the whole process, because errors are reported from places that know no options.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace concerto::events {

inline constexpr const char* kFormatVariable = "CONCERTO_LOG_FORMAT";
inline constexpr const char* kFormatHelp = "Format of the log: text, or json for one JSON object per line";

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
/// "concerto: error: TEXT", or the same as JSON. A `text` that begins with "warning: " or "error: " has that level.
[[nodiscard]] std::string notice(std::string_view text);
/// Adds the rank to a worker's JSON event, or makes an event of any other line.
[[nodiscard]] std::string json_line_of_worker(std::uint32_t rank, std::string_view line);

}  // namespace concerto::events
