// The tables of synonyms, and the test for a misspelling.
#include "config/suggestions.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/nearest.hpp"
#include "keys/keys.hpp"

namespace concerto::config {
namespace {

// Synonyms are separated by spaces, and spelled as `normalize_name` returns them.

struct KeySynonyms {
  std::string_view key;
  std::string_view meaning;
  std::string_view synonyms;
};

constexpr auto kKeySynonyms = std::to_array<KeySynonyms>({
    {"model.rank", "the number of factors",
     "factors nfactors numfactors latentfactors components ncomponents nocomponents numcomponents k dim dims "
     "dimension dimensions latentdim embeddingdim embeddingsize"},
    {"model.regularization", "the L2 penalty",
     "reg regparam regall reglambda lambda l2 l2reg weightdecay useralpha itemalpha alphaw alphah"},
    {"model.regularization_exponent", "the exponent of the penalty", "nu regexp"},
    {"model.unobserved_weight", "the weight of unobserved pairs", "alpha0"},
    {"model.objective", "the choice between explicit and implicit feedback", "implicitprefs implicit"},
    {"model.biases", "the switch for biases", "bias biased usebias usebiases"},
    {"model.seed", "the random seed", "randomstate randomseed"},
    {"model.init_stddev", "the scale of the initial factors", "initstd initstddev stddev stdev"},
    {"solver.epochs", "the number of iterations",
     "iterations iters iter maxiter maxiters maxiterations niter niters numiterations nepochs numepochs maxepochs"},
    {"solver.learning_rate", "the learning rate", "lr lrall eta eta0 stepsize"},
    {"solver.kind", "the algorithm", "solver algorithm optimizer"},
    {"solver.inner", "the choice between conjugate gradient and Cholesky", "usecg"},
    {"solver.stop_after", "the patience of early stopping", "patience earlystopping earlystoppingrounds niternochange"},
    {"compute.threads", "the number of threads", "numthreads nthreads nthread njobs"},
    {"compute.backend", "the choice between CPU and GPU", "usegpu gpu device"},
    {"data.columns.user", "the user column", "usercol usercolumn"},
    {"data.columns.item", "the item column", "itemcol itemcolumn"},
    {"data.columns.value", "the rating column", "rating ratingcol ratingcolumn"},
    {"data.columns.time", "the timestamp column", "timestamp timestampcol timecol"},
    {"data.separator", "the field separator", "sep delimiter"},
    {"data.split.test", "the fraction of the data in the test set", "testsize testpercentage"},
    {"data.validation", "the validation set", "validationfraction evalset"},
    {"evaluate.metrics", "the list of metrics, such as recall@20,", "evalmetric scoring k"},
    {"output.checkpoints", "the checkpoint directory", "checkpointdir snapshot snapshots"},
    {"output.checkpoint_every", "the checkpoint interval", "checkpointinterval snapshotevery"},
    {"output.checkpoint_keep", "the number of checkpoints to keep", "snapshotkeep"},
    {"output.factor_log", "the log of factors over time", "versions"},
    {"replication.level", "the consistency level", "consistency"},
    {"replication.max_lag", "the staleness bound", "staleness maxstaleness"},
});

struct ValueSynonyms {
  std::string_view key_suffix;
  std::string_view hint;
  std::string_view synonyms;
};

constexpr auto kValueSynonyms = std::to_array<ValueSynonyms>({
    {"compute.backend", R"(for a GPU use "cuda")", "gpu nvidia"},
    {"compute.gather", R"(use "bf16")", "bfloat16"},
    {"compute.gather", R"(use "fp32")", "float32 float"},
    {"replication.precision", R"(use "fp32")", "float32 float"},
    {"replication.precision", R"(for 8 bits use "int8")", "8bit i8 uint8 fp8 byte"},
    {".level", R"(asynchronous training is "eventual")", "async asynchronous asp hogwild"},
    {".level", R"(synchronous training is "strong")", "sync synchronous bsp"},
    {".level", R"(training with bounded staleness is "bounded")", "ssp stale staleness boundedstaleness"},
    {"replication.level", R"(did you mean replication.control = "auto"?)", "auto"},
    {"replication.level", R"(did you mean replication.control = "sentinel"?)", "sentinel"},
    {"model.objective", R"(for ratings use "explicit")", "rating ratings regression"},
    {"model.objective", R"(for implicit feedback use "implicit")", "clicks implicitfeedback ials wrmf wmf"},
    {"solver.kind", R"(iALS++ is "subspace")", "ials++ ialspp"},
    {"solver.kind", R"(implicit ALS is "als" with model.objective = "implicit")", "ials wals wrmf"},
    {"solver.kind", R"(use "als" with solver.inner = "cg")", "cg"},
    {"solver.kind", R"(use "als" with solver.inner = "cholesky")", "cholesky"},
    {"solver.inner", R"(conjugate gradient is "cg")", "conjugategradient"},
    {"solver.inner", R"(the exact solver is "cholesky")", "exact"},
    {"data.split.by", R"(to hold out each user's latest interactions use "last")",
     "time temporal chronological latest"},
    {"data.format", R"(for CSV and TSV files use "text")", "csv tsv txt"},
    {"data.format", R"(for JSON lines use "json_lines")", "json jsonl ndjson"},
    {"data.format", R"(for Matrix Market files use "matrix_market")", "mtx mm"},
});

/// Returns `name` in lower case and without underscores, hyphens and spaces, so that regParam equals reg_param.
std::string normalize_name(std::string_view name) {
  std::string letters;
  for (const char letter : name) {
    if (letter == '_' || letter == '-' || letter == ' ') continue;
    letters += letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter - 'A' + 'a') : letter;
  }
  return letters;
}

bool is_synonym(std::string_view name, std::string_view synonyms) {
  return fmt::format(" {} ", synonyms).contains(fmt::format(" {} ", normalize_name(name)));
}

std::string_view last_part(std::string_view name) {
  return name.substr(name.rfind('.') + 1);
}

/// Returns true if `name` is within one edit per three letters of `known`. Words of the same length with at most three
/// letters may differ only in order, because changing a letter gives another word, as with "tpu" and "gpu".
bool is_misspelling(std::string_view name, std::string_view known) {
  const std::string given = normalize_name(name);
  const std::string meant = normalize_name(known);
  if (given.size() <= 3 && given.size() == meant.size()) return std::ranges::is_permutation(given, meant);
  return edit_distance(given, meant) <= std::max<std::size_t>(1, given.size() / 3);
}

/// Returns the name in `known` that `name` misspells, or an empty view. A dotted name may have a misspelled last part
/// or be in the wrong table, but not both.
std::string_view find_intended_name(std::string_view name, std::span<const std::string_view> known) {
  std::vector<std::string_view> close;
  for (const std::string_view one : known) {
    const bool is_same_table = table_of(name).empty() || is_misspelling(table_of(name), table_of(one));
    if (is_same_table ? is_misspelling(last_part(name), last_part(one))
                      : normalize_name(last_part(name)) == normalize_name(last_part(one))) {
      close.push_back(one);
    }
  }
  return close.empty() ? std::string_view() : nearest_key(name, close);
}

const KeySynonyms* find_synonyms(std::string_view name) {
  const KeySynonyms* found = nullptr;
  for (const KeySynonyms& one : kKeySynonyms) {
    const bool is_preferred = found == nullptr || table_of(one.key) == table_of(name);
    if (is_preferred && is_synonym(last_part(name), one.synonyms)) found = &one;
  }
  return found;
}

std::string valid_names_hint(std::string_view what, std::span<const std::string_view> names) {
  return names.empty() ? std::string() : fmt::format("; the {} are {}", what, fmt::join(names, ", "));
}

}  // namespace

