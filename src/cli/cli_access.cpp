// The options and help texts of the commands for serving, job control and security: job, serve, token, audit and key.
#include "cli/cli_options.hpp"

namespace concerto::cli {
namespace {

void add_job_location_options(CLI::App& command, JobLocation& place) {
  auto* file = command.add_option("--control-file", place.control_file,
                                  "The control file that the first launcher was given. NAME is then optional");
  auto* access = command
                     .add_option("--access-file", place.access_file,
                                 "An access file from concerto job grant. NAME is then optional")
                     ->excludes(file);
  command.add_option("--rendezvous", place.rendezvous, "Address of the job's etcd: etcd://HOST:PORT[,HOST:PORT...]")
      ->excludes(file)
      ->excludes(access);
  const auto add = [&command](const char* name, const char* variable, std::string& path, const char* help) {
    command.add_option(name, path, help)->envname(variable);
  };
  StoreFiles& files = place.store_files;
  add("--store-authority", "CONCERTO_STORE_AUTHORITY", files.authority, "Certificate authority of etcd (PEM file)");
  add("--store-certificate", "CONCERTO_STORE_CERTIFICATE", files.certificate, "Client certificate for etcd (PEM file)");
  add("--store-key", "CONCERTO_STORE_KEY", files.private_key, "Private key of the client certificate (PEM file)");
  add("--store-credentials", "CONCERTO_STORE_CREDENTIALS", files.credentials, "File with USER:PASSWORD for etcd");
  command.add_flag("--trusted-fabric", place.is_trusted_fabric,
                   "Allow an unencrypted connection to an etcd on another machine");
}

}  // namespace

void add_job_command(CLI::App& program, JobArguments& arguments) {
  CLI::App& command = *program.add_subcommand("job", "Inspect and control a running distributed job");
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

void add_serve(CLI::App& program, ServeArguments& arguments) {
  constexpr std::uint64_t kMostCount = 10'000'000;
  CLI::App& command =
      *program.add_subcommand("serve", "Serve recommendations over HTTP, from a model or a running job");
  const auto add = [&command](const char* name, auto& value, const char* help) {
    return command.add_option(name, value, help)->capture_default_str();
  };
  command.add_option("SOURCE", arguments.source, "Model directory, MODEL@VERSION, or the name of a running job");
  add("--listen", arguments.listen,
      "HOST:PORT to listen on; port 0 chooses a free port. An address other than loopback needs --certificate, "
      "--private-key and --tokens");
  add("--certificate", arguments.certificate, "TLS certificate chain of the server (PEM file)");
  add("--private-key", arguments.private_key, "Private key of the certificate (PEM file)");
  add("--tokens", arguments.tokens, "Token file from concerto token. Requests must then carry one of its tokens");
  command
      .add_option(
          "--allow-host", arguments.allowed_hosts,
          "Accept this name in the Host header, in addition to localhost, for example behind a proxy. Can be repeated")
      ->type_name("NAME")
      ->allow_extra_args(false)
      ->delimiter(',');
  add("--drain-delay", arguments.drain_delay,
      "After SIGTERM, keep answering requests for this time, such as 5s, while /readyz reports 503");
  add("--audit-log", arguments.audit_log,
      "File in which denied requests, erasures, merges and requests by operators are recorded");
  add("--exclude", arguments.exclude,
      "Do not recommend items that the user has interacted with in this file, in addition to those that the model "
      "stores as seen");
  command.add_flag("--include-seen", arguments.include_seen,
                   "Allow the items that the model stores as seen by the user");
  add("--items-file", arguments.items_file,
      "Recommend only the items in this file, which has one id per line or an item column");
  add("--exclude-items-file", arguments.exclude_items_file, "Never recommend the items in this file");
  add_min_count_option(command, arguments.min_count);
  add_catalog_options(command, arguments.catalog);
  add_overlap_option(command, arguments.overlap);
  add("--event-store", arguments.event_store,
      "Accept writes, and record them in this SQLite file or at this postgresql:// URL")
      ->type_name("STORE");
  add("--event-cache", arguments.event_cache, "Memory for the latest events of the users who were asked for last");
  add("--cache", arguments.cache,
      "Memory for factors, such as 1GiB; other factors are read on demand. For a running job this limits only the user "
      "factors");
  add("--max-body", arguments.max_body, "Maximum size of a request body");
  add("--max-list", arguments.max_list_length, "Maximum length of an id list or a batch, and the maximum of top")
      ->check(integer_validator(1, kMostCount));
  add("--max-connections", arguments.max_connections,
      "Maximum number of connections. Beyond it, the connection that has been idle longest is closed")
      ->check(integer_validator(1, kMostCount));
  add("--rate", arguments.rate, "Maximum requests per second for each token or client address; 0 means no limit")
      ->check(integer_validator(0, kMostCount));
  add("--time-limit", arguments.time_limit,
      "Timeout that applies separately to receiving a request, computing the response, and sending it");
  add("--refresh", arguments.refresh, "For a running job: how often the item factors are fetched at level eventual");
  add("--checkpoints,--snapshots", arguments.snapshots,
      "For a running job: the path of its checkpoint directory on this machine, for requests with at=");
  add_job_location_options(command, arguments.job);
  add_layout_options(command, "--input-format", arguments.files);
  add_threads_option(command, arguments.compute);
  command.footer(
      "Example:\n"
      "  concerto serve my.model &\n"
      "  curl 'localhost:8080/recommend?user=1&top=3'\n\n"
      "The page at / lets you explore the model. If the model is replaced, the new one is served within about two\n"
      "seconds. The server exits with status 0 on SIGTERM or Ctrl-C, or when the job finishes training.\n"
      "SIGHUP reloads the certificate, the tokens, the catalog and the files with exclusions.");
}

void add_token_command(CLI::App& program, TokenArguments& arguments) {
  CLI::App& command = *program.add_subcommand("token", "Create, list and revoke access tokens for serve");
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

void add_audit(CLI::App& program, AuditArguments& arguments) {
  CLI::App& command = *program.add_subcommand("audit", "Verify that an audit log has not been altered");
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

void add_key_command(CLI::App& program, KeyArguments& arguments) {
  CLI::App& command = *program.add_subcommand("key", "Create and rotate keys for encryption at rest");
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

}  // namespace concerto::cli
