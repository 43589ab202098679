// Rejects configurations that `concerto train` cannot run.
#include "cli/commands/train/train_checks.hpp"

#include <string>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "config/paths.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/readership.hpp"
#include "io/storage/storage.hpp"
#include "load/reading_rules.hpp"
#include "load/training_data.hpp"
#include "run/baselines/item_to_item.hpp"

namespace concerto {
namespace {

/// Rejects `emulation.pace` and `output.factor_log` outside a distributed job, and `emulation.pace` on a GPU.
void check_emulation(const Config& config, bool is_rank, Engine& engine) {
  const std::string key = config.emulation.pace > 0.0 ? "emulation.pace" : "output.factor_log";
  const bool is_asked = config.emulation.pace > 0.0 || !config.output.versions.empty();
  if (is_asked && !is_rank) {
    throw Error(ErrorCode::kBadInput, key + " requires a run started by concerto-launch", key);
  }
  if (config.emulation.pace > 0.0 && engine.backend().name() == "cuda") {
    throw Error(ErrorCode::kUnsupported,
                "emulation.pace requires compute.backend = \"cpu\", because a step on a GPU uses no CPU time", key);
  }
}

/// Rejects the item-to-item baseline if it cannot be evaluated, so that the run fails before it reads the data.
void check_item_to_item(const Config& config, const TrainOptions& options, bool is_rank) {
  const std::string key = "evaluate.item_to_item";
  if (!config.evaluate.item_to_item) return;
  if (is_rank) {
    throw Error(ErrorCode::kBadInput,
                "not supported in distributed training; run `concerto evaluate --item-to-item` on the trained model",
                key);
  }
  require_ranking(options.metrics, key);
}

}  // namespace

void check_paths(const Config& config, const std::string& config_file, bool is_first) {
  const storage::ListingCache listings;
  require_inputs(config.data);
  // MODEL.partial and the checkpoints hold what the model holds, so a private model keeps them private too.
  storage::note_source(Readership(config.output.model));
  if (is_first) require_model_target(config.output.model, config.output.tag, "output.model");
  if (is_first && !config.output.report.empty()) require_file_target(config.output.report, "output.report");
  if (is_first && storage::is_remote(config.output.snapshots))
    storage::require_writable(config.output.snapshots, storage::Kind::kDirectory);
  std::vector<NamedPath> inputs = inputs_of(config.data, {{"CONFIG", config_file}});
  require_no_overlap({"output.model", config.output.model}, inputs);
  // The warm-start model is added only after the check above, because the output model may replace it.
  inputs.push_back({"model.warm_start", config.model.warm_start});
  require_no_overlap({"output.report", config.output.report}, inputs);
  require_no_overlap({"output.factor_log", config.output.versions}, inputs);
  require_no_overlap({"output.checkpoints", config.output.snapshots}, inputs);
  const NamedPath audit_log{"security.audit_log", config.security.audit_log};
  if (audit_log.path.empty() || !is_first) return;
  require_file_target(audit_log.path, audit_log.what);
  require_no_overlap(audit_log, inputs);
  require_no_overlap({"output.report", config.output.report}, {audit_log});
  require_no_overlap({"output.model", config.output.model}, {audit_log});
}

void check_supported_settings(const Config& config, const TrainOptions& options, bool is_rank, Engine& engine) {
  check_emulation(config, is_rank, engine);
  check_item_to_item(config, options, is_rank);
  if (config.solver.refit) require_joinable_validation(config.data, reading_rules(config.model), "solver.refit");
}

void require_test_set_for_baseline(const Config& config, bool is_there) {
  if (!config.evaluate.item_to_item || is_there) return;
  throw Error(ErrorCode::kBadInput, "a test set is required; set data.split.test = 0.1 or data.test",
              "evaluate.item_to_item");
}

void drop_missing_warm_start(Config& config, const Log& log) {
  std::string& start = config.model.warm_start;
  if (start.empty() || !is_same_path(start, config.output.model)) return;
  if (has_versions(start) ? is_model(start) : storage::is_present(start)) return;
  log.info(fmt::format("{} does not exist yet, so training starts from random factors", start));
  start.clear();
}

}  // namespace concerto
