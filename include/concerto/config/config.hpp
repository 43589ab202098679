// The configuration: plain structs, one a TOML table, units in names. Every key has a default but data.train and
// output.model. src/config fills them, from TOML or from settings; nothing else parses configuration.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace concerto {

struct SplitConfig {
  double test = 0.0;          ///< share of the entries, in (0, 1)
  std::string by = "random";  ///< "random", "user", "last", "last_basket", "time", "new_items", "new_users"
  std::uint64_t seed = 1;
  std::string period{};  ///< Instead of `test`: a duration such as "14d", or the date on which the test set begins.
};

/// Each by the name that a header gives it, or by its number, counted from 1; empty: found by itself.
struct ColumnsConfig {
  std::string user;
  std::string item;
  std::string value;
  std::string time;
  std::string event{};  ///< The column of event types, or "none".
};

struct DataConfig {
  std::string train;
  std::string test;  ///< a file; excludes `split`
  std::optional<SplitConfig> split;
  std::string validation_file;    ///< data.validation given as text
  double validation_share = 0.0;  ///< data.validation given as a number in (0, 1)
  std::string format = "auto";
  std::string duplicates;  ///< "sum", "last", "keep", "error"; empty: sum if implicit, else last
  std::optional<double> min_value;
  std::uint64_t users = 0;  ///< declared counts; 0: not declared
  std::uint64_t items = 0;
  ColumnsConfig columns;
  std::string separator;          ///< as ReadOptions takes it; empty: recognized
  std::string header = "auto";    ///< "auto", "yes", "no"
  std::string missing = "error";  ///< "error", "skip", "keep": lines where an id or a value is missing
  std::string encoding;           ///< a name that iconv knows; empty: UTF-8

  std::string date_order;       ///< "day_first", "month_first" or "year_first"; empty: the dates show it
  std::uint32_t min_count = 1;  ///< entries that an item has at least
  std::optional<double> max_value{};
  std::string outliers = "cap";  ///< "cap", "keep", "error"
  std::string ids = "auto";      ///< "auto", "labels", "indices"
  std::string item_features{};   ///< a file; empty: none
  std::string user_features{};
  std::vector<std::string> item_feature_roles{};  ///< each is "COLUMN=ROLE"
  std::vector<std::string> user_feature_roles{};
  std::string events{};              ///< The weights of event types, such as "view=1,purchase=10". See EventWeights.
  std::string validation_period{};   ///< data.validation given as a duration or a date
  std::string event_store{};         ///< The address of a store whose events are added to `train`, or empty.
  std::uint64_t event_position = 0;  ///< Later events are left out. 0 stands for the newest one.
  std::string event_archive{};       ///< The directory with the events that were pruned from that store, or empty.
  std::string
      catalog_encoding{};  ///< The encoding of catalogs and feature files that are not UTF-8. Empty: `encoding`.
  std::string item_separator = "auto";  ///< What joins the items in a cell: "auto", "none", "|", ";" or ",".

  /// Without a test set, `split` only says how the validation set is chosen.
  [[nodiscard]] bool splits_test() const noexcept { return split && (split->test != 0.0 || !split->period.empty()); }
  [[nodiscard]] bool splits_validation() const noexcept { return validation_share > 0.0 || !validation_period.empty(); }
  [[nodiscard]] bool has_validation() const noexcept { return splits_validation() || !validation_file.empty(); }
};

