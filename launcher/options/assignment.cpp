// Options and schedulers, reconciled.
#include "options/assignment.hpp"

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "options/kubernetes.hpp"
#include "options/slurm.hpp"

namespace concerto {
namespace {

Error bad(const char* where, std::string message) {
  return {ErrorCode::kBadInput, std::move(message), where};
}

/// The option's value if there is one, with a notice where the scheduler says otherwise.
template <class T>
T chosen(const char* option, const std::optional<T>& wanted, const T& told, const SchedulerView* scheduler,
         Assignment& assignment) {
  if (!wanted) return told;
  if (scheduler != nullptr && *wanted != told) {
    assignment.notices.push_back(
        fmt::format("{} {} overrides the value {} from {}", option, *wanted, told, scheduler->name));
  }
  return *wanted;
}

/// Nothing is left for a scheduler to say.
bool is_explicit(const LauncherOptions& options) {
  return options.nodes && options.node_rank && (options.nodes == 1U || options.rendezvous);
}

std::optional<SchedulerView> read_scheduler(const LauncherOptions& options, const EnvironmentVariables& variables,
                                            std::vector<std::string>& notices) {
  try {
    auto view = read_slurm(variables);
    if (!view) view = read_kubernetes(variables);
    return view;
  } catch (const Error& error) {
    if (!is_explicit(options)) throw;
    notices.push_back(
        fmt::format("ignoring the scheduler's environment variables, which are invalid: {}", error.what()));
    return std::nullopt;
  }
}

/// A batch script that forgot srun would start one node's ranks and wait for nobody.
void check_step(const LauncherOptions& options, const EnvironmentVariables& variables) {
  const std::uint32_t nodes = slurm_nodes_without_step(variables);
  if (nodes <= 1 || options.nodes) return;
  throw bad("SLURM_JOB_NUM_NODES",
            fmt::format("this Slurm job has {} nodes, but the launcher was not started with srun; use srun "
                        "--ntasks-per-node=1 concerto-launch ..., or pass --nnodes 1",
                        nodes));
}

void choose_ranks(const LauncherOptions& options, const SchedulerView* scheduler, Assignment& assignment) {
  assignment.ranks_per_node = options.ranks_per_node.value_or(1);
  assignment.local_size = assignment.ranks_per_node;
  if (scheduler == nullptr || !scheduler->one_rank) return;
  if (assignment.ranks_per_node > 1) {
    if (is_explicit(options)) return;
    throw bad("--nproc-per-node", fmt::format("{} runs several tasks per node, so each launcher can start only one "
                                              "worker; use --ntasks-per-node=1, or omit --nproc-per-node",
                                              scheduler->name));
  }
  assignment.local_rank = scheduler->one_rank->local_rank;
  assignment.local_size = scheduler->one_rank->local_size;
}

std::string told_rendezvous(const SchedulerView* scheduler) {
  if (scheduler == nullptr) return {};
  if (scheduler->rendezvous) return *scheduler->rendezvous;
  if (scheduler->first_host.empty()) return {};
  return fmt::format("{}:{}", scheduler->first_host, scheduler->port == 0 ? kDefaultPort : scheduler->port);
}

void choose_coordinator(const LauncherOptions& options, Assignment& assignment) {
  assignment.has_coordinator = options.has_coordinator;
  if (!options.has_coordinator) return;
  if (assignment.nodes == 1) {
    throw bad("--coordinator", "launcher 0 starts no workers, so --nnodes must be at least 2");
  }
  if (is_etcd(options.rendezvous.value_or(""))) {
    throw bad("--coordinator", "cannot be used with etcd, which coordinates the job itself; omit this option");
  }
}

/// The job gives it its numbers. A scheduler's variables are those of another job, which has only lent the machine.
Assignment assign_late(const LauncherOptions& options) {
  Assignment assignment;
  assignment.job = options.job;
  assignment.rendezvous = options.rendezvous.value_or("");
  if (is_etcd(assignment.rendezvous) && assignment.job.empty()) {
    throw bad("--job", "required with --join and etcd; pass the name of the job to join");
  }
  if (options.nodes || options.node_rank || options.max_restarts || options.min_ranks || options.max_ranks) {
    assignment.notices.emplace_back(
        "--nnodes, --node-rank, --max-restarts, --min-ranks and --max-ranks are ignored with --join");
  }
  choose_ranks(options, nullptr, assignment);
  return assignment;
}

}  // namespace

Assignment assign(const LauncherOptions& options, const EnvironmentVariables& variables) {
  if (options.joins) return assign_late(options);
  check_step(options, variables);
  Assignment assignment;
  const std::optional<SchedulerView> view = read_scheduler(options, variables, assignment.notices);
  const SchedulerView* const scheduler = view ? &*view : nullptr;
  assignment.job = !options.job.empty() ? options.job : scheduler != nullptr ? scheduler->job : "";
  assignment.nodes =
      chosen("--nnodes", options.nodes, scheduler != nullptr ? scheduler->nodes : 1U, scheduler, assignment);
  assignment.node_rank =
      chosen("--node-rank", options.node_rank, scheduler != nullptr ? scheduler->node_rank : 0U, scheduler, assignment);
  choose_ranks(options, scheduler, assignment);
  if (assignment.node_rank >= assignment.nodes) {
    throw bad("--node-rank",
              fmt::format("must be less than --nnodes ({}), not {}", assignment.nodes, assignment.node_rank));
  }
  choose_coordinator(options, assignment);
  constexpr std::uint64_t kMostRanks = 1U << 20U;
  if (std::uint64_t{assignment.nodes} * assignment.ranks_per_node > kMostRanks) {
    throw bad("--nproc-per-node", fmt::format("{} launchers with {} workers each exceed the limit of {} workers",
                                              assignment.nodes, assignment.ranks_per_node, kMostRanks));
  }
  const bool has_etcd = options.rendezvous && is_etcd(*options.rendezvous);
  if (has_etcd && assignment.nodes > 1 && assignment.job.empty()) {
    throw bad("--job", "required with etcd and several launchers; pass the same job name to each launcher");
  }
  if (assignment.nodes > 1 && scheduler == nullptr && !options.node_rank) {
    throw bad("--node-rank", fmt::format("required with --nnodes {}", assignment.nodes));
  }
  if (has_etcd) {
    assignment.rendezvous = *options.rendezvous;
    return assignment;
  }
  const std::string told = told_rendezvous(scheduler);
  if (assignment.nodes > 1) {
    if (!options.rendezvous && told.empty()) {
      throw bad("--rendezvous", fmt::format("required with --nnodes {}", assignment.nodes));
    }
    assignment.rendezvous = chosen("--rendezvous", options.rendezvous, told, scheduler, assignment);
  } else {
    assignment.rendezvous = options.rendezvous.value_or("");  // for those who join later
  }
  return assignment;
}

}  // namespace concerto
