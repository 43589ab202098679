// The command line by CLI11, which only the files cli*.cpp see. Each command has a function that declares its options.
#include "app/cli.hpp"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <limits>
#include <new>
#include <span>
#include <system_error>

#include <CLI/CLI.hpp>
#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/base/nearest.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/reader.hpp"

#include "app/cli_options.hpp"
#include "app/commands/commands.hpp"
#include "app/commands/job/job.hpp"
#include "app/commands/snapshot.hpp"
#include "app/process/log.hpp"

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
  InspectArguments inspect;
  ExportArguments exporting;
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

constexpr const char* kModelHelp = "model directory, or MODEL@VERSION";
constexpr std::uint64_t kMost64 = std::numeric_limits<std::uint64_t>::max();

/// A number for which `holds` is true; `limits` says the same in words.
CLI::Validator real(bool (*holds)(double), const char* limits) {
  const auto problem = [holds, limits](const std::string& text) -> std::string {
    char* end = nullptr;
    const double number = std::strtod(text.c_str(), &end);
    if (!text.empty() && *end == '\0' && std::isfinite(number) && holds(number)) return {};
    return fmt::format("must be a number{}, not {}", limits, text);
  };
  return {problem, ""};
}

CLI::Validator any_number() {
  return real([](double) { return true; }, "");
}

CLI::Validator spread() {
  return real([](double number) { return number >= 0.0; }, " of at least 0");
}

void add_backend(CLI::App& command, ComputeConfig& compute) {
  add_threads(command, compute);
  command.add_option("--backend", compute.backend, "auto, reference, cpu or cuda");
  command.add_option("--gather", compute.gather, "cuda: the precision factors are read in, bf16 or fp32")
      ->capture_default_str();
}

void add_strict(CLI::App& command, bool& is_strict) {
  command.add_flag("--strict", is_strict, "end with status 2 where a file is plainly of other data, rather than warn");
}

void add_train(CLI::App& program, TrainArguments& arguments) {
  CLI::App& command = *program.add_subcommand("train", "Train a model as a configuration file says");
  command.add_option("CONFIG", arguments.config, "configuration file (TOML)")->required();
  command.add_option("--set", arguments.overrides, "table.key=value: override a key; may be given often")
      ->allow_extra_args(false);
  command.add_option("--report", arguments.report, "write the report to this file (overrides output.report)");
  command.add_flag("--refit", arguments.refit,
                   "once the best epoch is found, train again on training and validation entries (solver.refit)");
  command.add_flag("--resume", arguments.resume, "go on from the newest whole snapshot in output.snapshots");
  command.footer(
      "Ctrl-C keeps the last complete epoch; twice ends at once. SIGTERM does so too, but leaves a model that stands\n"
      "there: the epoch is then in MODEL.partial.\n"
      "Exit status: 3 if a condition of output.publish_if does not hold, 4 after SIGTERM with the old model left.");
}

void add_tune(CLI::App& program, TuneArguments& arguments) {
  CLI::App& command = *program.add_subcommand("tune", "Look for better settings, on a part of the training data");
  command.add_option("CONFIG", arguments.config, "configuration file (TOML), as for train")->required();
  command.add_option("--set", arguments.overrides, "table.key=value: override a key; may be given often")
      ->allow_extra_args(false);
  command.add_option("--budget", arguments.budget, "how long to look: 90s, 10m, 1h, or \"60 epochs\"")
      ->capture_default_str();
  command.add_option("--metric", arguments.metric, "what to choose by; by default the first of evaluate.metrics");
  command.add_option("--out", arguments.out, "configuration to write; by default CONFIG with .tuned.toml at its end");
  command.add_option("--page", arguments.page, "page to write, which shows what mattered; by default beside it");
  command.footer(
      "It tries the regularization, its exponent and the weight of unobserved pairs (or alpha), the rank where CONFIG\n"
      "does not name it, and the solver where CONFIG names neither it nor the regularization. A part of the training\n"
      "entries validates, unless data.validation is given; the test part is never looked at. Ctrl-C ends the search "
      "and\n"
      "keeps the best so far.");
}

