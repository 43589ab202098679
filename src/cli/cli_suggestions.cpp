// Suggests a command or an option for a likely misspelling, an abbreviation or a common synonym.
#include "cli/cli_suggestions.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/nearest.hpp"
#include "config/suggestions.hpp"

namespace concerto::cli {
namespace {

struct OptionSynonym {
  std::string_view given;
  std::string_view option;  ///< The option to suggest, provided that the command has it.
  std::string_view value;
};

constexpr auto kOptionSynonyms = std::to_array<OptionSynonym>({{"n", "--top", ""},
                                                               {"N", "--top", ""},
                                                               {"k", "--top", ""},
                                                               {"filter_already_liked_items", "--exclude", ""},
                                                               {"test", "--data", ""},
                                                               {"output", "--out", ""},
                                                               {"format", "--output-format", ""},
                                                               {"format", "--input-format", ""},
                                                               {"snapshots", "--checkpoints", ""},
                                                               {"sep", "--separator", ""},
                                                               {"catalog", "--item-features", ""},
                                                               {"implicit", "--objective", " implicit"},
                                                               {"explicit", "--objective", " explicit"}});

std::string format_did_you_mean(std::string_view meant) {
  return meant.empty() ? std::string() : fmt::format("; did you mean {}?", meant);
}

/// Returns the known word that `word` misspells, abbreviates or extends, or an empty view.
std::string_view closest_known_word(const std::string& word, const std::vector<std::string>& known) {
  constexpr std::size_t kShortestAbbreviation = 4;
  const std::vector<std::string_view> views(known.begin(), known.end());
  if (const std::string_view likely = likely_word(word, views); !likely.empty()) return likely;
  const auto found = std::ranges::find_if(views, [&](std::string_view one) {
    return word.starts_with(one) || (word.size() >= kShortestAbbreviation && one.starts_with(word));
  });
  return found == views.end() ? std::string_view() : *found;
}

std::string command_hint(const std::string& word, const std::vector<std::string>& known) {
  if (word == "fit") return format_did_you_mean("train");
  if (word.starts_with("snapshot")) return format_did_you_mean("checkpoint");
  const std::string_view meant = closest_known_word(word, known);
  return meant.empty() ? fmt::format("; the commands are {}", fmt::join(known, ", ")) : format_did_you_mean(meant);
}

/// Returns a suggestion for the unknown option `name`, or an empty string. If the command has --set, `name` may also
/// mean a configuration key.
std::string option_hint(const CLI::App& command, const std::string& name, const std::vector<std::string>& known) {
  for (const OptionSynonym& one : kOptionSynonyms) {
    if (one.given != name || command.get_option_no_throw(std::string(one.option)) == nullptr) continue;
    return format_did_you_mean(fmt::format("{}{}", one.option, one.value));
  }
  const std::string_view meant = closest_known_word(name, known);
  const std::string_view key = command.get_option_no_throw("--set") != nullptr ? config::suggest_key(name) : "";
  if (key.empty() || (!meant.empty() && edit_distance(name, meant) == 1)) {
    return meant.empty() ? std::string() : format_did_you_mean(fmt::format("--{}", meant));
  }
  for (const CLI::Option* option : command.get_options()) {
    if (option->get_description().ends_with(fmt::format("({})", key))) return format_did_you_mean(option->get_name());
  }
  return format_did_you_mean(fmt::format("--set {}=VALUE", key));
}

}  // namespace

std::string explain_unknown_argument(const CLI::App& program, const std::vector<std::string>& words) {
  std::vector<std::string> commands;
  for (const CLI::App* command : program.get_subcommands({})) commands.push_back(command->get_name());
  auto named = words.begin();
  while (named != words.end() && named->starts_with('-'))
    named += *named == "--log-format" && named + 1 != words.end() ? 2 : 1;
  if (named == words.end()) return {};
  if (program.get_subcommands([&](const CLI::App* command) { return command->check_name(*named); }).empty()) {
    return fmt::format("unknown command {}{}", *named, command_hint(*named, commands));
  }
  const CLI::App& command = *program.get_subcommand(*named);
  std::vector<std::string> options{"quiet", "log-format"};
  for (const CLI::Option* option : command.get_options()) {
    for (const std::string& name : option->get_lnames()) options.push_back(name);
  }
  for (auto word = named; word != words.end(); ++word) {
    const bool lacks_value = word + 1 == words.end() || word[1].starts_with('-');
    if (*word == "--header" && lacks_value && command.get_option_no_throw("--write-header") != nullptr) {
      return "--header describes the input files and needs yes, no or auto; did you mean --write-header?";
    }
    const std::string option = word->substr(0, word->find('='));
    const bool is_short =
        option.size() == 2 && option[0] == '-' && std::isalpha(static_cast<unsigned char>(option[1])) != 0;
    if (!is_short && (!option.starts_with("--") || option.size() == 2)) continue;
    const std::string name = option.substr(is_short ? 1 : 2);
    if (std::ranges::find(options, name) != options.end()) continue;
    return fmt::format("{} has no option {}{}", *named, option, option_hint(command, name, options));
  }
  return {};
}

}  // namespace concerto::cli
