// From an assignment to the environment of every rank.
#include "plan.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/system/processors.hpp"
#include "comm/tls/join.hpp"
#include "comm/trust.hpp"
#include "monitor/log/events.hpp"
#include "options/devices.hpp"

namespace concerto {
namespace {

constexpr const char* kThreads = "CONCERTO_THREADS";
constexpr const char* kOmpThreads = "OMP_NUM_THREADS";
constexpr const char* kVisible = "CUDA_VISIBLE_DEVICES";

/// Binds ranks to shares of the processors, so that each one's "every processor this process may use" is its share.
/// A launcher of one rank is bound by whoever started it, if at all; it only says how many threads are its share.
void share_processors(const LaunchPlan& plan, const Machine& machine, std::uint32_t index, RankPlan& rank) {
  const Assignment& assignment = plan.assignment;
  const std::size_t allowed = std::max<std::size_t>(machine.allowed_processors.size(), 1);
  const bool is_alone = assignment.ranks_per_node == 1;
  const bool is_bound_already = is_alone && allowed < machine.processors;
  const std::size_t sharing = is_bound_already ? 1 : assignment.local_size;
  rank.threads = std::max<std::size_t>(allowed / sharing, 1);
  if (machine.quota && *machine.quota < static_cast<double>(allowed)) {
    // Other containers see the same processors, and only the kernel knows which of them are free.
    const Processors seen{static_cast<unsigned>(machine.processors), static_cast<unsigned>(rank.threads),
                          machine.quota};
    rank.threads = choose_threads(seen, assignment.local_size).threads;
    return;
  }
  if (is_alone || plan.options.bind == "none") return;
  rank.processors = share_of(machine.allowed_processors, index, assignment.ranks_per_node);
  if (!rank.processors.empty()) rank.threads = rank.processors.size();
}

JobPolicy policy_of(const LauncherOptions& options, const Assignment& assignment) {
  const Rank ranks = assignment.world_size();
  const JobPolicy policy{assignment.nodes,
                         assignment.ranks_per_node,
                         options.max_restarts.value_or(3 * ranks),
                         options.min_ranks.value_or(0),
                         options.max_ranks.value_or(std::max(2 * ranks, ranks + 8)),
                         assignment.has_coordinator};
  if (policy.min_ranks > ranks) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("must be at most the initial number of workers ({}), not {}", ranks, policy.min_ranks),
                "--min-ranks");
  }
  if (policy.max_ranks < ranks) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("must be at least the initial number of workers ({}), not {}", ranks, policy.max_ranks),
                "--max-ranks");
  }
  return policy;
}

}  // namespace

LaunchPlan make_plan(const LauncherOptions& options, const Machine& machine, const std::string& job,
                     const std::string& program) {
  LaunchPlan plan;
  plan.options = options;
  plan.assignment = assign(options, machine.environment);
  Assignment& assignment = plan.assignment;
  if (assignment.job.empty() && assignment.node_rank == 0 && !options.joins) assignment.job = job;
  plan.program = program;
  plan.notices = assignment.notices;
  if (!options.control_file.empty() && is_etcd(assignment.rendezvous)) {
    plan.notices.emplace_back(
        "--control-file is ignored with etcd; pass the job name and --rendezvous to `concerto job` instead");
  }
  const DevicePlan devices = plan_devices(options.devices, machine.environment, machine.devices, assignment.local_rank,
                                          assignment.ranks_per_node, assignment.local_size);
  plan.notices.insert(plan.notices.end(), devices.notices.begin(), devices.notices.end());
  for (std::uint32_t i = 0; i < assignment.ranks_per_node && !assignment.is_coordinator(); ++i) {
    RankPlan rank;
    rank.job.job = assignment.job;
    rank.job.rank = assignment.first_rank() + i;
    rank.job.world_size = assignment.world_size();
    rank.job.local_rank = assignment.local_rank + i;
    rank.job.local_size = assignment.local_size;
    rank.job.node_rank = assignment.node_rank;
    if (is_etcd(assignment.rendezvous)) rank.job.store_files = options.store_files;
    rank.device = devices.visible[i];
    share_processors(plan, machine, i, rank);
    plan.ranks.push_back(std::move(rank));
  }
  if (!options.joins) plan.policy = policy_of(options, assignment);
  return plan;
}

void take_seat(LaunchPlan& plan, const JobSeat& seat) {
  plan.policy = seat.policy;
  for (RankPlan& rank : plan.ranks) {
    rank.job.node_rank = seat.node;
  }
}

bool has_devices(const LaunchPlan& plan) {
  return !plan.ranks.empty() && !plan.ranks.front().device.value_or("").empty();
}