void add_evaluate(CLI::App& program, EvaluateArguments& arguments) {
  CLI::App& command = *program.add_subcommand("evaluate", "Measure a model on held-out entries, beside popularity");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("--data", arguments.data, "held-out entries: a file, or a prepared directory's test part")
      ->required();
  command.add_option("--exclude", arguments.exclude, "training entries, left out of rankings; needed to rank");
  command.add_option("--history", arguments.history, "users unseen by the model are folded in from this file");
  command.add_option("--metrics", arguments.metrics, "such as rmse,mae,recall@20,ndcg@20,coverage@100")->delimiter(',');
  add_layout(command, "--format", arguments.files);
  command
      .add_option("--min-value", arguments.min_value, "leave out entries below this value; by default as in training")
      ->check(any_number());
  command.add_option("--clip", arguments.clip, "none, or range: clamp predictions to the range of training values");
  command.add_flag("--item-to-item", arguments.item_to_item,
                   "rank by likeness of items too, a simple model that is hard to beat");
  command.add_option("--report", arguments.report, "write a JSON report to this file");
  add_strict(command, arguments.is_strict);
  add_backend(command, arguments.compute);
}

/// Commas are left to the command, which knows the ids that have some.
CLI::Option* add_ids(CLI::App& command, const char* name, std::vector<std::string>& ids, const char* help) {
  return command.add_option(name, ids, fmt::format("{}; may be given often, for ids with commas", help))
      ->allow_extra_args(false);
}

void add_list_output(CLI::App& command, std::string& out) {
  command.add_option("--out", out, "write to this file, which appears whole or not at all, instead of standard output");
}

void add_recommend(CLI::App& program, RecommendArguments& arguments) {
  CLI::App& command = *program.add_subcommand("recommend", "The best items for users, as lines `user item score`");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_ids(command, "--users", arguments.users, "ids of users, separated by commas; or all");
  command.add_option("--users-file", arguments.users_file,
                     "users of this file: an id a line, or a table; ids that the model does not know are counted");
  command.add_option("--history", arguments.history, "recommend to the users of this file, from their entries there");
  command.add_option("--top", arguments.top, "items for each user")->check(whole(1, kMost32))->capture_default_str();
  command.add_option("--exclude", arguments.exclude, "entries whose items are not recommended again");
  command.add_option("--items-file", arguments.items_file,
                     "recommend only items of this file: an id a line, or a table");
  command.add_option("--exclude-items-file", arguments.exclude_items_file, "recommend no item of this file");
  add_min_count(command, arguments.min_count);
  command.add_option("--fallback", arguments.fallback,
                     "popular: to users of whom the model has nothing, the items with the most entries");
  command.add_option("--scores", arguments.scores,
                     "rating: within the range of training values; share: of all items that score lower");
  command.add_option("--clip", arguments.clip, "range: the same as --scores rating");
  command
      .add_option("--min-value", arguments.min_value,
                  "fold in history entries of at least this value; by default as in training")
      ->check(any_number());
  command.add_option("--format", arguments.format, "tsv, csv, or json: one object a line");
  add_list_output(command, arguments.out);
  add_strict(command, arguments.is_strict);
  add_layout(command, "--input-format", arguments.files);
  add_backend(command, arguments.compute);
}

void add_explain(CLI::App& program, ExplainArguments& arguments) {
  CLI::App& command = *program.add_subcommand("explain", "Which of a user's entries speak for an item, as `item adds`");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("--user", arguments.user, "id of a user")->required();
  command.add_option("--item", arguments.item, "id of an item")->required();
  command.add_option("--history", arguments.history,
                     "a file with the user's entries; by default the data that the model was trained on");
  command.add_option("--top", arguments.top, "entries to show")->check(whole(1, kMost32))->capture_default_str();
  command.add_option("--format", arguments.format, "tsv, csv or json");
  add_layout(command, "--input-format", arguments.files);
  add_backend(command, arguments.compute);
  command.footer("What the entries add up to is the score that the user has after folding in (recommend --history).");
}

