// Implements `concerto job`: validates the arguments, finds the job, and sends it the request.
#include "cli/commands/job/job.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <limits>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"
#include "concerto/config/config.hpp"

#include "base/codec/decimal.hpp"
#include "cli/commands/job/job_status.hpp"
#include "cli/process/signals.hpp"
#include "cluster/client/job_client.hpp"
#include "cluster/control/level_state.hpp"
#include "cluster/metrics/level_names.hpp"
#include "cluster/rendezvous/audit_trail.hpp"
#include "comm/stores.hpp"
#include "comm/tls/control_file.hpp"
#include "comm/tls/join.hpp"

namespace concerto {
namespace {

[[noreturn]] void reject_job_arguments(const std::string& problem) {
  throw Error(ErrorCode::kBadInput, problem + " (see --help)", "command line");
}

/// Returns the job's name from the command line, or an empty string if it is omitted because a control file or access
/// file was passed. If the action takes another argument after the name, `operand` is what error messages call that
/// argument.
std::string job_name_argument(const JobArguments& arguments, const std::string& operand = {}) {
  const std::size_t operands = operand.empty() ? 0 : 1;
  if (arguments.positionals.size() == operands &&
      (!arguments.location.control_file.empty() || !arguments.location.access_file.empty()))
    return {};
  if (arguments.positionals.size() != operands + 1) {
    reject_job_arguments(fmt::format("{} requires the NAME of a job{}; `concerto job list` shows the names",
                                     arguments.action, operand.empty() ? "" : " and a " + operand));
  }
  const std::string& name = arguments.positionals.front();
  if (!is_job_name(name)) {
    reject_job_arguments(fmt::format("'{}' is not a valid job name; to pass a file, use --control-file", name));
  }
  return name;
}

void list_jobs(const JobArguments& arguments, Console& console) {
  if (!arguments.positionals.empty() || arguments.location.is_given()) {
    reject_job_arguments("list does not accept a NAME, --control-file or --rendezvous; use status to show one job");
  }
  std::vector<FoundJob> jobs = list_control_files();
  std::erase_if(jobs, [](const FoundJob& one) { return one.is_stale; });
  console.out << (arguments.is_json ? job_list_json(jobs) : job_list_text(jobs));
}

void show_job(const JobArguments& arguments, Console& console) {
  const JobClient client = connect_to_job(arguments.location, job_name_argument(arguments));
  client.audit("read", "the status");
  JobStatus status{client.job(), client.rosters()};
  if (client.may_read_any_key()) status.audit = read_audit_head(client.store());
  if (!status.rosters.empty()) status.members = client.members(status.rosters.back());
  if (!status.rosters.empty()) status.progress = client.progress(status.rosters.back());
  console.out << (arguments.is_json ? job_status_json(status) : job_status_text(status));
}

void print_job_token(const JobArguments& arguments, Console& console) {
  const std::string name = job_name_argument(arguments);
  const std::chrono::seconds life = arguments.validity_period(std::chrono::hours(1));
  if (!arguments.location.access_file.empty())
    reject_job_arguments("only the job's owner can create join tokens; use the control file instead of --access-file");
  (void)connect_to_job(arguments.location, name);  // Fails if the job has ended, so that no token is issued for it.
  if (!arguments.location.rendezvous.empty()) {
    console.err << events::format_notice(fmt::format(
                       "no token is needed with etcd; run concerto-launch --join --job {} --rendezvous {} ...", name,
                       arguments.location.rendezvous))
                << '\n';
    return;
  }
  const auto expires = std::chrono::system_clock::now() + life;
  console.out << format_join_token(
                     make_late_token(find_control_file(name, arguments.location.control_file).contact, expires))
              << '\n';
}

/// Sends a request to the job and waits for the outcome. `word_request` builds the text of the request from the newest
/// membership view.
template <class WordRequest>
void send_job_request(const JobArguments& arguments, const std::string& name, const WordRequest& word_request,
                      Console& console) {
  StopSignals signals(console.err);
  signals.leaves("the job keeps running");
  signals.cuts_short("signal: stopped before the request was sent to the job");
  const JobClient client = connect_to_job(arguments.location, name);
  const std::string place = "job " + client.job();
  const std::vector<Roster> rosters = client.rosters();
  if (rosters.empty())
    throw Error(ErrorCode::kBadInput, "the workers have not started training yet; try again later", place);
  if (rosters.back().stage > RunStage::kTraining)
    throw Error(ErrorCode::kBadInput, "training has already finished", place);
  const std::string what = word_request(rosters.back());
  signals.cuts_short(nullptr);
  const RequestOutcome outcome = client.request(what, signals.token());
  if (outcome.kind == RequestOutcome::Kind::kRefused) throw Error(ErrorCode::kBadInput, outcome.message, place);
  if (outcome.kind == RequestOutcome::Kind::kInterrupted) throw Error(ErrorCode::kIo, outcome.message, place);
  if (!console.is_quiet) console.out << outcome.message << '\n';
}

void ask_worker_to_leave(const JobArguments& arguments, Console& console) {
  const std::string name = job_name_argument(arguments, "RANK");
  const std::string& word = arguments.positionals.back();
  const std::optional<Rank> given = parse_exactly<Rank>(word);
  if (!given) reject_job_arguments(fmt::format("RANK must be a non-negative integer, not '{}'", word));
  const Rank rank = given.value();
  const auto request = [rank](const Roster& roster) {
    const std::optional<Rank> index = roster.index_of(rank);
    if (!index) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("no such worker in the job; the current ranks are {}", fmt::join(roster.ranks(), ", ")),
                  fmt::format("rank {}", rank));
    }
    return fmt::format("leave {} {}", rank, roster.members[*index].incarnation);
  };
  send_job_request(arguments, name, request, console);
}

