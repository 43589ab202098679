// concerto-sim: simulates clusters of nodes, a seed each; checks every promise; finds planted bugs.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>
#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "sim/control/protocol_trial.hpp"
#include "sim/membership/group_run.hpp"
#include "sim/membership/range_lease_run.hpp"
#include "sim/membership/recovery_run.hpp"
#include "sim/membership/sweep_run.hpp"
#include "sim/membership/whole_run.hpp"
#include "sim/planted_names.hpp"
#include "sim/replication/simulator.hpp"

namespace concerto::sim {
namespace {

constexpr const char* kMembers = "members";
constexpr const char* kWholeRun = "whole-run";

struct Totals {
  std::uint64_t seeds = 0;
  std::uint64_t events = 0;
  std::uint64_t messages = 0;
  std::uint64_t faults = 0;
  Ticks time = 0;
};

bool fails(const Scenario& scenario) {
  return simulate(scenario).violation.has_value();
}

/// 0, or 1 where something failed.
int run_one(const Scenario& scenario, bool trace) {
  const SimulationResult result = simulate(scenario, trace);
  if (result.violation) {
    fmt::print("seed {} fails at {}: {}\n", scenario.seed, result.ended_at, *result.violation);
    return 1;
  }
  fmt::print("{} events, {} messages, ended at {}\nhash {:016x}\n", result.events, result.messages, result.ended_at,
             result.hash);
  return 0;
}

/// The runs of a seed besides its cluster: a whole one, a recovery, a group of members, each protocol. Whether they end
/// as they should.
bool ends_well(std::uint64_t seed, bool trace) {
  auto violation = simulate_whole_run(seed, trace);
  if (!violation) violation = simulate_recovery(seed);
  if (!violation) violation = simulate_sweeps(seed);
  if (!violation) violation = simulate_range_leases(seed);
  if (!violation) violation = simulate_group(seed, trace);
  for (const ProtocolTrial& trial : protocol_trials()) {
    if (violation) break;
    if (const auto found = trial.simulate(seed)) violation = trial.name + ": " + *found;
  }
  if (violation) fmt::print("seed {} fails: {}\n  replay: concerto-sim --seed {} --trace\n", seed, *violation, seed);
  return !violation;
}

void report_failure(const Scenario& scenario, const SimulationResult& result) {
  const Scenario least = shrink(scenario, fails);
  const std::string file = fmt::format("seed-{}.scenario", scenario.seed);
  std::ofstream(file) << to_text(least);
  fmt::print("seed {} fails at {}: {}\n  replay: concerto-sim --seed {}\n  the least of it, {}: {}\n", scenario.seed,
             result.ended_at, *result.violation, scenario.seed, file, *simulate(least).violation);
}

int run_many(std::uint64_t first, std::uint64_t count) {
  Totals totals;
  std::uint64_t failed = 0;
  const auto begin = std::chrono::steady_clock::now();
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    const Scenario scenario = draw_scenario(seed);
    const SimulationResult result = simulate(scenario);
    ++totals.seeds;
    totals.events += result.events;
    totals.messages += result.messages;
    totals.faults += result.faults;
    totals.time += result.ended_at;
    if (!ends_well(seed, false)) ++failed;
    if (!result.violation) continue;
    // Shrinking takes its time; of many failures the first are enough.
    if (++failed <= 5) {
      report_failure(scenario, result);
    } else {
      fmt::print("seed {} fails at {}: {}\n", seed, result.ended_at, *result.violation);
    }
    std::fflush(stdout);
  }
  const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
  fmt::print("{} seeds, {} failed; {} faults, {} messages, {} events, {:.1f} simulated cluster-hours, {:.1f} s\n",
             totals.seeds, failed, totals.faults, totals.messages, totals.events,
             static_cast<double>(totals.time) / 3.6e6, seconds);
  return failed == 0 ? 0 : 1;
}

/// How many seeds it took to see the bug; 0: it was not seen. In a child, which plants it: a bug may end the process.
std::uint64_t seeds_to_find(const std::function<void()>& plant, std::uint64_t first, std::uint64_t count,
                            const std::function<std::optional<std::string>(std::uint64_t seed)>& look,
                            std::string& how) {
  int ends[2];
  if (pipe(ends) != 0) throw io_error("make", "a pipe");
  const pid_t child = fork();
  if (child < 0) throw io_error("start", "a process");
  if (child == 0) {
    close(ends[0]);
    plant();
    for (std::uint64_t seed = first; seed < first + count; ++seed) {
      const std::string begun = fmt::format("{}\n", seed - first + 1);
      (void)!write(ends[1], begun.data(), begun.size());
      if (const auto violation = look(seed)) {
        const std::string line = fmt::format("! {}\n", *violation);
        (void)!write(ends[1], line.data(), line.size());
        _exit(1);
      }
    }
    _exit(0);
  }
  close(ends[1]);
  std::string text;
  char buffer[4096];
  for (ssize_t n = 0; (n = read(ends[0], buffer, sizeof buffer)) > 0;) text.append(buffer, static_cast<std::size_t>(n));
  close(ends[0]);
  int status = 0;
  waitpid(child, &status, 0);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return 0;
  std::istringstream lines(text);
  std::uint64_t seeds = 0;
  how = "a check of the program itself";
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("! ")) {
      how = line.substr(2);
    } else {
      seeds = std::stoull(line);
    }
  }
  return seeds;
}