void add_similar(CLI::App& program, SimilarArguments& arguments) {
  CLI::App& command = *program.add_subcommand("similar", "Items with the most similar factors, as `item item cosine`");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_ids(command, "--items", arguments.items, "ids of items, separated by commas; or all")->required();
  command.add_option("--top", arguments.top, "items for each item")->check(whole(1, kMost32))->capture_default_str();
  add_min_count(command, arguments.min_count);
  command.add_option("--format", arguments.format, "tsv, csv, or json: one object a line");
  add_list_output(command, arguments.out);
  add_backend(command, arguments.compute);
}

void add_inspect(CLI::App& program, InspectArguments& arguments) {
  CLI::App& command = *program.add_subcommand("inspect", "What a model or a data set is");
  command.add_option("PATH", arguments.path, "model directory or MODEL@VERSION, prepared directory or data file")
      ->required();
  add_layout(command, "--format", arguments.files);
  command.add_flag(
      "--json", arguments.is_json,
      "one line of JSON: what a model is and when it was trained, or how a data file was read and what is in it");
  add_threads(command, arguments.compute);
}

void add_export(CLI::App& program, ExportArguments& arguments) {
  CLI::App& command = *program.add_subcommand("export", "Write a model's factors for other programs");
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  command.add_option("--format", arguments.format, "npy, safetensors or text")->required();
  command.add_option("--out", arguments.out, "directory to write (npy, text) or file (safetensors)")->required();
}

void add_versions(CLI::App& program, VersionsArguments& arguments) {
  CLI::App& command = *program.add_subcommand("versions", "List and compare a model's versions, or go back to one");
  command.add_option("MODEL", arguments.model, "model directory that runs with output.tag have written")->required();
  command.add_option("ACTION", arguments.action, "one of those below; by default list");
  command.add_option("NAME", arguments.names, "names of versions");
  command.add_option("--ids", arguments.ids, "diff: ids to name of those gained, and of those lost")
      ->check(whole(0, kMost32))
      ->capture_default_str();
  command.add_flag("--json", arguments.is_json, "one line of JSON: the difference, or the versions as they are then");
  command.footer(
      "Actions:\n"
      "  list            when and from what each was trained, and which one is current\n"
      "  diff A [B]      what changed from A to B, or to the current one: settings, data, metrics, ids\n"
      "  use NAME        verify a version and make it current\n"
      "  back            the same for the one that was current before\n"
      "  remove NAME...  remove versions; never the current one\n\n"
      "Other commands take MODEL for the current version, and MODEL@NAME for any.");
}

void add_snapshot(CLI::App& program, std::string& action, SnapshotArguments& arguments) {
  CLI::App& command = *program.add_subcommand("snapshot", "List and verify the snapshots of a run, or go back to one");
  command.add_option("ACTION", action, "one of those below")->required();
  command.add_option("FOLDER", arguments.folder, "folder of snapshots, as output.snapshots names it")->required();
  command.add_option("NAME", arguments.name, "name of a snapshot, or its number");
  command.add_flag("--json", arguments.is_json, "JSON, for programs");
  command.add_option("--audit-log", arguments.audit_log, "rollback: add it to this audit log");
  command.footer(
      "Actions:\n"
      "  list FOLDER           the snapshots that are there\n"
      "  show FOLDER [NAME]    what one holds; by default the newest\n"
      "  verify FOLDER [NAME]  check every byte; by default of all\n"
      "  rollback FOLDER NAME  make it the one that train --resume goes on from\n\n"
      "Exit status: 2 if verify finds damage.");
}