void ask_for_rollback(const JobArguments& arguments, Console& console) {
  constexpr std::size_t kLongestName = 255;
  const std::string name = job_name_argument(arguments, "CHECKPOINT");
  const std::string& snapshot = arguments.positionals.back();
  if (snapshot.empty() || snapshot.size() > kLongestName || snapshot.find_first_of("/ \n") != std::string::npos) {
    reject_job_arguments(
        "CHECKPOINT must be a checkpoint name or number from `concerto checkpoint list`, without the directory");
  }
  const auto request = [&snapshot](const Roster&) { return "rollback " + snapshot; };
  send_job_request(arguments, name, request, console);
}

void ask_for_level(const JobArguments& arguments, Console& console) {
  const std::string name = job_name_argument(arguments, "LEVEL");
  const std::string& word = arguments.positionals.back();
  LevelRequest wanted{.level = level_from_string(word), .max_lag = arguments.max_lag};
  if (!wanted.level && word != "auto") {
    reject_job_arguments(fmt::format("LEVEL must be strong, bounded, eventual or auto, not '{}'", word));
  }
  if (wanted.max_lag && wanted.level != Level::kBounded)
    reject_job_arguments("--max-lag applies only to the level bounded");
  if (wanted.max_lag > kHighestMaxLag)
    reject_job_arguments(fmt::format("--max-lag must be at most {}", kHighestMaxLag));
  if (const auto& table = arguments.table) {
    if (*table != "items" && *table != "users")
      reject_job_arguments(fmt::format("--table must be items or users, not '{}'", *table));
    if (!wanted.level)
      reject_job_arguments("--table cannot be used with auto, which chooses the level of both factor matrices");
    wanted.table = *table == "items" ? Side::kItems : Side::kUsers;
  }
  const auto request = [&wanted](const Roster&) { return "level " + encode_level_request(wanted); };
  send_job_request(arguments, name, request, console);
}

}  // namespace

EtcdConfig job_etcd_config(const JobLocation& place, const std::string& name) {
  if (!place.rendezvous.starts_with("etcd://") || !is_store_address(place.rendezvous)) {
    throw Error(ErrorCode::kBadInput,
                "must be etcd://HOST:PORT[,HOST:PORT...]; for a job without etcd, pass its name or use --control-file",
                "--rendezvous");
  }
  return etcd_config(place.rendezvous, name, place.store_files, place.is_trusted_fabric);
}

JobClient connect_to_job(const JobLocation& place, const std::string& name) {
  if (!place.rendezvous.empty()) return JobClient(job_etcd_config(place, name));
  if (place.access_file.empty()) return JobClient(find_control_file(name, place.control_file));
  const JobAccess access = read_access_file(place.access_file);
  if (const std::string job = holder_of(access.credentials).job; !name.empty() && job != name) {
    throw Error(ErrorCode::kBadInput, fmt::format("the access file belongs to job {}, not {}", job, name),
                place.access_file);
  }
  return JobClient(access);
}

std::chrono::seconds JobArguments::validity_period(std::chrono::seconds otherwise) const {
  if (expires.empty()) return otherwise;
  const bool is_count = expires.find_first_not_of("0123456789") == std::string::npos;
  const double seconds = parse_duration(is_count ? expires + "s" : expires, "--expires");
  return std::chrono::seconds(
      std::llround(std::clamp<double>(seconds, 1.0, std::numeric_limits<std::uint32_t>::max())));
}

void run_job_action(const JobArguments& arguments, Console& console) {
  const std::string& action = arguments.action;
  if (arguments.is_json && action != "list" && action != "status")
    reject_job_arguments("--json applies only to list and status");
  if ((arguments.table || arguments.max_lag) && action != "level")
    reject_job_arguments("--table and --max-lag apply only to level");
  if (!arguments.out.empty() && action != "grant" && action != "init")
    reject_job_arguments("--out applies only to grant and init");
  if (arguments.applies && action != "init") reject_job_arguments("--apply applies only to init");
  if (action == "list") {
    list_jobs(arguments, console);
  } else if (action == "status") {
    show_job(arguments, console);
  } else if (action == "level") {
    ask_for_level(arguments, console);
  } else if (action == "token") {
    print_job_token(arguments, console);
  } else if (action == "leave") {
    ask_worker_to_leave(arguments, console);
  } else if (action == "rollback") {
    ask_for_rollback(arguments, console);
  } else if (action == "grant") {
    grant_role(arguments, job_name_argument(arguments, "ROLE"), console);
  } else if (action == "access") {
    list_access(arguments, job_name_argument(arguments), console);
  } else if (action == "revoke") {
    revoke_access(arguments, job_name_argument(arguments, "ROLE/NUMBER"), console);
  } else if (action == "init") {
    if (arguments.positionals.empty()) reject_job_arguments("init requires the NAME of a job");
    init_etcd(arguments, job_name_argument(arguments), console);
  } else {
    reject_job_arguments(
        fmt::format("unknown job action '{}'; the actions are list, status, token, leave, rollback, level, grant, "
                    "access, revoke, init",
                    action));
  }
}

}  // namespace concerto
