// Formats the output of --help. CLI11's own layout differs between its releases, but shell completion and the manual
// depend on a fixed layout.
#pragma once

#include <set>
#include <string>
#include <utility>

#include <CLI/CLI.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>

namespace concerto {

/// Keeps the line breaks of all texts. Commands and options appear in the order of their declaration, by group.
class HelpFormatter : public CLI::Formatter {
 public:
  std::string make_help(const CLI::App* command, std::string name, CLI::AppFormatMode /*mode*/) const override {
    const std::string usage = make_usage(command, name);
    const std::size_t begin = usage.find(name);
    std::string help = command->get_description() + "\nUsage: " + usage.substr(begin, usage.find('\n', begin) - begin);
    std::string heading;
    const auto add = [&](const std::string& group, const std::string& term, const std::string& description) {
      if (group.empty()) return;  // This is how CLI11 hides an entry.
      if (std::exchange(heading, group) != group) help += "\n\n" + group + ":";
      const std::string next_line = "\n" + std::string(get_column_width(), ' ');
      help += fmt::format("\n{:<{}}", "  " + term, get_column_width());
      if (term.size() + 2 >= get_column_width()) help += next_line;
      for (const char letter : description) help += letter == '\n' ? next_line : std::string(1, letter);
    };
    auto options = command->get_options();
    if (const CLI::App* parent = command->get_parent()) {
      for (const CLI::Option* inherited : parent->get_options()) std::erase(options, inherited);
    }
    for (const CLI::Option* option : options) {
      if (option->get_positional()) add("Positionals", format_option_label(option), make_option_desc(option));
    }
    for (const std::string& group : command->get_groups()) {
      for (const CLI::Option* option : options) {
        if (option->get_positional() || option->get_group() != group) continue;
        add(group == "OPTIONS" ? "Options" : group, format_option_label(option), make_option_desc(option));
      }
    }
    for (const CLI::App* part : command->get_subcommands({})) {
      add(part->get_group() == "SUBCOMMANDS" ? "Subcommands" : part->get_group(), part->get_name(),
          part->get_description());
    }
    return help + "\n\n" + command->get_footer() + "\n";
  }

 private:
  /// Returns the left column of an option's help line, such as "--top UINT=10".
  [[nodiscard]] std::string format_option_label(const CLI::Option* option) const {
    std::string term = make_option_name(option, option->get_positional()) + make_option_opts(option);
    const std::string bracketed = " [" + option->get_default_str() + "] ";
    const std::size_t place = term.find(bracketed);
    if (place != std::string::npos) term.replace(place, bracketed.size(), "=" + option->get_default_str());
    return sort_option_names(sort_option_names(term, "Needs: ", option->get_needs()),
                             "Excludes: ", option->get_excludes());
  }

  /// Sorts the names after `label`, which older releases of CLI11 order by their addresses in memory.
  static std::string sort_option_names(std::string term, const std::string& label,
                                       const std::set<CLI::Option*>& options) {
    std::set<std::string> names;
    for (const CLI::Option* option : options) names.insert(option->get_name());
    const std::string list = fmt::format("{}{}", label, fmt::join(names, " "));
    const std::size_t place = term.find(label);
    return place == std::string::npos ? term : term.replace(place, list.size(), list);
  }
};

}  // namespace concerto
