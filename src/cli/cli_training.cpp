// The options and help texts of the commands that read data, train, evaluate and benchmark.
#include "concerto/base/ids.hpp"

#include "cli/cli_options.hpp"
#include "cli/commands/access/sizes.hpp"
#include "config/parsing/period.hpp"

namespace concerto::cli {
namespace {

constexpr const char* kSplitHelp =
    "Hold out a test set: a fraction such as 0.1, the latest period such as 14d, or everything from a date on";
constexpr const char* kSplitByHelp =
    "How to choose the test set: random, user (a fraction of each user's interactions), last (each user's latest), "
    "last_basket (the same with whole baskets), time (all after one point in time), new_items or new_users (whole "
    "items or users)";

constexpr const char* kMaxValueHelp = "Drop interactions with a value above this number";

/// Replaces a size such as "1GiB" by its number of bytes. Returns an error message, or an empty string on success.
std::string size_to_bytes(std::string& text) {
  if (integer_validator(0, kMaxUint64)(text).empty()) return {};
  const std::optional<std::uint64_t> bytes = parse_byte_size(text);
  if (!bytes) return "must be a size, such as 500MB or 1GiB, not " + text;
  text = std::to_string(*bytes);
  return {};
}

/// Adds the input and the settings that `train` and `tune` share.
void add_run_settings(CLI::App& command, config::RunSettings& settings) {
  const auto add = [&](const char* flag, const char* type, const char* key, const char* help) {
    return add_key_flag(command, flag, key, help, settings.flags)->type_name(type);
  };
  const auto add_switch = [&](const char* flag, const std::string& key, const std::string& help) {
    command.add_flag_callback(
        flag,
        [&settings, flag, key] {
          settings.flags.push_back({flag, key, "true"});
        },
        help + " (" + key + ")");
  };
  add_switch("--auto", "model.auto",
             "Choose the loss, regularization, trend, recency and use of features on a validation set");
  add_switch("--repeats", "model.repeats", "Recommend items that a user already has, and count them as hits");
  add("--objective", "TEXT", "model.objective",
      "explicit to predict ratings, which is the default for data with values, or implicit to rank items from clicks, "
      "plays or purchases");
  add("--loss", "TEXT", "model.loss",
      "For implicit feedback: squared, which is the default; softmax, which is often better on sparse data; or auto to "
      "compare the two");
  add("--factors", "UINT", "model.rank", "Number of factors; the default is 64");
  add("--solver", "TEXT", "solver.kind",
      "For the squared loss: als, subspace (iALS++) or sgd. The default is sgd for ratings, and otherwise als");
  add("--regularization", "FLOAT", "model.regularization",
      "L2 penalty of the squared loss; raise it if the model overfits. By default it is chosen from the data");
  add("--epochs", "UINT", "solver.epochs", "Number of passes over the data");
  auto* split = add("--split", "SET", "data.split.test", kSplitHelp);
  add("--split-by", "TEXT", "data.split.by", kSplitByHelp);
  auto* split_seed = add("--split-seed", "UINT", "data.split.seed", "Random seed of the split");
  add("--test", "FILE", "data.test", "File with the test set")->excludes(split, split_seed);
  add("--validation", "SET", "data.validation", "The validation set: a file, or a part of the data as for --split");
  add("--item-features", "FILE", "data.item_features", "Features of the items, so that new items can be recommended");
  add("--event-store", "STORE", "data.event_store",
      "Also train on the events that servers have recorded in this store");
  add("--user-features", "FILE", "data.user_features", "Features of the users, so that new users get recommendations");
  add("--min-value", "FLOAT", "data.min_value", kMinValueHelp);
  add("--max-value", "FLOAT", "data.max_value", kMaxValueHelp);
  add("--threads", "UINT", "compute.threads", "Number of threads; the default is all available cores");
  add("--backend", "TEXT", "compute.backend", "Where to compute: auto, cpu, cuda, cuda:N or reference");
  add_set_option(command, settings.overrides);
  add_layout_options(command, settings.flags);
  command.add_option("INPUT", settings.input,
                     "The training data (DATA), or a TOML configuration file (CONFIG). Options override the "
                     "configuration, and --set overrides both");
}

}  // namespace

void add_inspect(CLI::App& program, InspectArguments& arguments) {
  CLI::App& command = *program.add_subcommand("inspect", "Describe a data file or a model");
  command.add_option("PATH", arguments.path, "Data file, prepared directory, model directory or MODEL@VERSION")
      ->required();
  command.add_flag("--json", arguments.is_json, "Print one line of JSON");
  add_threads_option(command, arguments.compute);
  add_layout_options(command, "--input-format,--format", arguments.files);
  command.footer(
      "For a data file, this shows how it was parsed and how many users, items and interactions it has.\n"
      "For a model, it shows the configuration, the metrics, and when the model was trained.\n\n"
      "Examples:\n"
      "  concerto inspect ratings.csv\n"
      "  concerto inspect my.model --json");
}

void add_prepare(CLI::App& program, PrepareArguments& arguments) {
  CLI::App& command = *program.add_subcommand("prepare", "Convert a data file to a binary form that loads quickly");
  command.add_option("DATA", arguments.data.train, "Data file")->required();
  command.add_option("--out", arguments.out, "Directory to write")->type_name("DIR")->required();
  auto* implicit = command.add_flag("--implicit", arguments.is_implicit, "Prepare the data as implicit feedback");
  command
      .add_option_function<std::string>(
          "--objective", [&arguments](const std::string& name) { arguments.is_implicit = name == "implicit"; },
          "The objective that the data will be trained with; implicit is the same as --implicit")
      ->check(CLI::IsMember({"explicit", "implicit"}))
      ->excludes(implicit);
  command.add_option("--values", arguments.values,
                     "ignore drops the values, which halves the size; weight requires them. By default, they are kept "
                     "if there are any");
  command.parse_complete_callback([&command, &arguments] {
    if (!arguments.data.events.empty() && command.count("--objective") == 0) arguments.is_implicit = true;
    arguments.names_objective = arguments.is_implicit || command.count("--objective") > 0;
    arguments.names_split_by = command.count("--split-by") > 0;
    if (command.count("--values") > 0 && !arguments.is_implicit) throw CLI::RequiresError("--values", "--implicit");
  });
  command.add_option("--duplicates", arguments.data.duplicates,
                     "How to combine repeated interactions: sum, last, last_line, keep or error. The default is sum "
                     "with --implicit, and otherwise last");
  command.add_option("--min-value", arguments.data.min_value, kMinValueHelp)->check(finite_number_validator());
  command.add_option("--max-value", arguments.data.max_value, kMaxValueHelp)->check(finite_number_validator());
  command
      .add_option("--outliers", arguments.data.outliers,
                  "What to do with values far outside all others. The default is cap")
      ->check(CLI::IsMember({"cap", "keep", "error"}));
  command.add_option("--ids", arguments.data.ids, "Whether integer ids are labels or row numbers. The default is auto")
      ->check(CLI::IsMember({"auto", "labels", "indices"}));
  command.add_option("--min-count", arguments.data.min_count, "Drop items with fewer users than this")
      ->check(integer_validator(1, kMaxUint32));
  command.add_flag("--keep-times", arguments.keep_times,
                   "Keep the timestamps, for splits by time, half-lives, trends and recency");
  command.add_flag("--auto", arguments.is_automatic,
                   "Choose the objective, keep the timestamps and split as train --auto does");
  command.add_flag("--repeats", arguments.keeps_repeats,
                   "Keep held-out pairs that are also in the training set, for train --repeats");
  command.add_option("--users", arguments.data.users, "Number of users, if ids are integers starting at 0")
      ->check(integer_validator(0, kMaxRows));
  command.add_option("--items", arguments.data.items, "Number of items, if ids are integers starting at 0")
      ->check(integer_validator(0, kMaxRows));
  add_file_option(command, "--test", arguments.data.test, "File with a test set to store with the data");
  const auto split = [&arguments]() -> SplitConfig& {
    if (!arguments.data.split) arguments.data.split.emplace();
    return *arguments.data.split;
  };
  const auto set_test = [split](const std::string& text) {
    if (config::parse_period(text)) {
      split() = {.by = "time", .period = text};
    } else if (!CLI::detail::lexical_cast(text, split().test) || !(split().test > 0.0 && split().test < 1.0)) {
      throw CLI::ValidationError("--split", "must be a number above 0 and below 1, a duration or a date, not " + text);
    }
  };
  auto* share = command.add_option_function<std::string>("--split", set_test, kSplitHelp)->type_name("SET");
  command
      .add_option_function<std::string>(
          "--split-by",
          [split](const std::string& by) {
            if (!split().period.empty() && by != "time")
              throw CLI::ValidationError("--split-by", "must be time if --split is a duration or a date");
            split().by = by;
          },
          kSplitByHelp)
      ->needs(share);
  command
      .add_option_function<std::uint64_t>(
          "--split-seed", [split](std::uint64_t seed) { split().seed = seed; }, "Random seed of the split")
      ->needs(share)
      ->check(integer_validator(0, kMaxUint64));
  command
      .add_option("--memory-limit", arguments.compute.memory_limit_bytes,
                  "Memory limit, such as 4GiB; larger data is sorted on disk. The default is the available memory")
      ->type_name("SIZE")
      ->transform(CLI::Validator(size_to_bytes, ""));
  add_threads_option(command, arguments.compute);
  add_layout_options(command, "--input-format,--format", arguments.data);
  command.footer(
      "Example:\n"
      "  concerto prepare ratings.csv --split 0.1 --out ratings.prepared\n"
      "  concerto train ratings.prepared --out my.model");
}

void add_synth(CLI::App& program, SynthArguments& arguments) {
  CLI::App& command = *program.add_subcommand("synth", "Generate synthetic data from a known model");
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

namespace {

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

}  // namespace

void add_train(CLI::App& program, TrainArguments& arguments) {
  CLI::App& command = *program.add_subcommand("train", "Train a model from a data file or a configuration file");
  add_key_flag(command, "--out", "output.model", "Directory to write the model to", arguments.settings.flags)
      ->type_name("DIR");
  add_run_settings(command, arguments.settings);
  add_file_option(command, "--report", arguments.report, "Write a JSON report to this file (output.report)");
  add_file_option(command, "--page", arguments.page,
                  "Write an HTML page with the learning curve and a timeline of the workers");
  arguments.metrics.declare([&command](const char* name, const char* type, std::string& value, const char* help) {
    command.add_option(name, value, help)->type_name(type);
  });
  command.add_flag("--refit", arguments.refit,
                   "After early stopping, train again on the training and validation sets together (solver.refit)");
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

void add_tune(CLI::App& program, TuneArguments& arguments) {
  CLI::App& command = *program.add_subcommand("tune", "Search for better hyperparameters on a validation set");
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

void add_evaluate(CLI::App& program, EvaluateArguments& arguments) {
  CLI::App& command = *program.add_subcommand("evaluate", "Compute the metrics of a model on a test set");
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
  add_file_option(command, "--per-user", arguments.per_user, "Write the ranking metrics of each user to this CSV file");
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
  add_layout_options(command, "--input-format,--format", arguments.files);
  command.footer(
      "A popularity baseline is shown too if --exclude or the model has the training set. With options of\n"
      "recommend, such as --where or --cap, the model and the popularity baselines are scored on the lists\n"
      "that these options give. Test items that they leave out count as misses.\n\n"
      "Example:\n"
      "  concerto evaluate my.model --data test.csv --exclude train.csv --metrics recall@20,ndcg@20");
}

void add_snapshot(CLI::App& program, std::string& action, SnapshotArguments& arguments) {
  CLI::App& command = *program.add_subcommand("checkpoint", "List, verify and roll back training checkpoints");
  command.alias("snapshot");
  command.add_option("ACTION", action, "One of the actions below")->required();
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

void add_doctor(CLI::App& program, DoctorArguments& arguments) {
  CLI::App& command = *program.add_subcommand("doctor", "Check that a machine or a cluster is ready for training");
  command.add_option(
      "INPUT", arguments.config,
      "Data file or TOML configuration, whose data, memory needs, store and output paths are checked too");
  add_set_option(command, arguments.overrides);
  command.add_option_function<std::string>(
      "--objective",
      [&arguments](const std::string& name) { arguments.overrides.push_back("model.objective=" + name); },
      "Sets model.objective: explicit or implicit");
  command.add_flag("--json", arguments.is_json, "Print one line of JSON");
  command.footer(
      "Under concerto-launch it checks every worker and the connection between every pair of workers, and\n"
      "rank 0 prints the result.\n\n"
      "Examples:\n"
      "  concerto doctor run.toml\n"
      "  concerto-launch --nproc-per-node 4 -- concerto doctor run.toml\n\n"
      "The exit status is 1 if there is a problem. Warnings do not change it.");
}

void add_bench(CLI::App& program, BenchArguments& arguments) {
  constexpr std::uint64_t kMostRepeats = 1000;
  CLI::App& command = *program.add_subcommand("bench", "Benchmark the consistency levels against each other");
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

void add_bench_page(CLI::App& program, BenchPageArguments& arguments) {
  CLI::App& command = *program.add_subcommand("bench-page", "Create an HTML page from the results of bench");
  command.add_option("RESULTS", arguments.results, "The results.json that concerto bench wrote")->required();
  add_file_option(command, "--out", arguments.out, "HTML file to write")->required();
  command.footer(
      "The page is a single file that works offline. The benchmark does not need to be finished.\n\n"
      "Example:\n"
      "  concerto bench-page try/results.json --out results.html");
}

}  // namespace concerto::cli