RankPlan plan_joining(const LaunchPlan& plan, Rank rank, std::uint32_t slot) {
  const auto planned = static_cast<std::uint32_t>(plan.ranks.size());
  RankPlan life = plan.ranks[slot % planned];
  if (slot >= planned) {
    life.job.local_size = std::min(life.job.local_size + slot + 1 - planned, plan.policy.max_ranks);
    life.job.local_rank = life.job.local_size - 1;
    life.threads = std::max<std::size_t>(life.threads * planned / (slot + 1), 1);
    life.processors.clear();
  }
  life.job.rank = rank;
  life.job.world_size = std::max({plan.policy.world_size(), rank + 1, life.job.local_size});
  life.job.joins = true;
  return life;
}

namespace {

/// What the rank's environment has beyond the launcher's.
EnvironmentVariables additions(const RankPlan& rank, const JobEnvironment& job, const Machine& machine) {
  EnvironmentVariables variables = format_job_environment(job);
  if (rank.device) variables[kVisible] = *rank.device;
  // Whoever has set them knows better.
  for (const char* name : {kThreads, kOmpThreads}) {
    if (!machine.environment.contains(name)) variables[name] = std::to_string(rank.threads);
  }
  return variables;
}

}  // namespace

ProcessSpec process_of(const LaunchPlan& plan, const RankPlan& rank, const Machine& machine,
                       const JobServices& services, const RankGrant& grant) {
  JobEnvironment job = rank.job;
  job.job = services.job();
  job.store = services.store();
  job.incarnation = grant.incarnation;
  if (grant.credentials) job.credentials = fmt::format("fd:{}", kCredentialsDescriptor);
  ProcessSpec spec;
  spec.program = plan.program;
  spec.command = plan.options.command;
  spec.environment = machine.environment;
  erase_job_environment(spec.environment);  // of a job that the launcher itself may be part of
  spec.environment.erase(kJoinTokenVariable);
  for (auto& [name, value] : additions(rank, job, machine)) spec.environment[name] = value;
  if (const auto life = plan.options.certificate_life_s)
    spec.environment[kCertificateLifeVariable] = std::to_string(*life);
  spec.environment.erase(events::kFormatVariable);
  if (events::is_json()) spec.environment[events::kFormatVariable] = "json";
  spec.environment[events::kLauncherVariable] = "1";
  spec.processors = rank.processors;
  spec.credentials = grant.credentials.get();
  return spec;
}

void print_plan(const LaunchPlan& plan, const Machine& machine, std::ostream& out) {
  const Assignment& assignment = plan.assignment;
  out << fmt::format("job         {}\n", assignment.job.empty() ? "chosen by launcher 0" : assignment.job);
  if (plan.options.joins) {
    out << fmt::format("workers     {}, with the lowest free ranks of the running job\n", plan.ranks.size());
    out << fmt::format("program     {}\n", plan.program);
    return;
  }
  out << fmt::format("launchers   {}, this is {}\n", assignment.nodes, assignment.node_rank);
  const std::string ranks =
      plan.ranks.empty() ? "none" : fmt::format("{} to {}", plan.ranks.front().job.rank, plan.ranks.back().job.rank);
  out << fmt::format("ranks       {} of {}\n", ranks, assignment.world_size());
  if (!assignment.rendezvous.empty()) out << fmt::format("rendezvous  {}\n", assignment.rendezvous);
  const std::string store = is_etcd(assignment.rendezvous)  ? "etcd, at the rendezvous address"
                            : assignment.rendezvous.empty() ? "in this launcher, on a free port of 127.0.0.1"
                            : assignment.node_rank == 0     ? "in this launcher, at the rendezvous address"
                                                            : "in launcher 0, at the rendezvous address";
  out << fmt::format("store       {}\n", store);
  if (!plan.options.join_file.empty()) out << fmt::format("join file   {}\n", plan.options.join_file);
  out << fmt::format("program     {}\n", plan.program);
  std::string command;
  for (const std::string& word : plan.options.command) command += (command.empty() ? "" : " ") + word;
  out << fmt::format("command     {}\n", command);
  out << fmt::format("grace       {} s\n", static_cast<double>(plan.options.grace.count()) / 1000.0);
  out << fmt::format("restarts    up to {}, then {}\n", plan.policy.max_restarts,
                     plan.policy.min_ranks == 0
                         ? "the job fails if a worker is lost"
                         : fmt::format("continue with fewer workers (at least {})", plan.policy.min_ranks));
  if (plan.options.time_limit.count() > 0) {
    out << fmt::format("time limit  {} s\n", static_cast<double>(plan.options.time_limit.count()) / 1000.0);
  }
  if (!plan.options.log_folder.empty()) out << fmt::format("logs        {}\n", plan.options.log_folder);
  for (const RankPlan& rank : plan.ranks) {
    const std::string processors = rank.processors.empty() ? "any" : fmt::format("{}", to_ranges(rank.processors));
    out << fmt::format("\nrank {}: device {}, CPU cores {}\n", rank.job.rank, rank.device.value_or("not assigned"),
                       processors);
    for (const auto& [name, value] : additions(rank, rank.job, machine)) out << fmt::format("  {}={}\n", name, value);
  }
}

}  // namespace concerto