struct ModelConfig {
  std::string objective = "explicit";  ///< "explicit", "implicit"
  std::uint32_t rank = 64;
  bool biases = false;
  std::optional<double> bias_regularization;      ///< default: regularization
  std::optional<double> regularization;           ///< lambda; default by objective and exponent
  std::optional<double> regularization_exponent;  ///< nu; default 1, but 0 with alpha
  std::string values = "ignore";                  ///< implicit: "ignore", "weight"
  std::optional<double> unobserved_weight;        ///< a0; implicit default 0.1 where neither is given
  std::optional<double> alpha;                    ///< excludes unobserved_weight
  std::string confidence = "one_plus";            ///< "one_plus", "product"
  bool nonnegative = false;                       ///< sgd and als
  std::uint64_t seed = 1;
  double init_stddev = 0.1;  ///< divided by sqrt(rank)
  std::string warm_start;    ///< a model directory
  std::string half_life;     ///< implicit: as parse_duration takes it; empty: age does not matter
  /// "auto": every unset hyperparameter is chosen from the data. "fixed": the same, unless `regularization` is set.
  /// Empty means "auto", but then `regularization` and `solver.learning_rate` may not be set.
  std::string defaults;
  std::string loss = "squared";         ///< implicit: "squared", "softmax", or "auto" until one of them is chosen
  std::optional<double> temperature{};  ///< softmax only, like the next two
  std::optional<double> balance{};
  double popularity = 0.6;
  bool center = true;                   ///< explicit: whether the mean rating is subtracted before the factorization
  double feature_regularization = 2.0;  ///< the penalty on a feature's weights, in rows of average weight
  double feature_strength = 0.5;        ///< ALS: the share of the map's prediction that a row is regularized towards
  bool calibrate = true;                ///< implicit: whether cold items are scaled to compete with warm ones
  double cold_scale = 1.0;              ///< multiplies their factors
  std::optional<double> cold_share{};   ///< Their share of the lists. By default it is estimated from the data.
  std::string trend{};                  ///< implicit: the half-life of the items' popularity, or empty for no trend
  double recency = 0.0;                 ///< implicit: a user's k-th newest item has the weight k^-recency
  bool repeats = false;                 ///< Whether a user's own items are recommended again, and count as hits.
  bool automatic = false;               ///< model.auto
  double repeat_weight = 0.0;           ///< With `repeats`, the weight of a user's own counts in the lists.
  std::string repeat_half_life{};       ///< The half-life of those counts. If it is empty, they do not fade.
  double bestseller_weight = 0.0;       ///< The weight of the most popular items in such lists.

  [[nodiscard]] bool uses_times() const noexcept { return !trend.empty() || recency > 0.0 || repeat_weight > 0.0; }
  /// Whether some settings are chosen on a validation set before training.
  [[nodiscard]] bool needs_trials() const noexcept { return automatic || loss == "auto"; }
};

struct SolverConfig {
  std::string kind = "als";  ///< "als", "subspace", "sgd"
  std::string inner = "cg";  ///< "cg", "pcg", "cholesky"
  std::uint32_t cg_steps = 3;
  std::uint32_t slice = 128;
  double momentum = 0.0;
  std::uint32_t epochs = 15;
  double learning_rate = 0.05;
  double decay = 0.0;
  std::uint32_t stop_after = 0;  ///< epochs without improvement; 0: never stop early
  std::string stop_metric;       ///< empty: the first of evaluate.metrics
  double value_scale = 1.0;      ///< sgd: learns as if values were divided by it
  bool refit = false;            ///< once more, on the validation part too, for the epochs found
  double cg_tolerance = 0.0;     ///< of a row's first residual; 0: all of cg_steps
  bool accelerate = false;
  std::uint32_t negatives = 512;  ///< softmax only
  double tolerance = 0.0;         ///< See TrainOptions::tolerance.
};

struct ComputeConfig {
  std::string backend = "auto";  ///< "auto", "reference", "cpu", "cuda"
  std::uint32_t threads = 0;     ///< 0: every processor this process may use
  bool deterministic = false;
  std::string gather = "auto";           ///< "bf16", "fp32", or "auto": bf16 on a GPU and fp32 on a CPU
  std::uint64_t memory_limit_bytes = 0;  ///< of host memory; 0: what the machine has available
};

/// No step reads a copy that has been further than `max_drift` from its owner's for longer than `within_ms`.
struct SentinelConfig {
  double max_drift = 0.05;  ///< of a block: |copy - owner's| / |owner's|, in the Frobenius norm
  std::uint32_t within_ms = 2'000;
};

/// Of one table's blocks, where they are read otherwise than those of the run.
struct TableReplicationConfig {
  std::string level = "same";  ///< "same": as the run's, with its max_lag; "strong", "bounded", "eventual"
  std::uint32_t max_lag = 2;   ///< bounded
};

