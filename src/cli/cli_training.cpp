// The options and help texts of the commands that train and evaluate, and of those that handle data.

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"

#include "cli/cli_options.hpp"
#include "cli/commands/access/sizes.hpp"
#include "cli/commands/follow/follow.hpp"
#include "cli/commands/models/snapshot.hpp"
#include "cli/output/wrapping.hpp"
#include "config/values.hpp"

namespace concerto::cli {
namespace {

/// Replaces a size such as "1GiB" by its number of bytes. Returns an error message, or an empty string on success.
std::string size_to_bytes(std::string& text) {
  if (integer_validator(0, kMaxUint64)(text).empty()) return {};
  const std::optional<std::uint64_t> bytes = parse_byte_size(text);
  if (!bytes) return "must be a size, such as 500MB or 1GiB, not " + text;
  text = std::to_string(*bytes);
  return {};
}

void add_test_set_options(CLI::App& command, config::RunSettings& settings) {
  add_key_options(command, into(settings), {"data.split.test", "data.split.by", "data.split.seed", "data.test"});
  command.get_option("--test")->excludes("--split", "--split-seed");
}

/// Adds the input and the settings that `train` and `tune` share.
void add_run_settings(CLI::App& command, config::RunSettings& settings) {
  add_key_options(command, into(settings),
                  {"model.auto", "model.repeats", "model.objective", "model.loss", "model.rank", "solver.kind",
                   "model.regularization", "solver.epochs"});
  add_test_set_options(command, settings);
  add_key_options(
      command, into(settings),
      {"data.validation", "data.item_features", "data.event_store", "data.user_features", "data.catalog_encoding",
       "data.min_value", "data.max_value", "compute.threads", "compute.backend", "security.at_rest_key"});
  add_set_option(command, settings.overrides);
  add_layout_options(command, into(settings));
  command.add_option("INPUT", settings.input,
                     "The training data (DATA), or a TOML configuration file (CONFIG). Options override the "
                     "configuration, and --set overrides both");
}

void add_follow_options(CLI::App& command, FollowArguments& follow) {
  CLI::Option* const follows =
      command
          .add_option(
              "--follow", follow.interval,
              "Keep the model fresh: at this interval, such as 1m, learn the new events of --event-store and add "
              "the new items of --item-features, and retrain on a schedule. With once, do all that and exit")
          ->type_name("TIME")
          ->check([](const std::string& given) { return given.empty() ? "pass a duration such as 1m, or once" : ""; });
  const auto add = [&](const char* name, const char* type, auto& value, const char* help) {
    return command.add_option(name, value, help)->type_name(type)->needs(follows);
  };
  add("--retrain", "WHEN", follow.retrain,
      "When to retrain, if a candidate passes output.publish_if: an interval, a local time such as 03:00, or never. "
      "The default is 1d");
  add("--retrain-with", "COMMAND", follow.launcher, "Retrain as a job, as in \"concerto-launch --nproc-per-node 4\"");
  add("--keep-versions", "UINT", follow.kept_versions,
      "Write versions, and keep the latest so many as well as so many retrained ones")
      ->check(integer_validator(2, kMaxUint32));
  add("--keep-events", "TIME", follow.kept_events,
      "Move older events from the store to an archive, which retraining reads");
  add("--keep-visitors", "TIME", follow.kept_visitors,
      "Remove the users who are not in the training data from the model after this time without an event");
  add("--follow-step", "", follow.step, "")
      ->group("")
      ->check(CLI::IsMember({"add", "update", "forget", "measure", "test", "train", "publish", "expire"}));
  add("--follow-tag", "", follow.tag, "")->group("");
  add("--follow-tested", "", follow.tested_data, "")->group("");
}

struct CheckpointArguments : SnapshotArguments {
  std::string action;
};

int run_checkpoint(const CheckpointArguments& arguments, Console& console) {
  const std::string& action = arguments.action;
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

int list_keys(Console& console) {
  constexpr std::size_t kWidth = 96;
  for (const ConfigKey& key : config_keys()) {
    console.out << fmt::format("{} ({}{})\n    {}\n\n", key.name, config::describe_values(*config::find_key(key.name)),
                               key.default_text.empty() ? "" : "; default " + key.default_text,
                               wrap_text(key.help, kWidth, "\n    "));
  }
  return 0;
}

void declare_train(CLI::App& command, TrainArguments& arguments) {
  add_key_options(command, into(arguments.settings), {"output.model"});
  add_run_settings(command, arguments.settings);
  add_key_options(command, into(arguments.settings), {"solver.refit", "output.report"});
  add_file_option(command, "--page", arguments.page,
                  "Write an HTML page with the learning curve and a timeline of the workers");
  arguments.metrics.declare([&command](const char* name, const char* type, std::string& value, const char* help) {
    command.add_option(name, value, help)->type_name(type);
  });
  command.add_flag("--resume", arguments.resume, "Resume from the newest intact checkpoint in output.checkpoints");
  command
      .add_flag(
          "--auto-resume", arguments.auto_resume,
          "Resume if output.checkpoints has an unfinished run with the same data and settings, and otherwise start "
          "anew. Use this where a scheduler retries the command")
      ->envname("CONCERTO_AUTO_RESUME");
  add_follow_options(command, arguments.follow);
  command.add_flag("--list-keys", arguments.lists_keys, "Describe all configuration keys and exit");
  command.footer(
      "Hyperparameters that you do not set are chosen from the data.\n\n"
      "Examples:\n"
      "  concerto train orders.csv --auto --item-features catalog.csv --split 14d --out my.model\n"
      "  concerto train ratings.csv --out my.model\n"
      "  concerto train clicks.csv --objective implicit --factors 128 --split 0.1 --out my.model\n"
      "  concerto train run.toml --solver als --set model.seed=2\n"
      "  concerto train orders.csv --auto --event-store events.db --out my.model --follow 1m\n\n"
      "Ctrl-C or SIGTERM stops training and saves the last complete epoch as MODEL.partial, so no model\n"
      "is replaced. A second Ctrl-C exits at once.\n\n"
      "The exit status is 3 if a condition of output.publish_if fails, and 4 if the run was stopped.");
}

void declare_tune(CLI::App& command, TuneArguments& arguments) {
  command.add_option("--budget", arguments.budget, "How long to search, such as 90s, 10m, 1h or \"60 epochs\"")
      ->capture_default_str();
  command.add_option("--metric", arguments.metric, "Metric to optimize. The default is the first of evaluate.metrics");
  add_file_option(command, "--out", arguments.out,
                  "Configuration file to write. By default it is named after the input, and ends in .tuned.toml");
  add_file_option(command, "--page", arguments.page,
                  "HTML report to write. By default it is next to the configuration");
  add_run_settings(command, arguments.settings);
  command.footer(
      "The search varies the regularization, its exponent, and the weight of unobserved pairs (or alpha).\n"
      "With the softmax loss, it varies the temperature, the balance and the popularity exponent.\n"
      "It also varies the number of factors unless you set it, and the solver unless you set it or fix\n"
      "the defaults. The validation set is split from the training data, unless data.validation is a\n"
      "file. The test set is never used. Ctrl-C ends the search and keeps the best settings so far.\n\n"
      "Example:\n"
      "  concerto tune ratings.csv --budget 2m\n"
      "  concerto train ratings.tuned.toml --out my.model");
}

void declare_evaluate(CLI::App& command, EvaluateArguments& arguments) {
  command.add_option("MODEL", arguments.model, kModelHelp)->required();
  add_file_option(command, "--data", arguments.data, "The test set: a file, or a prepared directory that contains one")
      ->required();
  add_file_option(command, "--exclude", arguments.exclude,
                  "The training data, whose items are left out of each user's ranking. Ranking metrics need it unless "
                  "the model stores it");
  add_file_option(command, "--history", arguments.history,
                  "Interactions from which users that are new to the model are folded in");
  auto* include_seen = command.add_flag_callback(
      "--include-seen", [&arguments] { arguments.include_seen = true; },
      "Rank and score a user's own items too, and leave out only --exclude, as recommend --include-seen does");
  command
      .add_flag_callback(
          "--exclude-seen", [&arguments] { arguments.include_seen = false; },
          "Leave out both the model's seen items and --exclude, as recommend does")
      ->excludes(include_seen)
      ->excludes("--history");
  add_file_option(command, "--lists", arguments.lists,
                  "Another system's recommendations to compare with: a user, an item and perhaps a rank or a score on "
                  "each line");
  add_file_option(command, "--per-user", arguments.per_user,
                  "Write the ranking metrics of each user to this .csv or .tsv file");
  command.add_option("--metrics", arguments.metrics, "Metrics, such as rmse,mae,recall@20,ndcg@20,coverage@100")
      ->delimiter(',');
  command
      .add_option("--min-value", arguments.min_value,
                  "Drop interactions with a value below this number. The default is the one used in training")
      ->check(finite_number_validator());
  command.add_option("--clip", arguments.clip, "Set to range to clip predictions to the range of the training ratings");
  command.add_flag("--item-to-item", arguments.item_to_item,
                   "Also evaluate an item-to-item baseline, which is harder to beat than popularity");
  add_file_option(command, "--item-features", arguments.item_features,
                  "The features of all items, to compare cold items with a content-only baseline");
  add_file_option(command, "--report", arguments.report, "Write a JSON report to this file");
  add_list_options(command, arguments);
  add_overlap_option(command, arguments.overlap);
  add_strict_flag(command, arguments.is_strict);
  add_backend_option(command, arguments.compute);
  add_layout_options(command, into(arguments.files));
  command.footer(
      "A popularity baseline is shown too if --exclude or the model has the training set. With options of\n"
      "recommend, such as --where or --cap, the model and the popularity baselines are scored on the lists\n"
      "that these options give. Test items that they leave out count as misses.\n\n"
      "Example:\n"
      "  concerto evaluate my.model --data test.csv --exclude train.csv --metrics recall@20,ndcg@20");
}

void declare_checkpoint(CLI::App& command, CheckpointArguments& arguments) {
  command.add_option("ACTION", arguments.action, "One of the actions below")->required();
  command.add_option("FOLDER", arguments.folder, "The checkpoint directory (output.checkpoints)")->required();
  command.add_option("NAME", arguments.name, "Name or number of a checkpoint");
  command.add_flag("--json", arguments.is_json, "Print JSON");
  add_file_option(command, "--audit-log", arguments.audit_log, "Record a rollback in this audit log");
  command.footer(
      "Actions:\n"
      "  list FOLDER           List the checkpoints\n"
      "  show FOLDER [NAME]    Describe a checkpoint, by default the newest\n"
      "  verify FOLDER [NAME]  Verify the checksums of a checkpoint, by default of all\n"
      "  rollback FOLDER NAME  Make train --resume continue from this checkpoint\n\n"
      "Examples:\n"
      "  concerto checkpoint list my.checkpoints\n"
      "  concerto checkpoint rollback my.checkpoints 7\n\n"
      "The exit status is 2 if verify finds a corrupt checkpoint.");
}

void declare_inspect(CLI::App& command, InspectArguments& arguments) {
  command.add_option("PATH", arguments.path, "Data file, prepared directory, model directory or MODEL@VERSION")
      ->required();
  command.add_flag("--json", arguments.is_json, "Print one line of JSON");
  add_threads_option(command, arguments.compute);
  add_layout_options(command, into(arguments.files));
  command.footer(
      "For a data file, this shows how it was parsed and how many users, items and interactions it has.\n"
      "For a model, it shows the configuration, the metrics, and when the model was trained.\n\n"
      "Examples:\n"
      "  concerto inspect ratings.csv\n"
      "  concerto inspect my.model --json");
}

void declare_prepare(CLI::App& command, PrepareArguments& arguments) {
  config::RunSettings& settings = arguments.settings;
  command.add_option("DATA", arguments.data, "Data file")->required();
  command.add_option("--out", arguments.out, "Directory to write")->type_name("DIR")->required();
  add_key_options(
      command, into(settings),
      {"model.objective", "model.auto", "model.repeats", "model.values", "data.duplicates", "data.min_value",
       "data.max_value", "data.outliers", "data.ids", "data.min_count", "data.users", "data.items"});
  command
      .add_flag_callback(
          "--implicit",
          [&settings] {
            settings.flags.push_back({"--objective", "model.objective", "implicit"});
          },
          "The same as --objective implicit")
      ->excludes("--objective");
  command.add_flag("--keep-times", arguments.keep_times,
                   "Require timestamps. Otherwise they are kept only if they can be read");
  add_test_set_options(command, settings);
  for (const char* name : {"--split-by", "--split-seed"}) command.get_option(name)->needs("--split");
  add_key_options(command, into(settings), {"compute.memory_limit_bytes", "compute.threads", "security.at_rest_key"});
  command.get_option("--memory-limit")->transform(CLI::Validator(size_to_bytes, ""));
  add_layout_options(command, into(settings));
  command.footer(
      "Pass the --objective, --auto and --repeats that the data will be trained with. By default, values\n"
      "are kept if there are any. --values ignore drops them, which halves the size.\n\n"
      "Example:\n"
      "  concerto prepare ratings.csv --split 0.1 --out ratings.prepared\n"
      "  concerto train ratings.prepared --out my.model");
}

void declare_synth(CLI::App& command, SynthArguments& arguments) {
  SynthOptions& options = arguments.options;
  const auto add = [&command](const char* name, auto& value, const char* help, const CLI::Validator& validator) {
    command.add_option(name, value, help)->capture_default_str()->check(validator);
  };
  const CLI::Validator not_negative = real_validator([](double number) { return number >= 0.0; }, " of at least 0");
  add("--users", options.users, "Number of users", integer_validator(1, kMaxRows - 1));
  add("--items", options.items, "Number of items", integer_validator(1, kMaxRows - 1));
  add("--entries", options.entries, "Number of interactions, including the test set", integer_validator(1, kMaxUint64));
  add("--rank", options.rank, "Number of factors of the true model", integer_validator(1, 8192));
  command.add_option("--out", arguments.out, "Directory to write")->type_name("DIR")->required();
  add("--zipf", options.zipf_exponent, "Exponent of the power law of item popularity", not_negative);
  add("--activity", options.activity_sigma, "Standard deviation of the logarithm of user activity", not_negative);
  add("--mean", options.mean, "Mean rating", finite_number_validator());
  add("--signal", options.signal_stddev, "Standard deviation of the true scores", not_negative);
  add("--noise", options.noise_stddev, "Standard deviation of the noise", not_negative);
  add("--test-share", options.test_share, "Fraction of the interactions that go into test.txt",
      real_validator([](double number) { return number >= 0.0 && number < 1.0; }, " of at least 0 and below 1"));
  command.add_flag("--implicit", options.is_implicit, "Generate implicit feedback, without values");
  add("--seed", options.seed, "Random seed", integer_validator(0, kMaxUint64));
  add_threads_option(command, arguments.compute);
  command.footer(
      "Example:\n"
      "  concerto synth --users 2000 --items 800 --entries 100000 --rank 8 --out generated\n"
      "  concerto train generated/train.txt --test generated/test.txt --out my.model");
}

void declare_prune(CLI::App& command, PruneArguments& arguments) {
  command.add_option("STORE", arguments.store, "SQLite file or postgresql:// URL")->required();
  command
      .add_option("MODEL", arguments.models,
                  "The models that use the store, besides followed ones. An event is kept until all their versions "
                  "have learned it")
      ->required();
  command
      .add_option("--older-than", arguments.older_than,
                  "Keep the events that were received within this time, which may be 0")
      ->capture_default_str();
  add_file_option(command, "--out", arguments.out, "Write the events to this new, unencrypted .csv or .tsv file first");
  command
      .add_option("--archive", arguments.archive,
                  "Move the events to this directory. The store records it, so training and later prunes use it too")
      ->type_name("DIR");
  command.footer(
      "If the store has no archive, later training runs have the deleted events only if you add them to\n"
      "the data.\n\n"
      "Example:\n"
      "  concerto prune events.db my.model --older-than 90d --out old-events.csv");
}

void declare_store(CLI::App& command, StoreArguments& arguments) {
  command.add_option("ACTION", arguments.action, "One of the actions below")
      ->check(CLI::IsMember({"move", "adopt", "forget", "retire"}))
      ->required();
  command.add_option("STORE", arguments.store, "SQLite file or postgresql:// URL")->required();
  command.add_option("ARGUMENT", arguments.argument, "See the actions")->required();
  command.footer(
      "Actions:\n"
      "  move STORE TARGET   Move everything to a new or empty store, and close STORE. Stop its servers\n"
      "                      first. Models and the archive need no change. Repeat it if interrupted\n"
      "  adopt STORE NAME    Accept the models of the store with this name, which a refusal shows. That\n"
      "                      store's events, archive and erasures are not taken over\n"
      "  forget STORE DIR    Do without the events whose files are missing from the archive DIR\n"
      "  retire STORE MODEL  Let pruning no longer wait for a model that train --follow has kept fresh\n\n"
      "Example:\n"
      "  concerto store move events.db postgresql://shop@db.example/shop");
}

}  // namespace

void add_training_commands(Commands& commands) {
  commands.heading = "Training commands";
  commands.add("train", "Train a model from a data file or a configuration file", declare_train,
               [&commands](const TrainArguments& arguments, Console& console) {
                 if (!arguments.follow.interval.empty()) return run_follow(arguments, commands.words, console);
                 return arguments.lists_keys ? list_keys(console) : run_train(arguments, console);
               });
  commands.add("tune", "Search for better hyperparameters on a validation set", declare_tune, run_tune);
  commands.add("evaluate", "Compute the metrics of a model on a test set", declare_evaluate, run_evaluate);
  commands.add("checkpoint", "List, verify and roll back training checkpoints", declare_checkpoint, run_checkpoint);
}

void add_data_commands(Commands& commands) {
  commands.heading = "Data commands";
  commands.add("inspect", "Describe a data file or a model", declare_inspect, run_inspect);
  commands.add("prepare", "Convert a data file to a binary form that loads quickly", declare_prepare, run_prepare);
  commands.add("synth", "Generate synthetic data from a known model", declare_synth, run_synth);
  commands.add("prune", "Delete old events from the event store of a server", declare_prune, run_prune);
  commands.add("store", "Move an event store, or change what it records", declare_store, run_store);
}

}  // namespace concerto::cli