int run_snapshot_action(const std::string& action, const SnapshotArguments& arguments, Console& console) {
  const bool has_name = !arguments.name.empty();
  if (action == "list" && !has_name) return run_snapshot_list(arguments, console);
  if (action == "show") return run_snapshot_show(arguments, console);
  if (action == "verify") return run_snapshot_verify(arguments, console);
  if (action == "rollback" && has_name) return run_snapshot_rollback(arguments, console);
  std::string problem = fmt::format("snapshot has no action {}; there are list, show, verify, rollback", action);
  if (action == "list") problem = "list takes no NAME; show does";
  if (action == "rollback") problem = "NAME is required: the snapshot to go back to";
  throw Error(ErrorCode::kBadInput, problem + " (see --help)", "command line");
}

void add_prepare(CLI::App& program, PrepareArguments& arguments) {
  CLI::App& command = *program.add_subcommand("prepare", "Read a data set once, for `train` to map into memory");
  command.add_option("DATA", arguments.data.train, "data file")->required();
  command.add_option("--out", arguments.out, "directory to write")->required();
  add_layout(command, "--format", arguments.data);
  command.add_option("--duplicates", arguments.data.duplicates,
                     "sum, last, last_line, keep or error; sum if implicit, else last");
  command.add_option("--min-value", arguments.data.min_value, "leave out entries below this value")
      ->check(any_number());
  command.add_option("--min-count", arguments.data.min_count, "leave out items with fewer entries")
      ->check(whole(1, kMost32));
  auto* implicit = command.add_flag("--implicit", arguments.is_implicit, "for implicit feedback");
  command.add_option("--values", arguments.values, "ignore, or weight")->needs(implicit);
  command.add_flag("--keep-times", arguments.keep_times, "keep times, so that `train` can split by them");
  command.add_option("--users", arguments.data.users, "declared number of users")->check(whole(0, kMaxRows));
  command.add_option("--items", arguments.data.items, "declared number of items")->check(whole(0, kMaxRows));
  command.add_option("--test", arguments.data.test, "file of held-out entries to keep along");
  const auto split = [&arguments]() -> SplitConfig& {
    if (!arguments.data.split) arguments.data.split.emplace();
    return *arguments.data.split;
  };
  auto* share = command.add_option_function<double>(
      "--split", [split](double value) { split().test = value; }, "share to hold out, in (0, 1)");
  share->check(real([](double number) { return number > 0.0 && number < 1.0; }, " above 0 and below 1"));
  command
      .add_option_function<std::string>(
          "--split-by", [split](const std::string& by) { split().by = by; }, "random, user or last")
      ->needs(share);
  command
      .add_option_function<std::uint64_t>(
          "--split-seed", [split](std::uint64_t seed) { split().seed = seed; }, "seed of the split")
      ->needs(share)
      ->check(whole(0, kMost64));
  command
      .add_option("--memory-limit", arguments.compute.memory_limit_bytes,
                  "bytes; 0: what the machine has. Larger text goes through the disk")
      ->check(whole(0, kMost64));
  add_threads(command, arguments.compute);
}

void add_synth(CLI::App& program, SynthArguments& arguments) {
  CLI::App& command = *program.add_subcommand("synth", "Generate data with a known true model");
  SynthOptions& options = arguments.options;
  const auto add = [&command](const char* name, auto& value, const char* help, const CLI::Validator& validator) {
    command.add_option(name, value, help)->capture_default_str()->check(validator);
  };
  add("--users", options.users, "users", whole(1, kMaxRows - 1));
  add("--items", options.items, "items", whole(1, kMaxRows - 1));
  add("--entries", options.entries, "distinct pairs, held-out ones included", whole(1, kMost64));
  add("--rank", options.rank, "rank of the true model", whole(1, 8192));
  command.add_option("--out", arguments.out, "directory to write")->required();
  add("--zipf", options.zipf_exponent, "exponent of item popularity", spread());
  add("--activity", options.activity_sigma, "spread of the logarithm of user activity", spread());
  add("--mean", options.mean, "mean value", any_number());
  add("--signal", options.signal_stddev, "standard deviation of true scores", spread());
  add("--noise", options.noise_stddev, "standard deviation of the noise", spread());
  add("--test-share", options.test_share, "share of the entries in test.txt",
      real([](double number) { return number >= 0.0 && number < 1.0; }, " of at least 0 and below 1"));
  command.add_flag("--implicit", options.is_implicit, "clicks without values");
  add("--seed", options.seed, "seed", whole(0, kMost64));
  add_threads(command, arguments.compute);
}

