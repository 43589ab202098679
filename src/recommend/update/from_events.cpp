// Updates a model from an event store (see `updated_from_events` in update.hpp).
#include <algorithm>
#include <cmath>
#include <ctime>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/system/pages.hpp"
#include "data/extended_ids.hpp"
#include "events/interactions.hpp"
#include "load/provenance.hpp"
#include "model/lineage.hpp"
#include "recommend/histories.hpp"
#include "recommend/request/live_users.hpp"
#include "recommend/update/aging.hpp"
#include "recommend/update/removal.hpp"
#include "recommend/update/update.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

/// Converts the model's numeric ids to strings if the id of a stored event has leading zeros. A server accepts "007"
/// while it serves a model version with string ids, and that id is distinct from 7.
void keep_leading_zeros(IdMap& known, const IdColumn& stored) {
  if (known.kind() == IdKind::kLabel || std::ranges::none_of(stored.labels, has_leading_zero)) return;
  std::vector<EntryIndex> uses{0};
  for (RowIndex row = 0; row < known.size(); ++row) uses.push_back(uses.back() + (known.is_used(row) ? 1 : 0));
  known = as_labels(known);
  known.set_used({known.size(), uses});
}

/// Makes events count as happening at the end of the model's log if their timestamps do not fit it. This applies to all
/// events if the model's times are not real dates (its log ends over ten years from now). Otherwise it applies to
/// events so late that time decay would erase everything else.
void clamp_event_times(const Model& model, RawRatings& events, const std::string& name, const Log& log) {
  // Smaller timestamps would be mistaken for another unit of time.
  constexpr std::int64_t kEarliest = 100'000'000 * data::kTicksPerSecond;
  for (std::int64_t& time : events.times) time = std::max(time, kEarliest);
  const double end = model.reference_time.value_or(history_end_time(model).seconds);
  if (end > static_cast<double>(std::time(nullptr)) + 3650 * data::kDayInSeconds) {
    events.times.assign(events.size(), data::kMissingTime);
    return;
  }
  const double half_life = history_rules(model, events).half_life_seconds;
  if (half_life == 0.0 || end <= data::kUndated) return;
  std::size_t late = 0;
  for (std::int64_t& time : events.times) {
    if (1e-6 * static_cast<double>(time) < end + (kLargestAgingGap - 1.0) * half_life) continue;
    time = 1e6 * end < kEarliest ? data::kMissingTime : std::llround(1e6 * end);
    ++late;
  }
  if (late > 0)
    log.warn(
        fmt::format("{}: {} events are so much newer than the model's data that it would forget the rest, so they "
                    "count as happening at its end; train the model on recent data",
                    name, late));
}

/// Replaces the settings that reject duplicates or outliers by their defaults, because a stored event cannot be
/// corrected.
StoredConfig without_strict_settings(const StoredConfig& stored) {
  Config config = *stored;
  DataConfig& data = config.data;
  if (data.duplicates != "error" && data.outliers != "error") return stored;
  if (data.duplicates == "error") data.duplicates.clear();
  if (data.outliers == "error") data.outliers = "cap";
  return StoredConfig(config_to_json(config));
}

std::vector<std::string> users_to_remove(const Model& model, const EventState& state) {
  std::vector<std::string> erased;
  for (const auto& [user, erasure] : state.erasures) {
    if (model.user_ids.kind() != IdKind::kLabel && has_leading_zero(user)) continue;
    const std::optional<RowIndex> row = model.user_ids.find(user);
    const bool is_known = row ? model.user_ids.is_used(*row) || erasure.position > state.common
                              : model.seen && model.seen->untrained.other_users.find(user);
    if (is_known && erasure.hides_user_at(state.common)) erased.push_back(user);
  }
  return erased;
}

void require_continuous_events(const EventStore& store, const EventCursor& place, const EventState& state,
                               const Log& log) {
  if (state.common > state.head)
    throw Error(ErrorCode::kBadInput,
                "the store is older than the model; if it was restored from a backup, start a server on both first",
                store.address());
  if (state.common < place.position)
    log.warn(store.address() +
             ": the database has lost commits that the model has learned; they stay in it until the next training");
}

}  // namespace

Model updated_from_events(const Model& old, const std::string& address, const UpdateData& data, ThreadPool& pool,
                          const Log& log) {
  EventStore store(address);
  const EventCursorsByStore mark = event_cursors_of(old.trained);
  const EventCursor place = store.model_cursor(mark);
  store.require_same_store(mark, "the model");
  const bool has_files = data.added.size() > 0 || data.history != nullptr;
  StoredInteractions stored = read_interactions(store, place, EventStore::kEnd, event_values_of(old), log, "",
                                                has_files ? EventStore::Merges::kAll : EventStore::Merges::kNew);
  const EventState state = stored.state;
  const std::uint64_t skipped = old.trained.skipped_events + stored.unusable;
  require_continuous_events(store, place, state, log);

  Model model = old;
  model.lineage = Lineage::derived_from(old.lineage);
  const std::vector<std::string> erased = users_to_remove(old, state);
  RawRatings added = data.added;
  const EntryIndex events = stored.interactions.size();
  if (stored.events == 0 && erased.empty() && added.size() == 0) return model;
  if (!erased.empty()) model = without_ids(old, erased, {}, pool, log, /*is_lasting=*/false);
  release_freed_memory();

  keep_leading_zeros(model.user_ids, stored.interactions.users);
  keep_leading_zeros(model.item_ids, stored.interactions.items);
  clamp_event_times(model, stored.interactions, store.address(), log);
  if (added.size() == 0) model.config = without_strict_settings(old.config);
  add_interactions(added, std::move(stored));
  if (added.size() > 0) {
    RawRatings history = data.history != nullptr ? *data.history : RawRatings();
    add_interactions(history, {{}, state});
    model = learn_interactions(model,
                               {added, data.added.size() > 0 ? data.name : store.address(),
                                data.history != nullptr ? &history : nullptr, data.backend, events},
                               pool, log);
    apply_removals(model, old.trained.removed, pool, log);
  }
  model.config = old.config;
  record_change(model.trained);
  record_event_cursor(model.trained, store.name(), state.head_cursor());
  model.trained.skipped_events = skipped;
  model.trained.event_value_limit = event_value_limit(old);
  return model;
}

}  // namespace concerto
