// Which names are suggested for an unknown key, table or value, and which are not.
#include "config/suggestions.hpp"

#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"
#include "concerto/config/config.hpp"

#include "keys/keys.hpp"

namespace concerto::config {
namespace {

using Cases = std::vector<std::pair<std::string, std::string>>;

std::string error_of_override(const std::string& setting) {
  try {
    (void)parse_config("", "run.toml", {setting}, ConfigUse::kAny);
  } catch (const Error& error) {
    return error.message();
  }
  return "accepted";
}

TEST(Suggestions, FindMisspelledMisplacedAndForeignKeys) {
  for (const auto& [name, key] : Cases{{"model.rnk", "model.rank"},
                                       {"solver.rank", "model.rank"},
                                       {"epochs", "solver.epochs"},
                                       {"model.regularisation", "model.regularization"},
                                       {"solver.learningRate", "solver.learning_rate"},
                                       {"replication.item.level", "replication.items.level"},
                                       {"model.factors", "model.rank"},
                                       {"evaluate.k", "evaluate.metrics"},
                                       {"no_components", "model.rank"},
                                       {"model.regParam", "model.regularization"},
                                       {"model.lambda", "model.regularization"},
                                       {"solver.maxIter", "solver.epochs"},
                                       {"model.random_state", "model.seed"},
                                       {"compute.n_jobs", "compute.threads"},
                                       {"replication.staleness", "replication.max_lag"}}) {
    EXPECT_EQ(suggest_key(name), key) << name;
  }
}

TEST(Suggestions, EveryKeyMeansItself) {
  for (const std::string_view key : names_of(default_keys())) EXPECT_EQ(suggest_key(key), key);
}

TEST(Suggestions, UnrelatedNamesGetNone) {
  for (const char* name :
       {"model.dropout", "solver.batch_size", "model.x", "data.shuffle", "model.", "", "data.top", "solver.mode"}) {
    EXPECT_EQ(suggest_key(name), "") << name;
  }
  EXPECT_THAT(key_hint("compute.colour"), ::testing::StartsWith("; the keys of [compute] are backend, threads, "));
  EXPECT_THAT(table_hint("als"), ::testing::StartsWith("; the tables are data, "));
  EXPECT_EQ(table_hint("modle"), "; did you mean [model]?");
}

TEST(Suggestions, ReachTheErrorMessage) {
  for (const auto& [setting, ending] :
       Cases{{"model.factors=8", "unknown key model.factors; the number of factors is model.rank"},
             {"compute.backend=gpu", R"(cpu, cuda; for a GPU use "cuda")"},
             {"compute.backend=CUDA", R"(did you mean "cuda"?)"},
             {"compute.backend=tpu", "auto, reference, cpu, cuda"},
             {"replication.level=async", R"(asynchronous training is "eventual")"},
             {"replication.items.level=SSP", R"(bounded staleness is "bounded")"},
             {"replication.level=auto", R"(did you mean replication.control = "auto"?)"},
             {"solver.kind=iALS++", R"(iALS++ is "subspace")"},
             {"solver.kind=asl", R"(did you mean "als"?)"},
             {"model.objective=bpr", "explicit, implicit"}}) {
    EXPECT_THAT(error_of_override(setting), ::testing::EndsWith(ending));
  }
}

}  // namespace
}  // namespace concerto::config