bool is_of_members(NodeBug bug) {
  return (bug >= NodeBug::kTrustStarvedClock && bug <= NodeBug::kGrantAgain) || bug == NodeBug::kFailWhileLoading;
}

bool is_of_whole_run(NodeBug bug) {
  return bug <= NodeBug::kAwaitStoreForever;
}

/// By the simulation that runs the code in which `bug` is planted.
std::optional<std::string> look_for(NodeBug bug, std::uint64_t seed) {
  if (is_of_members(bug)) return simulate_group(seed);
  if (is_of_whole_run(bug)) return simulate_whole_run(seed);
  if (bug >= NodeBug::kSolveBeforeTotals && bug <= NodeBug::kTrainPartEarly) return simulate_sweeps(seed);
  if (bug == NodeBug::kLeaseBeyondMemory || bug == NodeBug::kLeaseOnOneEpoch) return simulate_range_leases(seed);
  const auto violation = simulate_recovery(seed);
  return violation ? violation : simulate(draw_scenario(seed)).violation;
}

/// One simulation alone.
int run_only(const ProtocolTrial& trial, std::uint64_t first, std::uint64_t count) {
  std::uint64_t failed = 0;
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    if (const auto violation = trial.simulate(seed)) {
      ++failed;
      fmt::print("seed {} fails: {}\n", seed, *violation);
    }
  }
  fmt::print("{} seeds, {} failed\n", count, failed);
  return failed == 0 ? 0 : 1;
}