std::string_view suggest_key(std::string_view name) {
  if (name == "seed") return "model.seed";  // Three tables have a seed.
  const KeySynonyms* synonyms = find_synonyms(name);
  return synonyms != nullptr ? synonyms->key : find_intended_name(name, names_of(default_keys()));
}

std::string key_hint(std::string_view name) {
  if (name.ends_with('"') && name.find('.', name.find('"')) != std::string_view::npos)
    return "; a key in quotes cannot name a table";
  if (const KeySynonyms* synonyms = find_synonyms(name)) {
    return fmt::format("; {} is {}", synonyms->meaning, synonyms->key);
  }
  if (const std::string_view meant = suggest_key(name); !meant.empty()) return fmt::format("; did you mean {}?", meant);
  const std::string_view table = table_of(name);
  std::vector<std::string_view> siblings;
  for (const std::string_view key : names_of(default_keys())) {
    if (table_of(key) == table) siblings.push_back(last_part(key));
  }
  return valid_names_hint(fmt::format("keys of [{}]", table), siblings);
}

std::string table_hint(std::string_view name) {
  const std::string_view meant = find_intended_name(name, table_names());
  if (!meant.empty()) return fmt::format("; did you mean [{}]?", meant);
  const std::string_view parent = table_of(name);
  std::vector<std::string_view> siblings;
  std::ranges::copy_if(table_names(), std::back_inserter(siblings),
                       [&](std::string_view table) { return table_of(table) == parent; });
  return siblings.empty() ? fmt::format("; [{}] contains no tables", parent) : valid_names_hint("tables", siblings);
}

std::string value_hint(std::string_view key, std::string_view value, std::span<const std::string_view> known) {
  for (const ValueSynonyms& one : kValueSynonyms) {
    if (key.ends_with(one.key_suffix) && is_synonym(value, one.synonyms)) return fmt::format("; {}", one.hint);
  }
  const std::string_view meant = find_intended_name(value, known);
  return meant.empty() ? std::string() : fmt::format(R"(; did you mean "{}"?)", meant);
}

std::string name_hint(std::string_view name, std::span<const std::string_view> known) {
  const std::string_view meant = find_intended_name(name, known);
  return meant.empty() ? fmt::format("; expected one of: {}", fmt::join(known, ", "))
                       : fmt::format("; did you mean {}?", meant);
}

}  // namespace concerto::config
