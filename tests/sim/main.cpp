// concerto-sim runs the simulations of a cluster with many seeds, and checks that they find planted bugs.
#include <algorithm>
#include <array>
#include <cstdio>
#include <exception>
#include <optional>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>
#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "planted_node.hpp"
#include "sim/membership/group_run.hpp"
#include "sim/membership/range_lease_run.hpp"
#include "sim/membership/recovery_run.hpp"
#include "sim/membership/sweep_run.hpp"
#include "sim/membership/whole_run.hpp"
#include "sim/planted_names.hpp"
#include "sim/relaxed/relaxed_run.hpp"

namespace concerto::sim {
namespace {

using Violation = std::optional<std::string>;

struct Simulation {
  std::string_view name;
  Violation (*simulate)(std::uint64_t seed, bool trace);
};

constexpr std::array kSimulations{
    Simulation{"relaxed", simulate_relaxed},
    Simulation{"sweeps", [](std::uint64_t seed, bool) { return simulate_sweeps(seed); }},
    Simulation{"recovery", [](std::uint64_t seed, bool) { return simulate_recovery(seed); }},
    Simulation{"leases", [](std::uint64_t seed, bool) { return simulate_range_leases(seed); }},
    Simulation{"members", simulate_group},
    Simulation{"whole-run", simulate_whole_run},
};

/// Returns the name of the simulation that runs the code in which `bug` is planted.
std::string_view simulation_of(NodeBug bug) {
  if (bug <= NodeBug::kAwaitStoreForever) return "whole-run";
  if (bug < NodeBug::kSolveBeforeTotals) return "recovery";
  if (bug <= NodeBug::kTrainPartEarly) return "sweeps";
  if (bug < NodeBug::kTrustStarvedClock) return "relaxed";
  return bug == NodeBug::kLeaseBeyondMemory || bug == NodeBug::kLeaseOnOneEpoch ? "leases" : "members";
}

/// Returns the exit status.
int run_seeds(std::span<const Simulation> simulations, std::uint64_t first, std::uint64_t count, bool trace) {
  std::uint64_t failed = 0;
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    for (const Simulation& simulation : simulations) {
      const Violation violation = simulation.simulate(seed, trace);
      if (!violation) continue;
      ++failed;
      fmt::print("seed {0} fails: {1}\n  replay: concerto-sim --only {2} --seed {0} --trace\n", seed, *violation,
                 simulation.name);
      (void)std::fflush(stdout);
    }
  }
  fmt::print("{} seeds, {} failed\n", count, failed);
  return failed == 0 ? 0 : 1;
}

/// Returns how many seeds it took to find the bug, or 0. A child process plants it, because a bug may end the process.
std::uint64_t seeds_to_find(NodeBug bug, const Simulation& simulation, std::uint64_t first, std::uint64_t count,
                            std::string& how) {
  int ends[2];
  if (pipe(ends) != 0) throw io_error("make", "a pipe");
  const pid_t child = fork();
  if (child < 0) throw io_error("start", "a process");
  if (child == 0) {
    close(ends[0]);
    planted_node_bug = bug;
    for (std::uint64_t seed = first; seed < first + count; ++seed) {
      const std::string begun = fmt::format("{}\n", seed - first + 1);
      std::ignore = write(ends[1], begun.data(), begun.size());
      if (const auto violation = simulation.simulate(seed, false)) {
        const std::string line = fmt::format("! {}\n", *violation);
        std::ignore = write(ends[1], line.data(), line.size());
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

/// Plants each bug that belongs to one of the simulations, and returns the exit status.
int find_planted(std::span<const Simulation> simulations, std::uint64_t first, std::uint64_t count) {
  std::uint32_t found = 0;
  std::uint32_t bugs = 0;
  for (std::uint8_t k = 1; k < std::to_underlying(NodeBug::kCount); ++k) {
    const auto bug = static_cast<NodeBug>(k);
    const auto simulation = std::ranges::find(simulations, simulation_of(bug), &Simulation::name);
    if (simulation == simulations.end()) continue;
    std::string how;
    const std::uint64_t seeds = seeds_to_find(bug, *simulation, first, count, how);
    ++bugs;
    found += seeds > 0 ? 1 : 0;
    fmt::print("{:<30} {:<10} {}\n", name_of(bug), seeds > 0 ? fmt::format("seed {}", first + seeds - 1) : "NOT FOUND",
               how);
    (void)std::fflush(stdout);
  }
  fmt::print("{} of {} planted bugs found\n", found, bugs);
  return found == bugs ? 0 : 1;
}

int run(int argc, char** argv) {
  CLI::App app("Simulates clusters of Concerto's workers under faults, and checks their guarantees.", "concerto-sim");
  std::uint64_t seed = 1;
  std::uint64_t first = 1;
  std::uint64_t seeds = 2'000;
  bool trace = false;
  bool plants = false;
  std::string only;
  std::vector<std::string> names;
  names.reserve(kSimulations.size());
  for (const Simulation& simulation : kSimulations) names.emplace_back(simulation.name);
  auto* const many = app.add_option("--seeds", seeds, "simulate so many seeds; exit 0 only if none fails");
  app.add_option("--first-seed", first, "the first of --seeds")->capture_default_str();
  app.add_option("--seed", seed, "simulate this seed")->capture_default_str()->excludes(many);
  app.add_flag("--trace", trace, "print the events to standard error");
  app.add_flag("--planted", plants, "plant each known bug in turn, and look for it with up to --seeds");
  app.add_option("--only", only, "run this simulation alone")->check(CLI::IsMember(names));
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  }
  std::span<const Simulation> chosen = kSimulations;
  if (!only.empty()) chosen = {std::ranges::find(chosen, only, &Simulation::name), 1};
  if (plants) return find_planted(chosen, first, seeds);
  return many->count() > 0 ? run_seeds(chosen, first, seeds, trace) : run_seeds(chosen, seed, 1, trace);
}

}  // namespace
}  // namespace concerto::sim

int main(int argc, char** argv) try { return concerto::sim::run(argc, argv); } catch (const std::exception& error) {
  (void)std::fprintf(stderr, "concerto-sim: error: %s\n", error.what());
  return 1;
}
