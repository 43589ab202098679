// `concerto bench SWEEP.toml`: the same work under several levels, over and over, and what each level was worth.
#include <algorithm>
#include <filesystem>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/passwords.hpp"
#include "cli/bench/runner.hpp"
#include "cli/commands/commands.hpp"
#include "cli/process/signals.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "config/toml/document.hpp"
#include "config/toml/sweep.hpp"

namespace concerto {
namespace {

using bench::CaseRecord;
using bench::LevelRecord;
using bench::LevelSummary;
using bench::Results;
using bench::Spread;

/// Leaves the cases that are asked for, in the order of the sweep.
void choose_cases(Sweep& sweep, const std::vector<std::string>& names) {
  if (names.empty()) return;
  std::vector<std::string> known;
  for (const SweepCase& one : sweep.cases) known.push_back(one.name);
  for (const std::string& name : names) {
    if (std::find(known.begin(), known.end(), name) != known.end()) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format("no such case; the cases of the benchmark are {}", fmt::join(known, ", ")),
                "--case " + name);
  }
  std::erase_if(sweep.cases,
                [&](const SweepCase& one) { return std::find(names.begin(), names.end(), one.name) == names.end(); });
}

/// Leaves the cases that have one of these levels, and of each its baseline and those levels.
void choose_levels(Sweep& sweep, const std::vector<std::string>& names) {
  if (names.empty()) return;
  std::set<std::string> known;
  for (const SweepCase& one : sweep.cases) {
    for (const SweepLevel& level : one.levels) known.insert(level.name);
  }
  for (const std::string& name : names) {
    if (known.contains(name)) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format("no such level in the selected cases; their levels are {}", fmt::join(known, ", ")),
                "--level " + name);
  }
  const auto is_named = [&](const std::string& name) { return std::ranges::find(names, name) != names.end(); };
  std::erase_if(sweep.cases,
                [&](const SweepCase& one) { return std::ranges::none_of(one.levels, is_named, &SweepLevel::name); });
  for (SweepCase& one : sweep.cases) {
    const auto stays = [&](const std::string& name) { return name == one.baseline || is_named(name); };
    const bool are_all_there =
        std::erase_if(one.levels, [&](const SweepLevel& level) { return !stays(level.name); }) == 0;
    std::erase_if(one.limits, [&](const SweepLimit& limit) {
      const bool has_peer = limit.against == kBestFixed ? are_all_there : limit.against.empty() || stays(limit.against);
      return !stays(limit.level) || !has_peer;
    });
  }
}

std::string command_of(const BenchArguments& arguments) {
  std::string command = "concerto bench " + arguments.sweep;
  if (!arguments.out.empty()) command += " --out " + arguments.out;
  for (const std::string& name : arguments.cases) command += " --case " + name;
  for (const std::string& name : arguments.levels) command += " --level " + name;
  if (arguments.repeats) command += fmt::format(" --repeats {}", *arguments.repeats);
  for (const std::string& setting : arguments.overrides) command += " --set " + setting;
  return without_passwords(command);
}

std::string spread_text(const std::optional<Spread>& spread, int digits) {
  return spread ? fmt::format("{:.{}f}", spread->median, digits) : "-";
}

std::string range_text(const std::optional<Spread>& spread) {
  return spread ? fmt::format("{:.3f} to {:.3f}", spread->low, spread->high) : "-";
}

std::string limit_text(const CaseRecord& record, const LevelRecord& level) {
  const auto limit = std::ranges::find(record.of.limits, level.level.name, &SweepLimit::level);
  if (limit == record.of.limits.end()) return "";
  const std::optional<bool>& holds = level.summary.within_limit;
  const std::string ratio =
      limit->against.empty() ? ""
                             : fmt::format("{} of {}, ", spread_text(level.summary.ratio_against, 3), limit->against);
  return fmt::format("{}at most {:g}: {}", ratio, limit->at_most, !holds ? "unknown" : *holds ? "yes" : "NO");
}

/// Medians over the runs that count.
void print_case(std::ostream& out, const CaseRecord& record) {
  out << fmt::format("\n{}: {}\n", record.of.name, record.of.title);
  const std::string of_baseline = "ratio to " + record.of.baseline;
  const std::size_t width = of_baseline.size();
  out << fmt::format("  {:<16} {:>5} {:>18} {:>{}} {:>17} {:>10}  {}\n", "level", "runs",
                     record.is_timed_to_end ? "time to end (s)" : "time to target (s)", of_baseline, width,
                     "ratio, min to max", record.metric, "limit");
  for (const LevelRecord& level : record.levels) {
    const LevelSummary& summary = level.summary;
    std::string line = fmt::format(
        "  {:<16} {:>5} {:>18} {:>{}} {:>17} {:>10}  {}", level.level.name, summary.done,
        spread_text(summary.time_to_target, 2), spread_text(summary.ratio, 3), width, range_text(summary.ratio),
        spread_text(summary.final_metric, record.metric == bench::kTrainingLoss ? 1 : 5), limit_text(record, level));
    line.erase(line.find_last_not_of(' ') + 1);
    out << line << '\n';
    if (summary.voids > 0) out << fmt::format("  {:<16} void runs: {}\n", "", summary.voids);
    if (summary.failed > 0) out << fmt::format("  {:<16} failed runs: {}\n", "", summary.failed);
  }
}

/// Runs of one way to end.
std::uint32_t count(const Results& results, std::uint32_t LevelSummary::*of) {
  std::uint32_t sum = 0;
  for (const CaseRecord& record : results.cases) {
    for (const LevelRecord& level : record.levels) sum += level.summary.*of;
  }
  return sum;
}

}  // namespace

int run_bench(const BenchArguments& arguments, Console& console) {
  if (job_of_this_process()) {
    throw Error(ErrorCode::kBadInput, "this command starts its own workers; run it without concerto-launch",
                "concerto bench");
  }
  StopSignals signals(console.err);
  Sweep sweep = load_sweep(arguments.sweep);
  choose_cases(sweep, arguments.cases);
  choose_levels(sweep, arguments.levels);
  if (arguments.repeats) sweep.repeats = *arguments.repeats;
  if (std::ranges::count(arguments.overrides, "data.train", config::override_name) > 0) sweep.generate.reset();
  const std::string out = arguments.out.empty() ? sweep.name + ".bench" : arguments.out;
  bench::Runner runner(std::move(sweep), {arguments.sweep, out, arguments.overrides, command_of(arguments)},
                       console.log);
  signals.leaves("the results of finished runs are kept");
  runner.run(signals.token());
  const Results& results = runner.results();
  const std::uint32_t failed = count(results, &LevelSummary::failed);
  const std::uint32_t ended = count(results, &LevelSummary::done) + count(results, &LevelSummary::voids) + failed;
  if (signals.token().stop_requested() && ended == 0) {
    throw Error(ErrorCode::kCancelled, "stopped before the first run finished", "concerto bench");
  }
  if (signals.token().stop_requested()) console.out << "stopped on request; the results of finished runs are kept\n";
  for (const CaseRecord& record : results.cases) print_case(console.out, record);
  const std::filesystem::path folder(out);
  console.out << fmt::format("\nresults  {}\npage     {}\n", (folder / "results.json").string(),
                             (folder / "index.html").string());
  console.out << std::flush;
  if (failed > 0) return 1;
  return signals.token().stop_requested() ? StopSignals::kStoppedStatus : 0;
}

}  // namespace concerto
