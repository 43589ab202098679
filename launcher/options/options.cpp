// The command line by CLI11; the only file of the launcher that sees it.
#include "options/options.hpp"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <filesystem>
#include <memory>

#include <CLI/CLI.hpp>
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/formatter.hpp"
#include "comm/job_environment.hpp"
#include "comm/job_policy.hpp"
#include "comm/tls/join.hpp"
#include "comm/trust.hpp"
#include "monitor/log/events.hpp"
#include "options/variables.hpp"

namespace concerto {
namespace {

constexpr const char* kAbout = R"(Launch and supervise the workers of a distributed Concerto job.

  concerto-launch [OPTIONS] -- PROGRAM [ARGUMENTS]

Runs PROGRAM once for each worker on this node. A job on several nodes has one launcher on each node. The launcher
forwards output and signals, restarts lost workers, and stops all workers if the job fails.
)";

constexpr const char* kFooter = R"(Examples:
  # Train with 4 workers on this machine
  concerto-launch --nproc-per-node 4 -- concerto train run.toml
  # Under Slurm, with 8 workers on each node
  srun --ntasks-per-node=1 concerto-launch --nproc-per-node 8 --join-file job.token -- concerto train run.toml
  # Add a worker to a running job
  concerto-launch --join --job NAME -- concerto train run.toml
  # Show what would be started
  concerto-launch --dry-run --nproc-per-node 2 -- concerto train run.toml

Under Slurm (srun) and in a Kubernetes Indexed Job, the number of nodes, the node rank and the rendezvous address are
read from the environment; options take precedence. If srun starts several tasks per node, each launcher starts one
worker. A job with several launchers also needs --join-file or CONCERTO_JOIN_TOKEN, or --job if it uses etcd.

By default, each worker on a node gets one of the visible GPUs and an equal share of the CPU cores.

The launcher sets these variables for each worker: CONCERTO_JOB, CONCERTO_RANK, CONCERTO_WORLD_SIZE,
CONCERTO_LOCAL_RANK, CONCERTO_LOCAL_SIZE, CONCERTO_NODE_RANK, CONCERTO_INCARNATION, CONCERTO_STORE and
CONCERTO_CREDENTIALS. With etcd, it passes the --store-* files as CONCERTO_STORE_AUTHORITY, CONCERTO_STORE_CERTIFICATE,
CONCERTO_STORE_KEY and CONCERTO_STORE_CREDENTIALS. CONCERTO_JOINS is set for a worker that joins a running job.

Ctrl-C and SIGTERM are forwarded to the workers, and the launcher waits for them to exit. A second signal kills them.

Exit status:
  0      all workers succeeded, or the job recovered from the failures
  1      system error
  2      invalid command line
  4      training was stopped
  124    --time-limit was reached
  143    SIGTERM, with --leave-on-sigterm or --fail-on-sigterm
  other  the status of the first worker that failed; 128 + N if signal N ended it (130 for Ctrl-C))";

CLI::Validator whole(std::uint32_t lowest, std::uint32_t highest) {
  const auto problem = [lowest, highest](const std::string& text) -> std::string {
    const auto number = whole_number(text);
    if (number && *number >= lowest && *number <= highest) return {};
    return fmt::format("must be an integer from {} to {}, not {}", lowest, highest, text);
  };
  return {problem, ""};
}

template <class Time>
void add_seconds(CLI::App& program, const char* name, Time& value, const char* help) {
  const auto parse = [&value, name](const std::string& text) {
    constexpr double kMost = 1e9;
    char* end = nullptr;
    const double seconds = std::strtod(text.c_str(), &end);
    if (text.empty() || *end != '\0' || !std::isfinite(seconds) || seconds < 0.0 || seconds > kMost) {
      throw Error(ErrorCode::kBadInput, fmt::format("must be a non-negative number of seconds, not {}", text), name);
    }
    value = std::chrono::milliseconds(std::llround(seconds * 1000.0));
  };
  program.add_option_function<std::string>(name, parse, help)->type_name("SECONDS");
}

/// "HOST:PORT", also behind "concerto://"; or the address of etcd.
std::string checked_rendezvous(std::string text) {
  constexpr std::string_view kScheme = "concerto://";
  if (is_etcd(text) && is_store_address(text)) return text;
  if (text.starts_with(kScheme)) text.erase(0, kScheme.size());
  const std::size_t colon = text.rfind(':');
  const auto port = colon == std::string::npos ? std::nullopt : whole_number(std::string_view(text).substr(colon + 1));
  constexpr std::uint32_t kMostPort = 65'535;
  if (colon == 0 || !port || *port > kMostPort || text.contains('/')) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("must be HOST:PORT or etcd://HOST:PORT[,HOST:PORT...], not '{}'", text), "--rendezvous");
  }
  return text;
}

