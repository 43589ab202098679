// Events as JSON. Bytes that are not UTF-8, as in some file names, are replaced.
#include "monitor/log/events.hpp"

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

struct Format {
  std::atomic<const char*> program = "concerto";
  std::atomic<bool> is_json = false;
};

Format& format_of_process() {
  static Format format;
  return format;
}

std::string time_now() {
  const auto now = std::chrono::system_clock::now();
  const auto milliseconds = std::chrono::floor<std::chrono::milliseconds>(now.time_since_epoch()).count();
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(milliseconds / 1000), milliseconds % 1000);
}

std::string line_of(const Event& event) {
  return event.dump(-1, ' ', false, Event::error_handler_t::replace);
}

Event value_of(const Numbers& numbers) {
  Event object = Event::object();
  for (const auto& [name, number] : numbers) object[name] = number;
  return object;
}

Event value_of(const auto& value) {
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
  format_of_process().program = program;
  format_of_process().is_json = format == "json";
}

bool is_json() noexcept {
  return format_of_process().is_json;
}

std::string json_line(Level level, std::string_view event, std::string_view message, const Fields& fields) {
  constexpr std::array kLevels = {"info", "warning", "error"};
  Event line{{"time", time_now()},
             {"level", kLevels.at(static_cast<std::size_t>(level))},
             {"program", format_of_process().program.load()},
             {"event", event},
             {"message", message}};
  for (const auto& [name, value] : fields)
    line[name] = std::visit([](const auto& one) { return value_of(one); }, value);
  return line_of(line);
}

std::string notice(std::string_view text) {
  if (!is_json()) return fmt::format("{}: {}", format_of_process().program.load(), text);
  if (text.starts_with("error: ")) return json_line(Level::kError, "log", text.substr(text.find(' ') + 1));
  if (text.starts_with("warning: ")) return json_line(Level::kWarning, "log", text.substr(text.find(' ') + 1));
  return json_line(Level::kInfo, "log", text);
}

std::string json_line_of_worker(std::uint32_t rank, std::string_view line) {
  const bool is_event = line.starts_with(R"({"time":")") && line.ends_with('}') && Event::accept(line);
  if (is_event) return fmt::format(R"({},"rank":{}}})", line.substr(0, line.size() - 1), rank);
  return json_line(Level::kInfo, "output", line, {{"rank", std::uint64_t{rank}}});
}

}  // namespace concerto::events
