// The arguments and entry points of the commands. The cli*.cpp files fill these structs from the command line. Each
// command throws Error on failure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/synth.hpp"

#include "app/output/list_output.hpp"
#include "app/process/log.hpp"
#include "config/toml/run_settings.hpp"
#include "monitor/metrics_server.hpp"

namespace concerto {

/// Returns an argument for --set that sets `key` to `text`. The text is quoted if it would otherwise be read as TOML.
[[nodiscard]] std::string text_override(const std::string& key, const std::string& text);

struct FollowArguments {
  std::string interval;  ///< A duration, or "once". If it is empty, `train` does not follow.
  std::string retrain;
  std::string launcher;
  std::uint32_t kept_versions = 0;  ///< 0 keeps all.
  std::string kept_events;
  std::string kept_visitors;
  std::string step;  ///< The follower passes this and the next two fields to its child processes.
  std::string tag;
  std::string tested_data;
};

struct TrainArguments {
  config::RunSettings settings;
  bool lists_keys = false;  ///< Call run_list_keys instead of training.
  std::string report;       ///< Overrides output.report.
  std::string page;
  monitor::MetricsOptions metrics;
  bool refit = false;        ///< Sets solver.refit.
  bool resume = false;       ///< Resumes from the newest intact checkpoint.
  bool auto_resume = false;  ///< Resumes only an unfinished run with the same data and settings.
  FollowArguments follow{};
};
/// Returns the exit status. It is 3 if a condition of output.publish_if fails, and 4 if SIGTERM ended the run and the
/// existing model was left in place.
[[nodiscard]] int run_train(const TrainArguments& arguments, Console& console);
void run_list_keys(Console& console);

struct TuneArguments {
  config::RunSettings settings;
  std::string budget = "10 minutes";  ///< A duration, or a number of epochs such as "60 epochs".
  std::string metric;                 ///< The metric to optimize, or empty for the first of evaluate.metrics.
  std::string out;                    ///< If empty, it is named after the input and ends in .tuned.toml.
  std::string page;                   ///< If empty, it is named after the tuned configuration and ends in .html.
};
void run_tune(const TuneArguments& arguments, Console& console);

/// Returns the default options for files that are read for a model. They leave the model's stored settings in effect.
[[nodiscard]] inline DataConfig as_in_training() {
  DataConfig files;
  files.missing.clear();
  return files;
}

struct CatalogArguments {
  std::string file;
  std::vector<std::string> where;
  std::vector<std::string> cap;
  bool only_in_catalog = false;

  [[nodiscard]] ListRules added_to(ListRules rules) const {
    rules.catalog = file;
    rules.where = parse_filter(where);
    rules.where.only_in_catalog = only_in_catalog;
    rules.caps = parse_caps(cap);
    return rules;
  }
};

/// The options that shape the lists of `recommend`, `similar` and `evaluate`.
struct ListOptions {
  CatalogArguments catalog;
  ItemChoice choice;
  std::uint32_t offset = 0;
  std::string recent;
  double overlap = 1.0;

