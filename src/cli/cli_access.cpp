// The options and help texts of the commands for clusters and for security.
#include "cli/cli_options.hpp"
#include "cli/commands/access/access.hpp"

namespace concerto::cli {
namespace {

void declare_job(CLI::App& command, JobArguments& arguments) {
  command.add_option("ACTION", arguments.action, "One of the actions below")->required();
  command.add_option("NAME", arguments.positionals, "Name of the job, followed by the arguments of the action");
  add_job_location_options(command, arguments.location);
  command.add_option("--expires", arguments.expires,
                     "For token and grant: the lifetime, in seconds or as a duration such as 30d. The default is 1h "
                     "for a token and 1d for an access file");
  command.add_option("--out", arguments.out,
                     "For grant: the access file to write. For init: the directory for the passwords");
  command.add_flag("--apply", arguments.applies,
                   "For init: create the users and roles instead of printing the commands");
  command.add_option("--table", arguments.table, "For level: change only the level of items or of users");
  command.add_option("--max-lag", arguments.max_lag, "For level bounded: the largest staleness, in sweeps")
      ->check(integer_validator(0, kMaxUint32));
  command.add_flag("--json", arguments.is_json, "For list and status: print one line of JSON");
  command.footer(
      "Actions:\n"
      "  list                      List your jobs that were started on this machine without etcd or --control-file\n"
      "  status NAME               Show the stage, consistency level and workers of a job, and their history\n"
      "  level NAME LEVEL          Switch to strong, bounded or eventual; auto returns the choice to the job\n"
      "  token NAME                Print a single-use token for concerto-launch --join\n"
      "  leave NAME RANK           Let a worker hand over its blocks and exit\n"
      "  rollback NAME CHECKPOINT  Continue training from a checkpoint\n"
      "  grant NAME ROLE           Write an access file for a reader or an operator to --out\n"
      "  access NAME               List the readers, operators and launchers that were admitted\n"
      "  revoke NAME ROLE/NUMBER   Revoke the access of a reader, an operator or a launcher\n"
      "  init NAME                 Print the etcd users and roles that the job needs\n\n"
      "Examples:\n"
      "  concerto job status night\n"
      "  concerto job level night bounded --max-lag 4\n\n"
      "The actions level, leave and rollback wait for completion. Ctrl-C cancels a request that has not started.\n"
      "The exit status is 2 if the job does not exist or rejects the request, and 1 if it does not respond or\n"
      "ends first.");
}

void declare_doctor(CLI::App& command, DoctorArguments& arguments) {
  command.add_option(
      "INPUT", arguments.config,
      "Data file or TOML configuration, whose data, memory needs, store and output paths are checked too");
  add_set_option(command, arguments.overrides);
  const auto add_override = [&arguments](const config::KeyFlag& flag) {
    arguments.overrides.push_back(text_override(flag.key, flag.value));
  };
  add_key_options(command, add_override, {"model.objective", "security.at_rest_key"});
  command.add_flag("--json", arguments.is_json, "Print one line of JSON");
  command.footer(
      "Under concerto-launch it checks every worker and the connection between every pair of workers, and\n"
      "rank 0 prints the result.\n\n"
      "Examples:\n"
      "  concerto doctor run.toml\n"
      "  concerto-launch --nproc-per-node 4 -- concerto doctor run.toml\n\n"
      "The exit status is 1 if there is a problem. Warnings do not change it.");
}

void declare_bench(CLI::App& command, BenchArguments& arguments) {
  constexpr std::uint64_t kMostRepeats = 1000;
  command.add_option("FILE", arguments.sweep, "TOML file with the cases, and the levels to compare in each")
      ->required();
  command.add_option("--out", arguments.out, "New or empty directory for the results. The default is NAME.bench")
      ->type_name("DIR");
  command.add_option("--case", arguments.cases, "Run only this case. Can be repeated")->allow_extra_args(false);
  command.add_option("--level", arguments.levels, "Run only this level and the baseline. Can be repeated")
      ->allow_extra_args(false);
  command.add_option("--repeats", arguments.repeats, "Number of runs of each level. The default comes from the file")
      ->check(integer_validator(1, kMostRepeats));
  add_set_option(command, arguments.overrides);
  command.footer(
      "Runs are started with concerto-launch, one at a time. The result of a run is the time it needs to\n"
      "reach the final quality of the baseline, divided by the baseline's own time in the same repeat.\n"
      "Quality is the test error for ratings, and the training loss for implicit feedback. Runs with the\n"
      "softmax loss are timed to their end, and must be within 1 % of the baseline on the test set.\n"
      "DIR/results.json and DIR/index.html are updated after each run, and DIR/runs keeps the logs and\n"
      "reports. If the machine is too busy for the emulated pace, the run is marked void, ignored, and\n"
      "repeated once at the end of its case.\n\n"
      "Examples:\n"
      "  concerto bench configs/levels.toml\n"
      "  concerto bench configs/levels.toml --case one-slow --repeats 1 --out try\n\n"
      "Ctrl-C ends the current run and keeps the finished ones; a second Ctrl-C exits at once.\n"
      "The exit status is 1 if a run failed.");
}

void declare_bench_page(CLI::App& command, BenchPageArguments& arguments) {
  command.add_option("RESULTS", arguments.results, "The results.json that concerto bench wrote")->required();
  add_file_option(command, "--out", arguments.out, "HTML file to write")->required();
  command.footer(
      "The page is a single file that works offline. The benchmark does not need to be finished.\n\n"
      "Example:\n"
      "  concerto bench-page try/results.json --out results.html");
}

void declare_token(CLI::App& command, TokenArguments& arguments) {
  command.add_option("ACTION", arguments.action, "One of the actions below")->required();
  command
      .add_option("FILE", arguments.file, "The file for serve --tokens. It stores hashes, not the tokens themselves")
      ->required();
  command.add_option("NAME", arguments.name, "Name of the client that uses the token");
  command
      .add_option("--role", arguments.role,
                  "For new: reader makes requests, monitor reads only metrics, operator does both, and writer makes "
                  "requests, records events, and merges and erases users")
      ->capture_default_str();
  command.add_option("--expires", arguments.expires, "For new: the lifetime of the token")->capture_default_str();
  command.add_option("--out", arguments.out, "For new: write the token to a new file that only you can read");
  command.footer(
      "Actions:\n"
      "  new FILE NAME     Create a token and print it; it cannot be shown again\n"
      "  list FILE         List the names, roles and expiry times\n"
      "  revoke FILE NAME  Revoke a token; a running server rejects it within two seconds\n\n"
      "Example:\n"
      "  concerto token new tokens shop --out shop.token");
}

void declare_key(CLI::App& command, KeyArguments& arguments) {
  command.add_option("ACTION", arguments.action, "One of the actions below")->required();
  command
      .add_option(
          "PATH", arguments.paths,
          "A key file, or models, prepared directories and checkpoint directories. change also takes event stores")
      ->required();
  command.add_option("--to", arguments.to, "For change: the new key. Pass the old one as --at-rest-key");
  command.footer(
      "Actions:\n"
      "  new FILE                 Write a new key to a file that only you can read\n"
      "  show PATH...             Identify the key in a key file, or the keys that open a directory\n"
      "  change PATH... --to KEY  Switch to a new key by rewriting the file headers; repeat it if interrupted\n\n"
      "Examples:\n"
      "  concerto key new new.key\n"
      "  concerto key change my.model --at-rest-key old.key --to new.key\n\n"
      "If you lose a key, the files that it encrypted cannot be recovered.");
}

void declare_audit(CLI::App& command, AuditArguments& arguments) {
  command.add_option("ACTION", arguments.action, "The only action is verify")->required();
  command.add_option("LOG", arguments.log, "The audit log (security.audit_log or --audit-log)")->required();
  command
      .add_option("--report", arguments.reports,
                  "A file with a hash of the log to compare with: a run's report, or the saved output of job status "
                  "--json or of serve. Can be repeated")
      ->allow_extra_args(false);
  command.footer(
      "Actions:\n"
      "  verify LOG  Find records that were changed, removed or reordered\n\n"
      "With --report, this also detects a log that was rewritten completely.\n\n"
      "Example:\n"
      "  concerto audit verify night.audit --report report.json\n\n"
      "The exit status is 2 if the log was altered.");
}

}  // namespace

void add_cluster_commands(Commands& commands) {
  commands.heading = "Cluster commands";
  commands.add("job", "Inspect and control a running distributed job", declare_job, run_job_action);
  commands.add("doctor", "Check that a machine or a cluster is ready for training", declare_doctor, run_doctor);
  commands.add("bench", "Benchmark the consistency levels against each other", declare_bench, run_bench);
  commands.add("bench-page", "Create an HTML page from the results of bench", declare_bench_page, run_bench_page);
}

void add_security_commands(Commands& commands) {
  commands.heading = "Security commands";
  commands.add("token", "Create, list and revoke access tokens for serve", declare_token, run_token);
  commands.add("key", "Create and rotate keys for encryption at rest", declare_key, run_key);
  commands.add("audit", "Verify that an audit log has not been altered", declare_audit, run_audit);
}

}  // namespace concerto::cli
