// The command line by CLI11, which only the files cli*.cpp see. Each command has a function that declares its options.
#include "cli/cli.hpp"

#include <memory>
#include <new>
#include <system_error>

#include <CLI/CLI.hpp>
#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/error.hpp"

#include "base/formatter.hpp"
#include "cli/cli_options.hpp"
#include "cli/cli_suggestions.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/follow/follow.hpp"
#include "cli/commands/job/job.hpp"
#include "cli/commands/models/snapshot.hpp"
#include "cli/output/wrapping.hpp"
#include "cli/process/log.hpp"

namespace concerto {
namespace {

using namespace cli;  // NOLINT: options by their names

struct AllArguments {
  TrainArguments train;
  TuneArguments tune;
  EvaluateArguments evaluate;
  RecommendArguments recommend;
  ExplainArguments explain;
  SimilarArguments similar;
  AudienceArguments audience;
  PruneArguments prune;
  StoreArguments store;
  InspectArguments inspect;
  ExportArguments exporting;
  ImportArguments importing;
  UpdateArguments update;
  AddArguments add;
  VersionsArguments versions;
  std::string snapshot_action;
  SnapshotArguments snapshot;
  JobArguments job;
  PrepareArguments prepare;
  SynthArguments synth;
  DoctorArguments doctor;
  BenchArguments bench;
  BenchPageArguments bench_page;
  ServeArguments serve;
  TokenArguments token;
  AuditArguments audit;
  KeyArguments key;
  std::string at_rest_key;
};

int run_snapshot_action(const std::string& action, const SnapshotArguments& arguments, Console& console) {
  const bool has_name = !arguments.name.empty();
  if (action == "list" && !has_name) return run_snapshot_list(arguments, console);
  if (action == "show") return run_snapshot_show(arguments, console);
  if (action == "verify") return run_snapshot_verify(arguments, console);
  if (action == "rollback" && has_name) return run_snapshot_rollback(arguments, console);
  std::string problem =
      fmt::format("checkpoint has no action {}; the actions are list, show, verify and rollback", action);
  if (action == "list") problem = "list takes no NAME; use show for one checkpoint";
  if (action == "rollback") problem = "NAME is required: the checkpoint to roll back to";
  throw Error(ErrorCode::kBadInput, problem + " (see --help)", "command line");
}

void add_at_rest_key(CLI::App& program, std::string& source) {
  for (const char* name :
       {"train",  "tune", "evaluate", "recommend",  "explain", "similar", "serve",  "inspect",  "export", "import",
        "update", "add",  "versions", "checkpoint", "key",     "prepare", "doctor", "audience", "prune",  "store"}) {
    program.get_subcommand(name)
        ->add_option("--at-rest-key", source,
                     fmt::format("Key for encryption at rest: a key file, or command:LINE for a shell command that "
                                 "prints the key. The default is the environment variable {}",
                                 kAtRestKeyVariable))
        ->check([](const std::string& given) {
          return given.empty() ? "the value is empty; pass a key, or omit the option for unencrypted files" : "";
        });
  }
}

/// A command with a configuration reads the key itself. For others it is returned, to be held while they run.
SharedKey take_at_rest_key(const std::string& name, AllArguments& arguments) {
  const std::string& source = arguments.serve.at_rest_key = arguments.prepare.at_rest_key = arguments.at_rest_key;
  if (source.empty()) return nullptr;
  for (auto* overrides :
       {&arguments.train.settings.overrides, &arguments.tune.settings.overrides, &arguments.doctor.overrides}) {
    overrides->push_back(text_override("security.at_rest_key", source));
  }
  return name == "train" || name == "doctor" ? nullptr : AtRestKey::read(source);
}

int run_chosen(const CLI::App& program, AllArguments& arguments, const std::vector<std::string>& words,
               Console& console) {
  const std::string name = program.get_subcommands().front()->get_name();
  const SharedKey key = take_at_rest_key(name, arguments);
  if (name == "serve") run_serve(arguments.serve, console);
  if (name == "token") run_token(arguments.token, console);
  if (name == "audit") run_audit(arguments.audit, console);
  if (name == "key") run_key(arguments.key, console);
  if (!arguments.train.follow.interval.empty()) return run_follow(arguments.train, words, console);
  if (name == "train" && !arguments.train.lists_keys) return run_train(arguments.train, console);
  if (name == "train") run_list_keys(console);
  if (name == "tune") return run_tune(arguments.tune, console);
  if (name == "evaluate") run_evaluate(arguments.evaluate, console);
  if (name == "recommend") run_recommend(arguments.recommend, console);
  if (name == "explain") run_explain(arguments.explain, console);
  if (name == "similar") run_similar(arguments.similar, console);
  if (name == "audience") run_audience(arguments.audience, console);
  if (name == "prune") run_prune(arguments.prune, console);
  if (name == "store") run_store(arguments.store, console);
  if (name == "inspect") run_inspect(arguments.inspect, console);
  if (name == "export") run_export(arguments.exporting, console);
  if (name == "import") run_import(arguments.importing, console);
  if (name == "add") run_add(arguments.add, console);
  if (name == "update") run_update(arguments.update, console);
  if (name == "versions") run_versions(arguments.versions, console);
  if (name == "checkpoint") return run_snapshot_action(arguments.snapshot_action, arguments.snapshot, console);
  if (name == "job") run_job_action(arguments.job, console);
  if (name == "prepare") run_prepare(arguments.prepare, console);
  if (name == "synth") run_synth(arguments.synth, console);
  if (name == "bench") return run_bench(arguments.bench, console);
  if (name == "bench-page") run_bench_page(arguments.bench_page, console);
  return name == "doctor" ? run_doctor(arguments.doctor, console) : 0;
}

/// Wraps the descriptions of options, so that help fits 100 columns. Shows only the first name of an option,
/// because the others are former names.
class WrappingFormatter : public HelpFormatter {
 public:
  [[nodiscard]] std::string make_option_desc(const CLI::Option* option) const override {
    constexpr std::size_t kLineWidth = 100;
    return wrap_text(option->get_description(), kLineWidth - get_column_width());
  }
  [[nodiscard]] std::string make_option_name(const CLI::Option* option, bool is_positional) const override {
    return option->get_lnames().size() > 1 ? option->get_name() : Formatter::make_option_name(option, is_positional);
  }
};

/// Shell completion and the manual pages find the groups by headings that end in "commands:".
void add_commands(CLI::App& program, AllArguments& arguments) {
  const auto close_group = [&program](const char* heading) {
    for (CLI::App* command : program.get_subcommands({})) {
      if (command->get_group() == program.get_group()) command->group(heading);
    }
  };
  add_train(program, arguments.train);
  add_tune(program, arguments.tune);
  add_evaluate(program, arguments.evaluate);
  add_snapshot(program, arguments.snapshot_action, arguments.snapshot);
  close_group("Training commands");
  add_recommend(program, arguments.recommend);
  add_similar(program, arguments.similar);
  add_audience(program, arguments.audience);
  add_explain(program, arguments.explain);
  add_serve(program, arguments.serve);
  add_export(program, arguments.exporting);
  add_import(program, arguments.importing);
  add_update(program, arguments.update);
  add_cold_rows_command(program, arguments.add);
  add_versions(program, arguments.versions);
  close_group("Model commands");
  add_inspect(program, arguments.inspect);
  add_prepare(program, arguments.prepare);
  add_synth(program, arguments.synth);
  add_prune(program, arguments.prune);
  add_store(program, arguments.store);
  close_group("Data commands");
  add_job_command(program, arguments.job);
  add_doctor(program, arguments.doctor);
  add_bench(program, arguments.bench);
  add_bench_page(program, arguments.bench_page);
  close_group("Cluster commands");
  add_token_command(program, arguments.token);
  add_key_command(program, arguments.key);
  add_audit(program, arguments.audit);
  close_group("Security commands");
  add_at_rest_key(program, arguments.at_rest_key);
}

int parse_and_run(const std::vector<std::string>& words, std::ostream& out, std::ostream& err, bool& may_lose_output) {
  CLI::App program{"Matrix factorization for recommender systems, on ratings or implicit feedback.", "concerto"};
  program.formatter(std::make_shared<WrappingFormatter>());
  program.set_version_flag("--version", std::string("concerto ") + CONCERTO_VERSION);
  program.require_subcommand(1);
  program.footer(
      "Example:\n"
      "  concerto train ratings.csv --out my.model\n"
      "  concerto recommend my.model --users 1\n\n"
      "Run concerto COMMAND --help for the options of a command, and concerto-launch --help for\n"
      "distributed training.\n\n"
      "Exit status:\n"
      "  0    Success\n"
      "  1    A system error, such as a full disk\n"
      "  2    An invalid command, configuration or data file, or too little memory or disk space to start\n"
      "  3    The new model failed a condition of output.publish_if, so the existing one was kept\n"
      "  4    Ctrl-C or SIGTERM stopped the work, and no model was replaced\n"
      "  130  Interrupted before there was anything to save");
  program.fallthrough();  // so that --quiet may stand behind the command
  AllArguments arguments;
  bool is_quiet = false;
  program.add_flag("--quiet", is_quiet, "Log only warnings and errors. With train, print a one-line summary");
  program.add_option("--log-format")
      ->description(events::kFormatHelp)
      ->check(CLI::IsMember({"text", "json"}))
      ->envname(events::kFormatVariable);
  add_commands(program, arguments);
  try {
    program.parse(std::vector<std::string>(words.rbegin(), words.rend()));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return program.exit(error, out, err);
    const std::string unknown = explain_unknown_argument(program, words);
    throw Error(ErrorCode::kBadInput, (unknown.empty() ? std::string(error.what()) : unknown) + " (see --help)",
                "command line");
  }
  const Log log = log_to(err, is_quiet);
  Console console{out, err, log, !is_quiet && !events::is_json() && &err == &std::cerr && isatty(STDERR_FILENO) == 1,
                  is_quiet};
  console.is_terminal = &out == &std::cout && isatty(STDOUT_FILENO) == 1;
  const int status = run_chosen(program, arguments, words, console);
  if (console.has_settled && !out.flush()) {
    log.warn("the command has done its work, but could not write to standard output");
    may_lose_output = true;
  }
  return status;
}

}  // namespace

int run_program(const std::vector<std::string>& arguments, std::ostream& out, std::ostream& err) {
  events::choose_format("concerto", arguments);
  try {
    bool may_lose_output = false;
    const int status = parse_and_run(rewrite_events_option(arguments), out, err, may_lose_output);
    if (!may_lose_output && !out.flush())
      throw Error(ErrorCode::kIo, "writing failed, so the output is incomplete", "standard output");
    return status;
  } catch (const Error& error) {
    events::print(err, error);
    return exit_status(error.code());
  } catch (const std::bad_alloc&) {
    events::print(
        err, Error(ErrorCode::kOutOfMemory, "out of memory; use less data, fewer factors or fewer threads", "memory"));
  } catch (const std::system_error& error) {
    const bool lacks_thread = error.code() == std::errc::resource_unavailable_try_again;
    const std::string hint = lacks_thread ? "memory: cannot start another thread; " : "";
    events::print(err, Error(ErrorCode::kIo, hint + error.what()));
  } catch (const std::exception& error) {
    events::print(err, Error(ErrorCode::kIo, error.what()));
  }
  return 1;
}

}  // namespace concerto
