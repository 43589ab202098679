// Defines the validators and options that several commands share.
#include "cli/cli_options.hpp"

#include <array>
#include <cmath>
#include <cstdlib>
#include <functional>
#include <system_error>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/codec/decimal.hpp"
#include "events/event_store.hpp"
#include "table/reader.hpp"

namespace concerto::cli {
namespace {

constexpr const char* kLayoutGroup = "Input file options";
constexpr const char* kColumnsHelp =
    "Columns of text files, by name or by number, such as user=userId,item=2,value=3,time=4. event=COLUMN selects the "
    "event types";

struct LayoutOption {
  const char* flag;
  const char* key;
  std::string DataConfig::*member;
  const char* help;
};

constexpr auto kLayoutOptions = std::to_array<LayoutOption>({
    {"--events", "data.events", &DataConfig::events,
     "Weights of event types, such as view=1,purchase=10. 0 only marks an item as seen, and skip leaves a type out"},
    {"--separator", "data.separator", &DataConfig::separator,
     "Field separator: comma, semicolon, tab, space, pipe, colons, or the character itself"},
    {"--header", "data.header", &DataConfig::header,
     "Whether the first line of an input file has the column names: yes, no or auto"},
    {"--encoding", "data.encoding", &DataConfig::encoding,
     "Character encoding, as iconv names it. UTF-8, UTF-16 and Windows-1252 are detected"},
    {"--missing", "data.missing", &DataConfig::missing,
     "What to do with lines that lack an id or a value: error, skip, or keep (treat words such as NULL as ids)"},
});

std::string format_help() {
  return fmt::format("Format of the data files: {}", fmt::join(file_format_names(), ", "));
}

void add_column_options(CLI::App& command, const std::function<void(const ColumnsConfig&)>& take) {
  const auto parse = [take](const std::vector<std::string>& parts) {
    take(parse_columns(fmt::format("{}", fmt::join(parts, ",")), "--columns"));
  };
  command.add_option_function<std::vector<std::string>>("--columns", parse, kColumnsHelp)
      ->allow_extra_args(false)
      ->group(kLayoutGroup);
}

}  // namespace

CLI::Validator integer_validator(std::uint64_t lowest, std::uint64_t highest) {
  const auto problem = [lowest, highest](const std::string& text) -> std::string {
    const std::optional<std::uint64_t> number = parse_exactly<std::uint64_t>(text);
    if (number && *number >= lowest && *number <= highest) return {};
    return fmt::format("must be an integer from {} to {}, not {}", lowest, highest, text);
  };
  return {problem, ""};
}

CLI::Validator real_validator(bool (*holds)(double), const char* limits) {
  const auto problem = [holds, limits](const std::string& text) -> std::string {
    char* end = nullptr;
    const double number = std::strtod(text.c_str(), &end);
    if (!text.empty() && *end == '\0' && std::isfinite(number) && holds(number)) return {};
    return fmt::format("must be a number{}, not {}", limits, text);
  };
  return {problem, ""};
}

CLI::Validator finite_number_validator() {
  return real_validator([](double) { return true; }, "");
}

void add_layout_options(CLI::App& command, const char* format_option, DataConfig& files) {
  command.add_option(format_option, files.format, format_help())->group(kLayoutGroup);
  add_column_options(command, [&files](const ColumnsConfig& columns) { files.columns = columns; });
  for (const LayoutOption& option : kLayoutOptions) {
    command.add_option(option.flag, files.*option.member, option.help)->group(kLayoutGroup);
  }
}

void add_layout_options(CLI::App& command, std::vector<config::KeyFlag>& flags) {
  add_key_flag(command, "--input-format,--format", "data.format", format_help(), flags)->group(kLayoutGroup);
  add_column_options(command, [&flags](const ColumnsConfig& columns) {
    const auto set = [&flags](const char* key, const std::string& column) {
      if (!column.empty()) flags.push_back({"--columns", key, column});
    };
    set("data.columns.user", columns.user);
    set("data.columns.item", columns.item);
    set("data.columns.value", columns.value);
    set("data.columns.time", columns.time);
    set("data.columns.event", columns.event);
  });
  for (const LayoutOption& option : kLayoutOptions) {
    add_key_flag(command, option.flag, option.key, option.help, flags)->group(kLayoutGroup);
  }
}

CLI::Option* add_key_flag(CLI::App& command, const char* flag, const char* key, const std::string& help,
                          std::vector<config::KeyFlag>& flags) {
  const std::string name = CLI::detail::split_names(flag).front();
  const auto set = [&flags, name, key](const std::string& value) { flags.push_back({name, key, value}); };
  return command.add_option_function<std::string>(flag, set, fmt::format("{} ({})", help, key));
}

CLI::Option* add_file_option(CLI::App& command, const std::string& name, std::string& file, const std::string& help) {
  return command.add_option(name, file, help)->type_name("FILE");
}

void add_set_option(CLI::App& command, std::vector<std::string>& overrides) {
  command
      .add_option("--set", overrides,
                  "Set a configuration key, such as model.seed=2. Can be repeated. "
                  "concerto train --list-keys describes all keys")
      ->type_name("KEY=VALUE")
      ->allow_extra_args(false);
}

void add_threads_option(CLI::App& command, ComputeConfig& compute) {
  command.add_option("--threads", compute.threads, "Number of threads. The default, 0, uses all available cores")
      ->check(integer_validator(0, kMaxUint32));
}

void add_backend_option(CLI::App& command, ComputeConfig& compute) {
  add_threads_option(command, compute);
  command.add_option("--backend", compute.backend, "Where to compute: auto, cpu, cuda, cuda:N or reference");
  command.add_option("--gather", compute.gather, "Precision in which a GPU reads factors: auto, bf16 or fp32")
      ->capture_default_str();
}

void add_min_count_option(CLI::App& command, std::uint32_t& count) {
  command.add_option("--min-count", count, "List only items with at least this many training interactions")
      ->check(integer_validator(1, kMaxUint32));
}

void add_strict_flag(CLI::App& command, bool& is_strict) {
  command.add_flag("--strict", is_strict,
                   "Exit with status 2, instead of warning, if a file clearly belongs to another data set");
}

void add_catalog_options(CLI::App& command, CatalogArguments& catalog) {
  auto* const file =
      add_file_option(command, "--catalog", catalog.file, "Table of the items, for titles, filters and caps");
  command
      .add_option(
          "--where", catalog.where,
          "List only items that match in the catalog, such as genre=Horror, 'brand!=Acme' or 'price<=20'. A category "
          "path includes its subcategories. Repeat it for alternative values, or for more conditions")
      ->type_name("COLUMN=VALUE")
      ->allow_extra_args(false)
      ->needs(file);
  command.add_option("--cap", catalog.cap, "List at most N items with the same value in this column of the catalog")
      ->type_name("COLUMN=N")
      ->allow_extra_args(false)
      ->needs(file);
  command.add_flag("--only-in-catalog", catalog.only_in_catalog, "Leave out the items that the catalog lacks")
      ->needs(file);
}

void add_list_options(CLI::App& command, ListOptions& options) {
  add_file_option(command, "--recent", options.recent,
                  "Interactions that are newer than the model. They are blended with their users, and not recommended");
  command.add_option("--offset", options.offset, "Skip this many of the best items, to get a later page of each list")
      ->check(integer_validator(0, kMaxUint32));
  add_file_option(command, "--items-file", options.choice.items_file,
                  "List only the items in this file, which has one id per line or an item column");
  add_file_option(command, "--exclude-items-file", options.choice.exclude_items_file,
                  "Never list the items in this file");
  add_min_count_option(command, options.choice.min_count);
  add_catalog_options(command, options.catalog);
}

void add_overlap_option(CLI::App& command, double& overlap) {
  command
      .add_option(
          "--overlap", overlap,
          "Search approximately, so that recommendations share this fraction, such as 0.95, with the exact ones")
      ->check(real_validator([](double value) { return value > 0.0 && value <= 1.0; }, " above 0 and at most 1"));
}

std::vector<std::string> rewrite_events_option(std::vector<std::string> words) {
  constexpr std::string_view kOption = "--events";
  const bool serves = std::ranges::count(words, "serve") > 0;
  for (std::size_t k = 0; k < words.size(); ++k) {
    const bool is_joined = words[k].starts_with("--events=");
    if (!is_joined && (words[k] != kOption || k + 1 == words.size())) continue;
    const std::string value = is_joined ? words[k].substr(kOption.size() + 1) : words[k + 1];
    const bool is_path =
        value.find('=') == std::string::npos && (serves || value.find_first_of("./") != std::string::npos);
    const bool is_connection = value.find("://") != std::string::npos || value.find(" password=") != std::string::npos;
    if (is_path || is_connection || is_event_store_address(value)) words[k].replace(0, kOption.size(), "--event-store");
  }
  return words;
}

}  // namespace concerto::cli
