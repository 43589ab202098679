// See cli_options.hpp.
#include "app/cli_options.hpp"

#include <charconv>
#include <system_error>

#include <fmt/format.h>

#include "concerto/data/reader.hpp"

namespace concerto::cli {

CLI::Validator whole(std::uint64_t lowest, std::uint64_t highest) {
  const auto problem = [lowest, highest](const std::string& text) -> std::string {
    std::uint64_t number = 0;
    const char* const end = text.data() + text.size();
    const auto [stop, error] = std::from_chars(text.data(), end, number);
    if (error == std::errc{} && stop == end && number >= lowest && number <= highest) return {};
    return fmt::format("must be a whole number from {} to {}, not {}", lowest, highest, text);
  };
  return {problem, ""};
}

void add_layout(CLI::App& command, const char* format_option, DataConfig& files) {
  command.add_option(format_option, files.format,
                     fmt::format("format of data files: {}", fmt::join(file_format_names(), ", ")));
  command.add_option_function<std::string>(
      "--columns", [&files](const std::string& text) { files.columns = parse_columns(text, "--columns"); },
      "columns of text files by name or number, such as user=userId,item=2,value=3,time=4");
  command.add_option("--separator", files.separator,
                     "what stands between fields: comma, semicolon, tab, space, pipe, colons, or the character itself");
  command.add_option("--header", files.header, "does the first line name the columns? yes, no or auto");
  command.add_option("--encoding", files.encoding,
                     "encoding of text files, as iconv names it; UTF-8, UTF-16 and Windows-1252 are recognized");
  command.add_option("--missing", files.missing,
                     "lines without an id or a value: error, or skip them; keep: words such as NULL are ids");
}

void add_threads(CLI::App& command, ComputeConfig& compute) {
  command.add_option("--threads", compute.threads, "threads; 0: as many as processors and CPU quota allow")
      ->check(whole(0, kMost32));
}

void add_min_count(CLI::App& command, std::uint32_t& count) {
  command.add_option("--min-count", count, "only items with at least so many training entries")
      ->check(whole(1, kMost32));
}

}  // namespace concerto::cli