/// How copies of factors on several ranks are kept alike.
struct ReplicationConfig {
  std::string level = "strong";     ///< "strong", "bounded", "eventual"
  std::uint32_t max_lag = 2;        ///< bounded: sweeps that a block may be behind
  std::string collective = "auto";  ///< "auto", "factors", "grams"
  std::uint32_t rounds = 0;         ///< steps and exchanges of a rank in each half-sweep; 0: 16, or fewer where short
  std::uint32_t digest_every = 5;   ///< epochs between comparisons of all copies; 0: never
  std::uint32_t window_kib = 1024;  ///< levels but strong: on their way to one rank and not acknowledged
  std::string precision = "int16";  ///< of transfers: "fp32", "int8", or "int16", which is exact under strong
  double sample_seconds = 1.0;      ///< levels but strong: between samples of the consistency index; 0: never
  TableReplicationConfig items;     ///< levels but strong
  TableReplicationConfig users;     ///< likewise
  std::uint32_t replicas = 2;       ///< copies of rows that not all ranks read, the owner's included
  std::string control = "fixed";    ///< who decides the level: "fixed", "manual", "sentinel", "auto"
  std::string placement = "ring";   ///< who owns a block: "ring", "leased"
  SentinelConfig sentinel{};
  std::string layout = "auto";  ///< where the user factors are: "auto", "replicated", "partitioned"

  /// Returns whether the job uses a level other than "strong", or may be told to.
  [[nodiscard]] bool may_relax() const { return level != "strong" || control != "fixed"; }
};

/// How ranks reach each other, and when one counts as lost.
struct ClusterConfig {
  std::string store = "embedded";    ///< "embedded": the launcher's; "etcd://HOST:PORT[,HOST:PORT...]"
  std::string collectives = "auto";  ///< "auto", "gloo", "channel", "nccl"
  std::string network_interface;     ///< of gloo, channel; empty: by the machine's name, or loopback within one
  std::uint32_t channel_port = 0;    ///< rank r listens at this + r; 0: any
  std::string channel_reached_at;    ///< "HOST:PORT", rank r at PORT + r; empty: where it listens
  std::uint32_t meet_limit_ms = 60'000;
  std::uint32_t operation_limit_ms = 120'000;
  std::uint32_t heartbeat_ms = 1'000;
  std::uint32_t dead_after_ms = 5'000;
  std::uint32_t stalled_after_ms = 30'000;
  std::uint32_t store_silence_ms = 60'000;
  std::string ports;  ///< "FIRST-LAST", of which each rank takes free ones; empty: any
};

struct SecurityConfig {
  bool require_encryption = true;
  bool trusted_fabric = false;  ///< whoever runs the network says that nobody listens there
  bool plain_channel = false;   ///< channels among ranks are not encrypted
  // Files by which ranks show etcd who they are; empty: as the launcher says, or none.
  std::string authority;
  std::string certificate;
  std::string private_key;
  std::string credentials;
  std::string at_rest_key{};  ///< its source (base/at_rest_key.hpp); empty: that of the environment, or plain files
  std::string audit_log{};    ///< a file; empty: none
};

struct EvaluateConfig {
  std::vector<std::string> metrics;   ///< empty: rmse and mae if explicit, else recall@20 and ndcg@20
  std::uint32_t every = 1;            ///< epochs between evaluations; 0: only at the end
  std::string clip = "none";          ///< predictions: "none", "range" of the training values
  bool item_to_item = false;          ///< measure that baseline too
  std::uint32_t sampled_users = 300;  ///< that the test part's rankings are of between epochs; 0: all
  std::uint32_t final_users = 0;      ///< About how many users all other rankings cover. If 0, they cover all.
};

struct OutputConfig {
  std::string model;
  std::string report;                   ///< empty: no report file
  std::string versions;                 ///< output.factor_log: a folder for the factors over time; empty: none
  std::vector<std::string> publish_if;  ///< conditions without which the model is not written
  std::string tag{};                    ///< the name of this version in the model's directory; empty: a plain model
  std::string snapshots{};              ///< output.checkpoints: a folder; empty: none are written
  std::string snapshot_every = "10m";   ///< output.checkpoint_every: a number of epochs, or a duration
  std::uint32_t snapshot_keep = 3;      ///< output.checkpoint_keep
  bool keep_seen = true;                ///< whether the model stores the items that each user has seen
};

/// How ranks of one machine are made to take the time of machines of their own, fast and slow.
struct EmulationConfig {
  double pace = 0.0;             ///< a step takes at least so many times its CPU time; 0: as long as it takes
  std::uint32_t slow_ranks = 0;  ///< the last so many
  double slow_factor = 1.0;      ///< a slow rank's steps take so many times longer
  double slow_share = 1.0;       ///< of half-sweeps, drawn for each slow rank
  std::uint64_t seed = 1;        ///< of the draw

