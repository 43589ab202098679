// Rejects configurations that a run cannot use (see run_checks.hpp).
#include "run/run_checks.hpp"

#include <filesystem>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "config/parsing/gpu_name.hpp"
#include "config/paths.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/readership.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/storage.hpp"
#include "load/fitted_settings.hpp"
#include "load/reading_rules.hpp"
#include "run/baselines/item_to_item.hpp"
#include "run/resuming.hpp"
#include "run/snapshot_compatibility.hpp"

namespace concerto {
namespace {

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

void check_page(const std::string& page, const Config& config, const std::string& config_file) {
  require_file_target(page, "--page");
  require_no_overlap({"--page", page}, inputs_of(config.data, {{"CONFIG", config_file},
                                                               {"output.model", config.output.model},
                                                               {"output.report", config.output.report},
                                                               {"security.audit_log", config.security.audit_log}}));
  for (const std::string& other : {config.output.model, config.output.report}) {
    if (!other.empty() && is_same_path(page, other))
      throw Error(ErrorCode::kBadInput, "the model or the report is written to this path; choose another one",
                  "--page");
  }
}

/// Rejects settings that contradict each other or the kind of run.
void check_settings(const TrainingSetup& setup, const RunRequest& request, bool is_encrypted) {
  const Config& config = setup.config;
  const auto refuse_if = [](bool is_wrong, const std::string& key, const std::string& problem,
                            ErrorCode code = ErrorCode::kBadInput) {
    if (is_wrong) throw Error(code, problem, key);
  };
  const bool logs_factors = !config.output.versions.empty();
  refuse_if(logs_factors && is_encrypted, "output.factor_log",
            "the factor log would contain unencrypted factors; remove this setting if you use encryption at rest",
            ErrorCode::kUnsupported);
  refuse_if(logs_factors && request.resumes && !request.resumes_automatically, "output.factor_log",
            "the factor log must cover a whole run; remove this setting if you pass --resume", ErrorCode::kUnsupported);
  refuse_if(!config.data.event_store.empty() && !config.output.keep_seen, "data.event_store",
            "the model must store the events that it has learned; set output.keep_seen = true");
  refuse_if(
      request.is_worker && parse_gpu_index(config.compute.backend) > 0, "compute.backend",
      R"(each worker of a job has its own GPU; use "cuda", and select the GPUs with CUDA_VISIBLE_DEVICES or concerto-launch --devices)");
  const std::string key_of_jobs = config.emulation.pace > 0.0 ? "emulation.pace" : "output.factor_log";
  refuse_if(!request.is_worker && (config.emulation.pace > 0.0 || logs_factors), key_of_jobs,
            key_of_jobs + " requires a run started by concerto-launch");
  refuse_if(request.is_worker && config.evaluate.item_to_item, "evaluate.item_to_item",
            "not supported in distributed training; run `concerto evaluate --item-to-item` on the trained model");
  if (config.evaluate.item_to_item) require_ranking(setup.options.metrics, "evaluate.item_to_item");
  if (config.solver.refit) require_joinable_validation(config.data, reading_rules(config.model), "solver.refit");
}

/// Versions are written inside their directory, an unfinished run's epoch beside it.
void warn_of_no_place_beside(const std::string& model, const Log& log) {
  const std::filesystem::path partial = std::filesystem::absolute(partial_path(model));
  if (storage::is_remote(model) || !has_versions(model) || access(partial.parent_path().c_str(), W_OK) == 0) return;
  log.warn(fmt::format("after a stop or a worker failure, the last epoch could not be saved in {}; make {} writable",
                       partial.string(), partial.parent_path().string()));
}

}  // namespace

std::array<storage::DirectoryInUse, 3> lock_directories(const Config& config, const RunRequest& request,
                                                        const Log& log) {
  const std::string& model = config.output.model;
  if (request.is_first && storage::find_displaced_directory(model)) remove_stale_temporaries(model, log);
  const auto lock = storage::DirectoryInUse::lock_shared;
  return {lock(model), lock(config.data.train), lock(config.model.warm_start)};
}

TrainingSetup checked_setup(Config config, const std::string& config_file, const RunRequest& request,
                            const SharedKey& key, const Log& log) {
  const OutputConfig& output = config.output;
  if (!request.joins) drop_missing_warm_start(config, log);
  TrainingSetup setup(with_data_defaults(config));
  check_paths(config, config_file, request.is_first);
  check_settings(setup, request, key != nullptr);
  if (!request.joins && !config.model.warm_start.empty()) require_model(config.model.warm_start, "model.warm_start");
  if (!request.is_first) {
    setup.pin_events();
    return setup;
  }
  if (!request.page.empty()) check_page(request.page, config, config_file);
  require_key_to_follow(output.model, key);
  check_snapshot_folder_use(output, request.resumes);
  const bool may_resume = request.resumes && (!request.resumes_automatically || has_unfinished_run(output.snapshots));
  const StoredConfig earlier = may_resume ? settings_of_checkpoint(output.snapshots) : StoredConfig();
  if (!request.resumes_automatically) setup.continue_from(earlier);
  setup.pin_events(earlier);
  warn_of_no_place_beside(output.model, log);
  remove_stale_temporaries(output.model, log);
  if (!output.report.empty()) remove_stale_temporaries(output.report, log);
  return setup;
}

void drop_missing_warm_start(Config& config, const Log& log) {
  std::string& start = config.model.warm_start;
  if (start.empty() || !is_same_path(start, config.output.model)) return;
  if (has_versions(start) ? is_model(start) : storage::is_present(start)) return;
  log.info(fmt::format("{} does not exist yet, so training starts from random factors", start));
  start.clear();
}

}  // namespace concerto