void add_doctor(CLI::App& program, DoctorArguments& arguments) {
  CLI::App& command = *program.add_subcommand("doctor", "Whether a run could go well here, and what mends it");
  command.add_option("CONFIG", arguments.config, "configuration file (TOML): its data, memory, store and outputs too");
  command.add_option("--set", arguments.overrides, "table.key=value: override a key; may be given often")
      ->allow_extra_args(false);
  command.add_flag("--json", arguments.is_json, "one line of JSON: findings and facts");
  command.footer(
      "Behind concerto-launch ... -- it looks at every rank and at the connection of every pair, and rank 0 tells.\n"
      "Exit status: 1 if there is a problem, 0 if not, whatever the warnings.");
}

void add_bench(CLI::App& program, BenchArguments& arguments) {
  constexpr std::uint64_t kMostRepeats = 1000;
  CLI::App& command = *program.add_subcommand("bench", "Compare levels of replication on the same work");
  command.add_option("SWEEP", arguments.sweep, "sweep file (TOML): cases, and the levels that each compares")
      ->required();
  command.add_option("--out", arguments.out, "directory for the results, empty or new; by default NAME.bench");
  command.add_option("--case", arguments.cases, "only this case; may be given often")->allow_extra_args(false);
  command.add_option("--level", arguments.levels, "only this level, beside the baseline; may be given often")
      ->allow_extra_args(false);
  command.add_option("--repeats", arguments.repeats, "runs of each level (by default as the sweep says)")
      ->check(whole(1, kMostRepeats));
  command.add_option("--set", arguments.overrides, "table.key=value: override a key in all runs; may be given often")
      ->allow_extra_args(false);
  command.footer(
      "Each run is `concerto-launch --nproc-per-node N -- concerto train CONFIG`, one at a time, the levels of a\n"
      "repeat after one another; its log and report stay in DIR/runs. Quality over time is measured after each run,\n"
      "from the versions that its ranks logged. What counts is the time until the baseline's final quality is "
      "reached,\n"
      "held against the baseline's own in the same repeat. DIR/results.json and its page, DIR/index.html, are written\n"
      "anew after each run.\n"
      "A run whose ranks did not keep the pace that they emulate is void: it is listed, made once more at the end of\n"
      "its case, and counts for nothing.\n\n"
      "Examples:\n"
      "  concerto bench configs/consistency-sweep.toml\n"
      "  concerto bench configs/consistency-sweep.toml --case one-slow --repeats 1 --out try\n\n"
      "Ctrl-C ends the run that is under way and keeps the others'; twice ends at once.\n"
      "Exit status: 1 if a run failed.");
}

void add_bench_page(CLI::App& program, BenchPageArguments& arguments) {
  CLI::App& command = *program.add_subcommand("bench-page", "The results of a sweep as a page for the browser");
  command.add_option("RESULTS", arguments.results, "results.json, as `concerto bench` writes it")->required();
  command.add_option("--out", arguments.out, "HTML file to write")->required();
  command.footer("The page is one file that needs no network. Results of a sweep that is not done give a page too.");
}

void add_at_rest_key(CLI::App& program, std::string& source) {
  for (const char* name : {"train", "tune", "evaluate", "recommend", "explain", "similar", "serve", "inspect", "export",
                           "versions", "snapshot", "key", "prepare", "doctor"}) {
    program.get_subcommand(name)
        ->add_option("--at-rest-key", source,
                     fmt::format("key of encrypted files: a file, or command:LINE; by default {}", kAtRestKeyVariable))
        ->check([](const std::string& given) {
          return given.empty() ? "is empty; name a key, or leave it out for plain files" : "";
        });
  }
}

