// Formats model versions and their differences in aligned columns.
#include "cli/output/version_tables.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "load/json_text.hpp"
#include "machine/memory.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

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

/// Formats a JSON value for display. Strings lose their quotes, and null or an empty string becomes a dash.
std::string format_json_value(const std::string& json) {
  const std::string text = json_string_at(json, "").value_or(json);
  return json == "null" || text.empty() ? "-" : text;
}

std::string format_json_metric(const std::string& json) {
  const std::optional<double> value = json_number(json, "");
  return value ? fmt::format("{:.4f}", *value) : "-";
}

VersionRow row_of_version(const VersionFacts& version, bool is_current) {
  const std::string name = (is_current ? "* " : "  ") + version.name;
  if (!version.problem.empty()) return {name, "cannot be read"};
  const auto text = [](const std::string& json, const char* pointer) {
    const std::string found = json_string_at(json, pointer).value_or("");
    return found.empty() ? "-" : found;
  };
  const auto count = [](const std::string& json, const char* pointer) {
    const std::optional<double> found = json_number(json, pointer);
    return found ? fmt::format("{:.0f}", *found) : "-";
  };
  const auto metrics = json_leaves(version.metrics_json, version.name);
  return {name,
          text(version.trained_json, "/at"),
          text(version.trained_json, "/data"),
          count(version.trained_json, "/entries"),
          std::string(
              solver_named(text(version.config_json, "/model/loss"), text(version.config_json, "/solver/kind")).name),
          count(version.config_json, "/model/rank"),
          bytes_text(version.bytes),
          metrics.empty() ? "-" : metrics.front().first + " " + format_json_metric(metrics.front().second)};
}

std::string id_changes_text(const IdChanges& changes) {
  const auto named = [](const ExclusiveIds& ids) {
    if (ids.first.empty()) return std::string();
    return fmt::format(" ({}{})", fmt::join(ids.first, ", "), ids.count > ids.first.size() ? ", ..." : "");
  };
  return fmt::format("{} kept, {} added{}, {} removed{}", changes.kept, changes.gained.count, named(changes.gained),
                     changes.lost.count, named(changes.lost));
}

}  // namespace

void print_versions(std::ostream& out, const VersionList& list) {
  std::vector<VersionRow> rows = {{"  version", "trained", "data", "interactions", "solver", "rank", "size", "test"}};
  for (const VersionFacts& version : list.versions)
    rows.push_back(row_of_version(version, version.name == list.current));
  print_version_rows(out, rows);
  if (!list.current && list.problem.empty()) out << "no version is current\n";
}

void print_difference(std::ostream& out, const VersionDifference& difference) {
  std::vector<VersionRow> rows = {{"", difference.from, difference.to}};
  const auto add = [&](const std::string& title, const std::vector<JsonChange>& changes, const auto& shown) {
    rows.push_back({changes.empty() ? title + ": no difference" : title});
    for (const JsonChange& one : changes) rows.push_back({"  " + one.name, shown(one.from), shown(one.to)});
  };
  add("settings", difference.settings, format_json_value);
  add("trained", difference.trained, format_json_value);
  add("metrics, each on its own test set", difference.metrics, format_json_metric);
  print_version_rows(out, rows);
  out << "users: " << id_changes_text(difference.users) << "\nitems: " << id_changes_text(difference.items) << '\n';
}

}  // namespace concerto
