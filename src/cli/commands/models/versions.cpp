// `concerto versions MODEL [list|diff|use|back|remove]`: manages the named versions in a model directory.
#include "concerto/model/versions.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <limits>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "cli/commands/commands.hpp"
#include "cli/output/model_json.hpp"
#include "cli/output/version_tables.hpp"
#include "load/version_facts.hpp"

namespace concerto {
namespace {

struct VersionsAction {
  std::string_view word;
  std::size_t least_names;
  std::size_t most_names;
  std::string_view usage;
};
constexpr std::array<VersionsAction, 5> kVersionsActions{
    {{"list", 0, 0, "no version name"},
     {"diff", 1, 2, "two version names, or one to compare with the current version"},
     {"use", 1, 1, "exactly one version name"},
     {"back", 0, 0, "no version name; to select a specific version, run `use NAME`"},
     {"remove", 1, std::numeric_limits<std::size_t>::max(), "one or more version names"}}};

const VersionsAction* find_versions_action(std::string_view word) {
  const auto* const found = std::ranges::find(kVersionsActions, word, &VersionsAction::word);
  return found == kVersionsActions.end() ? nullptr : found;
}

/// Normalizes and validates the arguments. The action may come before MODEL, as in `concerto checkpoint`, and a version
/// may be written as MODEL@NAME.
VersionsArguments normalize_versions_arguments(VersionsArguments arguments) {
  const bool is_action_first =
      find_versions_action(arguments.model) != nullptr && find_versions_action(arguments.action) == nullptr;
  if (is_action_first) std::swap(arguments.model, arguments.action);
  const VersionsAction* const action = find_versions_action(arguments.action);
  if (action == nullptr) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("unknown versions action '{}'; the actions are list, diff, use, back, remove", arguments.action),
        "command line");
  }
  const ModelReference named = split_reference(arguments.model);
  arguments.model = named.directory.string();
  for (std::string& name : arguments.names) {
    if (name.starts_with(arguments.model + "@")) name.erase(0, arguments.model.size() + 1);
  }
  if (!named.version.empty()) arguments.names.insert(arguments.names.begin(), named.version);
  if (arguments.names.size() < action->least_names || arguments.names.size() > action->most_names) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} takes {} (see --help)", action->word, action->usage),
                "command line");
  }
  return arguments;
}

/// Prints the list of versions first, and then throws Error{kCorrupt} if anything is damaged.
void show_versions(const VersionsArguments& arguments, Console& console) {
  const VersionList list = list_versions(arguments.model);
  if (arguments.is_json) {
    console.out << versions_to_json(list) << '\n';
  } else {
    print_versions(console.out, list);
  }
  console.out.flush();
  if (!list.problem.empty()) throw Error(ErrorCode::kCorrupt, list.problem);
  for (const VersionFacts& version : list.versions) {
    if (!version.problem.empty()) throw Error(ErrorCode::kCorrupt, version.problem);
  }
}

void show_difference(const VersionsArguments& arguments, Console& console) {
  const std::vector<std::string>& names = arguments.names;
  const VersionDifference difference =
      compare_versions(arguments.model, names.front(), names.size() > 1 ? names.back() : "current", arguments.ids);
  if (arguments.is_json) {
    console.out << difference_to_json(difference) << '\n';
  } else {
    print_difference(console.out, difference);
  }
}

/// Performs the action `use`, `back` or `remove`, and returns a message that describes the result.
std::string change_versions(const VersionsArguments& arguments) {
  if (arguments.action == "back") return use_earlier_version(arguments.model) + " is the current version again";
  if (arguments.action == "use") {
    use_version(arguments.model, arguments.names.front());
    return arguments.names.front() + " is now the current version";
  }
  remove_versions(arguments.model, arguments.names);
  return fmt::format("removed {}", fmt::join(arguments.names, ", "));
}

}  // namespace

void run_versions(const VersionsArguments& arguments, Console& console) {
  const VersionsArguments settled = normalize_versions_arguments(arguments);
  if (settled.action == "list") {
    show_versions(settled, console);
  } else if (settled.action == "diff") {
    show_difference(settled, console);
  } else {
    const std::string done = change_versions(settled);
    console.begin_summary();
    if (settled.is_json) console.out << versions_to_json(list_versions(settled.model)) << '\n';
    if (!settled.is_json && !console.is_quiet) console.out << settled.model << ": " << done << '\n';
  }
}

}  // namespace concerto