/// A command with a configuration reads the key itself. For others it is returned, to be held while they run.
SharedKey take_at_rest_key(const std::string& name, AllArguments& arguments) {
  const std::string& source = arguments.prepare.at_rest_key = arguments.at_rest_key;
  if (source.empty()) return nullptr;
  for (auto* overrides : {&arguments.train.overrides, &arguments.tune.overrides, &arguments.doctor.overrides}) {
    overrides->push_back(text_override("security.at_rest_key", source));
  }
  return name == "train" || name == "doctor" ? nullptr : AtRestKey::read(source);
}

int run_chosen(const CLI::App& program, AllArguments& arguments, Console& console) {
  const std::string name = program.get_subcommands().front()->get_name();
  const SharedKey key = take_at_rest_key(name, arguments);
  if (name == "serve") run_serve(arguments.serve, console);
  if (name == "token") run_token(arguments.token, console);
  if (name == "audit") run_audit(arguments.audit, console);
  if (name == "key") run_key(arguments.key, console);
  if (name == "train") return run_train(arguments.train, console);
  if (name == "tune") run_tune(arguments.tune, console);
  if (name == "evaluate") run_evaluate(arguments.evaluate, console);
  if (name == "recommend") run_recommend(arguments.recommend, console);
  if (name == "explain") run_explain(arguments.explain, console);
  if (name == "similar") run_similar(arguments.similar, console);
  if (name == "inspect") run_inspect(arguments.inspect, console);
  if (name == "export") run_export(arguments.exporting, console);
  if (name == "versions") run_versions(arguments.versions, console);
  if (name == "snapshot") return run_snapshot_action(arguments.snapshot_action, arguments.snapshot, console);
  if (name == "job") run_job_action(arguments.job, console);
  if (name == "prepare") run_prepare(arguments.prepare, console);
  if (name == "synth") run_synth(arguments.synth, console);
  if (name == "bench") return run_bench(arguments.bench, console);
  if (name == "bench-page") run_bench_page(arguments.bench_page, console);
  return name == "doctor" ? run_doctor(arguments.doctor, console) : 0;
}

/// The first line alone: an error is one line.
std::string one_line(std::string text) {
  std::replace(text.begin(), text.end(), '\n', ' ');
  return text;
}

/// "; did you mean recommend?", or nothing where no known word is like it.
std::string question(const std::string& word, const std::vector<std::string>& known) {
  const std::vector<std::string_view> views(known.begin(), known.end());
  const std::string_view meant = likely_word(word, views);
  return meant.empty() ? "" : fmt::format("; did you mean {}?", meant);
}

/// The same for commands, of which there are few enough to name them all.
std::string command_question(const std::string& word, const std::vector<std::string>& known) {
  const auto longer = std::ranges::find_if(known, [&](const std::string& one) { return word.starts_with(one); });
  if (longer != known.end()) return fmt::format("; did you mean {}?", *longer);
  const std::string meant = question(word, known);
  return meant.empty() ? fmt::format("; there are {}", fmt::join(known, ", ")) : meant;
}

/// Where the reason is a command or an option that does not exist, CLI11 may name another one.
std::string problem_of(const CLI::App& program, const std::vector<std::string>& words, const std::string& otherwise) {
  std::vector<std::string> commands;
  for (const CLI::App* command : program.get_subcommands({})) commands.push_back(command->get_name());
  const auto named = std::ranges::find_if(words, [](const std::string& word) { return !word.starts_with('-'); });
  if (named == words.end()) return otherwise;
  if (std::ranges::find(commands, *named) == commands.end()) {
    return fmt::format("there is no command {}{}", *named, command_question(*named, commands));
  }
  std::vector<std::string> options;
  for (const CLI::Option* option : program.get_subcommand(*named)->get_options()) {
    for (const std::string& name : option->get_lnames()) options.push_back("--" + name);
  }
  for (const std::string& word : std::span(named, words.end())) {
    const std::string option = word.substr(0, word.find('='));
    if (!option.starts_with("--") || option.size() == 2 || std::ranges::find(options, option) != options.end())
      continue;
    return fmt::format("{} has no option {}{}", *named, option, question(option, options));
  }
  return otherwise;
}

