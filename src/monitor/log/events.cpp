// Implements the text and JSON log formats. In JSON, invalid UTF-8, as in some file names, is replaced.
#include "monitor/log/events.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdlib>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace concerto::events {
namespace {

using Event = nlohmann::ordered_json;

constexpr std::array kLevels = {"info", "warning", "error"};
constexpr std::array kCodes = {"bad_input", "unsupported", "out_of_memory", "corrupt", "io", "cancelled"};
constexpr std::array kReasons = {"other", "diverged", "replicas_differ", "output_kept", "superseded"};

struct Format {
  std::atomic<const char*> program = "concerto";
  std::atomic<bool> is_json = false;
};

Format& process_log_format() {
  static Format format;
  return format;
}

std::string utc_timestamp_now() {
  const auto now = std::chrono::system_clock::now();
  const auto milliseconds = std::chrono::floor<std::chrono::milliseconds>(now.time_since_epoch()).count();
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(milliseconds / 1000), milliseconds % 1000);
}

std::string dump_log_event(const Event& event) {
  return event.dump(-1, ' ', false, Event::error_handler_t::replace);
}

Event to_event_value(const Numbers& numbers) {
  Event object = Event::object();
  for (const auto& [name, number] : numbers) object[name] = number;
  return object;
}

Event to_event_value(const auto& value) {
  return value;
}

}  // namespace

void choose_format(const char* program, std::span<const std::string> words) {
  constexpr std::string_view kOption = "--log-format=";
  const char* const variable = std::getenv(kFormatVariable);  // NOLINT(concurrency-mt-unsafe): nobody sets it
  std::string_view format = variable != nullptr ? variable : "";
  for (std::size_t k = 0; k < words.size() && words[k] != "--"; ++k) {
    if (words[k].starts_with(kOption)) format = std::string_view(words[k]).substr(kOption.size());
    if (words[k] == "--log-format" && k + 1 < words.size()) format = words[k + 1];
  }
  process_log_format().program = program;
  process_log_format().is_json = format == "json";
}

bool is_json() noexcept {
  return process_log_format().is_json;
}

std::string json_line(Level level, std::string_view event, std::string_view message, const Fields& fields) {
  Event line{{"time", utc_timestamp_now()},
             {"level", kLevels.at(static_cast<std::size_t>(level))},
             {"program", process_log_format().program.load()},
             {"event", event},
             {"message", message}};
  for (const auto& [name, value] : fields)
    line[name] = std::visit([](const auto& one) { return to_event_value(one); }, value);
  return dump_log_event(line);
}

std::string format_notice(std::string text, Level level, const Fields& fields) {
  std::ranges::replace(text, '\n', ' ');
  if (is_json()) return json_line(level, "log", text, fields);
  if (level != Level::kInfo) text = fmt::format("{}: {}", kLevels.at(static_cast<std::size_t>(level)), text);
  return fmt::format("{}: {}", process_log_format().program.load(), text);
}

std::string format_notice(const Error& error) {
  const char* const code = kCodes.at(static_cast<std::size_t>(error.code()));
  return format_notice(error.what(), Level::kError, {{"code", code}, {"reason", error_reason_name(error.reason())}});
}

bool is_error_line(std::string_view line) {
  if (is_json()) return line.contains(R"("level":"error","program":"concerto")");
  return line.starts_with("concerto: error: ");
}

std::string json_line_of_worker(std::uint32_t rank, std::string_view line) {
  const bool is_event = line.starts_with(R"({"time":")") && line.ends_with('}') && Event::accept(line);
  if (is_event) return fmt::format(R"({},"rank":{}}})", line.substr(0, line.size() - 1), rank);
  return json_line(Level::kInfo, "output", line, {{"rank", std::uint64_t{rank}}});
}

const char* error_reason_name(ErrorReason reason) {
  return kReasons.at(static_cast<std::size_t>(reason) < kReasons.size() ? static_cast<std::size_t>(reason) : 0);
}

void announce_saving(std::ostream& err) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no thread sets it
  if (std::getenv(kLauncherVariable) != nullptr) err << std::string(kSavingEvent) + '\n' << std::flush;
}

}  // namespace concerto::events
