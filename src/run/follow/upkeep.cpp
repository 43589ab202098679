// Removes ids, visitors, leftovers and old versions for `train --follow` (see upkeep.hpp).
#include "run/follow/upkeep.hpp"

#include <algorithm>
#include <array>
#include <ctime>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "config/paths.hpp"
#include "events/event_store.hpp"
#include "io/storage/storage.hpp"
#include "load/model_files.hpp"
#include "load/reading_rules.hpp"
#include "load/user_items.hpp"
#include "model/lineage.hpp"
#include "model/manifest.hpp"
#include "model/version_files.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "recommend/update/removal.hpp"
#include "run/derived_model.hpp"

namespace concerto {
namespace {

/// The steps that write versions, whose names begin with that of the step.
constexpr std::array<std::string_view, 4> kFollowSteps{"add", "update", "train", "expire"};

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

}  // namespace

Archive FollowPlan::join_store(EventStore& store) const {
  store.require_same_store(event_cursors_of_model(model()), model());
  if (is_model(model())) store.set_note("reader", recorded_path(model()), "1");
  const std::string& given = config.data.event_archive;
  if (Archive(store, "").directory.empty() && (kept_events || !given.empty()))
    Archive(store, given.empty() ? folder + "/events" : given).record();
  return {store, given};
}

double FollowPlan::next_retraining_time(double last) const {
  if (retrain_every) return last + *retrain_every;
  const auto time = static_cast<std::time_t>(last);
  for (int days = 0;; ++days) {
    std::tm day{};
    ::localtime_r(&time, &day);
    day.tm_mday += days;
    day.tm_hour = retrain_at.value() / 60;
    day.tm_min = retrain_at.value() % 60;
    day.tm_sec = 0;
    day.tm_isdst = -1;
    if (const std::time_t next = std::mktime(&day); next > time) return static_cast<double>(next);
  }
}

std::string fingerprint_files(const std::string& path) {
  std::string all;
  for (const storage::Entry& entry :
       storage::is_folder(path) ? storage::list(path, true) : std::vector{storage::status(path)})
    all += fmt::format("{} {} {} {}\n", entry.name, entry.size, entry.modified_ns, entry.tag);
  return checksum_text(checksum(std::as_bytes(std::span(all))));
}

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