  /// Other slow ranks from a moment on, until the next phase. What a phase does not name is as if nobody were slow.
  struct Phase {
    double from_seconds = 0.0;  ///< since training began
    std::uint32_t slow_ranks = 0;
    double slow_factor = 1.0;
    double slow_share = 1.0;
    std::optional<std::uint32_t> first_slow_rank{};  ///< nothing: the last ranks are the slow ones
  };
  std::vector<Phase> phases{};  ///< by rising time; before the first, the fields above hold
  double pause_seconds = 0.0;   ///< The length of a pause, in which a worker computes nothing. 0 means no pauses.
  double pause_share = 0.2;     ///< The fraction of each worker's time that its pauses fill.
};

struct Config {
  DataConfig data;
  ModelConfig model;
  SolverConfig solver;
  ComputeConfig compute;
  ReplicationConfig replication;
  ClusterConfig cluster;
  SecurityConfig security;
  EvaluateConfig evaluate;
  OutputConfig output;
  EmulationConfig emulation;
  /// Keys that follow from the data and that nobody has given, and model.rank likewise. Until the data is
  /// known they have values that fit some.
  std::vector<std::string> unnamed;
  std::vector<std::string> named;  ///< keys that a file or settings gave, whatever their values
};

/// What the caller needs of a configuration.
enum class ConfigUse {
  kTraining,  ///< data.train and output.model must be there
  kAny,       ///< whatever is there must be right; nothing need be
};

/// Reads a TOML file and applies `overrides` in order ("table.key=value", the value in TOML syntax; a bare word is
/// text, `a,b` is a list where the key takes one; nothing after `=` puts the key back to its default). Relative paths
/// in the file are relative to the working directory. Validates: every problem is Error{kBadInput} naming file and line
/// (or the override) and, for an unknown key, a likely candidate. Defaults that depend on other keys are filled in as
/// by resolve_defaults.
[[nodiscard]] Config load_config(const std::filesystem::path& file, const std::vector<std::string>& overrides,
                                 ConfigUse use = ConfigUse::kTraining);

/// The same from text; `name` stands for the file in messages.
[[nodiscard]] Config parse_config(std::string_view text, std::string_view name,
                                  const std::vector<std::string>& overrides, ConfigUse use = ConfigUse::kTraining);

/// Keys and their values, for programs that configure without a file: {{"model.rank", 128}}.
using SettingValue = std::variant<bool, std::int64_t, double, std::string, std::vector<std::string>>;
using Settings = std::vector<std::pair<std::string, SettingValue>>;

/// The same as if a file named `settings`, of which the later ones of a key count.
[[nodiscard]] Config make_config(const Settings& settings, ConfigUse use = ConfigUse::kAny);

/// "user=2,item=movieId" as columns; Error{kBadInput} for anything else, naming `option`.
[[nodiscard]] ColumnsConfig parse_columns(const std::string& text, const std::string& option);

/// "90 days", "12h" or "1 year" in seconds; Error{kBadInput} at `where` for anything else.
[[nodiscard]] double parse_duration(const std::string& text, const std::string& where);

/// Fills in, where they are not set, the defaults that follow from other keys: data.duplicates,
/// model.regularization_exponent, model.regularization, evaluate.metrics; with biases bias_regularization; with
/// implicit and no alpha unobserved_weight; with alpha values = "weight"; with stop_after stop_metric.
[[nodiscard]] Config resolve_defaults(Config config);

/// `config` as if a file named its `named` keys and those in which it differs from `defaults`: checked, with the errors
/// of parse_config, and with `unnamed` telling what else may follow from the data.
[[nodiscard]] Config as_given(const Config& config, const Config& defaults);

/// One row for each key: "table.key", its default as TOML text ("" where there is none: the key is required or absent
/// by default), and one line of help. The manual's key reference is generated from it.
struct ConfigKey {
  std::string name;
  std::string default_text;
  std::string help;
};
[[nodiscard]] const std::vector<ConfigKey>& config_keys();

/// The keys that differ from a default Config, as a TOML file that gives `config` again.
[[nodiscard]] std::string config_to_toml(const Config& given);

/// The same keys as settings from which make_config makes `config` again.
[[nodiscard]] Settings config_to_settings(const Config& given);

/// The configuration in full, defaults filled in, as a JSON object of tables.
[[nodiscard]] std::string config_to_json(const Config& config);

}  // namespace concerto
