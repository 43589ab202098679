// The configuration keys. To add one, add a field in config.hpp and a row here.
#include "keys/keys.hpp"

#include <algorithm>
#include <cmath>
#include <iterator>

#include "concerto/base/ids.hpp"

#include "base/check.hpp"
#include "base/codec/decimal.hpp"

namespace concerto::config {
namespace {

constexpr bool kFitted = true;

constexpr std::uint32_t kMostPort = 60'000;  // This leaves room for the ports of all workers.
constexpr std::uint32_t kMostEpochs = 1'000'000;
constexpr std::uint32_t kMostCount = 1'000'000'000;
constexpr std::uint32_t kMostWindowKib = 1U << 20;  // 1 GiB
constexpr std::uint32_t kMostThreads = 4096;
constexpr std::uint32_t kMostSlowRanks = 65'536;
constexpr std::uint32_t kMostMilliseconds = 86'400'000;  // One day.
constexpr std::uint32_t kHighestRank = 65'536;

constexpr Range kFinite{-kLargest, kLargest, "a finite number"};
constexpr Range kAtLeastOne{1.0, kLargest, "a finite number of at least 1"};
constexpr Range kShareOrAll{0.0, 1.0, "a number above 0 and at most 1", true};
constexpr Range kListWeight{0.0, 1000.0, "a number from 0 to 1000"};
constexpr Range kUpToOne{0.0, 1.0, "a number from 0 to 1"};
constexpr Range kBelowOne{0.0, 1.0, "a number of at least 0 and below 1", false, true};

std::vector<Key> data_keys(DataConfig& data) {
  return {
      {"data.train", TextKey{data.train},
       "The training data: a file, a directory of part files, a glob pattern or a prepared directory, which may be on "
       "S3. Required."},
      {"data.test",
       TextKey{data.test},
       "The test set: a file, or a prepared directory that contains a test set. Cannot be combined with data.split.",
       {"--test", "File with the test set", "FILE"}},
      {"data.validation",
       HeldOutKey{data.validation_share, data.validation_period, &data.validation_file},
       "The validation set for early stopping, tuning and model.auto: a file, or a fraction, period or date as in "
       "data.split.test.",
       {"--validation", "The validation set: a file, or a part of the data as for --split", "SET"}},
      {"data.format",
       WordKey{data.format, {"auto", "text", "adjacency", "matrix_market", "libmf", "npz", "json_lines", "parquet"}},
       "The format of the data files. If \"auto\", the format of each file is detected automatically.",
       {"--input-format",
        "Format of the data files: auto, text, adjacency, matrix_market, libmf, npz, json_lines or parquet", "TEXT"}},
      {"data.columns.user", TextKey{data.columns.user, TextKind::kColumn},
       "The user column of text files, as a name from the header or a number starting at 1. Detected by default."},
      {"data.columns.item", TextKey{data.columns.item, TextKind::kColumn},
       "The item column of text files, as a name or a number. Detected by default."},
      {"data.columns.value", TextKey{data.columns.value, TextKind::kColumn},
       "The column of ratings or counts in text files, as a name or a number, or \"none\" to read no values. Detected "
       "by default."},
      {"data.columns.time", TextKey{data.columns.time, TextKind::kColumn},
       "The timestamp column of text files, as a name or a number. Detected by default."},
      {"data.columns.event", TextKey{data.columns.event, TextKind::kColumn},
       "The column of event types, as a name or a number, or \"none\" if there is none. Detected by default."},
      {"data.events",
       TextKey{data.events},
       "The weight of each event type, such as \"view=1,purchase=10,dislike=0,search=skip\". An event of weight 0 only "
       "marks its item as seen, and \"skip\" leaves the event out. With \"view=1:show\", a view is learned but does "
       "not hide its item. An unlisted type is an error unless the type \"*\" is listed. With this key, "
       "model.objective defaults to \"implicit\" and model.values to \"weight\".",
       {"--events",
        "Weights of event types, such as view=1,purchase=10. 0 only marks an item as seen, and skip leaves a type out",
        "TEXT"}},
      {"data.event_store",
       TextKey{data.event_store},
       "The event store of a server: the path of an SQLite file, or a postgresql:// URL. Its events are added to "
       "data.train, and its erased users are left out.",
       {"--event-store", "Also train on the events that servers have recorded in this store", "STORE"}},
      {"data.event_position", CountKey{data.event_position, 0, std::uint64_t{1} << 53U},
       "Reads data.event_store only up to the position that an earlier model has recorded, to repeat that run. If 0, "
       "all events are read."},
      {"data.event_archive", TextKey{data.event_archive},
       "The archive of data.event_store, if it is not where the store has recorded it."},
      {"data.separator",
       TextKey{data.separator},
       "The field separator of text files: \"comma\", \"semicolon\", \"tab\", \"space\", \"pipe\", \"colons\" (::), or "
       "the character itself. Detected by default.",
       {"--separator", "Field separator: comma, semicolon, tab, space, pipe, colons, or the character itself", "TEXT"}},
      {"data.header",
       WordKey{data.header, {"auto", "yes", "no"}},
       "Whether the first line of a text file contains the column names. If \"auto\", the header is detected "
       "automatically.",
       {"--header", "Whether the first line of an input file has the column names: yes, no or auto", "TEXT"}},
      {"data.encoding",
       TextKey{data.encoding},
       "The encoding of text files without a byte order mark, as iconv names it, such as \"windows-1252\" or "
       "\"shift_jis\". The default is UTF-8. The model stores it for later files that are not UTF-8.",
       {"--encoding", "Encoding of text files that are not UTF-8, such as windows-1252", "TEXT"}},
      {"data.catalog_encoding",
       TextKey{data.catalog_encoding},
       "The encoding of catalogs and feature files that are not UTF-8. The default is data.encoding.",
       {"--catalog-encoding", "Encoding of feature files and catalogs that are not UTF-8", "TEXT"}},
      {"data.item_separator", WordKey{data.item_separator, {"auto", "none", "|", ";", ","}},
       "The character that joins several items in one cell, as in tea|milk. With \"none\", such a cell is one item."},
      {"data.date_order",
       WordKey{data.date_order, {"day_first", "month_first", "year_first"}},
       "How to read a date such as 03/04/2021. By default the other dates of the file decide, or else the order that "
       "the model has stored.",
       {"--date-order", "How to read a date such as 03/04/2021: day_first, month_first or year_first", "TEXT"}},
      {"data.missing",
       WordKey{data.missing, {"error", "skip", "keep"}},
       "How to handle lines without an id or a value: \"error\" rejects the file, \"skip\" drops and counts the lines, "
       "and \"keep\" treats words such as NULL as ordinary ids.",
       {"--missing",
        "What to do with lines that lack an id or a value: error, skip, or keep (treat words such as NULL as ids)",
        "TEXT"}},
      {"data.duplicates",
       WordKey{data.duplicates, {"sum", "last", "last_line", "keep", "error"}},
       "How to combine repeated interactions of the same user and item. \"last\" keeps the newest interaction, and "
       "\"last_line\" keeps the one that comes last in the file. The default is \"sum\" for implicit feedback and "
       "\"last\" for ratings.",
       {"--duplicates",
        "How to combine repeated interactions: sum, last, last_line, keep or error. The default is sum for implicit "
        "feedback, and otherwise last",
        "TEXT"}},
      {"data.min_value",
       RealKey{data.min_value, kFinite},
       "Drops interactions whose value is below this number.",
       {"--min-value", "Drop interactions with a value below this number", "FLOAT"}},
      {"data.max_value",
       RealKey{data.max_value, kFinite},
       "Drops interactions whose value is above this number.",
       {"--max-value", "Drop interactions with a value above this number", "FLOAT"}},
      {"data.outliers",
       WordKey{data.outliers, {"cap", "keep", "error"}},
       "How to handle the few values, summed weights or timestamps that lie far outside all others: \"cap\" replaces "
       "them with the nearest ordinary one and warns, \"keep\" leaves values and sums unchanged, and \"error\" rejects "
       "the data.",
       {"--outliers", "What to do with values far outside all others: cap, which is the default, keep or error",
        "TEXT"}},
      {"data.min_count",
       CountKey{data.min_count, 1, kMostCount},
       "Drops items that fewer than this number of users have interacted with. An item with only one or two users can "
       "reach the top of the recommendations by chance.",
       {"--min-count", "Drop items with fewer users than this", "UINT"}},
      {"data.ids",
       WordKey{data.ids, {"auto", "labels", "indices"}},
       "\"labels\" gives each distinct id a row, and \"indices\" treats integer ids as row numbers. With \"auto\", "
       "integers from 0 are row numbers, unless there would be more than 10,000 rows of which under 1% are used.",
       {"--ids", "Whether integer ids are labels or row numbers: auto, which is the default, labels or indices",
        "TEXT"}},
      {"data.users",
       CountKey{data.users, 0, kMaxRows},
       "The number of users, if ids are integers starting at 0. If 0, the number is taken from the data.",
       {"--users", "Number of users, if ids are integers starting at 0", "UINT"}},
      {"data.items",
       CountKey{data.items, 0, kMaxRows},
       "The number of items, if ids are integers starting at 0. If 0, the number is taken from the data.",
       {"--items", "Number of items, if ids are integers starting at 0", "UINT"}},
      {"data.item_features",
       TextKey{data.item_features},
       "A file with features of the items: a table, long rows of id, feature and value, or a .npy or .npz matrix. "
       "Items that occur only in this file can be recommended too.",
       {"--item-features", "Features of the items, so that new items can be recommended", "FILE"}},
      {"data.user_features",
       TextKey{data.user_features},
       "A file with features of the users, in the same forms as data.item_features.",
       {"--user-features", "Features of the users, so that new users get recommendations", "FILE"}},
      {"data.item_feature_roles", TextListKey{data.item_feature_roles, TextKind::kRole},
       "Overrides the detected roles of columns in data.item_features, as in [\"year=category\", \"title=text\"]. The "
       "roles are id, category, number, list, text and ignore."},
      {"data.user_feature_roles", TextListKey{data.user_feature_roles, TextKind::kRole},
       "The same for the columns in data.user_features."},
  };
}

std::vector<Key> split_keys(SplitConfig& split) {
  return {
      {"data.split.test",
       HeldOutKey{split.test, split.period},
       "The part of data.train to hold out as the test set: a fraction, the latest period such as \"14d\", or "
       "everything from a date on, such as \"2024-03-01\".",
       {"--split",
        "Hold out a test set: a fraction such as 0.1, the latest period such as 14d, or everything from a date on",
        "SET"}},
      {"data.split.by",
       WordKey{split.by, {"random", "user", "last", "last_basket", "time", "new_items", "new_users"}},
       "How the test and validation sets are chosen: \"random\" samples from all interactions, \"user\" samples from "
       "each user's interactions, \"last\" takes each user's latest interactions, \"last_basket\" also keeps equal "
       "times together, and \"time\" takes everything after one point in time. These three require timestamps. "
       "\"new_items\" and \"new_users\" hold out all interactions of a fraction of the items or users. With a period, "
       "or with model.auto and timestamps, the default is \"time\".",
       {"--split-by",
        "How to choose the test set: random, user (a fraction of each user's interactions), last (each user's latest), "
        "last_basket (the same with whole baskets), time (all after one point in time), new_items or new_users (whole "
        "items or users)",
        "TEXT"}},
      {"data.split.seed",
       CountKey{split.seed},
       "The random seed of the split.",
       {"--split-seed", "Random seed of the split", "UINT"}},
  };
}

std::vector<Key> model_keys(ModelConfig& model) {
  return {
      {"model.objective",
       WordKey{model.objective, {"explicit", "implicit"}},
       "\"explicit\" predicts the observed ratings. \"implicit\" ranks items from implicit feedback, and treats "
       "unobserved pairs as weak negatives.",
       {"--objective",
        "explicit to predict ratings or measurements, or implicit to rank items from clicks, plays or purchases. By "
        "default the data decides",
        "TEXT"}},
      {"model.auto",
       FlagKey{model.automatic},
       "Whether to choose the loss, regularization, trend, recency, own counts and use of features on a validation set "
       "before training. The keys that you set keep their values. It is on if the data has no values and "
       "model.objective is not set.",
       {"--auto", "Choose the loss, regularization, trend, recency and use of features on a validation set", ""}},
      {"model.loss",
       WordKey{model.loss, {"squared", "softmax", "auto"}},
       "For implicit feedback: \"squared\" is the loss of ALS. \"softmax\" usually gives better recommendations on "
       "sparse data, but takes longer. \"auto\" compares the two on a part of the training data and trains with the "
       "better one.",
       {"--loss",
        "For implicit feedback: squared, which is the default; softmax, which is often better on sparse data; or auto "
        "to compare the two",
        "TEXT"}},
      {"model.rank",
       CountKey{model.rank, 1, kHighestRank},
       "The number of factors, which is the dimension of the embeddings. More factors usually give a better model but "
       "take more time and memory.",
       {"--factors", "Number of factors; the default is 64", "UINT"}},
      {"model.defaults", WordKey{model.defaults, {"auto", "fixed"}},
       "With \"auto\", every hyperparameter that you do not set is chosen from the data. With \"fixed\", setting "
       "model.regularization or solver.learning_rate also gives related keys constant defaults. The default is "
       "\"auto\", but a file or a C++ configuration that sets one of those two keys must set this one too."},
      {"model.feature_regularization", RealKey{model.feature_regularization, kPositive},
       "The L2 penalty on the map from features to factors. Higher values make rare features count less."},
      {"model.feature_strength", RealKey{model.feature_strength, kUpToOne},
       "For ALS: each row is regularized towards this fraction of what its features predict. Higher values help cold "
       "users and items if the features are informative, and harm the others if they are not."},
      {"model.calibrate", FlagKey{model.calibrate},
       "For implicit feedback: whether cold items, whose factors come from their features, are scaled so that they can "
       "compete with the other items."},
      {"model.cold_share", RealKey{model.cold_share, kBelowOne},
       "For implicit feedback with item features: the fraction of the top 20 that new items are to fill. By default it "
       "is the share of the latest interactions that went to new items."},
      {"model.cold_scale", RealKey{model.cold_scale, kPositive},
       "For implicit feedback: multiplies the factors of cold items. Values above 1 put more cold items into the "
       "recommendations."},
      {"model.biases",
       FlagKey{model.biases},
       "Whether to learn a bias for each user and item. Explicit objective only. The default is true, or false with "
       "model.nonnegative or fixed defaults.",
       {},
       kFitted},
      {"model.bias_regularization",
       RealKey{model.bias_regularization, kNotNegative},
       "The L2 penalty on the biases. By default it is chosen from the data. The fixed default is "
       "model.regularization.",
       {},
       kFitted},
      {"model.regularization",
       RealKey{model.regularization, kNotNegative},
       "The L2 penalty on the factors. Raise it if the model overfits. By default it is chosen from the data. If you "
       "set it with model.defaults = \"fixed\", the other hyperparameters take their fixed defaults.",
       {"--regularization",
        "L2 penalty of the squared loss; raise it if the model overfits. By default it is chosen from the data",
        "FLOAT"},
       kFitted},
      {"model.regularization_exponent",
       RealKey{model.regularization_exponent, {0.0, 10.0, "a number from 0 to 10"}},
       "The penalty of a user or item with n interactions is multiplied by n to this power. The default is 0.6 for "
       "ratings, 1 for implicit feedback, and 0 with model.alpha. The fixed default for ratings is 1.",
       {},
       kFitted},
      {"model.values",
       WordKey{model.values, {"ignore", "weight"}},
       "For implicit feedback: \"ignore\" gives every interaction the weight 1, and \"weight\" uses its value as the "
       "weight. If model.alpha is set, the values are always used, and data without values has the value 1.",
       {"--values", "For implicit feedback: ignore drops the values, and weight requires them", "TEXT"}},
      {"model.unobserved_weight",
       RealKey{model.unobserved_weight, kNotNegative},
       "For implicit feedback: the weight of each unobserved pair. By default it is chosen from the data. The fixed "
       "default is 0.1. Cannot be combined with model.alpha.",
       {},
       kFitted},
      {"model.alpha", RealKey{model.alpha, kNotNegative},
       "For implicit feedback: how fast the confidence grows with the value of an interaction, as in the implicit "
       "library and Spark. Cannot be combined with model.unobserved_weight."},
      {"model.confidence", WordKey{model.confidence, {"one_plus", "product"}},
       "The confidence formula for model.alpha: \"one_plus\" is 1 + alpha * abs(value), and \"product\" is alpha * "
       "abs(value)."},
      {"model.temperature",
       RealKey{model.temperature, {0.03, 2.0, "a number from 0.03 to 2"}},
       "For the softmax loss: scores are divided by this number. Raise it if the model overfits. By default it is "
       "chosen from the data.",
       {},
       kFitted},
      {"model.balance",
       RealKey{model.balance, {0.1, 10.0, "a number from 0.1 to 10"}},
       "For the softmax loss: the weight of the negatives, relative to the interactions. 1 is the plain softmax, and "
       "training can collapse above about 1.3. By default it is chosen from the data.",
       {},
       kFitted},
      {"model.popularity",
       RealKey{model.popularity, kUpToOne},
       "For the softmax loss: an item's probability is multiplied by its number of interactions to this power. With 0, "
       "scores are plain cosines. By default it is chosen from the data.",
       {},
       kFitted},
      {"model.nonnegative", FlagKey{model.nonnegative},
       "Whether to keep all factors non-negative. Needs the squared loss, and solver.kind = \"sgd\" or \"als\". ALS "
       "then solves each row exactly, and supports at most 1,024 factors."},
      {"model.center", FlagKey{model.center},
       "Whether to subtract the mean rating before the factorization, and add it to every score. If false, the model's "
       "mean is 0, as in Spark. Explicit objective only."},
      {"model.seed", CountKey{model.seed},
       "The random seed of the initial factors, the order of SGD updates and the sampled negatives."},
      {"model.init_stddev",
       RealKey{model.init_stddev, kPositive},
       "The scale of the random initial factors. Their standard deviation is this value divided by sqrt(model.rank). "
       "The default is chosen from the data for ratings and for solver.inner = \"pcg\", and is 0.1 otherwise.",
       {},
       kFitted},
      {"model.warm_start", TextKey{model.warm_start},
       "A model directory whose factors are used as the initial factors."},
      {"model.half_life", TextKey{model.half_life},
       "For implicit feedback: the age, such as \"90 days\", at which the weight of an interaction is halved. Age is "
       "measured from the end of the log. Needs timestamps."},
      {"model.trend", TextKey{model.trend},
       "For implicit feedback: gives each item its recent popularity, counted with this half-life, such as \"7d\". "
       "Tastes still come from all data. Needs timestamps. \"none\" keeps model.auto from trying a trend."},
      {"model.recency", RealKey{model.recency, {0.0, 3.0, "a number from 0 to 3"}},
       "For implicit feedback: after training, each user is computed again with the weight 1 / k to this power on "
       "their k-th newest item. Try 1. Needs timestamps."},
      {"model.repeats",
       FlagKey{model.repeats},
       "Whether items that a user already has are recommended again, and count as hits in ranking metrics. Otherwise "
       "they are left out of both the lists and the test set.",
       {"--repeats", "Recommend items that a user already has, and count them as hits", ""}},
      {"model.repeat_weight", RealKey{model.repeat_weight, kListWeight},
       "With model.repeats: adds this weight to an item's score for each day on which the user had it. The model's "
       "best item then has the score 1. Try 1. Needs timestamps."},
      {"model.repeat_half_life", TextKey{model.repeat_half_life},
       "The age, such as \"120d\", at which such a day counts half. By default, all days count the same."},
      {"model.bestseller_weight", RealKey{model.bestseller_weight, kListWeight},
       "With model.repeat_weight: adds this weight to the score of the most popular item, and less to the next ones."},
  };
}

std::vector<Key> solver_keys(SolverConfig& solver) {
  return {
      {"solver.kind",
       WordKey{solver.kind, {"als", "subspace", "sgd"}},
       "The algorithm: \"als\" is alternating least squares, \"subspace\" is iALS++, and \"sgd\" is stochastic "
       "gradient descent, which supports only ratings. The default is \"sgd\" for ratings, unless a key that only ALS "
       "uses is set. In all other cases, and as the fixed default, it is \"als\".",
       {"--solver",
        "For the squared loss: als, subspace (iALS++) or sgd. The default is sgd for ratings, and otherwise als",
        "TEXT"},
       kFitted},
      {"solver.inner",
       WordKey{solver.inner, {"cg", "pcg", "cholesky"}},
       "How ALS solves the system of each user or item: by preconditioned (\"pcg\") or plain (\"cg\") conjugate "
       "gradient, or exactly (\"cholesky\"). Only \"cg\" supports more than 1,024 factors. Most runs on implicit "
       "feedback default to \"pcg\". Otherwise, and as the fixed default, it is \"cg\".",
       {},
       kFitted},
      {"solver.cg_steps", CountKey{solver.cg_steps, 1, 1000},
       "The number of conjugate gradient steps for each row in each sweep. More steps take longer but come closer to "
       "the exact solution."},
      {"solver.cg_tolerance", RealKey{solver.cg_tolerance, kBelowOne},
       "Conjugate gradient stops for a row when its residual has fallen to this fraction of the initial residual. If "
       "0, the solver always takes solver.cg_steps steps."},
      {"solver.slice", CountKey{solver.slice, 1, kHighestRank},
       "The block size of iALS++: the number of factors that the subspace solver updates together."},
      {"solver.negatives", CountKey{solver.negatives, 1, 65'536},
       "For the softmax loss: the number of negatives that each user and item is compared with in the last epoch. The "
       "first epoch uses a third as many."},
      {"solver.momentum", RealKey{solver.momentum, kBelowOne},
       "For ALS: extrapolates the factors by this fraction of their change after each sweep. 0 turns it off."},
      {"solver.accelerate", FlagKey{solver.accelerate},
       "For ALS: applies momentum on an automatic schedule, so that fewer epochs are needed."},
      {"solver.epochs",
       CountKey{solver.epochs, 1, kMostEpochs},
       "The number of passes over the data. The default is 20 for SGD, 10 for other solvers on ratings, and 15 for "
       "implicit feedback, or 30 with the softmax loss. The fixed default is 15. With solver.tolerance, training can "
       "end sooner.",
       {"--epochs", "Number of passes over the data", "UINT"},
       kFitted},
      {"solver.tolerance",
       RealKey{solver.tolerance, kBelowOne},
       "For ALS: once an epoch lowers the loss by less than this fraction, the next epoch is the last. The default is "
       "0.001 if solver.inner is \"pcg\" and solver.epochs is not set. Otherwise, and as the fixed default, it is 0, "
       "and all epochs run.",
       {},
       kFitted},
      {"solver.learning_rate",
       RealKey{solver.learning_rate, kPositive},
       "The learning rate of SGD in the first epoch. The default is 0.08, or 0.25 for non-negative factors without a "
       "mean or biases. The fixed default is 0.05.",
       {},
       kFitted},
      {"solver.decay",
       RealKey{solver.decay, kNotNegative},
       "The learning rate of SGD in epoch e, counted from 0, is learning_rate / (1 + decay * e). The default is 0.1, "
       "and the fixed default is 0.",
       {},
       kFitted},
      {"solver.value_scale",
       RealKey{solver.value_scale, kPositive},
       "SGD learns as if the ratings were divided by this number, so that one learning rate suits any rating scale. "
       "The default is the standard deviation of the ratings, and the fixed default is 1.",
       {},
       kFitted},
      {"solver.stop_after", CountKey{solver.stop_after, 0, kMostEpochs},
       "Early stopping: training ends after this many epochs without improvement on data.validation. 0 turns it off."},
      {"solver.stop_metric", TextKey{solver.stop_metric, TextKind::kMetric},
       "The metric that early stopping monitors. The default is the first of evaluate.metrics."},
      {"solver.refit",
       FlagKey{solver.refit},
       "Whether to train again on the training and validation sets together, for the number of epochs that scored best "
       "on the validation set.",
       {"--refit", "After early stopping, train again on the training and validation sets together", ""}},
  };
}

std::vector<Key> compute_keys(ComputeConfig& compute) {
  return {
      {"compute.backend",
       WordKey{compute.backend, {"auto", "reference", "cpu", "cuda"}},
       "Where to compute. \"auto\" uses a GPU if one is usable and the CPU otherwise. The log gives the reason for the "
       "choice. \"cuda:1\" selects the second GPU. \"reference\" is a slow, simple implementation that the other "
       "backends are tested against.",
       {"--backend", "Where to compute: auto, cpu, cuda, cuda:N or reference", "TEXT"}},
      {"compute.threads",
       CountKey{compute.threads, 0, kMostThreads},
       "The number of threads. 0 uses all cores that the process may run on, within its CPU quota.",
       {"--threads", "Number of threads. The default, 0, uses all available cores", "UINT"}},
      {"compute.deterministic", FlagKey{compute.deterministic},
       "Whether repeated runs must give bit-identical results, which can slow down training. SGD results still depend "
       "on the number of workers. Training in a single process on a CPU is always deterministic."},
      {"compute.gather",
       WordKey{compute.gather, {"auto", "bf16", "fp32"}},
       "The precision in which training reads the factor matrix that it holds fixed. \"bf16\" halves the memory "
       "traffic, and \"fp32\" avoids rounding. \"auto\" means bf16 on a GPU and fp32 on a CPU. The model is always "
       "stored in fp32.",
       {"--gather", "Precision in which a GPU reads factors: auto, which is the default, bf16 or fp32", "TEXT"}},
      {"compute.memory_limit_bytes",
       CountKey{compute.memory_limit_bytes},
       "The host memory limit of each process. A run that is predicted to exceed the limit is rejected before it "
       "starts. If 0, the limit is the available memory.",
       {"--memory-limit",
        "Memory limit, such as 4GiB; larger data is sorted on disk. The default is the available memory", "SIZE"}},
  };
}

std::vector<Key> replication_keys(ReplicationConfig& replication) {
  return {
      {"replication.level", WordKey{replication.level, {"strong", "bounded", "eventual"}},
       "The consistency level of distributed training. \"strong\" is synchronous: every step waits for the factors of "
       "all workers. The two relaxed levels give each sweep a deadline, shortly after half of the workers have "
       "finished it. \"bounded\" allows a staleness of up to replication.max_lag sweeps, and \"eventual\" sets no "
       "limit. All workers are still waited for at an evaluation, a checkpoint and the end."},
      {"replication.max_lag", CountKey{replication.max_lag, 0, 1'000'000},
       "For level \"bounded\": the largest staleness that a worker tolerates, in sweeps. A worker waits if the factors "
       "that it needs are older. A larger value reduces the waiting for slow workers, but lets workers compute with "
       "older factors."},
      {"replication.layout", WordKey{replication.layout, {"auto", "replicated", "partitioned"}},
       "Where the factors are kept. With \"replicated\", every worker has all of them. With \"partitioned\", each "
       "worker has its own rows, and mirrors of the rows that its interactions name. \"auto\" partitions them unless "
       "another setting needs replicas."},
      {"replication.collective", WordKey{replication.collective, {"auto", "factors", "grams"}},
       "What ALS workers exchange. With \"factors\", every updated row goes to all workers, so the layout is "
       "replicated. With \"grams\", all items are solved from partial Gram matrices, or from gradients with the "
       "softmax loss, so user factors need not be sent. \"auto\" chooses the cheaper way for each row."},
      {"replication.rounds", CountKey{replication.rounds, 0, 4096},
       "For ALS and iALS++: the number of steps into which a worker divides a sweep. The results of one step are sent "
       "while the next is computed, and at the relaxed levels a late worker skips whole steps. If 0, the number is "
       "chosen from the size of the data and the level."},
      {"replication.digest_every", CountKey{replication.digest_every, 0, kMostEpochs},
       "The number of epochs between checks that the workers' copies of the factors are identical. The relaxed levels "
       "check only if a barrier follows that epoch. 0 turns the check off."},
      {"replication.replicas", CountKey{replication.replicas, 1, 1024, "all"},
       "For SGD: the number of workers that hold each user's factors, including the owner. With n replicas, up to n - "
       "1 workers can fail at once without any factors being lost."},
      {"replication.window_kib", CountKey{replication.window_kib, 64, kMostWindowKib},
       "For the relaxed levels: the maximum amount of unacknowledged data in flight to one worker, in KiB. A window of "
       "the bandwidth times twice the round-trip time is enough. With a larger window, new versions of the factors "
       "queue behind old ones in the network."},
      {"replication.precision", WordKey{replication.precision, {"int16", "fp32", "int8"}},
       "The precision in which workers send rows of factors. \"int16\" halves the size of a row at the relaxed levels, "
       "with an error of at most 2^-15 of its largest value, and sends exact rows at level \"strong\". \"int8\" sends "
       "the change of each value in 8 bits at every level, which takes about a quarter of the bytes of \"fp32\". It "
       "cannot be combined with compute.deterministic. With SGD, it acts like \"int16\". Partial sums are always "
       "exact."},
      {"replication.sample_seconds", RealKey{replication.sample_seconds, kNotNegative},
       "For the relaxed levels: the seconds that each value of consistency_index in the report covers. A long job uses "
       "a multiple, so that there are at most 256 values. 0 turns the index off."},
      {"replication.items.level", WordKey{replication.items.level, {"same", "strong", "bounded", "eventual"}},
       "A separate consistency level for the item factors. If \"same\", replication.level applies. Any other value "
       "requires replication.level to be \"bounded\" or \"eventual\"."},
      {"replication.items.max_lag", CountKey{replication.items.max_lag, 0, 1'000'000},
       "The staleness bound of the item factors, in sweeps, if replication.items.level is \"bounded\"."},
      {"replication.users.level", WordKey{replication.users.level, {"same", "strong", "bounded", "eventual"}},
       "A separate consistency level for the user factors, like replication.items.level. SGD uses the stricter of the "
       "two."},
      {"replication.users.max_lag", CountKey{replication.users.max_lag, 0, 1'000'000},
       "The staleness bound of the user factors, in sweeps, if replication.users.level is \"bounded\"."},
      {"replication.control", WordKey{replication.control, {"fixed", "manual", "sentinel", "auto"}},
       "How the consistency level is chosen and guarded. With \"fixed\", a run at level \"strong\" stays there. "
       "\"manual\" lets an operator change that level too. \"sentinel\" limits how long workers train without news "
       "from each other, and makes \"eventual\" the default level. \"auto\" balances the load, at level \"eventual\", "
       "or \"bounded\" if that level or replication.max_lag is set. It uses \"strong\" if all workers are on GPUs or "
       "the mirrors do not fit in memory."},
      {"replication.placement", WordKey{replication.placement, {"ring", "leased"}},
       "How blocks of rows are assigned to workers. \"ring\" gives all workers equal shares, and \"leased\" moves "
       "blocks from slow workers to fast ones between epochs."},
      {"replication.sentinel.max_drift", RealKey{replication.sentinel.max_drift, kPositive},
       "If late rows move a worker's copies by more than this distance, relative to their norm, the sentinel makes all "
       "workers synchronize at the end of the epoch."},
      {"replication.sentinel.within_ms", CountKey{replication.sentinel.within_ms, 10, kMostMilliseconds},
       "With the sentinel, a step starts only if every owner has confirmed its rows within this many milliseconds. Set "
       "this key to at least four round-trip times."},
  };
}

std::vector<Key> cluster_keys(ClusterConfig& cluster) {
  return {
      {"cluster.store", TextKey{cluster.store},
       "The key-value store for rendezvous and membership: \"embedded\" for the store built into the launcher, or "
       "\"etcd://HOST:PORT[,HOST:PORT...]\". An etcd address must equal the launcher's --rendezvous."},
      {"cluster.collectives", WordKey{cluster.collectives, {"auto", "gloo", "channel", "nccl"}},
       "The transport between workers: \"gloo\" uses TCP, \"channel\" uses TLS, and \"nccl\" needs a GPU for each "
       "worker (not yet run on a GPU). \"auto\" chooses \"nccl\" if each worker has its own GPU and NCCL is found, and "
       "otherwise \"gloo\", or \"channel\" between machines. There, only \"channel\" is allowed without "
       "security.trusted_fabric. If a worker was built without Gloo, unencrypted channels take its place."},
      {"cluster.network_interface", TextKey{cluster.network_interface},
       "The network interface for Gloo and TLS channels, such as \"eth0\". The default is the one that the host name "
       "resolves to, or loopback on a single machine. NCCL chooses its own interface, unless NCCL_SOCKET_IFNAME is "
       "set."},
      {"cluster.channel_port", CountKey{cluster.channel_port, 0, kMostPort},
       "The first of a series of fixed ports. If this port is P, rank r listens for TLS channels on port P + r. If 0, "
       "the system chooses the ports."},
      {"cluster.channel_reached_at", TextKey{cluster.channel_reached_at},
       "The HOST:PORT of a relay or forwarded port through which workers reach each other. The TLS channels of rank r "
       "are reached at PORT + r."},
      {"cluster.meet_limit_ms", CountKey{cluster.meet_limit_ms, 1, kMostMilliseconds},
       "How long workers wait for each other at the rendezvous, in milliseconds."},
      {"cluster.operation_limit_ms", CountKey{cluster.operation_limit_ms, 1, kMostMilliseconds},
       "A collective operation fails if no worker has made progress for this many milliseconds."},
      {"cluster.heartbeat_ms", CountKey{cluster.heartbeat_ms, 10, kMostMilliseconds},
       "The interval between heartbeats, in milliseconds."},
      {"cluster.dead_after_ms", CountKey{cluster.dead_after_ms, 100, kMostMilliseconds},
       "A worker that sends no heartbeat for this many milliseconds is considered dead."},
      {"cluster.stalled_after_ms", CountKey{cluster.stalled_after_ms, 100, kMostMilliseconds},
       "A worker is considered stalled if others wait for it and it makes no progress for this many milliseconds."},
      {"cluster.store_silence_ms", CountKey{cluster.store_silence_ms, 100, kMostMilliseconds},
       "How long a run waits for an unresponsive etcd, in milliseconds."},
      {"cluster.ports", TextKey{cluster.ports},
       "The range of ports on which workers listen, such as \"29400-29499\". By default the system chooses the ports."},
  };
}

std::vector<Key> security_keys(SecurityConfig& security) {
  return {
      {"security.require_encryption", FlagKey{security.require_encryption},
       "Has no effect: only security.trusted_fabric turns off encryption between machines."},
      {"security.trusted_fabric", FlagKey{security.trusted_fabric},
       "Declares the network trusted, which allows unencrypted traffic between machines, such as that of NCCL."},
      {"security.plain_channel", FlagKey{security.plain_channel},
       "Turns off encryption and authentication of the channels between workers. Between machines, it needs "
       "security.trusted_fabric."},
      {"security.authority", TextKey{security.authority},
       "A PEM file with the certificate authority of etcd. The default is the launcher's --store-authority, or the "
       "system's certificate authorities if that option is not set."},
      {"security.certificate", TextKey{security.certificate},
       "A PEM file with the client certificate that workers present to etcd. The default is the launcher's "
       "--store-certificate."},
      {"security.private_key", TextKey{security.private_key},
       "A PEM file with the private key of security.certificate. The default is the launcher's --store-key."},
      {"security.credentials", TextKey{security.credentials},
       "A file of mode 0600 that contains USER:PASSWORD for etcd. The default is the launcher's --store-credentials."},
      {"security.at_rest_key",
       TextKey{security.at_rest_key},
       "The key that encrypts the model and checkpoints and decrypts prepared data. Give the path of a key file, or "
       "\"command:\" followed by a shell command that prints the key.",
       {"--at-rest-key",
        "Key for encryption at rest: a key file, or command:LINE for a shell command that prints the key. The default "
        "is the environment variable CONCERTO_AT_REST_KEY",
        "TEXT"}},
      {"security.audit_log", TextKey{security.audit_log},
       "The path of the audit log. A signed record is appended whenever a process joins, a request is denied, the job "
       "changes or a checkpoint is written."},
  };
}

std::vector<Key> evaluate_keys(EvaluateConfig& evaluate) {
  return {
      {"evaluate.metrics", TextListKey{evaluate.metrics, TextKind::kMetric},
       "The metrics to compute, such as [\"rmse\", \"recall@20\"]. The default is rmse and mae for ratings, and "
       "recall@20 and ndcg@20 for implicit feedback."},
      {"evaluate.every", CountKey{evaluate.every, 0, kMostEpochs},
       "The number of epochs between evaluations. If 0, only the final model is evaluated. An evaluation waits for all "
       "workers, so by default the relaxed levels evaluate only epochs that end with a barrier anyway."},
      {"evaluate.sampled_users", CountKey{evaluate.sampled_users, 0, kMostCount},
       "During training, ranking metrics on the test set are estimated from about this many users. If 0, all users are "
       "evaluated."},
      {"evaluate.final_users", CountKey{evaluate.final_users, 0, kMostCount},
       "The final ranking metrics, and those on the validation set, are estimated from about this many users. If 0, "
       "all users are evaluated. model.auto sets it for large data."},
      {"evaluate.clip", WordKey{evaluate.clip, {"none", "range"}},
       "With \"range\", predictions are clipped to the range of the training ratings."},
      {"evaluate.item_to_item", FlagKey{evaluate.item_to_item},
       "Whether to also evaluate an item-to-item baseline, which is harder to beat than the popularity baseline. Not "
       "available with several workers."},
  };
}

std::vector<Key> output_keys(OutputConfig& output) {
  return {
      {"output.model",
       TextKey{output.model},
       "The directory to write the model to. Required.",
       {"--out", "Directory to write the model to", "DIR"}},
      {"output.keep_seen", FlagKey{output.keep_seen},
       "Whether to store the interactions with the model, so that seen items are left out of recommendations."},
      {"output.report",
       TextKey{output.report},
       "A file to write a JSON report of the run to. By default no report is written.",
       {"--report", "Write a JSON report to this file", "FILE"}},
      {"output.publish_if", TextListKey{output.publish_if, TextKind::kCondition},
       "Conditions that the new model must satisfy to be published, such as [\"recall@20 >= 0.95 * previous\", \"rmse "
       "< popularity\"]. Here previous is the existing model, evaluated on the same test set. If a condition fails, "
       "the exit status is 3."},
      {"output.factor_log", TextKey{output.versions},
       "A directory in which each worker logs every version of its blocks with a timestamp, so that quality over time "
       "can be computed afterwards."},
      {"output.tag", TextKey{output.tag},
       "Stores the model under this version name inside output.model, next to earlier versions. By default the model "
       "replaces the existing one."},
      {"output.checkpoints", TextKey{output.snapshots},
       "The checkpoint directory, from which concerto train --resume continues. By default no checkpoints are "
       "written."},
      {"output.checkpoint_every", TextKey{output.snapshot_every, TextKind::kInterval},
       "The checkpoint interval: a number of epochs, or a duration such as \"60s\"."},
      {"output.checkpoint_keep", CountKey{output.snapshot_keep, 1, kMostEpochs},
       "The number of checkpoints to keep. Older ones are deleted."},
  };
}

std::vector<Key> emulation_keys(EmulationConfig& emulation) {
  return {
      {"emulation.pace", RealKey{emulation.pace, kNotNegative},
       "Slows each step down to last this multiple of its CPU time. Workers that share cores then behave as if each "
       "had its own machine. Needs compute.threads = 1. If 0, steps are not slowed down."},
      {"emulation.slow_ranks", CountKey{emulation.slow_ranks, 0, kMostSlowRanks},
       "The number of emulated stragglers. These are the workers with the highest numbers."},
      {"emulation.slow_factor", RealKey{emulation.slow_factor, kAtLeastOne},
       "The factor by which a straggler's steps take longer than normal."},
      {"emulation.slow_share", RealKey{emulation.slow_share, kShareOrAll},
       "The fraction of sweeps in which a straggler is slow. The slow sweeps are chosen at random for each straggler. "
       "The choice does not depend on the consistency level."},
      {"emulation.seed", CountKey{emulation.seed}, "The random seed that selects the slow sweeps and the pauses."},
      {"emulation.phases", PhaseListKey{emulation.phases},
       "A list of phases that change the stragglers during training. Each phase is a table with from_seconds, "
       "slow_ranks, slow_factor and slow_share. Add first_slow_rank if the stragglers are not the workers with the "
       "highest numbers."},
      {"emulation.pause_seconds", RealKey{emulation.pause_seconds, kNotNegative},
       "The length of the pauses in which a worker computes nothing. Every worker pauses at its own random times. If "
       "0, there are no pauses."},
      {"emulation.pause_share", RealKey{emulation.pause_share, kShare},
       "The fraction of each worker's time that its pauses fill."},
  };
}

struct FieldGetter {
  Json operator()(const auto& key) const { return key.field; }
  Json operator()(const TextKey& key) const {
    const auto epochs = parse_exactly<std::int64_t>(key.field);
    return key.kind == TextKind::kInterval && epochs ? Json(*epochs) : Json(key.field);
  }
  Json operator()(const HeldOutKey& key) const {
    if (!key.period.empty()) return key.period;
    if (key.file != nullptr && !key.file->empty()) return *key.file;
    return key.share != 0.0 ? Json(key.share) : Json();
  }
  Json operator()(const PhaseListKey& key) const {
    Json phases;
    for (EmulationConfig::Phase& phase : key.field) {
      Json& table = phases.emplace_back();
      for (const Key& member : phase_keys(phase)) {
        if (const Json value = value_of(member); !value.is_null()) table[member.name] = value;
      }
    }
    return phases;
  }
};

struct FieldSetter {
  const Json& value;

  void operator()(const auto& key) const {
    if (value.is_null()) {
      key.field = {};
    } else {
      value.get_to(key.field);
    }
  }
  void operator()(const TextKey& key) const {
    key.field = value.is_null() ? "" : value.is_number() ? value.dump() : value.get<std::string>();
  }
  void operator()(const HeldOutKey& key) const {
    if (value.is_number()) value.get_to(key.share);
    if (value.is_string()) value.get_to(key.file != nullptr ? *key.file : key.period);
  }
  void operator()(const PhaseListKey& key) const {
    key.field.clear();
    for (const Json& table : value) {
      for (const Key& member : phase_keys(key.field.emplace_back())) {
        if (table.contains(member.name)) set_value(member, table[member.name]);
      }
    }
  }
};

}  // namespace

std::vector<Key> keys_of(Config& config) {
  std::vector<Key> keys;
  for (const std::vector<Key>& table :
       {data_keys(config.data), config.data.split ? split_keys(*config.data.split) : std::vector<Key>(),
        model_keys(config.model), solver_keys(config.solver), compute_keys(config.compute),
        replication_keys(config.replication), cluster_keys(config.cluster), security_keys(config.security),
        evaluate_keys(config.evaluate), output_keys(config.output), emulation_keys(config.emulation)})
    std::ranges::copy(table, std::back_inserter(keys));
  return keys;
}

Key key_of(Config& config, std::string_view name) {
  if (table_of(name) == "data.split" && !config.data.split) config.data.split.emplace();
  const std::vector<Key> keys = keys_of(config);
  const auto found = std::ranges::find(keys, name, &Key::name);
  CONCERTO_CHECK(found != keys.end(), "the key exists");
  return *found;
}

std::vector<Key> phase_keys(EmulationConfig::Phase& phase) {
  return {{"from_seconds", RealKey{phase.from_seconds, kNotNegative}},
          {"slow_ranks", CountKey{phase.slow_ranks, 0, kMostSlowRanks}},
          {"slow_factor", RealKey{phase.slow_factor, kAtLeastOne}},
          {"slow_share", RealKey{phase.slow_share, kShareOrAll}},
          {"first_slow_rank", CountKey{phase.first_slow_rank, 0, kMostSlowRanks}}};
}

const std::vector<Key>& default_keys() {
  static const std::vector<Key> all_keys = [] {
    static Config defaults;
    defaults.data.split.emplace();
    return keys_of(defaults);
  }();
  return all_keys;
}

const Key* find_key(std::string_view name) {
  const auto found = std::ranges::find(default_keys(), name, &Key::name);
  return found == default_keys().end() ? nullptr : &*found;
}

std::vector<std::string_view> names_of(const std::vector<Key>& keys) {
  std::vector<std::string_view> names;
  std::ranges::transform(keys, std::back_inserter(names), &Key::name);
  return names;
}

const std::vector<std::string_view>& table_names() {
  static const std::vector<std::string_view> all_tables = [] {
    std::vector<std::string_view> tables;
    for (const Key& key : default_keys()) {
      if (std::ranges::count(tables, table_of(key.name)) == 0) tables.push_back(table_of(key.name));
    }
    return tables;
  }();
  return all_tables;
}

bool is_key_or_table(std::string_view name) {
  return find_key(name) != nullptr || std::ranges::count(table_names(), name) > 0;
}

std::string_view stored_name(std::string_view name) {
  if (name == "output.factor_log") return "output.versions";
  if (name == "output.checkpoints") return "output.snapshots";
  if (name == "output.checkpoint_every") return "output.snapshot_every";
  if (name == "output.checkpoint_keep") return "output.snapshot_keep";
  return name;
}

std::string_view table_of(std::string_view name) {
  const std::size_t dot = name.rfind('.');
  return name.substr(0, dot == std::string_view::npos ? 0 : dot);
}

Json value_of(const Key& key) {
  const Json value = std::visit(FieldGetter(), key.kind);
  const bool is_absent = value.empty() || (value.is_string() && value.get<std::string_view>().empty()) ||
                         (value.is_number() && !std::isfinite(value.get<double>()));
  return is_absent ? Json() : value;
}

bool has_default(const Key& key) {
  return value_of(key) == value_of(*find_key(key.name));
}

void set_value(const Key& key, const Json& value) {
  std::visit(FieldSetter{value}, key.kind);
}

}  // namespace concerto::config
