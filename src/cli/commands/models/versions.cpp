// `concerto versions MODEL [list|diff|use|back|remove]`: manages the named versions in a model directory.
#include "concerto/model/versions.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <filesystem>
#include <limits>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/json.hpp"
#include "cli/commands/commands.hpp"
#include "io/storage/listing_cache.hpp"
#include "machine/memory.hpp"
#include "model/manifest.hpp"
#include "model/metadata.hpp"
#include "train/solvers/support.hpp"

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

struct VersionFacts {
  std::string name;
  std::string problem;  ///< The error if the manifest cannot be read.
  std::uint64_t bytes = 0;
  model::Manifest manifest{};
};

struct VersionList {
  std::optional<std::string> current;
  std::string problem;                 ///< The error if the current version cannot be determined.
  std::vector<VersionFacts> versions;  ///< Sorted by the time of training or last change, then by name.
};

VersionList list_versions(const std::filesystem::path& directory) {
  const storage::ListingCache listings;
  VersionList list;
  try {
    list.current = current_version(directory);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kCorrupt) throw;
    list.problem = error.what();
  }
  for (const std::string& name : version_names(directory)) {
    try {
      const std::filesystem::path folder = version_folder(directory, name);
      model::Manifest manifest = load_manifest(folder);
      list.versions.push_back({name, "", predict_model_bytes(folder), std::move(manifest)});
    } catch (const Error& error) {
      storage::forget_listings();
      const bool was_removed = std::ranges::count(version_names(directory), name) == 0;
      if (!was_removed) list.versions.push_back({name, error.what()});
    }
  }
  std::ranges::sort(list.versions, {},
                    [](const VersionFacts& one) { return one.manifest.trained.at + " " + one.name; });
  return list;
}

std::string versions_to_json(const VersionList& list) {
  Json json{{"current", list.current}, {"versions", Json::array()}};
  if (!list.problem.empty()) json["problem"] = list.problem;
  for (const auto& [name, problem, bytes, manifest] : list.versions) {
    Json one{{"name", name},
             {"current", name == list.current},
             {"bytes", bytes},
             {"trained", provenance_json(manifest.trained)},
             {"metrics", metrics_json(manifest.metrics)},
             {"config", Json::parse(manifest.config.json())}};
    if (!problem.empty()) one["problem"] = problem;
    json["versions"].push_back(one);
  }
  return json_line(json);
}

using VersionRow = std::vector<std::string>;

void print_version_rows(std::ostream& out, const std::vector<VersionRow>& rows) {
  std::vector<std::size_t> widths;
  for (const VersionRow& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (std::size_t k = 0; k + 1 < row.size(); ++k) widths[k] = std::max(widths[k], row[k].size());
  }
  for (const VersionRow& row : rows) {
    for (std::size_t k = 0; k + 1 < row.size(); ++k) out << fmt::format("{:<{}}  ", row[k], widths[k]);
    out << row.back() << '\n';
  }
}

/// Formats a value for a table. Strings have no quotes, and null or an empty string becomes a dash.
std::string version_cell(const Json& value) {
  const std::string text = value.is_string() ? value.get<std::string>() : value.dump();
  return value.is_null() || text.empty() ? "-" : text;
}

std::string metric_cell(const Json& value) {
  return value.is_number() && !std::isnan(value.get<double>()) ? fmt::format("{:.4f}", value.get<double>()) : "-";
}

VersionRow row_of_version(const VersionFacts& version, bool is_current) {
  const std::string name = (is_current ? "* " : "  ") + version.name;
  if (!version.problem.empty()) return {name, "cannot be read"};
  const model::Manifest& manifest = version.manifest;
  const NamedMetrics& metrics = manifest.metrics;
  return {name,
          version_cell(manifest.trained.at),
          version_cell(manifest.trained.data),
          version_cell(manifest.trained.entries),
          std::string(solver_named(manifest.config->model.loss, manifest.config->solver.kind).name),
          std::to_string(manifest.rank),
          bytes_text(version.bytes),
          metrics.empty() ? "-" : metrics.front().first + " " + metric_cell(metrics.front().second)};
}

