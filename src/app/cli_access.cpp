// The commands by which models and jobs are reached, and kept from those who may not.
#include "app/cli_options.hpp"

namespace concerto::cli {
namespace {

void add_job_place(CLI::App& command, JobPlace& place) {
  auto* file =
      command.add_option("--control-file", place.control_file, "as given to launcher 0; NAME may then be left out");
  auto* access =
      command.add_option("--access-file", place.access_file, "of concerto job grant; NAME may then be left out")
          ->excludes(file);
  command.add_option("--rendezvous", place.rendezvous, "etcd://HOST:PORT[,HOST:PORT...] of a job in etcd")
      ->excludes(file)
      ->excludes(access);
  const auto add = [&command](const char* name, const char* variable, std::string& path, const char* help) {
    command.add_option(name, path, help)->envname(variable);
  };
  StoreFiles& files = place.store_files;
  add("--store-authority", "CONCERTO_STORE_AUTHORITY", files.authority, "etcd: certificate authority (PEM)");
  add("--store-certificate", "CONCERTO_STORE_CERTIFICATE", files.certificate, "etcd: certificate to show (PEM)");
  add("--store-key", "CONCERTO_STORE_KEY", files.private_key, "etcd: its private key (PEM)");
  add("--store-credentials", "CONCERTO_STORE_CREDENTIALS", files.credentials, "etcd: file with USER:PASSWORD");
  command.add_flag("--trusted-fabric", place.is_trusted_fabric, "etcd on another machine without certificates");
}

}  // namespace

void add_job(CLI::App& program, JobArguments& arguments) {
  CLI::App& command = *program.add_subcommand(
      "job", "Look at a running job, set its level, let ranks and readers in or out, or roll it back");
  command.add_option("ACTION", arguments.action, "one of those below")->required();
  command.add_option("NAME", arguments.words, "name of the job, then what the action takes");
  add_job_place(command, arguments.place);
  command.add_option("--expires", arguments.expires,
                     "token, grant: seconds for which it is good, or a time such as 30d; by default 1h, 1d");
  command.add_option("--out", arguments.out, "grant: access file to write; init: folder for the passwords");
  command.add_flag("--apply", arguments.applies, "init: do what is printed");
  command.add_option("--table", arguments.table, "level: only of items, or of users");
  command.add_option("--max-lag", arguments.max_lag, "level bounded: sweeps that a copy may be behind")
      ->check(whole(0, kMost32));
  command.add_flag("--json", arguments.is_json, "list, status: one line of JSON");
  command.footer(
      "Actions:\n"
      "  list                    your jobs whose launcher 0 runs here, without etcd or --control-file\n"
      "  status NAME             its stage, level and ranks, and how they have changed\n"
      "  level NAME LEVEL        strong, bounded or eventual from the next sweep on; auto: the run chooses again\n"
      "  token NAME              a line for CONCERTO_JOIN_TOKEN or --join-file of one concerto-launch --join\n"
      "  leave NAME RANK         the rank hands its blocks over and ends\n"
      "  rollback NAME SNAPSHOT  training goes on from that snapshot\n"
      "  grant NAME ROLE         an access file for a reader or an operator, with --out\n"
      "  access NAME             the readers, operators and launchers that were let in\n"
      "  revoke NAME ROLE/NUMBER  cuts a reader, an operator or a launcher off\n"
      "  init NAME               prints the users and roles that etcd needs for the job; --apply makes them\n\n"
      "level, leave and rollback wait until it is done; Ctrl-C withdraws what the job has not begun.\n"
      "Exit status: 2 if there is no such job or it refuses, 1 if it does not answer or ends first.");
}

void add_serve(CLI::App& program, ServeArguments& arguments) {
  constexpr std::uint64_t kMostCount = 10'000'000;
  CLI::App& command =
      *program.add_subcommand("serve", "Answer over HTTP, from a model or from a job that is still training");
  const auto add = [&command](const char* name, auto& value, const char* help) {
    return command.add_option(name, value, help)->capture_default_str();
  };
  command.add_option("SOURCE", arguments.source, "model directory or MODEL@VERSION; or the NAME of a running job");
  add("--listen", arguments.listen, "HOST:PORT; beyond loopback only with the next three. Port 0: any");
  add("--certificate", arguments.certificate, "for TLS: the server's certificates (PEM)");
  add("--private-key", arguments.private_key, "for TLS: their key (PEM)");
  add("--tokens", arguments.tokens, "file of concerto token: only who sends one of them is answered");
  add("--audit-log", arguments.audit_log, "file to which refusals and an operator's reads are added");
  add("--exclude", arguments.exclude, "entries whose items are not recommended again");
  add("--items-file", arguments.items_file, "list only items of this file: an id a line, or a table");
  add("--exclude-items-file", arguments.exclude_items_file, "list no item of this file");
  add_min_count(command, arguments.min_count);
  add("--cache", arguments.cache, "memory for factors, such as 1GiB; the rest is read when needed. Job: for users");
  add("--max-body", arguments.most_body, "the largest body of a request");
  add("--max-list", arguments.most_list, "the longest list, batch and top")->check(whole(1, kMostCount));
  add("--max-connections", arguments.most_connections, "for one more, a silent one is closed")
      ->check(whole(1, kMostCount));
  add("--rate", arguments.rate, "requests a second of each token or address; 0: any number")
      ->check(whole(0, kMostCount));
  add("--time-limit", arguments.time_limit, "to send a request, to answer it, and to take the answer; each");
  add("--refresh", arguments.refresh, "job: between two fetches of the items, for the level eventual");
  add("--snapshots", arguments.snapshots, "job: the folder of its snapshots on this machine, for at=SNAPSHOT");
  add_job_place(command, arguments.job);
  add_layout(command, "--input-format", arguments.files);
  add_threads(command, arguments.compute);
  command.footer(
      "Example:\n"
      "  concerto serve tea.model --exclude teas.txt &\n"
      "  curl 'localhost:8080/recommend?user=ann&top=3'\n\n"
      "The page at / explains every request. A model that is replaced is served within a second or two.\n"
      "SIGTERM and Ctrl-C end it with status 0, as does the end of the job's training.");
}

void add_token(CLI::App& program, TokenArguments& arguments) {
  CLI::App& command = *program.add_subcommand("token", "Make, list and revoke the tokens of serve's clients");
  command.add_option("ACTION", arguments.action, "one of those below")->required();
  command.add_option("FILE", arguments.file, "as given to serve --tokens; it holds digests, not the tokens")
      ->required();
  command.add_option("NAME", arguments.name, "whose token it is");
  command.add_option("--role", arguments.role, "new: reader, or operator, who may also read metrics")
      ->capture_default_str();
  command.add_option("--expires", arguments.expires, "new: for how long it is good")->capture_default_str();
  command.add_option("--out", arguments.out, "new: write it to this new file, which only you can read");
  command.footer(
      "Actions:\n"
      "  new FILE NAME     prints a new token, this once\n"
      "  list FILE         names, roles and when they expire\n"
      "  revoke FILE NAME  a running server refuses it within two seconds");
}

void add_audit(CLI::App& program, AuditArguments& arguments) {
  CLI::App& command = *program.add_subcommand("audit", "Verify that an audit log is as it was written");
  command.add_option("ACTION", arguments.action, "the one below")->required();
  command.add_option("LOG", arguments.log, "as security.audit_log or --audit-log names it")->required();
  command
      .add_option("--report", arguments.reports,
                  "a run's report, or the output of job status --json or of serve; may be given often")
      ->allow_extra_args(false);
  command.footer(
      "Actions:\n"
      "  verify LOG  finds records that were changed, lost or moved; with --report also a log that was written anew\n\n"
      "Exit status: 2 if it finds any.");
}

void add_key(CLI::App& program, KeyArguments& arguments) {
  CLI::App& command =
      *program.add_subcommand("key", "Make a key for encryption at rest, or change that of stored files");
  command.add_option("ACTION", arguments.action, "one of those below")->required();
  command.add_option("PATH", arguments.paths, "a key file; or models, prepared directories and folders of snapshots")
      ->required();
  command.add_option("--to", arguments.to, "change: the new key; the old one is --at-rest-key");
  command.footer(
      "Actions:\n"
      "  new FILE                 writes a key that only you can read\n"
      "  show PATH...             which key a file holds, or which keys open a folder's files\n"
      "  change PATH... --to KEY  only headers are written; after an interruption, run it again\n\n"
      "What a lost key has encrypted is lost for good.");
}

}  // namespace concerto::cli
