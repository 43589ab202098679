// The keys themselves. To add one: a member in config.hpp and a row here.
#include "config/keys.hpp"

#include <algorithm>
#include <array>
#include <limits>

#include "concerto/base/ids.hpp"

namespace concerto::config {
namespace {

using Words = std::string_view;
constexpr std::array<Words, 3> kSplits{"random", "user", "last"};
constexpr std::array<Words, 7> kFormats{"auto", "text", "adjacency", "matrix_market", "libmf", "npz", "json_lines"};
constexpr std::array<Words, 3> kHeaders{"auto", "yes", "no"};
constexpr std::array<Words, 3> kMissing{"error", "skip", "keep"};
constexpr std::array<Words, 5> kDuplicates{"sum", "last", "last_line", "keep", "error"};
constexpr std::array<Words, 2> kObjectives{"explicit", "implicit"};
constexpr std::array<Words, 2> kValues{"ignore", "weight"};
constexpr std::array<Words, 2> kConfidences{"one_plus", "product"};
constexpr std::array<Words, 3> kSolvers{"als", "subspace", "sgd"};
constexpr std::array<Words, 2> kInners{"cg", "cholesky"};
constexpr std::array<Words, 4> kBackends{"auto", "reference", "cpu", "cuda"};
constexpr std::array<Words, 2> kGathers{"bf16", "fp32"};
constexpr std::array<Words, 2> kPrecisions{"int16", "fp32"};
constexpr std::array<Words, 2> kClips{"none", "range"};
constexpr std::array<Words, 3> kLevels{"strong", "bounded", "eventual"};
constexpr std::array<Words, 4> kTableLevels{"same", "strong", "bounded", "eventual"};
constexpr std::array<Words, 4> kControls{"fixed", "manual", "sentinel", "auto"};
constexpr std::array<Words, 2> kPlacements{"ring", "leased"};
constexpr std::array<Words, 3> kMoves{"auto", "factors", "grams"};
constexpr std::array<Words, 4> kCollectives{"auto", "gloo", "channel", "nccl"};

/// The highest port, less ranks.
constexpr std::uint32_t kMostPort = 60'000;
constexpr double kInfinity = std::numeric_limits<double>::infinity();
constexpr Range kShare{0.0, 1.0, true, true, "above 0 and below 1"};
constexpr Range kNotNegative{0.0, kInfinity, false, true, "a finite number, at least 0"};
constexpr Range kPositive{0.0, kInfinity, true, true, "a finite number above 0"};
constexpr Range kFinite{-kInfinity, kInfinity, true, true, "a finite number"};
constexpr Range kExponent{0.0, 10.0, false, false, "from 0 to 10"};
constexpr Range kAtLeastOne{1.0, kInfinity, false, true, "a finite number, at least 1"};
constexpr Range kShareOrAll{0.0, 1.0, true, false, "above 0 and at most 1"};
constexpr Range kUpToHalf{0.0, 0.5, false, false, "a share from 0 to 0.5, such as 0.01"};
constexpr Range kBelowOne{0.0, 1.0, false, true, "at least 0 and below 1"};

constexpr std::uint32_t kMostEpochs = 1'000'000;
constexpr std::uint32_t kMostCount = 1'000'000'000;
constexpr std::uint32_t kMostWindowKib = 1U << 20;  // a GiB
constexpr std::uint32_t kMostThreads = 4096;
constexpr std::uint32_t kMostSlowRanks = 65'536;
constexpr std::uint32_t kMostMilliseconds = 86'400'000;  // a day
constexpr std::uint32_t kHighestRank = 65'536;
constexpr std::uint64_t kMostInteger = std::numeric_limits<std::int64_t>::max();  // TOML's integers are signed

/// The place of a key: a member of a table of the configuration.
template <auto table, auto member>
auto& at(Config& config) {
  return config.*table.*member;
}

template <auto member>
auto& at_items(Config& config) {
  return config.replication.items.*member;
}
template <auto member>
auto& at_users(Config& config) {
  return config.replication.users.*member;
}

template <auto table, auto member>
auto& at_hot(Config& config) {
  return (config.replication.*table).hot.*member;
}
template <auto member>
auto& at_sentinel(Config& config) {
  return config.replication.sentinel.*member;
}
template <auto member>
auto& at_last_phase(Config& config) {
  return config.emulation.phases.back().*member;
}
std::uint32_t& at_first_slow_rank(Config& config) {
  return config.emulation.phases.back().first_slow_rank.emplace();
}

template <auto member>
auto& at_columns(Config& config) {
  return config.data.columns.*member;
}

/// The same in data.split, which comes to be with its first key.
template <auto member>
auto& at_split(Config& config) {
  if (!config.data.split) config.data.split.emplace();
  return *config.data.split.*member;
}

const std::vector<KeyRule>& rules() {
  static const std::vector<KeyRule> kRules{
      {"data.train", TextKey{at<&Config::data, &DataConfig::train>},
       "the ratings to train on: a file or a prepared directory; required"},
      {"data.test", TextKey{at<&Config::data, &DataConfig::test>},
       "held-out ratings: a file, or a prepared directory for its test part; excludes data.split"},
      {"data.split.test", RealKey{at_split<&SplitConfig::test>, kShare},
       "hold out this share of data.train instead of a file; required in data.split"},
      {"data.split.by", WordKey{at_split<&SplitConfig::by>, kSplits},
       "random: of all entries; user: of each user's entries; last: each user's latest (needs times)"},
      {"data.split.seed", LongCountKey{at_split<&SplitConfig::seed>, kMostInteger}, "of the random choice"},
      {"data.validation",
       FileOrShareKey{at<&Config::data, &DataConfig::validation_file>, at<&Config::data, &DataConfig::validation_share>,
                      kShare},
       "a file, or a share of the training entries, that early stopping watches"},
      {"data.format", WordKey{at<&Config::data, &DataConfig::format>, kFormats},
       "of the input files; auto recognizes each"},
      {"data.columns.user", ColumnKey{at_columns<&ColumnsConfig::user>},
       "text files: the column of users, by its name in the header or its number from 1; by default found by itself"},
      {"data.columns.item", ColumnKey{at_columns<&ColumnsConfig::item>}, "likewise the column of items"},
      {"data.columns.value", ColumnKey{at_columns<&ColumnsConfig::value>}, "likewise the column of ratings or counts"},
      {"data.columns.time", ColumnKey{at_columns<&ColumnsConfig::time>}, "likewise the column of times"},
      {"data.separator", TextKey{at<&Config::data, &DataConfig::separator>},
       "text files: what stands between fields: comma, semicolon, tab, space, pipe, colons, or the character itself; "
       "by default recognized"},
      {"data.header", WordKey{at<&Config::data, &DataConfig::header>, kHeaders},
       "text files: does the first line name the columns? auto: recognized"},
      {"data.encoding", TextKey{at<&Config::data, &DataConfig::encoding>},
       "text files: how characters are written, such as latin1 or shift_jis; by default recognized"},
      {"data.missing", WordKey{at<&Config::data, &DataConfig::missing>, kMissing},
       "text files: lines without an id or a value are an error, or left out (skip); keep: words such as NULL are ids"},
      {"data.duplicates", WordKey{at<&Config::data, &DataConfig::duplicates>, kDuplicates},
       "what becomes of entries of the same user and item; last: the newest; by default sum if implicit, else last"},
      {"data.min_value", OptionalRealKey{at<&Config::data, &DataConfig::min_value>, kFinite},
       "entries below this value are dropped"},
      {"data.min_count", CountKey{at<&Config::data, &DataConfig::min_count>, 1, kMostCount},
       "leave out items with fewer entries than this: with one or two, an item may top lists by chance"},
      {"data.users", LongCountKey{at<&Config::data, &DataConfig::users>, kMaxRows},
       "the number of users where ids are integers from 0; 0: taken from the data"},
      {"data.items", LongCountKey{at<&Config::data, &DataConfig::items>, kMaxRows}, "the number of items, likewise"},
      {"model.objective", WordKey{at<&Config::model, &ModelConfig::objective>, kObjectives},
       "explicit: fit the values of observed entries; implicit: the whole matrix counts"},
      {"model.rank", CountKey{at<&Config::model, &ModelConfig::rank>, 1, kHighestRank},
       "the length of a factor vector, 1 to 65,536"},
      {"model.biases", FlagKey{at<&Config::model, &ModelConfig::biases>},
       "a bias for each user and item; explicit only; by default true unless the regularization is given"},
      {"model.bias_regularization",
       OptionalRealKey{at<&Config::model, &ModelConfig::bias_regularization>, kNotNegative},
       "of the biases; by default from the data, or model.regularization where that is given"},
      {"model.regularization", OptionalRealKey{at<&Config::model, &ModelConfig::regularization>, kNotNegative},
       "the penalty on squared factors; by default from the data. Where it is given, the other keys that follow "
       "from the data have fixed defaults instead"},
      {"model.regularization_exponent",
       OptionalRealKey{at<&Config::model, &ModelConfig::regularization_exponent>, kExponent},
       "a row with n entries is penalized n^exponent times; by default 0.6 if explicit, 1 if implicit, 0 with "
       "model.alpha; 1 or 0 where the regularization is given"},
      {"model.values", WordKey{at<&Config::model, &ModelConfig::values>, kValues},
       "implicit, with unobserved_weight: ignore the values (each is 1) or weight entries by them; alpha uses them, or "
       "1 where the data has none"},
      {"model.unobserved_weight", OptionalRealKey{at<&Config::model, &ModelConfig::unobserved_weight>, kNotNegative},
       "implicit: the weight of every unobserved pair; by default from the data; 0.1 where the regularization "
       "is given; none with model.alpha"},
      {"model.alpha", OptionalRealKey{at<&Config::model, &ModelConfig::alpha>, kNotNegative},
       "implicit: confidence grows by alpha with the value; excludes model.unobserved_weight"},
      {"model.confidence", WordKey{at<&Config::model, &ModelConfig::confidence>, kConfidences},
       "with model.alpha: one_plus is 1 + alpha * abs(value), product is alpha * abs(value)"},
      {"model.nonnegative", FlagKey{at<&Config::model, &ModelConfig::nonnegative>},
       "factors of at least 0; solver.kind = \"sgd\" only"},
      {"model.seed", LongCountKey{at<&Config::model, &ModelConfig::seed>, kMostInteger},
       "of the initial factors and of the order of SGD"},
      {"model.init_stddev", RealKey{at<&Config::model, &ModelConfig::init_stddev>, kPositive},
       "standard deviation of initial factors, divided by sqrt(rank); by default from the data, or 0.1"},
      {"model.warm_start", TextKey{at<&Config::model, &ModelConfig::warm_start>},
       "a model directory to start from instead"},
      {"model.half_life", TextKey{at<&Config::model, &ModelConfig::half_life>},
       "implicit: an entry so much older than the newest one, such as \"90 days\", counts half as much; needs times"},
      {"solver.kind", WordKey{at<&Config::solver, &SolverConfig::kind>, kSolvers},
       "als: alternating least squares; subspace: the same by slices of the rank; sgd: explicit only; by default als, "
       "but sgd if explicit and neither the regularization nor a key of als is given"},
      {"solver.inner", WordKey{at<&Config::solver, &SolverConfig::inner>, kInners},
       "als: how rows are solved; cholesky is exact and ends at rank 1,024"},
      {"solver.cg_steps", CountKey{at<&Config::solver, &SolverConfig::cg_steps>, 1, 1000},
       "cg: steps a row in each half-sweep"},
      {"solver.cg_tolerance", RealKey{at<&Config::solver, &SolverConfig::cg_tolerance>, kBelowOne},
       "cg: a row takes no more steps once its residual is this share of its first one; 0: all of cg_steps"},
      {"solver.slice", CountKey{at<&Config::solver, &SolverConfig::slice>, 1, kHighestRank},
       "subspace: columns solved together"},
      {"solver.momentum", RealKey{at<&Config::solver, &SolverConfig::momentum>, kBelowOne},
       "als: extrapolation after each half-sweep; 0: none"},
      {"solver.accelerate", FlagKey{at<&Config::solver, &SolverConfig::accelerate>},
       "als: momentum that grows and fades over the epochs, so that fewer are needed"},
      {"solver.epochs", CountKey{at<&Config::solver, &SolverConfig::epochs>, 1, kMostEpochs},
       "passes over the data; by default 20 for sgd, 10 for other explicit solvers, else 15; 15 where "
       "the regularization is given"},
      {"solver.learning_rate", RealKey{at<&Config::solver, &SolverConfig::learning_rate>, kPositive},
       "sgd: of the first epoch; by default 0.08, or 0.05 where the regularization is given"},
      {"solver.decay", RealKey{at<&Config::solver, &SolverConfig::decay>, kNotNegative},
       "sgd: the rate of epoch e (from 0) is learning_rate / (1 + decay e); by default 0.1, or 0 where the "
       "regularization or the learning rate is given"},
      {"solver.value_scale", RealKey{at<&Config::solver, &SolverConfig::value_scale>, kPositive},
       "sgd: learns as if values were divided by this, so that a learning rate suits ratings of any scale; by default "
       "their standard deviation, or 1 where the regularization or the learning rate is given"},
      {"solver.stop_after", CountKey{at<&Config::solver, &SolverConfig::stop_after>, 0, kMostEpochs},
       "stop after this many epochs without improvement on data.validation; 0: never"},
      {"solver.stop_metric", MetricKey{at<&Config::solver, &SolverConfig::stop_metric>},
       "what stop_after watches; by default the first of evaluate.metrics"},
      {"solver.refit", FlagKey{at<&Config::solver, &SolverConfig::refit>},
       "once the best epoch is found, train again for so many on training and validation entries together; one process "
       "only"},
      {"compute.backend", WordKey{at<&Config::compute, &ComputeConfig::backend>, kBackends},
       "auto: the GPU where one can run, else the cpu, and the log says why; reference is slow and the specification"},
      {"compute.threads", CountKey{at<&Config::compute, &ComputeConfig::threads>, 0, kMostThreads},
       "0: every processor this process may use, within its CPU quota"},
      {"compute.deterministic", FlagKey{at<&Config::compute, &ComputeConfig::deterministic>},
       "the same bytes each time and for any number of ranks, at a price; one process on the cpu always is"},
      {"compute.gather", WordKey{at<&Config::compute, &ComputeConfig::gather>, kGathers},
       "cuda: the precision factors are read in; bf16 halves the bytes, fp32 does not round"},
      {"compute.memory_limit_bytes",
       LongCountKey{at<&Config::compute, &ComputeConfig::memory_limit_bytes>, kMostInteger},
       "of host memory: refuse to start what needs more; 0: what the machine has available"},
      {"replication.level", WordKey{at<&Config::replication, &ReplicationConfig::level>, kLevels},
       "of several ranks: strong, every step reads exactly what one process would show it; bounded, what it reads is "
       "at "
       "most max_lag sweeps behind that; eventual, at once, whatever is there"},
      {"replication.max_lag", CountKey{at<&Config::replication, &ReplicationConfig::max_lag>, 0, 1'000'000},
       "bounded: sweeps that a block may be behind when a step reads it"},
      {"replication.collective", WordKey{at<&Config::replication, &ReplicationConfig::collective>, kMoves},
       "als: gather solved factors, or Gram partials of items with users kept apart; auto: the fewer bytes"},
      {"replication.rounds", CountKey{at<&Config::replication, &ReplicationConfig::rounds>, 0, 4096},
       "als, subspace: steps of a rank in each half-sweep; the rows of one travel while the next is solved; 0: 16, or "
       "fewer (at least 4) where they would be too short to be worth an exchange"},
      {"replication.digest_every", CountKey{at<&Config::replication, &ReplicationConfig::digest_every>, 0, kMostEpochs},
       "epochs between comparisons of all copies on all ranks; 0: never"},
      {"replication.replicas", CountKey{at<&Config::replication, &ReplicationConfig::replicas>, 1, 1024, "all"},
       "copies of rows that not all ranks read (users under sgd), the owner's included, or \"all\"; so many ranks less "
       "one can be lost at once without losing such a row"},
      {"replication.window_kib", CountKey{at<&Config::replication, &ReplicationConfig::window_kib>, 64, kMostWindowKib},
       "bounded, eventual: KiB of blocks on their way to one rank and not acknowledged yet; bandwidth times twice the "
       "round trip is enough, and with more, newer versions queue in the network behind older ones"},
      {"replication.precision", WordKey{at<&Config::replication, &ReplicationConfig::precision>, kPrecisions},
       "bounded, eventual: how factors of als and subspace travel; int16: half the bytes, each row in steps of its "
       "own, "
       "off by at most 2^-15 of its largest value; fp32 does not round; sgd, and tables that are strong, never do"},
      {"replication.sample_seconds",
       RealKey{at<&Config::replication, &ReplicationConfig::sample_seconds>, kNotNegative},
       "bounded, eventual: between samples of how far the ranks' copies are from the owners' (the report's "
       "consistency_index); 0: never"},
      {"replication.items.level", WordKey{at_items<&TableReplicationConfig::level>, kTableLevels},
       "bounded, eventual: how far behind steps may read items; same: as replication.level says"},
      {"replication.items.max_lag", CountKey{at_items<&TableReplicationConfig::max_lag>, 0, 1'000'000},
       "items that are bounded by a level of their own"},
      {"replication.users.level", WordKey{at_users<&TableReplicationConfig::level>, kTableLevels},
       "likewise users; where one of the tables is strong, every step reads both as under strong"},
      {"replication.users.max_lag", CountKey{at_users<&TableReplicationConfig::max_lag>, 0, 1'000'000}, "likewise"},
      {"replication.control", WordKey{at<&Config::replication, &ReplicationConfig::control>, kControls},
       "who decides the level: fixed; manual, an operator, also from strong on; sentinel, which bounds drift (level is "
       "then eventual unless it is given); auto, the run itself, which starts as bounded"},
      {"replication.placement", WordKey{at<&Config::replication, &ReplicationConfig::placement>, kPlacements},
       "who owns a block: ring, all ranks equal shares; leased, blocks move from slow ranks to fast ones"},
      {"replication.sentinel.max_drift", RealKey{at_sentinel<&SentinelConfig::max_drift>, kPositive},
       "how far a copy of a block may be from its owner's, as a share of that one's norm"},
      {"replication.sentinel.within_ms", CountKey{at_sentinel<&SentinelConfig::within_ms>, 10, kMostMilliseconds},
       "no step reads a copy that has been further off for longer; several round trips at least"},
      {"replication.sentinel.max_loss_gap", RealKey{at_sentinel<&SentinelConfig::max_loss_gap>, kPositive},
       "by which share a rank's copies may have a higher loss on a fixed sample than the owners'"},
      {"replication.items.hot.rows", RealKey{at_hot<&ReplicationConfig::items, &HotRowsConfig::rows>, kUpToHalf},
       "the share of items, those with most entries, that travel first as blocks of their own; 0: none"},
      {"replication.items.hot.max_lag",
       CountKey{at_hot<&ReplicationConfig::items, &HotRowsConfig::max_lag>, 0, 1'000'000},
       "sweeps that these may be behind, whatever the level of the other items"},
      {"replication.users.hot.rows", RealKey{at_hot<&ReplicationConfig::users, &HotRowsConfig::rows>, kUpToHalf},
       "likewise users; not with sgd, where no rank reads those of another"},
      {"replication.users.hot.max_lag",
       CountKey{at_hot<&ReplicationConfig::users, &HotRowsConfig::max_lag>, 0, 1'000'000}, "likewise"},
      {"cluster.store", TextKey{at<&Config::cluster, &ClusterConfig::store>},
       "where ranks meet: embedded, the store that the launcher names; or etcd://HOST:PORT[,HOST:PORT...], which must "
       "be the launcher's --rendezvous too"},
      {"cluster.collectives", WordKey{at<&Config::cluster, &ClusterConfig::collectives>, kCollectives},
       "what connects the ranks: gloo (TCP); channel (TLS); nccl, which needs a GPU for each rank (not yet run on a "
       "device); auto: channel where encryption is required of links between machines, nccl where each rank computes "
       "on a GPU of its own and NCCL is found, else gloo, and the log says why"},
      {"cluster.network_interface", TextKey{at<&Config::cluster, &ClusterConfig::network_interface>},
       "of gloo and channel, such as \"eth0\"; by default the one that the machine's name leads to, or loopback within "
       "one machine; NCCL chooses for itself, or by NCCL_SOCKET_IFNAME"},
      {"cluster.channel_port", CountKey{at<&Config::cluster, &ClusterConfig::channel_port>, 0, kMostPort},
       "rank r listens for channels at this port + r, for messages of levels but strong at this port + ranks + r; 0: "
       "at "
       "any"},
      {"cluster.channel_reached_at", TextKey{at<&Config::cluster, &ClusterConfig::channel_reached_at>},
       "HOST:PORT, if others reach rank r's channels not where it listens but at PORT + r (PORT + ranks + r) of HOST: "
       "a "
       "relay, a forwarded port"},
      {"cluster.meet_limit_ms", CountKey{at<&Config::cluster, &ClusterConfig::meet_limit_ms>, 1, kMostMilliseconds},
       "how long ranks wait for each other at the start"},
      {"cluster.operation_limit_ms",
       CountKey{at<&Config::cluster, &ClusterConfig::operation_limit_ms>, 1, kMostMilliseconds},
       "how long a rank waits for the others in one exchange"},
      {"cluster.heartbeat_ms", CountKey{at<&Config::cluster, &ClusterConfig::heartbeat_ms>, 10, kMostMilliseconds},
       "between signs of life"},
      {"cluster.dead_after_ms", CountKey{at<&Config::cluster, &ClusterConfig::dead_after_ms>, 100, kMostMilliseconds},
       "a rank without a sign of life for so long is dead"},
      {"cluster.stalled_after_ms",
       CountKey{at<&Config::cluster, &ClusterConfig::stalled_after_ms>, 100, kMostMilliseconds},
       "a rank that others wait for, and that solves no row and moves no byte for so long, is stalled"},
      {"cluster.store_silence_ms",
       CountKey{at<&Config::cluster, &ClusterConfig::store_silence_ms>, 100, kMostMilliseconds},
       "how long a run waits for an etcd that does not answer"},
      {"cluster.ports", TextKey{at<&Config::cluster, &ClusterConfig::ports>},
       "the ports of which each rank takes free ones, such as \"29400-29499\"; by default any"},
      {"security.require_encryption", FlagKey{at<&Config::security, &SecurityConfig::require_encryption>},
       "refuse what would send factors between machines in the clear"},
      {"security.trusted_fabric", FlagKey{at<&Config::security, &SecurityConfig::trusted_fabric>},
       "allow it all the same: nobody listens on this network"},
      {"security.plain_channel", FlagKey{at<&Config::security, &SecurityConfig::plain_channel>},
       "channels among ranks are not encrypted, and peers are believed who they say they are"},
      {"security.authority", TextKey{at<&Config::security, &SecurityConfig::authority>},
       "of etcd: file of the certificate authority (PEM); by default the launcher's --store-authority, else the "
       "system's"},
      {"security.certificate", TextKey{at<&Config::security, &SecurityConfig::certificate>},
       "of etcd: file of the certificate that ranks show; by default the launcher's --store-certificate"},
      {"security.private_key", TextKey{at<&Config::security, &SecurityConfig::private_key>},
       "of etcd: file of its private key; by default the launcher's --store-key"},
      {"security.credentials", TextKey{at<&Config::security, &SecurityConfig::credentials>},
       "of etcd: file of mode 0600 with USER:PASSWORD; by default the launcher's --store-credentials"},
      {"security.at_rest_key", TextKey{at<&Config::security, &SecurityConfig::at_rest_key>},
       "encrypts the model and snapshots, and opens encrypted data: a key file, or \"command:\" and what prints the "
       "key"},
      {"security.audit_log", TextKey{at<&Config::security, &SecurityConfig::audit_log>},
       "file to which joins, refusals, changes and snapshots are added, chained and signed"},
      {"evaluate.metrics", MetricListKey{at<&Config::evaluate, &EvaluateConfig::metrics>},
       "such as [\"rmse\", \"recall@20\"]; by default rmse and mae if explicit, else recall@20 and ndcg@20"},
      {"evaluate.every", CountKey{at<&Config::evaluate, &EvaluateConfig::every>, 0, kMostEpochs},
       "epochs between evaluations; 0: only at the end"},
      {"evaluate.sampled_users", CountKey{at<&Config::evaluate, &EvaluateConfig::sampled_users>, 0, kMostCount},
       "between epochs, rank the test part for about so many users; at the end it is ranked for all; 0: always for "
       "all"},
      {"evaluate.clip", WordKey{at<&Config::evaluate, &EvaluateConfig::clip>, kClips},
       "range: predictions are clipped to the range of training values"},
      {"evaluate.item_to_item", FlagKey{at<&Config::evaluate, &EvaluateConfig::item_to_item>},
       "rank the test part by likeness of items too, a simple model that is hard to beat; one process only"},
      {"output.model", TextKey{at<&Config::output, &OutputConfig::model>},
       "the directory the model is written to; required"},
      {"output.report", TextKey{at<&Config::output, &OutputConfig::report>},
       "a file for the report of the run (JSON); by default none"},
      {"output.publish_if", ConditionListKey{at<&Config::output, &OutputConfig::publish_if>},
       "write the model only if all of these hold, such as [\"recall@20 >= 0.95 * previous\", \"rmse < popularity\"]; "
       "previous is the model that stands there, measured on the same test part; else the exit status is 3"},
      {"output.versions", TextKey{at<&Config::output, &OutputConfig::versions>},
       "a folder to which each rank of several writes its blocks as they change, with times, for judging quality over "
       "time afterwards; by default none"},
      {"output.tag", TextKey{at<&Config::output, &OutputConfig::tag>},
       "the name of this version in output.model, which then holds several; by default a plain model"},
      {"output.snapshots", TextKey{at<&Config::output, &OutputConfig::snapshots>},
       "a folder for snapshots, from which `concerto train --resume` goes on; by default none are taken"},
      {"output.snapshot_every", IntervalKey{at<&Config::output, &OutputConfig::snapshot_every>},
       "between snapshots: a number of epochs, or a time such as \"60s\""},
      {"output.snapshot_keep", CountKey{at<&Config::output, &OutputConfig::snapshot_keep>, 1, kMostEpochs},
       "the newest so many snapshots stay"},
      {"emulation.pace", RealKey{at<&Config::emulation, &EmulationConfig::pace>, kNotNegative},
       "ranks on one machine that take the time of machines of their own: each step lasts at least so many times its "
       "CPU time; needs compute.threads = 1; 0: as long as it takes"},
      {"emulation.slow_ranks", CountKey{at<&Config::emulation, &EmulationConfig::slow_ranks>, 0, kMostSlowRanks},
       "the last so many ranks are slow"},
      {"emulation.slow_factor", RealKey{at<&Config::emulation, &EmulationConfig::slow_factor>, kAtLeastOne},
       "how many times longer a slow rank's steps last"},
      {"emulation.slow_share", RealKey{at<&Config::emulation, &EmulationConfig::slow_share>, kShareOrAll},
       "in which share of half-sweeps, drawn for each slow rank; the same under every level"},
      {"emulation.seed", LongCountKey{at<&Config::emulation, &EmulationConfig::seed>, kMostInteger}, "of that draw"},
      {"emulation.phases", PhaseListKey{at<&Config::emulation, &EmulationConfig::phases>},
       "who is slow from which second of training on: tables of from_seconds, slow_ranks, slow_factor, slow_share, and "
       "first_slow_rank where it is not the last ranks"},
  };
  return kRules;
}

constexpr std::array<std::string_view, 17> kTables{"data",
                                                   "data.split",
                                                   "data.columns",
                                                   "model",
                                                   "solver",
                                                   "compute",
                                                   "replication",
                                                   "replication.items",
                                                   "replication.items.hot",
                                                   "replication.users",
                                                   "replication.users.hot",
                                                   "replication.sentinel",
                                                   "cluster",
                                                   "security",
                                                   "evaluate",
                                                   "output",
                                                   "emulation"};
constexpr std::array<std::string_view, 1> kPlanned{"replication.block_rows"};

}  // namespace

std::span<const KeyRule> key_rules() {
  return rules();
}

std::span<const KeyRule> phase_rules() {
  using Phase = EmulationConfig::Phase;
  static const std::vector<KeyRule> kRules{
      {"from_seconds", RealKey{at_last_phase<&Phase::from_seconds>, kNotNegative}, {}},
      {"slow_ranks", CountKey{at_last_phase<&Phase::slow_ranks>, 0, kMostSlowRanks}, {}},
      {"slow_factor", RealKey{at_last_phase<&Phase::slow_factor>, kAtLeastOne}, {}},
      {"slow_share", RealKey{at_last_phase<&Phase::slow_share>, kShareOrAll}, {}},
      {"first_slow_rank", CountKey{at_first_slow_rank, 0, kMostSlowRanks}, {}},
  };
  return kRules;
}

const KeyRule* find_rule(std::string_view name) {
  const auto found =
      std::find_if(rules().begin(), rules().end(), [&](const KeyRule& rule) { return rule.name == name; });
  return found == rules().end() ? nullptr : &*found;
}

std::span<const std::string_view> key_names() {
  static const std::vector<std::string_view> kNames = [] {
    std::vector<std::string_view> names;
    for (const KeyRule& rule : rules()) names.push_back(rule.name);
    return names;
  }();
  return kNames;
}

std::span<const std::string_view> table_names() {
  return kTables;
}

bool is_planned(std::string_view name) {
  return std::any_of(kPlanned.begin(), kPlanned.end(), [&](std::string_view planned) {
    return name == planned || (name.starts_with(planned) && name[planned.size()] == '.');
  });
}

}  // namespace concerto::config
