// The commands of the program: what each is given, and the function that runs it. cli.cpp fills these structs from the
// command line; each function lives in a file of its own and throws Error when it cannot do its job.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"

#include "cli/output/list_output.hpp"
#include "cli/process/log.hpp"
#include "config/toml/run_settings.hpp"
#include "data/synth/synth.hpp"
#include "monitor/metrics_server.hpp"

namespace concerto {

/// A word for --set, whatever characters the text has.
[[nodiscard]] std::string text_override(const std::string& key, const std::string& text);

struct FollowArguments {
  std::string interval;  ///< A duration, or "once". If it is empty, `train` does not follow.
  std::string retrain;
  std::string launcher;
  std::uint32_t kept_versions = 0;  ///< 0 keeps all.
  std::string kept_events;
  std::string kept_visitors;
  std::string step;  ///< The follower passes this and the rest to its own processes.
  std::string tag;
  std::string tested_data;
};

struct TrainArguments {
  config::RunSettings settings;
  bool lists_keys = false;  ///< Describe the keys instead of training.
  std::string page;
  monitor::MetricsOptions metrics;
  bool resume = false;       ///< goes on from the newest snapshot
  bool auto_resume = false;  ///< does so only if it is of an unfinished run with the same data and settings
  FollowArguments follow{};
};
/// Returns the exit status: 3 where the conditions of output.publish_if do not hold, 4 if a signal stopped the run.
[[nodiscard]] int run_train(const TrainArguments& arguments, Console& console);

struct TuneArguments {
  config::RunSettings settings;
  std::string budget = "10 minutes";  ///< a length of time, or "60 epochs"
  std::string metric;                 ///< to choose by; empty: the first of evaluate.metrics
  std::string out;                    ///< empty: named after the input, with .tuned.toml
  std::string page;                   ///< empty: likewise with .html
};
[[nodiscard]] int run_tune(const TuneArguments& arguments, Console& console);

/// Of files that are read for a model: nothing is said that the model may remember.
[[nodiscard]] inline DataConfig as_in_training() {
  DataConfig files;
  files.missing.clear();
  return files;
}

struct CatalogArguments {
  std::string file;
  std::string encoding;
  std::vector<std::string> where;
  std::vector<std::string> cap;

  [[nodiscard]] ListRules added_to(ListRules rules) const {
    rules.catalog = file;
    rules.layout.catalog_encoding = encoding;
    rules.where = parse_filter(where);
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
  std::string item_features;  ///< for the content-only baseline
  std::string lists;
  std::string per_user;
  std::optional<bool> include_seen;
  std::vector<std::string> metrics;
  DataConfig files = as_in_training();  ///< how they are laid out: format, columns, separator, header, missing
  std::optional<double> min_value;      ///< absent: as in training
  std::string clip = "none";
  std::string report;
  bool item_to_item = false;  ///< measure that baseline too
  bool is_strict = false;     ///< files that do not fit the model are errors, not warnings
  ComputeConfig compute;
};
void run_evaluate(const EvaluateArguments& arguments, Console& console);

/// What `recommend` and `similar` have in common.
struct ItemListArguments : ListOptions {
  std::string model;
  std::string history;
  std::string exclude;
  std::optional<double> min_value;  ///< of the history; absent: as in training
  std::uint32_t top = 10;
  DataConfig files = as_in_training();  ///< how they are laid out
  ComputeConfig compute;
  std::string fallback = "none";  ///< "popular": what ids get of which the model has nothing
  bool is_strict = false;         ///< as in EvaluateArguments
  bool include_seen = false;
  ListArguments list;
};

struct RecommendArguments : ItemListArguments {
  std::vector<std::string> users;  ///< lists of ids; one word "all" means every user
  std::string users_file;          ///< a list of ids
  std::string scores;              ///< "rating", "share"; empty: as the model has them
  std::string clip = "none";       ///< "range": scores as ratings within the range of training values
  std::string part = "1/1";        ///< of the users
};
void run_recommend(const RecommendArguments& arguments, Console& console);

struct ExplainArguments {
  std::string model;
  std::string user;
  std::string item;
  std::string history;  ///< the user's entries; empty: the training file that the model remembers
  std::uint32_t top = 10;
  ListArguments list;
  DataConfig files = as_in_training();
  ComputeConfig compute;
  CatalogArguments catalog;
};
void run_explain(const ExplainArguments& arguments, Console& console);

struct SimilarArguments : ItemListArguments {
  std::vector<std::string> items;   ///< lists of ids; one word "all" means every item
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

struct StoreArguments {
  std::string action;  ///< "move", "adopt", "forget" or "retire"
  std::string store;
  std::string argument;
};
void run_store(const StoreArguments& arguments, Console& console);

struct InspectArguments {
  std::string path;
  DataConfig files;  ///< how a data file is laid out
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
  std::string history;  ///< empty: the interactions that the model stores
  std::string out;
  std::string tag;
  DataConfig files = as_in_training();
  ComputeConfig compute;
  std::string event_store;
  bool skips_if_unchanged = false;  ///< Whether it then writes nothing in spite of a tag.
};
void run_update(const UpdateArguments& arguments, Console& console);

struct AddArguments {
  std::string model;
  std::string item_features;
  std::string user_features;
  std::string out;  ///< empty: `model`
  std::string tag;
  bool skips_if_unchanged = false;  ///< Whether it writes nothing unless there are new cold items.
  std::string encoding{};
};
void run_add(const AddArguments& arguments, Console& console);

struct VersionsArguments {
  std::string model;
  std::string action = "list";  ///< "diff", "use", "back", "remove"
  std::vector<std::string> names;
  std::uint32_t ids = 5;  ///< diff names so many of those gained, and of those lost
  bool is_json = false;
};
void run_versions(const VersionsArguments& arguments, Console& console);

struct DoctorArguments {
  std::string config;  ///< empty: what needs no configuration
  std::vector<std::string> overrides;
  bool is_json = false;
};
/// Returns the exit status: 1 where there is a problem.
[[nodiscard]] int run_doctor(const DoctorArguments& arguments, Console& console);

struct BenchArguments {
  std::string sweep;
  std::string out;                 ///< empty: NAME.bench, of the sweep's name
  std::vector<std::string> cases;  ///< empty: all
  std::optional<std::uint32_t> repeats;
  std::vector<std::string> overrides;
  std::vector<std::string> levels{};  ///< beside the baseline; empty: all
};
/// Returns the exit status: 1 where a run failed.
[[nodiscard]] int run_bench(const BenchArguments& arguments, Console& console);

struct BenchPageArguments {
  std::string results;
  std::string out;
};
void run_bench_page(const BenchPageArguments& arguments, Console& console);

struct PrepareArguments {
  std::string data;
  config::RunSettings settings;  ///< Has only flags.
  bool keep_times = false;
  std::string out;
};
void run_prepare(const PrepareArguments& arguments, Console& console);

struct SynthArguments {
  SynthOptions options;
  std::string out;
  ComputeConfig compute;
};
void run_synth(const SynthArguments& arguments, Console& console);

}  // namespace concerto