  /// Returns `paths` followed by the files of these options.
  [[nodiscard]] std::vector<NamedPath> with_files(std::vector<NamedPath> paths) const {
    paths.insert(paths.end(), {{"--catalog", catalog.file},
                               {"--recent", recent},
                               {"--items-file", choice.items_file},
                               {"--exclude-items-file", choice.exclude_items_file}});
    return paths;
  }
};

struct EvaluateArguments : ListOptions {
  std::string model;
  std::string data;
  std::string exclude;
  std::string history;
  std::string item_features;  ///< The features for the content-only baseline.
  std::string lists;
  std::string per_user;
  std::optional<bool> include_seen;
  std::vector<std::string> metrics;
  DataConfig files = as_in_training();  ///< The layout of the input files.
  std::optional<double> min_value;      ///< If unset, the value from training applies.
  std::string clip = "none";
  std::string report;
  bool item_to_item = false;  ///< Also evaluates the item-to-item baseline.
  bool is_strict = false;     ///< Makes a file that does not match the model an error.
  ComputeConfig compute;
};
void run_evaluate(const EvaluateArguments& arguments, Console& console);

/// The arguments that `recommend`, `similar` and `audience` share.
struct ItemListArguments : ListOptions {
  std::string model;
  std::string history;
  std::string exclude;
  std::optional<double> min_value;  ///< Filters `history`. If unset, the value from training applies.
  std::uint32_t top = 10;
  DataConfig files = as_in_training();  ///< The layout of the input files.
  ComputeConfig compute;
  std::string fallback = "none";  ///< With "popular", ids without factors get the most popular items.
  bool is_strict = false;         ///< Makes a file that does not match the model an error.
  bool include_seen = false;
  ListArguments list;
};

struct RecommendArguments : ItemListArguments {
  std::vector<std::string> users;  ///< Comma-separated ids, or the single word "all" for every user.
  std::string users_file;          ///< A file with user ids.
  std::string scores;              ///< "rating", "share", or empty for the model's own scores.
  std::string clip = "none";       ///< "range" clips scores to the range of the training ratings.
  std::string part = "1/1";        ///< "K/N" selects part K of N equal parts of the users.
};
void run_recommend(const RecommendArguments& arguments, Console& console);

struct ExplainArguments {
  std::string model;
  std::string user;
  std::string item;
  /// The user's interactions. If empty, they come from the model if it stores them, or else from its training file.
  std::string history;
  std::uint32_t top = 10;
  ListArguments list;
  DataConfig files = as_in_training();
  ComputeConfig compute;
  CatalogArguments catalog;
};
void run_explain(const ExplainArguments& arguments, Console& console);

struct SimilarArguments : ItemListArguments {
  /// Comma-separated ids. The single word "all" means every item, unless an item has that id.
  std::vector<std::string> items;
  std::optional<std::string> user;  ///< The items that this user has seen are left out.
};
void run_similar(const SimilarArguments& arguments, Console& console);

using AudienceArguments = SimilarArguments;
void run_audience(const AudienceArguments& arguments, Console& console);

struct PruneArguments {
  std::string store;
  std::vector<std::string> models;
  std::string older_than = "7d";
  std::string out;
  std::string archive;
};
void run_prune(const PruneArguments& arguments, Console& console);

struct InspectArguments {
  std::string path;
  DataConfig files;  ///< The layout of a data file.
  bool is_json = false;
  ComputeConfig compute;
};
void run_inspect(const InspectArguments& arguments, Console& console);

struct ExportArguments {
  std::string model;
  std::string format;  ///< "npy", "safetensors", "text" or "parquet"; may be empty if `out` ends in .parquet
  std::string out;
  bool is_for_index = false;
};
void run_export(const ExportArguments& arguments, Console& console);

struct ImportArguments {
  std::string factors;
  std::string objective;
  std::string out;
  std::string tag;
  std::vector<std::string> overrides;
};
void run_import(const ImportArguments& arguments, Console& console);

struct UpdateArguments {
  struct Ids {
    std::vector<std::string> words;
    std::string file;
    [[nodiscard]] bool empty() const noexcept { return words.empty() && file.empty(); }
  };
  Ids remove_users;
  Ids remove_items;
  std::string model;
  std::string data;
  std::string history;  ///< If empty, the interactions that the model stores are used.
  bool learns_again = false;
  std::string out;
  std::string tag;
  DataConfig files = as_in_training();
  ComputeConfig compute;
  std::string event_store;
  bool skips_if_unchanged = false;  ///< Writes nothing if there is nothing to learn or remove, even with a tag.
};
void run_update(const UpdateArguments& arguments, Console& console);

struct AddArguments {
  std::string model;
  std::string item_features;
  std::string user_features;
  std::string out;  ///< If empty, the directory of `model` is used.
  std::string tag;
  bool skips_if_unchanged = false;  ///< Whether it writes nothing unless there are new cold items.
};
void run_add(const AddArguments& arguments, Console& console);

struct VersionsArguments {
  std::string model;
  std::string action = "list";  ///< One of "list", "diff", "use", "back" and "remove".
  std::vector<std::string> names;
  std::uint32_t ids = 5;  ///< How many added ids, and how many removed ids, `diff` shows.
  bool is_json = false;
};
void run_versions(const VersionsArguments& arguments, Console& console);

struct DoctorArguments {
  std::string config;  ///< A data file or a configuration. If empty, only the checks that need neither run.
  std::vector<std::string> overrides;
  bool is_json = false;
};
/// Returns the exit status, which is 1 if there is a problem.
[[nodiscard]] int run_doctor(const DoctorArguments& arguments, Console& console);

struct BenchArguments {
  std::string sweep;
  std::string out;                 ///< If empty, it is the sweep's name followed by .bench.
  std::vector<std::string> cases;  ///< The cases to run, or empty for all.
  std::optional<std::uint32_t> repeats;
  std::vector<std::string> overrides;
  std::vector<std::string> levels{};  ///< The levels to run in addition to the baseline, or empty for all.
};
/// Returns the exit status, which is 1 if a run failed.
[[nodiscard]] int run_bench(const BenchArguments& arguments, Console& console);

struct BenchPageArguments {
  std::string results;
  std::string out;
};
void run_bench_page(const BenchPageArguments& arguments, Console& console);

struct PrepareArguments {
  DataConfig data;  ///< `data.train` is the file to prepare.
  bool is_implicit = false;
  std::string values;  ///< "ignore", "weight", or empty to keep the values if they can be read.
  bool keep_times = false;
  bool is_automatic = false;
  bool keeps_repeats = false;
  bool names_objective = false;
  bool names_split_by = false;
  std::string out;
  ComputeConfig compute;
  std::string at_rest_key;  ///< The source of the encryption key.
};
void run_prepare(const PrepareArguments& arguments, Console& console);

struct SynthArguments {
  SynthOptions options;
  std::string out;
  ComputeConfig compute;
};
void run_synth(const SynthArguments& arguments, Console& console);

}  // namespace concerto