void add_store_files(CLI::App& program, LauncherOptions& options) {
  const auto add = [&program](const char* name, const char* variable, std::string& file, const char* help) {
    program
        .add_option_function<std::string>(
            name, [&file](const std::string& path) { file = std::filesystem::absolute(path).string(); }, help)
        ->type_name("FILE")
        ->envname(variable);
  };
  StoreFiles& files = options.store_files;
  add("--store-authority", "CONCERTO_STORE_AUTHORITY", files.authority, "CA certificate for verifying etcd (PEM)");
  add("--store-certificate", "CONCERTO_STORE_CERTIFICATE", files.certificate, "TLS client certificate for etcd (PEM)");
  add("--store-key", "CONCERTO_STORE_KEY", files.private_key, "Private key of --store-certificate (PEM)");
  add("--store-credentials", "CONCERTO_STORE_CREDENTIALS", files.credentials,
      "File with USER:PASSWORD for etcd; must have mode 600");
  program.add_flag("--trusted-fabric", options.is_trusted_fabric,
                   "Allow a remote etcd without TLS; use only on a trusted network");
}

void add_membership(CLI::App& program, LauncherOptions& options) {
  program
      .add_option("--max-restarts", options.max_restarts,
                  "Maximum number of worker restarts in the whole job. A worker is restarted if a signal\n"
                  "kills it or its node is lost (default: 3 times the number of workers)")
      ->type_name("N")
      ->check(whole(0, 1'000'000'000));
  program
      .add_option("--min-ranks", options.min_ranks,
                  "Continue with fewer workers, but at least M, if a node is lost or no restarts are left")
      ->type_name("M")
      ->check(whole(1, kHighestMaxRanks));
  program
      .add_option("--max-ranks", options.max_ranks,
                  "Maximum number of workers, including those added with --join\n"
                  "(default: twice the initial number or 8 more, whichever is larger)")
      ->type_name("M")
      ->check(whole(1, kHighestMaxRanks));
  program.add_flag("--join", options.joins,
                   "Add workers to a running job. Needs a token from `concerto job token`; with etcd or on\n"
                   "the node of launcher 0, pass --job instead");
  program
      .add_option("--control-file", options.control_file,
                  "File in which launcher 0 stores the address and secret that `concerto job` uses\n"
                  "(default: a path derived from the job name)")
      ->type_name("FILE");
  program
      .add_option("--certificate-life", options.certificate_life_s,
                  "Lifetime of the job's TLS certificates, which are renewed automatically (default: 7 days)")
      ->type_name("SECONDS")
      ->check(whole(static_cast<std::uint32_t>(std::chrono::seconds(kShortestCertificateLife).count()),
                    static_cast<std::uint32_t>(std::chrono::seconds(kAuthorityLife).count())));
}

void declare(CLI::App& program, LauncherOptions& options) {
  constexpr std::uint32_t kMostNodes = 65'536;
  constexpr std::uint32_t kMostRanks = 4'096;
  program.add_option("--nproc-per-node", options.ranks_per_node, "Number of workers on this node (default: 1)")
      ->type_name("K")
      ->check(whole(1, kMostRanks));
  program.add_option("--nnodes", options.nodes, "Number of nodes, each with one launcher (default: 1)")
      ->type_name("N")
      ->check(whole(1, kMostNodes));
  program.add_option("--node-rank", options.node_rank, "Index of this launcher, from 0 to N-1")
      ->type_name("I")
      ->check(whole(0, kMostNodes - 1));
  program
      .add_option("--rendezvous", options.rendezvous,
                  "Address at which launcher 0 listens, or etcd://HOST:PORT[,HOST:PORT...] to use etcd.\n"
                  "With port 0, launcher 0 takes any free port and prints its address")
      ->type_name("HOST:PORT")
      ->envname("CONCERTO_RENDEZVOUS");
  program
      .add_option("--join-file", options.join_file,
                  "File with the token that launchers need to join the job. Launcher 0 creates it with mode\n"
                  "600; the others read it, or take its contents from CONCERTO_JOIN_TOKEN. A file with a\n"
                  "token from --new-join-token is only read, and needs mode 600 or a read-only mount")
      ->type_name("FILE")
      ->envname("CONCERTO_JOIN_FILE");
  program.add_flag("--coordinator", options.has_coordinator,
                   "Launcher 0 only coordinates the job and starts no workers. Pass this to every launcher");
  program.add_flag("--new-join-token")
      ->description(
          "Print a new join token and exit. Give the token to every launcher, including launcher 0,\n"
          "in CONCERTO_JOIN_TOKEN or --join-file");
  add_membership(program, options);
  add_store_files(program, options);
  add_seconds(program, "--join-limit", options.join_limit,
              "Timeout for launchers and for restarted or added workers to join (default: 300)");
  add_seconds(program, "--lost-after", options.lost_after,
              "Time without a heartbeat after which a launcher is considered lost\n"
              "(default: 5, rising to 25 in jobs with more than 100 launchers)");
  add_seconds(program, "--store-silence", options.store_silence,
              "Time without a response after which etcd is considered lost (default: 60)");
  program.add_option("--job", options.job, "Job name (letters, digits, '-' and '_')")->type_name("NAME");
  program
      .add_option("--devices", options.devices,
                  "GPUs to assign to the workers on this node, in order: auto (all visible GPUs), none,\n"
                  "or a list such as 0,1,4,5 (default: auto)")
      ->type_name("LIST");
  program
      .add_option("--bind", options.bind,
                  "CPU binding: auto (an equal share of the cores for each worker, unless a CPU quota is\n"
                  "set) or none (default: auto)")
      ->type_name("HOW")
      ->check(CLI::IsMember({"auto", "none"}));
  program.add_option("--log-dir", options.log_folder, "Also append each worker's output to DIR/rank-R.log")
      ->type_name("DIR");
  program
      .add_option("--log-size", options.log_size_mib,
                  "Rotate a log at this size and keep three old logs; 0 disables rotation (default: 64)")
      ->type_name("MIB")
      ->check(whole(0, 1U << 20U));
  program.add_option("--log-format")
      ->description(std::string(events::kFormatHelp) + ".\nThe workers use the same format")
      ->type_name("FORMAT")
      ->check(CLI::IsMember({"text", "json"}))
      ->envname(events::kFormatVariable);
  options.metrics.declare([&program](const char* name, const char* type, std::string& value, const char* help) {
    program.add_option(name, value, help)->type_name(type);
  });
  add_seconds(program, "--grace", options.grace,
              "Time between SIGTERM and SIGKILL when workers are stopped after a failure\n"
              "(default: 10, or up to 600 while a worker is saving its last epoch)");
  add_seconds(program, "--time-limit", options.time_limit, "Stop the job after this time (default: 0, no limit)");
  program.add_flag("--fail-on-sigterm", options.fails_on_sigterm,
                   "Exit with status 143 if SIGTERM to any launcher stops the job, so that a scheduler retries");
  program.add_flag("--leave-on-sigterm", options.leaves_on_sigterm,
                   "On SIGTERM, let this node's workers leave the job and exit with status 143, while the\n"
                   "others continue. If the job needs this launcher, act as with --fail-on-sigterm");
  program.add_flag("--die-with-parent", options.dies_with_parent,
                   "Kill the workers on this node and exit when the process that started the launcher ends");
  program.add_flag("--dry-run", options.is_dry_run, "Print what would be started and exit");
}

}  // namespace

std::optional<LauncherOptions> parse_options(const std::vector<std::string>& words, std::ostream& out) {
  // What is behind "--" is the ranks' and is not looked at.
  const auto dashes = std::ranges::find(words, "--");
  LauncherOptions options;
  CLI::App program{kAbout, "concerto-launch"};
  program.set_version_flag("--version", std::string("concerto-launch ") + CONCERTO_VERSION);
  program.formatter(std::make_shared<HelpFormatter>());
  program.footer(kFooter);
  declare(program, options);
  try {
    program.parse(std::vector<std::string>(std::make_reverse_iterator(dashes), words.rend()));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) {
      program.exit(error, out, out);
      return std::nullopt;
    }
    throw Error(ErrorCode::kBadInput, std::string(error.what()) + " (see --help; put the program to run after --)",
                "command line");
  }
  if (program.count("--new-join-token") > 0) {
    if (words.size() > 1) {
      throw Error(ErrorCode::kBadInput, "cannot be combined with other arguments", "--new-join-token");
    }
    out << format_advance_token({draw_join_secret()}) << '\n';
    if (!out.flush()) throw Error(ErrorCode::kIo, "write failed", "standard output");
    return std::nullopt;
  }
  options.is_grace_given = program.count("--grace") > 0;
  if (dashes != words.end()) options.command.assign(dashes + 1, words.end());
  if (options.command.empty()) {
    throw Error(ErrorCode::kBadInput, "no program to run; usage: concerto-launch [OPTIONS] -- PROGRAM [ARGUMENTS]",
                "command line");
  }
  if (!options.job.empty() && !is_job_name(options.job)) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("must be 1 to 64 letters, digits, '-' and '_', not '{}'", options.job), "--job");
  }
  if (options.lost_after && *options.lost_after < std::chrono::seconds(1)) {
    throw Error(ErrorCode::kBadInput, "must be at least 1 second", "--lost-after");
  }
  if (options.store_silence < std::chrono::seconds(1)) {
    throw Error(ErrorCode::kBadInput, "must be at least 1 second", "--store-silence");
  }
  options.metrics.check();
  if (options.rendezvous) options.rendezvous = checked_rendezvous(*options.rendezvous);
  if (options.store_files.certificate.empty() != options.store_files.private_key.empty()) {
    throw Error(ErrorCode::kBadInput, "--store-certificate and --store-key must be used together",
                options.store_files.certificate.empty() ? "--store-key" : "--store-certificate");
  }
  return options;
}

}  // namespace concerto
