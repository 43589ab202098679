// What a launcher is going to start, in full, before anything is: the ranks, and for each its environment, GPU and
// processors. Pure; what it needs to know of the machine is given.
#pragma once

#include <ostream>
#include <string>
#include <vector>

#include "options/assignment.hpp"
#include "options/options.hpp"
#include "process/process_posix.hpp"
#include "rendezvous/job_services.hpp"

namespace concerto {

/// What of the machine matters here.
struct Machine {
  EnvironmentVariables environment;
  std::vector<int> allowed_processors;
  std::size_t processors = 1;                  ///< of the machine
  std::uint32_t devices = 0;                   ///< GPUs installed
  std::optional<double> quota = std::nullopt;  ///< of processor time, in processors
};

struct RankPlan {
  JobEnvironment job;  ///< without store, credentials and incarnation: these are known when it starts
  std::optional<std::string> device;
  std::vector<int> processors;  ///< to be bound to; empty: not bound
  std::size_t threads = 1;      ///< value of CONCERTO_THREADS
};

struct LaunchPlan {
  Assignment assignment;
  LauncherOptions options;
  std::string program;  ///< path
  std::vector<RankPlan> ranks;
  std::vector<std::string> notices;
  JobPolicy policy;
};

/// `job` names the job where nothing else does and this is its first launcher; the program has been found at `program`.
[[nodiscard]] LaunchPlan make_plan(const LauncherOptions& options, const Machine& machine, const std::string& job,
                                   const std::string& program);

/// Launcher 0's policy in the place of this one's, and the number that this launcher has got.
void take_seat(LaunchPlan& plan, const JobSeat& seat);

/// Whether each rank has a GPU, so that there is no room for more of them than were planned.
[[nodiscard]] bool has_devices(const LaunchPlan& plan);

/// A life that joins a run, with the GPU and the processors of the plan's rank at `slot`. Beyond these it is bound to
/// nothing, and has the threads of an equal share among all.
[[nodiscard]] RankPlan plan_joining(const LaunchPlan& plan, Rank rank, std::uint32_t slot);

/// What to start for a rank of the plan, now that names, store and grant are known.
[[nodiscard]] ProcessSpec process_of(const LaunchPlan& plan, const RankPlan& rank, const Machine& machine,
                                     const JobServices& services, const RankGrant& grant);

/// The plan for people: what --dry-run prints.
void print_plan(const LaunchPlan& plan, const Machine& machine, std::ostream& out);

}  // namespace concerto
