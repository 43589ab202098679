// Counts the lines of a follower's inputs, and compares them with those of earlier exports.
#include <map>
#include <ranges>
#include <sstream>

#include <fmt/format.h>

#include "data/times/log_end.hpp"
#include "io/storage/storage.hpp"
#include "load/entry_files.hpp"
#include "load/prepared_source.hpp"
#include "load/provenance.hpp"
#include "load/training_data.hpp"
#include "recommend/histories.hpp"
#include "run/follow/upkeep.hpp"

namespace concerto {
namespace {

/// An input is refused if it has less than this share of the most that its accepted exports had.
constexpr double kLeastShare = 0.9;

/// The number of lines on each day. An input without times has all of them on day 0.
using LinesByDay = std::map<std::int64_t, double>;

struct Input {
  std::string key;
  std::string path;
  std::optional<Side> side{};  ///< Whose features it has. Nothing for interactions.
  std::vector<std::string> roles{};
};

LinesByDay count_lines(const Input& input, const DataConfig& data, const std::string& model, ThreadPool& pool) {
  const std::string& path = input.path;
  if (input.side) {
    const IdMap ids = load_model_ids(model, *input.side);
    FeatureFileOptions options{*input.side, &ids, parse_column_roles(input.roles)};
    options.encoding = catalog_encoding(data);
    return {{0, read_feature_table(path, options).ids.size()}};
  }
  // The log of a job need not fit in this machine's memory.
  const bool is_prepared = Dataset::is_prepared(path);
  const EntryIndex estimate = is_prepared ? PreparedSource(path, pool).line_count() : estimate_entries(path);
  if (!can_fit_timestamps(estimate, {})) return {{0, estimate}};
  const DataSpec with_times{.wants_times = true};
  FileRules rules = of_pairs({.reading = layout_options(data), .building = with_times, .layouts = FileLayouts(data)});
  rules.reading.keep_times = is_prepared;  // Unlike a file, it may then lack times.
  const RawRatings lines = read_entries(path, rules, pool);
  if (lines.times.empty()) return {{0, lines.size()}};
  const data::TimeScale scale(lines.times);
  LinesByDay days;
  for (const std::int64_t time : lines.times)
    ++days[static_cast<std::int64_t>(scale.seconds(time) / data::kDayInSeconds)];
  return days;
}

double total_lines(const LinesByDay& days) {
  double total = 0.0;
  for (const auto& [day, lines] : days) total += lines;
  return total;
}

/// Adds the export `now` to `most`, the most lines that each day has had, and to `period`, the most days from the start
/// of an export to its end. Returns how many lines it has on the days that decide, and how many it should have.
std::pair<double, double> add_export(LinesByDay now, LinesByDay& most, std::int64_t& period) {
  const std::pair totals(total_lines(now), total_lines(most));
  // A hundredth of the lines may lie before the start or after the end, so that a few wrong dates move neither.
  std::int64_t first = 0;
  std::int64_t last = 0;
  double earlier = 0.0;
  for (const auto& [day, lines] : now) {
    if (earlier < 0.01 * totals.first) first = day;
    if (earlier < 0.99 * totals.first) last = day;
    earlier += lines;
  }
  if (last == 0) {
    most = {{0, std::max(totals.first, totals.second)}};
    return totals;
  }
  // The start of a window may move on as far as its end does, and days that it drops beyond that count as lost. The
  // first of several days does not count, because it may be incomplete.
  most.erase(most.begin(), most.lower_bound(std::min(first, last - period) + (period > 0 ? 1 : 0)));
  period = std::max(period, last - first);
  double has = 0.0;
  double had = 0.0;
  for (const auto& [day, lines] : std::views::reverse(most)) {
    has += now[day];
    had += lines;
    // The newest days are a small part of a long log, so each period from the last week on is judged, unless it is
    // tiny.
    if (day <= last - 7 && had >= 100.0 && has < kLeastShare * had) break;
  }
  for (const auto& [day, lines] : now) most[day] = std::max(most[day], lines);
  return had > 0.0 ? std::pair(has, had) : totals;
}

}  // namespace

bool check_input_sizes(const FollowPlan& plan, const std::string& step, ThreadPool& pool, const Log& log) {
  const bool publishes = step == "publish";
  const std::string model = publishes ? plan.retrained_path() : plan.model();
  bool have_all_passed = true;
  const DataConfig& data = plan.config.data;
  const std::vector<Input> inputs{{"data.train", data.train},
                                  {"data.validation", data.validation_file},
                                  {"data.item_features", data.item_features, Side::kItems, data.item_feature_roles},
                                  {"data.user_features", data.user_features, Side::kUsers, data.user_feature_roles}};
  for (const Input& input : inputs) {
    const auto& [key, path, side, roles] = input;
    if (path.empty() || (step == "add" && side != Side::kItems)) continue;
    const std::string stem = plan.folder + "/" + key;
    const bool is_meant = storage::is_file(stem + ".accept");
    const std::string before = !is_meant && storage::is_file(stem + ".sizes") ? read_file(stem + ".sizes") : "";
    std::istringstream numbers(before);
    std::int64_t period = 0;
    double entries_per_line = 1e9;  // As of the last publication.
    LinesByDay most;
    numbers >> period >> entries_per_line;
    for (std::int64_t day = 0; numbers >> day;) numbers >> most[day];
    const LinesByDay now = count_lines(input, data, model, pool);
    auto [has, had] = add_export(now, most, period);
    const double expected = entries_per_line * total_lines(now);
    entries_per_line = 0.0;
    // The lines may all be there, but be duplicates or filtered out, or have been missing during training.
    if (publishes && key == "data.train" && has >= kLeastShare * had) {
      has = static_cast<double>(provenance_of_model(model).entries.value_or(0));
      had = std::min(static_cast<double>(provenance_of_model(plan.model()).entries.value_or(0)), expected);
      entries_per_line = has / std::max(total_lines(now), 1.0);
    }
    if (!is_meant && has < kLeastShare * had) {
      log.warn(fmt::format(
          "{}: the input has shrunk to {} entries where earlier exports had {:.0f}; repair it, or if this is "
          "meant, create the empty file {}.accept",
          path, has, had, stem));
      have_all_passed = false;
      continue;
    }
    std::string after = fmt::format("{} {}\n", period, entries_per_line);
    for (const auto& [day, lines] : most) after += fmt::format("{} {}\n", day, lines);
    if ((is_meant || step != "measure") && after != before) write_file(stem + ".sizes", after);
    if (!is_meant) continue;
    // The conditions must not compare the new log with a candidate from before the change either.
    if (key == "data.train") storage::remove_tree(plan.candidate_path());
    storage::remove_tree(stem + ".accept");
  }
  return have_all_passed;
}

}  // namespace concerto