int parse_and_run(const std::vector<std::string>& words, std::ostream& out, std::ostream& err) {
  CLI::App program{"Concerto factorizes large sparse matrices: ratings or clicks in, factors and recommendations out.",
                   "concerto"};
  program.set_version_flag("--version", std::string("concerto ") + CONCERTO_VERSION);
  program.require_subcommand(1);
  program.footer(
      "concerto COMMAND --help explains a command. Exit status: 0 done, 1 the system refused something,\n"
      "2 the command, the configuration or the data is wrong, 3 a new model is not good enough to be published,\n"
      "4 ended by SIGTERM, the old model is left, 130 interrupted with nothing to keep.");
  program.fallthrough();  // so that --quiet may stand behind the command
  AllArguments arguments;
  bool is_quiet = false;
  program.add_flag("--quiet", is_quiet, "say only what went wrong; train: and one line on what came out");
  add_train(program, arguments.train);
  add_tune(program, arguments.tune);
  add_evaluate(program, arguments.evaluate);
  add_recommend(program, arguments.recommend);
  add_explain(program, arguments.explain);
  add_similar(program, arguments.similar);
  add_serve(program, arguments.serve);
  add_inspect(program, arguments.inspect);
  add_export(program, arguments.exporting);
  add_versions(program, arguments.versions);
  add_snapshot(program, arguments.snapshot_action, arguments.snapshot);
  add_job(program, arguments.job);
  add_token(program, arguments.token);
  add_audit(program, arguments.audit);
  add_key(program, arguments.key);
  add_prepare(program, arguments.prepare);
  add_synth(program, arguments.synth);
  add_doctor(program, arguments.doctor);
  add_bench(program, arguments.bench);
  add_bench_page(program, arguments.bench_page);
  add_at_rest_key(program, arguments.at_rest_key);
  try {
    program.parse(std::vector<std::string>(words.rbegin(), words.rend()));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return program.exit(error, out, err);
    throw Error(ErrorCode::kBadInput, problem_of(program, words, one_line(error.what())) + " (see --help)",
                "command line");
  }
  const Log log = log_to(err, is_quiet);
  Console console{out, err, log, !is_quiet && &err == &std::cerr && isatty(STDERR_FILENO) == 1, is_quiet};
  return run_chosen(program, arguments, console);
}

/// In one piece: a rank may be ended at any moment.
void print_error(const char* what, std::ostream& err) {
  err << "concerto: error: " + one_line(what) + '\n' << std::flush;
}

}  // namespace

int run_program(const std::vector<std::string>& arguments, std::ostream& out, std::ostream& err) {
  try {
    const int status = parse_and_run(arguments, out, err);
    if (!out.flush()) throw Error(ErrorCode::kIo, "cannot be written; the output is not whole", "standard output");
    return status;
  } catch (const Error& error) {
    print_error(error.what(), err);
    return exit_status(error.code());
  } catch (const std::bad_alloc&) {
    err << "concerto: error: memory: the system gives no more; use less data, a lower rank or fewer threads"
        << std::endl;
    return 1;
  } catch (const std::system_error& error) {
    const bool lacks_thread = error.code() == std::errc::resource_unavailable_try_again;
    err << "concerto: error: " << (lacks_thread ? "memory: the system gives no more threads; " : "")
        << one_line(error.what()) << std::endl;
    return 1;
  } catch (const std::exception& error) {
    print_error(error.what(), err);
    return 1;
  }
}

}  // namespace concerto
