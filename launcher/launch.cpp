// Composition: options, plan, guard, services, loop.
#include "launch.hpp"

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <iostream>
#include <memory>
#include <new>
#include <random>

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/system/machine_name.hpp"
#include "base/system/processors.hpp"
#include "comm/stores.hpp"
#include "comm/tls/control_file.hpp"
#include "comm/tls/join.hpp"
#include "drive.hpp"
#include "metrics.hpp"
#include "monitor/log/events.hpp"
#include "plan.hpp"
#include "process/guard.hpp"
#include "process/stop_watcher.hpp"
#include "rendezvous/services.hpp"

namespace concerto {
namespace {

EnvironmentVariables own_environment() {
  EnvironmentVariables variables;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::size_t equals = text.find('=', 1);  // a name is not empty
    if (equals != std::string_view::npos) variables.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return variables;
}

/// GPUs as the driver shows them, without a vendor's library: the launcher also runs where there is none.
std::uint32_t installed_devices() {
  std::error_code error;
  std::filesystem::directory_iterator entries("/proc/driver/nvidia/gpus", error);
  if (error) return 0;
  return static_cast<std::uint32_t>(std::distance(begin(entries), end(entries)));
}

std::string random_job_name() {
  std::random_device device;
  return fmt::format("local-{:08x}", device());
}

/// Standard descriptors that whoever started the launcher has closed: pipes would take their numbers.
void open_standard_descriptors() {
  for (int number = STDIN_FILENO; number <= STDERR_FILENO; ++number) {
    if (fcntl(number, F_GETFD) < 0 && open("/dev/null", O_RDWR) != number) _exit(1);
  }
}

template <class Body>
int with_errors_reported(const Body& body) {
  try {
    return body();
  } catch (const Error& error) {
    events::print(std::cerr, error);
    return exit_status(error.code());
  } catch (const std::bad_alloc&) {
    events::print(std::cerr, Error(ErrorCode::kOutOfMemory, "out of memory", "memory"));
  } catch (const std::exception& error) {
    events::print(std::cerr, Error(ErrorCode::kIo, error.what()));
  }
  return 1;
}

std::string found_program(const LauncherOptions& options, const Machine& machine) {
  const auto path = machine.environment.find("PATH");
  Result<std::string> program =
      find_program(options.command.front(), path == machine.environment.end() ? "/usr/bin:/bin" : path->second);
  if (!program.ok()) throw Error(ErrorCode::kBadInput, program.failure().message, "program to run");
  return std::move(program).value();
}

std::string join_token(const Machine& machine) {
  const auto found = machine.environment.find(kJoinTokenVariable);
  return found == machine.environment.end() ? "" : found->second;
}

void check_joining(const LaunchPlan& plan, const Machine& machine) {
  const Assignment& assignment = plan.assignment;
  if (assignment.nodes == 1 || is_etcd(assignment.rendezvous) || !plan.options.join_file.empty()) return;
  if (!join_token(machine).empty()) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("required with {} launchers; pass a path on a shared file system, or give every launcher the "
                          "same token from --new-join-token in {}",
                          assignment.nodes, kJoinTokenVariable),
              "--join-file");
}

bool fails_on_sigterm(const LaunchPlan& plan) {
  return plan.options.fails_on_sigterm || plan.options.leaves_on_sigterm;
}

/// Finds the job. Says what it waits for when that takes long, and ends at once on a signal.
std::unique_ptr<JobServices> find_job(const LaunchPlan& plan, const Machine& machine, const Descriptor& guard) {
  constexpr const char* kStopped = "stopped while waiting for the other launchers";
  StopWatcher watcher(guard, {.status = exit_status(ErrorCode::kCancelled),
                              .line = events::format_notice(Error(ErrorCode::kCancelled, kStopped, "signal")) + '\n',
                              .fails_on_sigterm = fails_on_sigterm(plan)});
  ServiceOptions serving;
  serving.assignment = plan.assignment;
  serving.join_file = plan.options.join_file;
  serving.join_token = join_token(machine);
  serving.store_files = plan.options.store_files;
  serving.is_trusted_fabric = plan.options.is_trusted_fabric;
  serving.join_limit = plan.options.join_limit;
  // In a large job a sign of life may queue behind the handshakes of all others.
  serving.lost_after = plan.options.lost_after.value_or(std::min(store_patience(plan.assignment.nodes), Tick{25'000}));
  serving.store_silence = plan.options.store_silence;
  serving.control_file = plan.options.control_file;
  serving.is_late = plan.options.joins;
  serving.policy = plan.policy;
  if (const auto life = plan.options.certificate_life_s) serving.certificate_life = std::chrono::seconds(*life);
  serving.host = machine_name();
  auto remind_at = std::chrono::steady_clock::now() + kFirstReminder;
  serving.pause = [&](const std::string& awaited) {
    if (const auto time = std::chrono::steady_clock::now(); time >= remind_at) {
      events::print(std::cerr, "waiting for " + awaited);
      remind_at = time + kNextReminder;
    }
    // All launchers together try at most about a thousand times a second.
    const Tick pause(std::clamp(plan.assignment.nodes, 100U, 2'000U));
    if (watcher.is_stopped_within(pause)) throw Error(ErrorCode::kCancelled, kStopped, "signal");
  };
  serving.done_waiting = [&] { watcher.stop_watching(); };
  return make_job_services(serving);
}

/// Launcher 0 has a connection for each launcher and rank, and ranks, which inherit the limit, some for each other.
void allow_connections(const Assignment& assignment) {
  if (assignment.nodes == 1) return;
  const std::uint64_t needed = std::uint64_t{assignment.nodes} + assignment.world_size() + 32;
  const std::uint64_t allowed = raise_descriptor_limit(8 * needed);
  if (allowed >= needed || assignment.node_rank > 0 || is_etcd(assignment.rendezvous)) return;
  throw Error(
      ErrorCode::kIo,
      fmt::format(
          "with {} launchers and {} workers, launcher 0 needs {} open files, but the limit is {}; raise ulimit -Hn",
          assignment.nodes, assignment.world_size(), needed, allowed),
      "open files");
}

RecoveryOptions recovery_of(const LaunchPlan& plan, const JobSeat& seat) {
  RecoveryOptions options;
  options.policy = seat.policy;
  options.node = seat.node;
  if (seat.node >= seat.policy.nodes) options.joining_workers = plan.assignment.ranks_per_node;
  options.is_successor = options.joining_workers > 0 && !plan.options.joins;
  options.serves_store = seat.node == 0 && !is_etcd(plan.assignment.rendezvous);
  if (has_devices(plan)) options.slots = plan.assignment.ranks_per_node;
  options.leaves_on_sigterm = plan.options.leaves_on_sigterm;
  options.join_limit = plan.options.join_limit;
  return options;
}

int run_job(LaunchPlan plan, const Machine& machine, const Descriptor& guard) {
  allow_connections(plan.assignment);
  std::unique_ptr<JobServices> services;
  LauncherMetrics metrics(plan);  // It reads the store of the services, so it ends before them.
  try {
    services = find_job(plan, machine, guard);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kCancelled || !fails_on_sigterm(plan) || !is_sigterm_pending()) throw;
    events::print(std::cerr, "SIGTERM arrived while waiting for the other launchers");
    return 128 + SIGTERM;
  }
  metrics.begin(*services);
  const JobSeat seat = services->seat();
  const bool has_own_limits = plan.options.max_restarts || plan.options.min_ranks || plan.options.max_ranks;
  if (has_own_limits && !plan.options.joins && seat.policy != plan.policy) {
    events::print(std::cerr,
                  "--max-restarts, --min-ranks or --max-ranks differs from launcher 0; using the values of launcher 0");
  }
  if (plan.assignment.takes_any_port() && !services->rendezvous().empty()) {
    plan.assignment.rendezvous = services->rendezvous();
    events::print(std::cerr, "listening at " + plan.assignment.rendezvous, events::Level::kInfo,
                  events::Fields{{"rendezvous", plan.assignment.rendezvous}});
  }
  take_seat(plan, seat);
  DriveOptions options;
  options.recovery = recovery_of(plan, seat);
  options.log_folder = plan.options.log_folder;
  options.log_bytes = std::uint64_t{plan.options.log_size_mib} << 20U;
  options.supervisor.rendezvous = plan.assignment.rendezvous;
  options.supervisor.node = seat.node;
  options.supervisor.nodes = seat.policy.nodes;
  if (seat.policy.has_coordinator) options.supervisor.coordinated_ranks = seat.policy.ranks_per_node;
  options.supervisor.grace = plan.options.grace;
  if (!plan.options.is_grace_given) options.supervisor.keeping_grace = std::chrono::minutes(10) - plan.options.grace;
  options.supervisor.fails_on_sigterm = fails_on_sigterm(plan);
  options.supervisor.time_limit = plan.options.time_limit;
  if (options.recovery.joining_workers == 0) {
    for (const RankPlan& rank : plan.ranks) options.supervisor.ranks.push_back(rank.job.rank);
  }
  options.joining_process_of = [&](const StartIncarnation& start, const RankGrant& grant) {
    return process_of(plan, plan_joining(plan, start.life.first, start.slot), machine, *services, grant);
  };
  options.on_inheritance = [&] { metrics.take_over_serving(*services); };
  options.process_of = [&](Rank rank, const RankGrant& grant) {
    return process_of(plan, plan.ranks[rank - plan.assignment.first_rank()], machine, *services, grant);
  };
  const int status = drive(options, *services, guard);
  // What is left to do may wait for a store or a name server. After a failure only etcd's keys are worth that.
  const StopWatcher watcher(guard, {status, "", Tick{1'500}, status != 0 && !is_etcd(plan.assignment.rendezvous)});
  metrics.stop();
  services.reset();
  return status;
}

int launch(const std::vector<std::string>& arguments) {
  const pid_t parent = getppid();
  const std::optional<LauncherOptions> options = parse_options(arguments, std::cout);
  if (!options) return 0;
  const Machine machine{own_environment(), allowed_processors(), machine_processors(), installed_devices(),
                        processor_quota()};
  const LaunchPlan plan = make_plan(*options, machine, random_job_name(), found_program(*options, machine));
  for (const std::string& notice : plan.notices) events::print(std::cerr, notice);
  if (options->is_dry_run) {
    LaunchPlan seated = plan;
    take_seat(seated, {plan.policy, plan.assignment.node_rank});
    print_plan(seated, machine, std::cout);
    if (!std::cout.flush()) throw Error(ErrorCode::kIo, "write failed", "standard output");
    return 0;
  }
  check_joining(plan, machine);
  const auto body = [&](Descriptor guard) {
    return with_errors_reported([&] { return run_job(plan, machine, guard); });
  };
  const int status = run_guarded(
      body, [](const char* line) { events::print(std::cerr, line, events::Level::kError); },
      options->dies_with_parent ? parent : 0);
  // A launcher that was killed has left its own. One that joins has only read its file, which may be a copy.
  if (!options->joins) remove_stale_control_files(options->control_file);
  return status;
}

}  // namespace

int run_launcher(const std::vector<std::string>& arguments) {
  open_standard_descriptors();
  events::choose_format("concerto-launch", arguments);
  return with_errors_reported([&] { return launch(arguments); });
}

}  // namespace concerto
