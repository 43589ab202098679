// Implements the steps of `train --follow`.
#include "cli/commands/follow/steps.hpp"

#include <algorithm>
#include <ctime>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "base/system/processors.hpp"
#include "cli/commands/follow/input_sizes.hpp"
#include "cli/commands/models/derived_model.hpp"
#include "config/paths.hpp"
#include "events/event_store.hpp"
#include "io/storage/storage.hpp"
#include "load/model_files.hpp"
#include "load/prepared_source.hpp"
#include "load/reading_rules.hpp"
#include "load/user_items.hpp"
#include "model/lineage.hpp"
#include "model/manifest.hpp"
#include "model/version_files.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "recommend/update/removal.hpp"

namespace concerto {
namespace {

bool data_has_times(const DataConfig& data) {
  ThreadPool pool(1);
  if (Dataset::is_prepared(data.train)) return PreparedSource(data.train, pool).has_times();
  return !recognize(data.train, read_options(data, {.use_values = false, .need_values = false})).columns.time.empty();
}

/// Returns configuration overrides that supply a default test split and default publishing conditions, unless the user
/// has set them.
std::vector<std::string> default_test_overrides(const TrainArguments& arguments, const FollowPlan& plan) {
  SharedKey key;
  const Config config =
      config::load_run_config(arguments.settings, ConfigUse::kTraining, make_value_kind_detector(key)).config;
  const DataConfig& data = config.data;
  const bool has_test_set = data.splits_test() || !data.test.empty();
  const bool ranks = config.model.objective == "implicit";
  const bool names_other_split =
      data.split && data.split->by != "time" && std::ranges::count(config.named, "data.split.by") > 0;
  const bool is_by_time =
      has_test_set ? data.split && data.split->by == "time" : ranks && !names_other_split && data_has_times(data);
  std::vector<std::string> settings;
  if (!has_test_set) settings.emplace_back(is_by_time ? "data.split.test=7d" : "data.split.test=0.1");
  if (!config.output.publish_if.empty()) return settings;
  std::vector<std::string> conditions{!ranks       ? "rmse < popularity"
                                      : is_by_time ? "ndcg@20 > recent_popularity"
                                                   : "ndcg@20 > popularity"};
  // A model trained on scrambled data can still match the popularity baseline, so also require half of the previous
  // candidate's score.
  const std::string candidate = plan.candidate_path();
  for (const auto& [name, usual] : is_model(candidate) ? load_manifest(candidate).metrics : NamedMetrics()) {
    if (name == "ndcg@20" && usual >= 0.0) conditions.push_back(fmt::format("ndcg@20 > {:.4f}", usual / 2));
  }
  settings.push_back(fmt::format(R"(output.publish_if=["{}"])", fmt::join(conditions, R"(",")")));
  return settings;
}

int run_training(TrainArguments arguments, const FollowPlan& plan, Console& console) {
  const DataConfig& data = plan.config.data;
  std::vector<std::string> settings;
  if (arguments.follow.step == "test") {
    settings = default_test_overrides(arguments, plan);
    settings.insert(settings.end(), {text_override("output.model", plan.candidate_path()),
                                     "output.checkpoints=", "output.factor_log="});
    settings.push_back(text_override("output.report", plan.candidate_path() + ".json"));
    arguments.page.clear();
  } else {
    const bool keeps_split = data.splits_validation() || plan.config.model.automatic;
    settings = {"output.publish_if=", "data.test=", keeps_split ? "data.split.test=" : "data.split="};
    settings.push_back(text_override("output.model", plan.retrained_path()));
    arguments.auto_resume = true;
    if (const std::string& tested = arguments.follow.tested_data; !tested.empty()) {
      if (tested != fingerprint_files(data.train))
        throw Error(ErrorCode::kIo, "the data has changed since its test began, so it must be tested again",
                    data.train);
      // With any condition, a model whose loss has risen is rejected.
      settings.emplace_back(R"(output.publish_if=["entries > 0"])");
    }
  }
  if (!data.event_archive.empty()) settings.push_back(text_override("data.event_archive", data.event_archive));
  std::ranges::copy(settings, std::back_inserter(arguments.settings.overrides));
  arguments.metrics = {};
  // Suppress the long summary, whose advice is meant for single runs.
  console.is_quiet = console.is_quiet || !events::is_json();
  return run_train(arguments, console);
}

/// Writes the model at `source` to `target`, without the ids that were removed from the published model or erased in
/// the store. The writer's check of the lineage covers a removal in the last moment.
void save_without_removed(const std::string& source, const ModelTarget& target, const FollowPlan& plan,
                          ThreadPool& pool, const Log& log) {
  if (source == target.directory && !is_model(source)) return;
  repeat_while_superseded(target.directory, log, [&] {
    Model model = open_model(source, "--out", 2, SeenPart::kPairsAndValues);
    model.lineage = Lineage::derived_from(model.lineage);
    model.lineage->record_current_digest(plan.model());
    Removals removals = provenance_of_model(plan.model()).removed;
    model.trained.removed = removals;
    if (!plan.config.data.event_store.empty()) {
      EventStore store(plan.config.data.event_store);
      const EventState state =
          store.read(store.model_cursor(event_cursors_of(model.trained)), 0, {}, EventStore::Merges::kNew);
      for (const auto& [user, erasure] : state.erasures) {
        if (erasure.hides_user_at(state.common)) removals.insert(removal_key(Side::kUsers, user));
      }
    }
    if (!apply_removals(model, removals, pool, log) && source == target.directory) return;
    save_model(model, target);
    log.info("the model is written to " + target.reference().string());
    // S3 keeps the upload before the latest one, which has the ids too.
    if (source == target.directory && storage::is_remote(source)) save_model(model, target);
  });
}

/// Returns the users to expire: those who are not in the training or validation data (`customers`), were never the
/// target of a merge, and have no recent events. Cold users are kept.
std::vector<std::string> idle_visitors(const Model& model, const std::vector<IdMap>& customers,
                                       const FollowPlan& plan) {
  std::vector<bool> stays(model.user_ids.size());
  const auto keep = [&](const std::string& user) {
    if (const std::optional<RowIndex> row = model.user_ids.find(user)) stays[*row] = true;
  };
  for (const IdMap& users : customers) {
    for (RowIndex row = 0; row < users.size(); ++row) keep(users.text(row));
  }
  const auto since = std::time(nullptr) - static_cast<std::int64_t>(std::min(*plan.kept_visitors, 1e12));
  EventStore(plan.config.data.event_store).for_each_active_user(since, keep);
  std::vector<std::string> idle;
  for (RowIndex row = 0; row < model.user_ids.size(); ++row) {
    if (!stays[row] && is_warm(model, Side::kUsers, row)) idle.push_back(model.user_ids.text(row));
  }
  return idle;
}

void expire_visitors(const FollowPlan& plan, const ModelTarget& target, ThreadPool& pool, const Log& log) {
  const DataConfig& data = plan.config.data;
  const auto open = [&plan] { return open_model(plan.model(), "--out", 2, SeenPart::kPairsAndValues); };
  std::vector<IdMap> customers;
  for (const std::string& file : {data.train, data.validation_file}) {
    if (!file.empty())
      customers.push_back(id_map_of_column(
          read_entries(file, of_pairs(file_rules(open(), data, {file}, std::nullopt, log)), pool).users));
  }
  repeat_while_superseded(plan.model(), log, [&] {
    const Model model = open();
    if (const std::vector<std::string> idle = idle_visitors(model, customers, plan); !idle.empty())
      save_model(without_ids(model, idle, {}, pool, log, /*is_lasting=*/false), target);
  });
}

}  // namespace

std::string fingerprint_files(const std::string& path) {
  std::string all;
  for (const storage::Entry& entry :
       storage::is_folder(path) ? storage::list(path, true) : std::vector{storage::status(path)})
    all += fmt::format("{} {} {} {}\n", entry.name, entry.size, entry.modified_ns, entry.tag);
  return checksum_text(checksum(std::as_bytes(std::span(all))));
}

int run_follow_step(const TrainArguments& arguments, const FollowPlan& plan, Console& console) {
  const auto& [step, tag] = std::tie(arguments.follow.step, arguments.follow.tag);
  const DataConfig& data = plan.config.data;
  note_inputs({{"", plan.model()}});  // The candidate is as private as the model.
  if (step == "test" || step == "train") return run_training(arguments, plan, console);
  ThreadPool pool(plan.config.compute.threads > 0 ? plan.config.compute.threads : default_threads());
  const ModelTarget target(step == "forget" ? plan.candidate_path() : plan.model(), tag, true);
  if ((step == "measure" || step == "publish" || step == "add") && !check_input_sizes(plan, step, pool, console.log))
    return kRejectedStatus;
  if (step == "publish" || step == "forget") {
    save_without_removed(step == "publish" ? plan.retrained_path() : plan.candidate_path(), target, plan, pool,
                         console.log);
  } else if (step == "add") {
    run_add({plan.model(), data.item_features, "", "", tag, /*skips_if_unchanged=*/true}, console);
  } else if (step == "update") {
    UpdateArguments update;
    update.model = update.out = plan.model();
    update.tag = tag;
    update.event_store = data.event_store;
    update.compute.threads = plan.config.compute.threads;
    update.skips_if_unchanged = true;
    run_update(update, console);
    EventStore store(data.event_store);
    plan.join_store(store).purge();
  } else if (step == "expire") {
    // If retraining is scheduled, remove idle visitors (users who are not in the data files) only if a candidate model
    // trained on these files has passed its test. With incomplete files, real customers would be mistaken for visitors.
    const bool trusts_data = !plan.retrains() || arguments.follow.tested_data == fingerprint_files(data.train);
    if (plan.kept_visitors && trusts_data) expire_visitors(plan, target, pool, console.log);
    std::vector<std::string> models{plan.model()};
    if (plan.retrains() && is_model(plan.candidate_path())) models.push_back(plan.candidate_path());
    if (plan.kept_events) {
      EventStore store(data.event_store);
      run_prune({data.event_store, models, arguments.follow.kept_events, "", plan.join_store(store).directory},
                console);
    }
  }
  return 0;
}

void remove_leftovers(const FollowPlan& plan, const Log& log) {
  remove_stale_temporaries(plan.model(), log);
  for (const storage::Entry& entry : storage::list(plan.folder)) {
    // Hidden entries are unfinished files and the prepared data of jobs.
    for (const char* prefix : {".", "retrained", "candidate.partial", "candidate.unpublished"}) {
      if (entry.name.starts_with(prefix)) storage::remove_tree(plan.folder + "/" + entry.name);
    }
  }
}

void remove_old_versions(const FollowPlan& plan, const Log& log) {
  if (!has_versions(plan.model())) return;
  std::vector<std::string> names = version_names(plan.model());
  model::History kept;
  std::uint32_t trained = 0;
  for (const std::string& name : model::read_history(plan.model())) {
    // Fully trained versions get their own quota only if retraining is scheduled. Without retraining, the first one
    // would stay forever and block the pruning of events.
    const bool is_trained = plan.retrains() && (name.starts_with("train-") || name == "untagged");
    if ((is_trained && ++trained <= plan.kept_versions) || kept.size() < plan.kept_versions) kept.push_back(name);
  }
  const auto newest =
      std::find_if(names.rbegin(), names.rend(), [](const std::string& name) { return name.starts_with("train-"); });
  // The newest trained version may be about to become current.
  if (plan.retrains() && newest != names.rend()) kept.push_back(*newest);
  std::erase_if(names, [&kept](const std::string& name) {
    const auto has_written = [&name](std::string_view step) {
      return name.starts_with(fmt::format("{}-", step)) && name.find('T') == step.size() + 9;
    };
    return std::ranges::count(kept, name) > 0 ||
           (name != "untagged" && std::ranges::none_of(kFollowSteps, has_written));
  });
  if (names.empty()) return;
  remove_versions(plan.model(), names);
  log.info(fmt::format("removed the versions {}", fmt::join(names, ", ")));
}

}  // namespace concerto