/// These bugs show in few seeds, or only after many events. The search first tries a seed that showed each quickly.
const std::map<std::string, std::uint64_t> revealing_seeds = {
    {"append-to-queue", 466}, {"equal-is-different", 6}, {"forget-redirect", 2'827}};

/// `only` is the name of a trial, kMembers or kWholeRun. If it is empty, all bugs are planted.
int find_planted(std::uint64_t first, std::uint64_t count, const std::string& only) {
  std::uint32_t found = 0;
  std::uint32_t bugs = 0;
  const auto find = [&](const char* name, const std::function<void()>& plant, const auto& look) {
    ++bugs;
    std::string how;
    const auto known = revealing_seeds.find(name);
    const bool is_known = known != revealing_seeds.end() && known->second >= first && known->second < first + count &&
                          seeds_to_find(plant, known->second, 1, look, how) > 0;
    const std::uint64_t seeds = is_known ? known->second - first + 1 : seeds_to_find(plant, first, count, look, how);
    found += seeds > 0;
    const std::string verdict = seeds > 0 ? fmt::format("seed {}", seeds) : "NOT FOUND";
    fmt::print("{:<24} {:<10} {}\n", name, verdict, how);
    std::fflush(stdout);
  };
  for (auto i = static_cast<std::uint8_t>(Bug::kNone) + 1; i < static_cast<std::uint8_t>(Bug::kCount); ++i) {
    if (!only.empty()) break;
    const auto bug = static_cast<Bug>(i);
    find(
        name_of(bug), [bug] { planted_bug = bug; },
        [](std::uint64_t seed) { return simulate(draw_scenario(seed)).violation; });
  }
  for (auto i = static_cast<std::uint8_t>(NodeBug::kNone) + 1; i < static_cast<std::uint8_t>(NodeBug::kCount); ++i) {
    const auto bug = static_cast<NodeBug>(i);
    const bool is_chosen = (only == kMembers && is_of_members(bug)) || (only == kWholeRun && is_of_whole_run(bug));
    if (!only.empty() && !is_chosen) continue;
    find(
        name_of(bug), [bug] { planted_node_bug = bug; }, [bug](std::uint64_t seed) { return look_for(bug, seed); });
  }
  for (const ProtocolTrial& trial : protocol_trials()) {
    if (!only.empty() && only != trial.name) continue;
    for (const PlantableBug& bug : trial.bugs) find(bug.name.c_str(), bug.plant, trial.simulate);
  }
  fmt::print("{} of {} planted bugs found\n", found, bugs);
  return found == bugs ? 0 : 1;
}

int run(int argc, char** argv) {
  CLI::App app("Simulates clusters of Concerto's nodes under faults and checks every promise of replication.",
               "concerto-sim");
  std::uint64_t seed = 1;
  std::uint64_t first = 1;
  std::uint64_t seeds = 0;
  std::string scenario;
  bool trace = false;
  bool shows = false;
  bool planted = false;
  std::string only;
  std::vector<ProtocolTrial> trials = protocol_trials();
  trials.push_back({kMembers, [](std::uint64_t drawn) { return simulate_group(drawn); }, {}});
  trials.push_back({kWholeRun, [&trace](std::uint64_t drawn) { return simulate_whole_run(drawn, trace); }, {}});
  trials.push_back({"sweeps", simulate_sweeps, {}});
  trials.push_back({"recovery", simulate_recovery, {}});
  std::vector<std::string> names(trials.size());
  std::ranges::transform(trials, names.begin(), &ProtocolTrial::name);
  auto* one = app.add_option("--seed", seed, "simulate this one and print the hash of its events");
  auto* many = app.add_option("--seeds", seeds, "simulate so many; exit 0 only if none fails");
  app.add_option("--first-seed", first, "the first of --seeds")->capture_default_str();
  auto* file = app.add_option("--scenario", scenario, "simulate what this file says");
  app.add_flag("--trace", trace, "every event, to standard error");
  app.add_flag("--show", shows, "print the scenario of --seed instead of simulating it");
  app.add_flag("--planted", planted, "plant each known bug in turn, and look for it with up to --seeds");
  app.add_option("--only", only, "this protocol alone")->check(CLI::IsMember(names))->excludes(file);
  app.add_flag_callback(
      "--members", [&] { only = kMembers; }, "as --only members: failure detection and membership");
  one->excludes(many)->excludes(file);
  many->excludes(file);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  }
  if (planted) return find_planted(first, seeds == 0 ? 2'000 : seeds, only);
  const bool is_many = many->count() > 0;
  const auto trial = std::ranges::find(trials, only, &ProtocolTrial::name);
  if (trial != trials.end()) return is_many ? run_only(*trial, first, seeds) : run_only(*trial, seed, 1);
  if (is_many) return run_many(first, seeds);
  if (file->count() > 0) {
    std::ifstream in(scenario);
    if (!in) throw io_error("open", scenario);
    std::stringstream text;
    text << in.rdbuf();
    return run_one(parse_scenario(text.str(), scenario), trace);
  }
  if (shows) {
    fmt::print("{}", to_text(draw_scenario(seed)));
    return 0;
  }
  const int status = run_one(draw_scenario(seed), trace);
  return ends_well(seed, trace) ? status : 1;
}

}  // namespace
}  // namespace concerto::sim

int main(int argc, char** argv) {
  try {
    return concerto::sim::run(argc, argv);
  } catch (const concerto::Error& error) {
    std::fprintf(stderr, "concerto-sim: error: %s\n", error.what());
    return concerto::exit_status(error.code());
  }
}