/// Prints the list of versions first, and then throws Error{kCorrupt} if anything is damaged.
void show_versions(const VersionsArguments& arguments, std::ostream& out) {
  const VersionList list = list_versions(arguments.model);
  if (arguments.is_json) {
    out << versions_to_json(list) << '\n';
  } else {
    std::vector<VersionRow> rows = {{"  version", "trained", "data", "interactions", "solver", "rank", "size", "test"}};
    for (const VersionFacts& version : list.versions)
      rows.push_back(row_of_version(version, version.name == list.current));
    print_version_rows(out, rows);
    if (!list.current && list.problem.empty()) out << "no version is current\n";
  }
  out.flush();
  if (!list.problem.empty()) throw Error(ErrorCode::kCorrupt, list.problem);
  for (const VersionFacts& version : list.versions) {
    if (!version.problem.empty()) throw Error(ErrorCode::kCorrupt, version.problem);
  }
}

/// Returns {"from": ..., "to": ...} for the dotted name of each value in which two objects differ.
Json changed_values(const Json& from, const Json& to) {
  const Json before = flattened(from);
  const Json after = flattened(to);
  Json changes = Json::object();
  for (const Json* side : {&before, &after}) {
    for (const auto& member : side->items()) {
      const Json old = before.value(member.key(), Json());
      const Json now = after.value(member.key(), Json());
      if (old != now) changes[member.key()] = {{"from", old}, {"to", now}};
    }
  }
  return changes;
}

/// The ids that are in use in one version and not in another.
struct ExclusiveIds {
  std::uint64_t count = 0;
  std::vector<std::string> first;  ///< The first few of them, in ascending order.

  ExclusiveIds(const IdMap& ids, const IdMap& other, std::uint32_t most) {
    for (const RowIndex row : ids.row_order()) {
      if (!ids.is_used(row)) continue;
      const std::optional<RowIndex> there = other.find(ids, row);
      if (there && other.is_used(*there)) continue;
      if (++count <= most) first.push_back(ids.text(row));
    }
  }

  [[nodiscard]] std::string examples() const {
    return first.empty() ? "" : fmt::format(" ({}{})", fmt::join(first, ", "), count > first.size() ? ", ..." : "");
  }
};

/// Compares two versions by their manifests and ids, without reading the factors.
void show_difference(const VersionsArguments& arguments, std::ostream& out) {
  const std::vector<std::string>& names = arguments.names;
  const std::filesystem::path from = version_folder(arguments.model, names.front());
  const std::filesystem::path to = version_folder(arguments.model, names.size() > 1 ? names.back() : "current");
  const model::Manifest before = load_manifest(from);
  const model::Manifest after = load_manifest(to);
  Json json{{"from", from.filename().string()},
            {"to", to.filename().string()},
            {"settings", changed_values(Json::parse(before.config.json()), Json::parse(after.config.json()))},
            {"trained", changed_values(provenance_json(before.trained), provenance_json(after.trained))},
            {"metrics", changed_values(metrics_json(before.metrics), metrics_json(after.metrics))}};
  json["settings"].erase("output.tag");

  std::vector<VersionRow> rows = {{"", from.filename().string(), to.filename().string()}};
  const auto add = [&rows](const std::string& title, const Json& changes, const auto& cell) {
    rows.push_back({changes.empty() ? title + ": no difference" : title});
    for (const auto& [name, change] : changes.items())
      rows.push_back({"  " + name, cell(change["from"]), cell(change["to"])});
  };
  add("settings", json["settings"], version_cell);
  add("trained", json["trained"], version_cell);
  add("metrics, each on its own test set", json["metrics"], metric_cell);
  for (const auto& [side, name] : {std::pair(Side::kUsers, "users"), std::pair(Side::kItems, "items")}) {
    const IdMap old_ids = load_model_ids(from, side);
    const IdMap new_ids = load_model_ids(to, side);
    const ExclusiveIds gained(new_ids, old_ids, arguments.ids);
    const ExclusiveIds lost(old_ids, new_ids, arguments.ids);
    const std::uint64_t kept = new_ids.used() - gained.count;
    json[name] = {{"kept", kept},
                  {"gained", gained.count},
                  {"lost", lost.count},
                  {"gained_ids", gained.first},
                  {"lost_ids", lost.first}};
    rows.push_back({fmt::format("{}: {} kept, {} added{}, {} removed{}", name, kept, gained.count, gained.examples(),
                                lost.count, lost.examples())});
  }
  if (arguments.is_json) {
    out << json_line(json) << '\n';
  } else {
    print_version_rows(out, rows);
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
    show_versions(settled, console.out);
  } else if (settled.action == "diff") {
    show_difference(settled, console.out);
  } else {
    const std::string done = change_versions(settled);
    console.begin_summary();
    if (settled.is_json) console.out << versions_to_json(list_versions(settled.model)) << '\n';
    if (!settled.is_json && !console.is_quiet) console.out << settled.model << ": " << done << '\n';
  }
}

}  // namespace concerto
