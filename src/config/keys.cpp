// The keys themselves. To add one: a member in config.hpp and a row here.
#include "config/keys.hpp"

#include <algorithm>
#include <array>
#include <limits>

#include "concerto/base/ids.hpp"

namespace concerto::config {
namespace {

using Words = std::string_view;
constexpr std::array<Words, 7> kSplits{"random", "user", "last", "last_basket", "time", "new_items", "new_users"};
constexpr std::array<Words, 3> kOutliers{"cap", "keep", "error"};
constexpr std::array<Words, 3> kIds{"auto", "labels", "indices"};
constexpr std::array<Words, 2> kDefaults{"auto", "fixed"};
constexpr std::array<Words, 8> kFormats{"auto",  "text", "adjacency",  "matrix_market",
                                        "libmf", "npz",  "json_lines", "parquet"};
constexpr std::array<Words, 3> kHeaders{"auto", "yes", "no"};
constexpr std::array<Words, 3> kMissing{"error", "skip", "keep"};
constexpr std::array<Words, 5> kDuplicates{"sum", "last", "last_line", "keep", "error"};
constexpr std::array<Words, 2> kObjectives{"explicit", "implicit"};
constexpr std::array<Words, 3> kLosses{"squared", "softmax", "auto"};
constexpr std::array<Words, 2> kValues{"ignore", "weight"};
constexpr std::array<Words, 2> kConfidences{"one_plus", "product"};
constexpr std::array<Words, 3> kSolvers{"als", "subspace", "sgd"};
constexpr std::array<Words, 3> kInners{"cg", "pcg", "cholesky"};
constexpr std::array<Words, 4> kBackends{"auto", "reference", "cpu", "cuda"};
constexpr std::array<Words, 3> kGathers{"auto", "bf16", "fp32"};
constexpr std::array<Words, 3> kPrecisions{"int16", "fp32", "int8"};
constexpr std::array<Words, 2> kClips{"none", "range"};
constexpr std::array<Words, 3> kLevels{"strong", "bounded", "eventual"};
constexpr std::array<Words, 4> kTableLevels{"same", "strong", "bounded", "eventual"};
constexpr std::array<Words, 4> kControls{"fixed", "manual", "sentinel", "auto"};
constexpr std::array<Words, 2> kPlacements{"ring", "leased"};
constexpr std::array<Words, 3> kLayouts{"auto", "replicated", "partitioned"};
constexpr std::array<Words, 3> kMoves{"auto", "factors", "grams"};
constexpr std::array<Words, 4> kCollectives{"auto", "gloo", "channel", "nccl"};

/// The highest port, less ranks.
constexpr std::uint32_t kMostPort = 60'000;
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
       "The training data: a file, a directory of part files, a glob pattern or a prepared directory, which may be on "
       "S3. Required."},
      {"data.test", TextKey{at<&Config::data, &DataConfig::test>},
       "The test set: a file, or a prepared directory that contains a test set. Cannot be combined with data.split."},
      {"data.split.test", FileOrShareKey{nullptr, at_split<&SplitConfig::test>, at_split<&SplitConfig::period>, kShare},
       "The part of data.train to hold out as the test set: a fraction, the latest period such as \"14d\", or "
       "everything from a date on, such as \"2024-03-01\"."},
      {"data.split.by", WordKey{at_split<&SplitConfig::by>, kSplits},
       "How the test and validation sets are chosen: \"random\" samples from all interactions, \"user\" samples from "
       "each user's interactions, \"last\" takes each user's latest interactions, \"last_basket\" also keeps equal "
       "times together, and \"time\" takes everything after one point in time. These three require timestamps. "
       "\"new_items\" and \"new_users\" hold out all interactions of a fraction of the items or users. With a period, "
       "or with model.auto and timestamps, the default is \"time\"."},
      {"data.split.seed", LongCountKey{at_split<&SplitConfig::seed>, kMostInteger}, "The random seed of the split."},
      {"data.validation",
       FileOrShareKey{at<&Config::data, &DataConfig::validation_file>, at<&Config::data, &DataConfig::validation_share>,
                      at<&Config::data, &DataConfig::validation_period>, kShare},
       "The validation set for early stopping, tuning and model.auto: a file, or a fraction, period or date as in "
       "data.split.test."},
      {"data.format", WordKey{at<&Config::data, &DataConfig::format>, kFormats},
       "The format of the data files. If \"auto\", the format of each file is detected automatically."},
      {"data.columns.user", ColumnKey{at_columns<&ColumnsConfig::user>},
       "The user column of text files, as a name from the header or a number starting at 1. Detected by default."},
      {"data.columns.item", ColumnKey{at_columns<&ColumnsConfig::item>},
       "The item column of text files, as a name or a number. Detected by default."},
      {"data.columns.value", ColumnKey{at_columns<&ColumnsConfig::value>},
       "The column of ratings or counts in text files, as a name or a number, or \"none\" to read no values. Detected "
       "by default."},
      {"data.columns.time", ColumnKey{at_columns<&ColumnsConfig::time>},
       "The timestamp column of text files, as a name or a number. Detected by default."},
      {"data.columns.event", ColumnKey{at_columns<&ColumnsConfig::event>},
       "The column of event types, as a name or a number, or \"none\" if there is none. Detected by default."},
      {"data.events", TextKey{at<&Config::data, &DataConfig::events>},
       "The weight of each event type, such as \"view=1,purchase=10,dislike=0,search=skip\". An event of weight 0 only "
       "marks its item as seen, and \"skip\" leaves the event out. With \"view=1:show\", a view is learned but does "
       "not hide its item. An unlisted type is an error unless the type \"*\" "
       "is listed. With this key, model.objective defaults to \"implicit\" and model.values to \"weight\"."},
      {"data.event_store", TextKey{at<&Config::data, &DataConfig::event_store>},
       "The event store of a server: the path of an SQLite file, or a postgresql:// URL. Its events are added to "
       "data.train, and its erased users are left out."},
      {"data.event_position", LongCountKey{at<&Config::data, &DataConfig::event_position>, std::uint64_t{1} << 53U},
       "Reads data.event_store only up to the position that an earlier model has recorded, to repeat that run. If 0, "
       "all events are read."},
      {"data.event_archive", TextKey{at<&Config::data, &DataConfig::event_archive>},
       "The archive of data.event_store, if it is not where the store has recorded it."},
      {"data.separator", TextKey{at<&Config::data, &DataConfig::separator>},
       "The field separator of text files: \"comma\", \"semicolon\", \"tab\", \"space\", \"pipe\", \"colons\" (::), or "
       "the character itself. Detected by default."},
      {"data.header", WordKey{at<&Config::data, &DataConfig::header>, kHeaders},
       "Whether the first line of a text file contains the column names. If \"auto\", the header is detected "
       "automatically."},
      {"data.encoding", TextKey{at<&Config::data, &DataConfig::encoding>},
       "The character encoding of text files, such as \"latin1\" or \"shift_jis\". By default UTF-8, UTF-16 and "
       "Windows-1252 are detected."},
      {"data.missing", WordKey{at<&Config::data, &DataConfig::missing>, kMissing},
       "How to handle lines without an id or a value: \"error\" rejects the file, \"skip\" drops and counts the lines, "
       "and \"keep\" treats words such as NULL as ordinary ids."},
      {"data.duplicates", WordKey{at<&Config::data, &DataConfig::duplicates>, kDuplicates},
       "How to combine repeated interactions of the same user and item. \"last\" keeps the newest interaction, and "
       "\"last_line\" keeps the one that comes last in the file. The default is \"sum\" for implicit feedback and "
       "\"last\" for ratings."},
      {"data.min_value", OptionalRealKey{at<&Config::data, &DataConfig::min_value>, kFinite},
       "Drops interactions whose value is below this number."},
      {"data.max_value", OptionalRealKey{at<&Config::data, &DataConfig::max_value>, kFinite},
       "Drops interactions whose value is above this number."},
      {"data.outliers", WordKey{at<&Config::data, &DataConfig::outliers>, kOutliers},
       "How to handle the few values, summed weights or timestamps that lie far outside all others: \"cap\" replaces "
       "them with the "
       "nearest ordinary one and warns, \"keep\" leaves values and sums unchanged, and \"error\" rejects the data."},
      {"data.min_count", CountKey{at<&Config::data, &DataConfig::min_count>, 1, kMostCount},
       "Drops items that fewer than this number of users have interacted with. An item with only one or two users can "
       "reach the top of the recommendations by chance."},
      {"data.ids", WordKey{at<&Config::data, &DataConfig::ids>, kIds},
       "\"labels\" gives each distinct id a row, and \"indices\" treats integer ids as row numbers. With \"auto\", "
       "integers from 0 are row numbers, unless there would be more than 10,000 rows of which under 1% are used."},
      {"data.users", LongCountKey{at<&Config::data, &DataConfig::users>, kMaxRows},
       "The number of users, if ids are integers starting at 0. If 0, the number is taken from the data."},
      {"data.items", LongCountKey{at<&Config::data, &DataConfig::items>, kMaxRows},
       "The number of items, if ids are integers starting at 0. If 0, the number is taken from the data."},
      {"data.item_features", TextKey{at<&Config::data, &DataConfig::item_features>},
       "A file with features of the items: a table, long rows of id, feature and value, or a .npy or .npz matrix. "
       "Items that occur only in this file can be recommended too."},
      {"data.user_features", TextKey{at<&Config::data, &DataConfig::user_features>},
       "A file with features of the users, in the same forms as data.item_features."},
      {"data.item_feature_roles", RoleListKey{at<&Config::data, &DataConfig::item_feature_roles>},
       "Overrides the detected roles of columns in data.item_features, as in [\"year=category\", \"title=text\"]. The "
       "roles are id, category, number, list, text and ignore."},
      {"data.user_feature_roles", RoleListKey{at<&Config::data, &DataConfig::user_feature_roles>},
       "The same for the columns in data.user_features."},
      {"model.objective", WordKey{at<&Config::model, &ModelConfig::objective>, kObjectives},
       "\"explicit\" predicts the observed ratings. \"implicit\" ranks items from implicit feedback, and treats "
       "unobserved pairs as weak negatives."},
      {"model.auto", FlagKey{at<&Config::model, &ModelConfig::automatic>},
       "Whether to choose the loss, regularization, trend, recency, own counts and use of features on a validation set "
       "before training. The keys that you set keep their values. It is on if the data has no values and "
       "model.objective is not set."},
      {"model.loss", WordKey{at<&Config::model, &ModelConfig::loss>, kLosses},
       "For implicit feedback: \"squared\" is the loss of ALS. \"softmax\" usually gives better recommendations on "
       "sparse data, but takes longer. \"auto\" compares the two on a part of the training data and trains with the "
       "better one."},
      {"model.rank", CountKey{at<&Config::model, &ModelConfig::rank>, 1, kHighestRank},
       "The number of factors, which is the dimension of the embeddings. More factors usually give a better model but "
       "take more time and memory."},
      {"model.defaults", WordKey{at<&Config::model, &ModelConfig::defaults>, kDefaults},
       "With \"auto\", every hyperparameter that you do not set is chosen from the data. With \"fixed\", setting "
       "model.regularization or solver.learning_rate also gives related keys constant defaults. The default is "
       "\"auto\", but a file or a C++ configuration that sets one of those two keys must set this one too."},
      {"model.feature_regularization", RealKey{at<&Config::model, &ModelConfig::feature_regularization>, kPositive},
       "The L2 penalty on the map from features to factors. Higher values make rare features count less."},
      {"model.feature_strength", RealKey{at<&Config::model, &ModelConfig::feature_strength>, kUpToOne},
       "For ALS: each row is regularized towards this fraction of what its features predict. Higher values help "
       "cold users and items if the features are informative, and harm the others if they are not."},
      {"model.calibrate", FlagKey{at<&Config::model, &ModelConfig::calibrate>},
       "For implicit feedback: whether cold items, whose factors come from their features, are scaled so that they can "
       "compete with the other items."},
      {"model.cold_share", OptionalRealKey{at<&Config::model, &ModelConfig::cold_share>, kBelowOne},
       "For implicit feedback with item features: the fraction of the top 20 that new items are to fill. By default it "
       "is the share of the latest interactions that went to new items."},
      {"model.cold_scale", RealKey{at<&Config::model, &ModelConfig::cold_scale>, kPositive},
       "For implicit feedback: multiplies the factors of cold items. Values above 1 put more cold items into the "
       "recommendations."},
      {"model.biases", FlagKey{at<&Config::model, &ModelConfig::biases>},
       "Whether to learn a bias for each user and item. Explicit objective only. The default is true, or false with "
       "model.nonnegative or fixed defaults."},
      {"model.bias_regularization",
       OptionalRealKey{at<&Config::model, &ModelConfig::bias_regularization>, kNotNegative},
       "The L2 penalty on the biases. By default it is chosen from the data. The fixed default is "
       "model.regularization."},
      {"model.regularization", OptionalRealKey{at<&Config::model, &ModelConfig::regularization>, kNotNegative},
       "The L2 penalty on the factors. Raise it if the model overfits. By default it is chosen from the data. If you "
       "set it with model.defaults = \"fixed\", the other hyperparameters take their fixed defaults."},
      {"model.regularization_exponent",
       OptionalRealKey{at<&Config::model, &ModelConfig::regularization_exponent>, kExponent},
       "The penalty of a user or item with n interactions is multiplied by n to this power. The default is 0.6 for "
       "ratings, 1 for implicit feedback, and 0 with model.alpha. The fixed default for ratings is 1."},
      {"model.values", WordKey{at<&Config::model, &ModelConfig::values>, kValues},
       "For implicit feedback: \"ignore\" gives every interaction the weight 1, and \"weight\" uses its value as the "
       "weight. If model.alpha is set, the values are always used, and data without values has the value 1."},
      {"model.unobserved_weight", OptionalRealKey{at<&Config::model, &ModelConfig::unobserved_weight>, kNotNegative},
       "For implicit feedback: the weight of each unobserved pair. By default it is chosen from the data. The fixed "
       "default is 0.1. Cannot be combined with model.alpha."},
      {"model.alpha", OptionalRealKey{at<&Config::model, &ModelConfig::alpha>, kNotNegative},
       "For implicit feedback: how fast the confidence grows with the value of an interaction, as in the implicit "
       "library and Spark. Cannot be combined with model.unobserved_weight."},
      {"model.confidence", WordKey{at<&Config::model, &ModelConfig::confidence>, kConfidences},
       "The confidence formula for model.alpha: \"one_plus\" is 1 + alpha * abs(value), and \"product\" is alpha * "
       "abs(value)."},
      {"model.temperature", OptionalRealKey{at<&Config::model, &ModelConfig::temperature>, kTemperature},
       "For the softmax loss: scores are divided by this number. Raise it if the model overfits. By default it is "
       "chosen from the data."},
      {"model.balance", OptionalRealKey{at<&Config::model, &ModelConfig::balance>, kBalance},
       "For the softmax loss: the weight of the negatives, relative to the interactions. 1 is the plain softmax, and "
       "training can collapse above about 1.3. By default it is chosen from the data."},
      {"model.popularity", RealKey{at<&Config::model, &ModelConfig::popularity>, kUpToOne},
       "For the softmax loss: an item's probability is multiplied by its number of interactions to this power. With 0, "
       "scores are plain cosines. By default it is chosen from the data."},
      {"model.nonnegative", FlagKey{at<&Config::model, &ModelConfig::nonnegative>},
       "Whether to keep all factors non-negative. Needs the squared loss, and solver.kind = \"sgd\" or \"als\". ALS "
       "then solves each row exactly, and supports at most 1,024 factors."},
      {"model.center", FlagKey{at<&Config::model, &ModelConfig::center>},
       "Whether to subtract the mean rating before the factorization, and add it to every score. If false, the model's "
       "mean is 0, as in Spark. Explicit objective only."},
      {"model.seed", LongCountKey{at<&Config::model, &ModelConfig::seed>, kMostInteger},
       "The random seed of the initial factors, the order of SGD updates and the sampled negatives."},
      {"model.init_stddev", RealKey{at<&Config::model, &ModelConfig::init_stddev>, kPositive},
       "The scale of the random initial factors. Their standard deviation is this value divided by sqrt(model.rank). "
       "The default is chosen from the data for ratings and for solver.inner = \"pcg\", and is 0.1 otherwise."},
      {"model.warm_start", TextKey{at<&Config::model, &ModelConfig::warm_start>},
       "A model directory whose factors are used as the initial factors."},
      {"model.half_life", TextKey{at<&Config::model, &ModelConfig::half_life>},
       "For implicit feedback: the age, such as \"90 days\", at which the weight of an interaction is halved. Age is "
       "measured from the end of the log. Needs timestamps."},
      {"model.trend", TextKey{at<&Config::model, &ModelConfig::trend>},
       "For implicit feedback: gives each item its recent popularity, counted with this half-life, such as \"7d\". "
       "Tastes still come from all data. Needs timestamps. \"none\" keeps model.auto from trying a trend."},
      {"model.recency", RealKey{at<&Config::model, &ModelConfig::recency>, kRecency},
       "For implicit feedback: after training, each user is computed again with the weight 1 / k to this power on "
       "their k-th newest item. Try 1. Needs timestamps."},
      {"model.repeats", FlagKey{at<&Config::model, &ModelConfig::repeats>},
       "Whether items that a user already has are recommended again, and count as hits in ranking metrics. Otherwise "
       "they are left out of both the lists and the test set."},
      {"model.repeat_weight", RealKey{at<&Config::model, &ModelConfig::repeat_weight>, kListWeight},
       "With model.repeats: adds this weight to an item's score for each day on which the user had it. The model's "
       "best "
       "item then has the score 1. Try 1. Needs timestamps."},
      {"model.repeat_half_life", TextKey{at<&Config::model, &ModelConfig::repeat_half_life>},
       "The age, such as \"120d\", at which such a day counts half. By default, all days count the same."},
      {"model.bestseller_weight", RealKey{at<&Config::model, &ModelConfig::bestseller_weight>, kListWeight},
       "With model.repeat_weight: adds this weight to the score of the most popular item, and less to the next ones."},
      {"solver.kind", WordKey{at<&Config::solver, &SolverConfig::kind>, kSolvers},
       "The algorithm: \"als\" is alternating least squares, \"subspace\" is iALS++, and \"sgd\" is stochastic "
       "gradient descent, which supports only ratings. The default is \"sgd\" for ratings, unless a key that only ALS "
       "uses is set. In all other cases, and as the fixed default, it is \"als\"."},
      {"solver.inner", WordKey{at<&Config::solver, &SolverConfig::inner>, kInners},
       "How ALS solves the system of each user or item: by preconditioned (\"pcg\") or plain (\"cg\") conjugate "
       "gradient, or exactly (\"cholesky\"). Only \"cg\" supports more than 1,024 factors. Most runs on implicit "
       "feedback default to \"pcg\". Otherwise, and as the fixed default, it is \"cg\"."},
      {"solver.cg_steps", CountKey{at<&Config::solver, &SolverConfig::cg_steps>, 1, 1000},
       "The number of conjugate gradient steps for each row in each sweep. More steps take longer but come closer to "
       "the exact solution."},
      {"solver.cg_tolerance", RealKey{at<&Config::solver, &SolverConfig::cg_tolerance>, kBelowOne},
       "Conjugate gradient stops for a row when its residual has fallen to this fraction of the initial residual. If "
       "0, the solver always takes solver.cg_steps steps."},
      {"solver.slice", CountKey{at<&Config::solver, &SolverConfig::slice>, 1, kHighestRank},
       "The block size of iALS++: the number of factors that the subspace solver updates together."},
      {"solver.negatives", CountKey{at<&Config::solver, &SolverConfig::negatives>, 1, 65'536},
       "For the softmax loss: the number of negatives that each user and item is compared with in the last epoch. The "
       "first epoch uses a third as many."},
      {"solver.momentum", RealKey{at<&Config::solver, &SolverConfig::momentum>, kBelowOne},
       "For ALS: extrapolates the factors by this fraction of their change after each sweep. 0 turns it off."},
      {"solver.accelerate", FlagKey{at<&Config::solver, &SolverConfig::accelerate>},
       "For ALS: applies momentum on an automatic schedule, so that fewer epochs are needed. It works at every "
       "consistency level on implicit feedback, and needs synchronous training on ratings."},
      {"solver.epochs", CountKey{at<&Config::solver, &SolverConfig::epochs>, 1, kMostEpochs},
       "The number of passes over the data. The default is 20 for SGD, 10 for other solvers on ratings, and 15 for "
       "implicit feedback, or 30 with the softmax loss. The fixed default is 15. With solver.tolerance, training can "
       "end sooner."},
      {"solver.tolerance", RealKey{at<&Config::solver, &SolverConfig::tolerance>, kBelowOne},
       "For ALS: once an epoch lowers the loss by less than this fraction, the next epoch is the last. The default is "
       "0.001 if solver.inner is \"pcg\" and solver.epochs is not set. Otherwise, and as the fixed default, it is 0, "
       "and all epochs run. On ratings, it applies only to synchronous training."},
      {"solver.learning_rate", RealKey{at<&Config::solver, &SolverConfig::learning_rate>, kPositive},
       "The learning rate of SGD in the first epoch. The default is 0.08, or 0.25 for non-negative factors without a "
       "mean or biases. The fixed default is 0.05."},
      {"solver.decay", RealKey{at<&Config::solver, &SolverConfig::decay>, kNotNegative},
       "The learning rate of SGD in epoch e, counted from 0, is learning_rate / (1 + decay * e). The default is 0.1, "
       "and the fixed default is 0."},
      {"solver.value_scale", RealKey{at<&Config::solver, &SolverConfig::value_scale>, kPositive},
       "SGD learns as if the ratings were divided by this number, so that one learning rate suits any rating scale. "
       "The default is the standard deviation of the ratings, and the fixed default is 1."},
      {"solver.stop_after", CountKey{at<&Config::solver, &SolverConfig::stop_after>, 0, kMostEpochs},
       "Early stopping: training ends after this many epochs without improvement on data.validation. 0 turns it off."},
      {"solver.stop_metric", MetricKey{at<&Config::solver, &SolverConfig::stop_metric>},
       "The metric that early stopping monitors. The default is the first of evaluate.metrics."},
      {"solver.refit", FlagKey{at<&Config::solver, &SolverConfig::refit>},
       "Whether to train again on the training and validation sets together, for the number of epochs that scored best "
       "on the validation set."},
      {"compute.backend", WordKey{at<&Config::compute, &ComputeConfig::backend>, kBackends},
       "Where to compute. \"auto\" uses a GPU if one is usable and the CPU otherwise. The log gives the reason for the "
       "choice. \"cuda:1\" selects the second GPU. \"reference\" is a slow, simple implementation that the other "
       "backends are tested against."},
      {"compute.threads", CountKey{at<&Config::compute, &ComputeConfig::threads>, 0, kMostThreads},
       "The number of threads. 0 uses all cores that the process may run on, within its CPU quota."},
      {"compute.deterministic", FlagKey{at<&Config::compute, &ComputeConfig::deterministic>},
       "Whether repeated runs must give bit-identical results, which can slow down training. SGD results still depend "
       "on the number of workers. Training in a single process on a CPU is always deterministic."},
      {"compute.gather", WordKey{at<&Config::compute, &ComputeConfig::gather>, kGathers},
       "The precision in which training reads the factor matrix that it holds fixed. \"bf16\" halves the memory "
       "traffic, and \"fp32\" avoids rounding. \"auto\" means bf16 on a GPU and fp32 on a CPU. The model is always "
       "stored in fp32."},
      {"compute.memory_limit_bytes",
       LongCountKey{at<&Config::compute, &ComputeConfig::memory_limit_bytes>, kMostInteger},
       "The host memory limit of each process. A run that is predicted to exceed the limit is rejected before it "
       "starts. If 0, the limit is the available memory."},
      {"replication.level", WordKey{at<&Config::replication, &ReplicationConfig::level>, kLevels},
       "The consistency level of distributed training. \"strong\" is synchronous: every step waits for the factors of "
       "all workers. \"bounded\" allows a staleness of up to replication.max_lag sweeps, and \"eventual\" sets no "
       "limit. On implicit feedback, these two give each half-sweep a deadline, and \"eventual\" waits for half of the "
       "workers, and for all only in the closing sweeps. On ratings, a step of \"eventual\" never waits."},
      {"replication.max_lag", CountKey{at<&Config::replication, &ReplicationConfig::max_lag>, 0, 1'000'000},
       "For level \"bounded\": the largest staleness that a worker tolerates, in sweeps. A worker waits if the factors "
       "that it needs are older. A larger value reduces the waiting for slow workers, but lets workers compute with "
       "older factors."},
      {"replication.layout", WordKey{at<&Config::replication, &ReplicationConfig::layout>, kLayouts},
       "Where the factors of the longer side, users or items, are kept. With \"replicated\", every worker has all of "
       "them. With \"partitioned\", each worker has only its own. \"auto\" partitions them if that is predicted to "
       "be faster, or if the replicated layout does not fit in memory."},
      {"replication.collective", WordKey{at<&Config::replication, &ReplicationConfig::collective>, kMoves},
       "What synchronous ALS workers exchange: the updated factors (\"factors\"), or partial Gram matrices of the "
       "items (\"grams\"). The softmax loss sends gradients in their place. With \"grams\", user factors need not be "
       "sent. \"auto\" chooses the option that causes less "
       "traffic."},
      {"replication.rounds", CountKey{at<&Config::replication, &ReplicationConfig::rounds>, 0, 4096},
       "For ALS and iALS++: the number of steps into which a worker divides a sweep. The results of one step are sent "
       "while the next is computed. If 0, the number is chosen automatically. It is normally 16, and as low as 4 if "
       "the steps would otherwise be very short."},
      {"replication.digest_every", CountKey{at<&Config::replication, &ReplicationConfig::digest_every>, 0, kMostEpochs},
       "The number of epochs between checks that all workers have identical factors. 0 turns the check off."},
      {"replication.replicas", CountKey{at<&Config::replication, &ReplicationConfig::replicas>, 1, 1024, "all"},
       "For SGD: the number of workers that hold each user's factors, including the owner. With n replicas, up to n - "
       "1 workers can fail at once without any factors being lost."},
      {"replication.window_kib", CountKey{at<&Config::replication, &ReplicationConfig::window_kib>, 64, kMostWindowKib},
       "For asynchronous training: the maximum amount of unacknowledged data in flight to one worker, in KiB. A window "
       "of the bandwidth times twice the round-trip time is enough. With a larger window, new versions of the factors "
       "queue behind old ones in the network."},
      {"replication.precision", WordKey{at<&Config::replication, &ReplicationConfig::precision>, kPrecisions},
       "The precision in which the replicated layout sends factors. \"int16\" halves the traffic of asynchronous "
       "training, with an error of at most 2^-15 of the largest value in each row, and sends exact rows at level "
       "\"strong\". \"int8\" sends the change of each value in 8 bits at every level, which takes about a quarter of "
       "the bytes of \"fp32\". It cannot be combined with compute.deterministic, or with GPUs that exchange factors "
       "through NCCL. SGD always uses \"fp32\"."},
      {"replication.sample_seconds",
       RealKey{at<&Config::replication, &ReplicationConfig::sample_seconds>, kNotNegative},
       "For asynchronous training: the interval in seconds between measurements of how much the replicas differ "
       "(consistency_index in the report). 0 turns the measurements off."},
      {"replication.items.level", WordKey{at_items<&TableReplicationConfig::level>, kTableLevels},
       "A separate consistency level for the item factors. If \"same\", replication.level applies. Any other value "
       "requires replication.level to be \"bounded\" or \"eventual\"."},
      {"replication.items.max_lag", CountKey{at_items<&TableReplicationConfig::max_lag>, 0, 1'000'000},
       "The staleness bound of the item factors, in sweeps, if replication.items.level is \"bounded\"."},
      {"replication.users.level", WordKey{at_users<&TableReplicationConfig::level>, kTableLevels},
       "A separate consistency level for the user factors. If either factor matrix has the level \"strong\", both "
       "matrices are read synchronously."},
      {"replication.users.max_lag", CountKey{at_users<&TableReplicationConfig::max_lag>, 0, 1'000'000},
       "The staleness bound of the user factors, in sweeps, if replication.users.level is \"bounded\"."},
      {"replication.control", WordKey{at<&Config::replication, &ReplicationConfig::control>, kControls},
       "How the consistency level can change during a run. \"fixed\" makes no automatic changes. \"manual\" lets an "
       "operator change the level, even if the run starts as \"strong\". \"sentinel\" limits how far replicas may "
       "drift from the owners' copies, and makes \"eventual\" the default level. On implicit feedback, \"auto\" keeps "
       "the default layout and balances the load, at level \"eventual\" if that layout is replicated and at level "
       "\"strong\" if it is partitioned. On ratings, it starts as \"bounded\" and follows measurements."},
      {"replication.placement", WordKey{at<&Config::replication, &ReplicationConfig::placement>, kPlacements},
       "How blocks of rows are assigned to workers. \"ring\" gives all workers equal shares, and \"leased\" moves "
       "blocks from slow workers to fast ones."},
      {"replication.sentinel.max_drift", RealKey{at_sentinel<&SentinelConfig::max_drift>, kPositive},
       "The largest allowed distance between a replica of a block and the owner's copy, relative to the norm of the "
       "owner's copy."},
      {"replication.sentinel.within_ms", CountKey{at_sentinel<&SentinelConfig::within_ms>, 10, kMostMilliseconds},
       "How long a replica may exceed max_drift, in milliseconds. After this time, no step reads the replica until its "
       "drift is within the bound again. Set this key to at least four round-trip times."},
      {"replication.sentinel.max_loss_gap", RealKey{at_sentinel<&SentinelConfig::max_loss_gap>, kPositive},
       "The largest allowed relative increase in loss when a worker's replicas are used instead of the owners' copies. "
       "The loss is measured on a fixed sample."},
      {"replication.items.hot.rows", RealKey{at_hot<&ReplicationConfig::items, &HotRowsConfig::rows>, kUpToHalf},
       "The fraction of the items that are hot. The hot items are the most popular ones, and their factors are "
       "computed and sent first. If 0, no items are hot."},
      {"replication.items.hot.max_lag",
       CountKey{at_hot<&ReplicationConfig::items, &HotRowsConfig::max_lag>, 0, 1'000'000},
       "The staleness bound of the hot (most popular) items, in sweeps. It applies regardless of the consistency level "
       "of the other items."},
      {"replication.users.hot.rows", RealKey{at_hot<&ReplicationConfig::users, &HotRowsConfig::rows>, kUpToHalf},
       "The fraction of the users that are hot. The hot users are the most active ones, and their factors are computed "
       "and sent first. Not available with SGD."},
      {"replication.users.hot.max_lag",
       CountKey{at_hot<&ReplicationConfig::users, &HotRowsConfig::max_lag>, 0, 1'000'000},
       "The staleness bound of the hot (most active) users, in sweeps."},
      {"cluster.store", TextKey{at<&Config::cluster, &ClusterConfig::store>},
       "The key-value store for rendezvous and membership: \"embedded\" for the store built into the launcher, or "
       "\"etcd://HOST:PORT[,HOST:PORT...]\". An etcd address must equal the launcher's --rendezvous."},
      {"cluster.collectives", WordKey{at<&Config::cluster, &ClusterConfig::collectives>, kCollectives},
       "The transport between workers: \"gloo\" uses TCP, \"channel\" uses TLS, and \"nccl\" needs a GPU for each "
       "worker (not yet run on a GPU). \"auto\" chooses \"nccl\" if each worker has its own GPU and NCCL is found, and "
       "otherwise \"gloo\", or \"channel\" between machines. There, only \"channel\" is allowed without "
       "security.trusted_fabric. If a worker was built without Gloo, unencrypted channels take its place."},
      {"cluster.network_interface", TextKey{at<&Config::cluster, &ClusterConfig::network_interface>},
       "The network interface for Gloo and TLS channels, such as \"eth0\". The default is the one that the host name "
       "resolves to, or loopback on a single machine. NCCL chooses its own interface, unless NCCL_SOCKET_IFNAME is "
       "set."},
      {"cluster.channel_port", CountKey{at<&Config::cluster, &ClusterConfig::channel_port>, 0, kMostPort},
       "The first of a series of fixed ports. If this port is P and there are N workers, rank r listens for TLS "
       "channels on port P + r, and for asynchronous messages on port P + N + r. If 0, the system chooses the ports."},
      {"cluster.channel_reached_at", TextKey{at<&Config::cluster, &ClusterConfig::channel_reached_at>},
       "The HOST:PORT of a relay or forwarded port through which workers reach each other. With N workers, rank r is "
       "reached at PORT + r for TLS channels, and at PORT + N + r for asynchronous messages."},
      {"cluster.meet_limit_ms", CountKey{at<&Config::cluster, &ClusterConfig::meet_limit_ms>, 1, kMostMilliseconds},
       "How long workers wait for each other at the rendezvous, in milliseconds."},
      {"cluster.operation_limit_ms",
       CountKey{at<&Config::cluster, &ClusterConfig::operation_limit_ms>, 1, kMostMilliseconds},
       "A collective operation fails if no worker has made progress for this many milliseconds."},
      {"cluster.heartbeat_ms", CountKey{at<&Config::cluster, &ClusterConfig::heartbeat_ms>, 10, kMostMilliseconds},
       "The interval between heartbeats, in milliseconds."},
      {"cluster.dead_after_ms", CountKey{at<&Config::cluster, &ClusterConfig::dead_after_ms>, 100, kMostMilliseconds},
       "A worker that sends no heartbeat for this many milliseconds is considered dead."},
      {"cluster.stalled_after_ms",
       CountKey{at<&Config::cluster, &ClusterConfig::stalled_after_ms>, 100, kMostMilliseconds},
       "A worker is considered stalled if others wait for it and it makes no progress for this many milliseconds."},
      {"cluster.store_silence_ms",
       CountKey{at<&Config::cluster, &ClusterConfig::store_silence_ms>, 100, kMostMilliseconds},
       "How long a run waits for an unresponsive etcd, in milliseconds."},
      {"cluster.ports", TextKey{at<&Config::cluster, &ClusterConfig::ports>},
       "The range of ports on which workers listen, such as \"29400-29499\". By default the system chooses the ports."},
      {"security.require_encryption", FlagKey{at<&Config::security, &SecurityConfig::require_encryption>},
       "Has no effect: only security.trusted_fabric turns off encryption between machines."},
      {"security.trusted_fabric", FlagKey{at<&Config::security, &SecurityConfig::trusted_fabric>},
       "Declares the network trusted, which allows unencrypted traffic between machines, such as that of NCCL."},
      {"security.plain_channel", FlagKey{at<&Config::security, &SecurityConfig::plain_channel>},
       "Turns off encryption and authentication of the channels between workers. Between machines, it needs "
       "security.trusted_fabric."},
      {"security.authority", TextKey{at<&Config::security, &SecurityConfig::authority>},
       "A PEM file with the certificate authority of etcd. The default is the launcher's --store-authority, or the "
       "system's certificate authorities if that option is not set."},
      {"security.certificate", TextKey{at<&Config::security, &SecurityConfig::certificate>},
       "A PEM file with the client certificate that workers present to etcd. The default is the launcher's "
       "--store-certificate."},
      {"security.private_key", TextKey{at<&Config::security, &SecurityConfig::private_key>},
       "A PEM file with the private key of security.certificate. The default is the launcher's --store-key."},
      {"security.credentials", TextKey{at<&Config::security, &SecurityConfig::credentials>},
       "A file of mode 0600 that contains USER:PASSWORD for etcd. The default is the launcher's --store-credentials."},
      {"security.at_rest_key", TextKey{at<&Config::security, &SecurityConfig::at_rest_key>},
       "The key that encrypts the model and checkpoints and decrypts prepared data. Give the path of a key file, or "
       "\"command:\" followed by a shell command that prints the key."},
      {"security.audit_log", TextKey{at<&Config::security, &SecurityConfig::audit_log>},
       "The path of the audit log. A signed record is appended whenever a process joins, a request is denied, the job "
       "changes or a checkpoint is written."},
      {"evaluate.metrics", MetricListKey{at<&Config::evaluate, &EvaluateConfig::metrics>},
       "The metrics to compute, such as [\"rmse\", \"recall@20\"]. The default is rmse and mae for ratings, and "
       "recall@20 and ndcg@20 for implicit feedback."},
      {"evaluate.every", CountKey{at<&Config::evaluate, &EvaluateConfig::every>, 0, kMostEpochs},
       "The number of epochs between evaluations. If 0, only the final model is evaluated."},
      {"evaluate.sampled_users", CountKey{at<&Config::evaluate, &EvaluateConfig::sampled_users>, 0, kMostCount},
       "During training, ranking metrics on the test set are estimated from about this many users. If 0, all users are "
       "evaluated."},
      {"evaluate.final_users", CountKey{at<&Config::evaluate, &EvaluateConfig::final_users>, 0, kMostCount},
       "The final ranking metrics, and those on the validation set, are estimated from about this many users. If 0, "
       "all users are evaluated. model.auto sets it for large data."},
      {"evaluate.clip", WordKey{at<&Config::evaluate, &EvaluateConfig::clip>, kClips},
       "With \"range\", predictions are clipped to the range of the training ratings."},
      {"evaluate.item_to_item", FlagKey{at<&Config::evaluate, &EvaluateConfig::item_to_item>},
       "Whether to also evaluate an item-to-item baseline, which is harder to beat than the popularity baseline. Not "
       "available with several workers."},
      {"output.model", TextKey{at<&Config::output, &OutputConfig::model>},
       "The directory to write the model to. Required."},
      {"output.keep_seen", FlagKey{at<&Config::output, &OutputConfig::keep_seen>},
       "Whether to store the interactions with the model, so that seen items are left out of recommendations."},
      {"output.report", TextKey{at<&Config::output, &OutputConfig::report>},
       "A file to write a JSON report of the run to. By default no report is written."},
      {"output.publish_if", ConditionListKey{at<&Config::output, &OutputConfig::publish_if>},
       "Conditions that the new model must satisfy to be published, such as [\"recall@20 >= 0.95 * previous\", \"rmse "
       "< popularity\"]. Here previous is the existing model, evaluated on the same test set. If a condition fails, "
       "the exit status is 3."},
      {"output.versions", TextKey{at<&Config::output, &OutputConfig::versions>},
       "A directory in which each worker logs every version of its blocks with a timestamp, so that quality over time "
       "can be computed afterwards."},
      {"output.tag", TextKey{at<&Config::output, &OutputConfig::tag>},
       "Stores the model under this version name inside output.model, next to earlier versions. By default the model "
       "replaces the existing one."},
      {"output.snapshots", TextKey{at<&Config::output, &OutputConfig::snapshots>},
       "The checkpoint directory, from which concerto train --resume continues. By default no checkpoints are "
       "written."},
      {"output.snapshot_every", IntervalKey{at<&Config::output, &OutputConfig::snapshot_every>},
       "The checkpoint interval: a number of epochs, or a duration such as \"60s\"."},
      {"output.snapshot_keep", CountKey{at<&Config::output, &OutputConfig::snapshot_keep>, 1, kMostEpochs},
       "The number of checkpoints to keep. Older ones are deleted."},
      {"emulation.pace", RealKey{at<&Config::emulation, &EmulationConfig::pace>, kNotNegative},
       "Slows each step down to last this multiple of its CPU time. Workers that share cores then behave as if each "
       "had its own machine. Needs compute.threads = 1. If 0, steps are not slowed down."},
      {"emulation.slow_ranks", CountKey{at<&Config::emulation, &EmulationConfig::slow_ranks>, 0, kMostSlowRanks},
       "The number of emulated stragglers. These are the workers with the highest numbers."},
      {"emulation.slow_factor", RealKey{at<&Config::emulation, &EmulationConfig::slow_factor>, kAtLeastOne},
       "The factor by which a straggler's steps take longer than normal."},
      {"emulation.slow_share", RealKey{at<&Config::emulation, &EmulationConfig::slow_share>, kShareOrAll},
       "The fraction of sweeps in which a straggler is slow. The slow sweeps are chosen at random for each straggler. "
       "The choice does not depend on the consistency level."},
      {"emulation.seed", LongCountKey{at<&Config::emulation, &EmulationConfig::seed>, kMostInteger},
       "The random seed that selects the slow sweeps."},
      {"emulation.phases", PhaseListKey{at<&Config::emulation, &EmulationConfig::phases>},
       "A list of phases that change the stragglers during training. Each phase is a table with from_seconds, "
       "slow_ranks, slow_factor and slow_share. Add first_slow_rank if the stragglers are not the workers with the "
       "highest numbers."},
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

std::span<const std::string_view> table_names() {
  return kTables;
}

bool is_planned(std::string_view name) {
  return std::any_of(kPlanned.begin(), kPlanned.end(), [&](std::string_view planned) {
    return name == planned || (name.starts_with(planned) && name[planned.size()] == '.');
  });
}

}  // namespace concerto::config
