// See from_events.hpp.
#include "recommend/update/from_events.hpp"

#include <algorithm>
#include <ctime>

#include "concerto/base/error.hpp"
#include "concerto/base/pages.hpp"

#include "data/event_store/interactions.hpp"
#include "data/timeline/timeline.hpp"
#include "model/adjustments.hpp"
#include "model/lineage.hpp"
#include "recommend/histories.hpp"
#include "recommend/update/known_input.hpp"
#include "recommend/update/removal.hpp"
#include "setup/provenance.hpp"

namespace concerto {
namespace {

/// A server accepts such ids while a version with text ids is current.
void require_distinct_ids(const IdMap& known, const IdColumn& stored, const std::string& address) {
  const auto id = std::ranges::find_if(stored.labels, has_leading_zero);
  if (known.kind() == IdKind::kLabel || id == stored.labels.end()) return;
  throw Error(ErrorCode::kBadInput,
              "an event has the id " + *id +
                  ", whose leading zeros this model's integer ids cannot keep; update a newer version, or train again "
                  "with --event-store",
              address);
}

}  // namespace

Model updated_from_events(const Model& old, const std::string& address, const UpdateData& data, ThreadPool& pool,
                          const Log& log) {
  EventStore store(address);
  const EventMark mark = event_mark_of(old.trained_json);
  const EventPosition position = store.position_of(mark);
  store.warn_of_gaps(mark, log);
  if ((adjustments_of(old).uses_times() || weighs_times(old)) &&
      end_of_log(old).seconds > static_cast<double>(std::time(nullptr)) + 3650 * data::kDayInSeconds)
    throw Error(ErrorCode::kBadInput,
                "the model's times cannot be compared with those of the events; train it on dates or Unix times "
                "instead of day numbers",
                store.address());
  StoredInteractions stored = read_interactions(store, position, EventStore::kEnd,
                                                {entry_rules(old, std::nullopt), !old.objective.is_implicit()}, log);
  const EventState state = stored.state;
  if (position > 0 && position < state.pruned)
    throw Error(ErrorCode::kBadInput,
                "events that this model lacks were pruned; update a newer version, or train again", store.address());
  if (position > state.head)
    throw Error(ErrorCode::kBadInput,
                "the store is older than the model; if it was restored from a backup, start a server on both first",
                store.address());

  require_distinct_ids(old.user_ids, stored.interactions.users, store.address());
  require_distinct_ids(old.item_ids, stored.interactions.items, store.address());

  std::vector<std::string> erased;
  for (const auto& [user, erasure] : state.erasures) {
    if (old.user_ids.kind() != IdKind::kLabel && has_leading_zero(user)) continue;
    const std::optional<RowIndex> row = old.user_ids.find(user);
    const bool is_known = row ? old.user_ids.is_used(*row) || erasure.position > position
                              : old.seen && old.seen->untrained.other_users.find(user);
    if (is_known && erasure.hides_user_at(position)) erased.push_back(user);
  }
  std::optional<Model> model;
  if (!erased.empty()) model = without_ids(old, erased, {}, pool, log);
  release_freed_memory();

  const std::string digest = digest_of_input(data.added);
  RawRatings added = skips_known_input(old, data, digest, pool, log) ? RawRatings() : data.added;
  add_interactions(added, std::move(stored));
  if (added.size() > 0) {
    RawRatings history = data.history != nullptr ? *data.history : RawRatings();
    add_interactions(history, {{}, state});
    model = learn_interactions(model ? *model : old,
                               {added, data.added.size() > 0 ? data.name : store.address(),
                                data.history != nullptr ? &history : nullptr, false, data.backend},
                               digest, pool, log);
  }
  if (!model) model.emplace(old).lineage = Lineage::derived_from(old.lineage);
  model->trained_json = with_event_mark(provenance_of_change(model->trained_json), {{store.name(), state.head}});
  return *std::move(model);
}

}  // namespace concerto
