// Interprets stored events for a model (see live_users.hpp).
#include "recommend/request/live_users.hpp"

#include <algorithm>
#include <cmath>
#include <ctime>

#include "load/provenance.hpp"
#include "model/adjustments.hpp"
#include "recommend/histories.hpp"

namespace concerto {

const LiveUser& LiveUser::none() {
  static const LiveUser none;
  return none;
}

RowIndex row_of_event_id(const Catalog& catalog, Side side, const std::string& id) {
  if (catalog.ids(side).kind() != IdKind::kLabel && has_leading_zero(id)) return kNoRow;
  return catalog.find(side, id).value_or(kNoRow);
}

double event_value_limit(const Model& model) {
  const double limit = model.values_ignored ? std::numeric_limits<float>::max()
                                            : max_value_magnitude(model.lowest_value, model.highest_value,
                                                                  !model.objective.is_implicit());
  return model.trained.event_value_limit.value_or(limit);
}

EventValues event_values_of(const Model& model) {
  return {entry_rules(model, std::nullopt),
          !model.objective.is_implicit(),
          {is_integer(model.user_id_type), is_integer(model.item_id_type)},
          static_cast<float>(event_value_limit(model))};
}

std::vector<RowIndex> hidden_items_of(const OlderEvents& events, EventPosition position, const Catalog& catalog) {
  const EventValues values = event_values_of(catalog.model());
  // Each item's last relevant event, and whether it hides the item.
  std::map<RowIndex, std::pair<EventPosition, bool>> latest;
  for (const auto& [names, last] : events.by_item_and_type) {
    const RowIndex item = last.position > position ? row_of_event_id(catalog, Side::kItems, names.first) : kNoRow;
    const std::optional<float> value = values.value_of({"", "", names.second, last.value});
    if (item == kNoRow || !value) continue;
    const bool brings_back = cancels_dislike(catalog.entry_rules(), value);
    if (brings_back || hides_item(catalog.entry_rules(), value))
      latest[item] = std::max(latest[item], {last.position, !brings_back});
  }
  std::vector<RowIndex> hidden;
  for (const auto& [item, last] : latest) {
    if (last.second) hidden.push_back(item);
  }
  return hidden;
}

decltype(Merge::earlier) earlier_history_reader(const Model& model, const std::string& user) {
  const std::optional<RowIndex> row = model.user_ids.find(user);
  if (!row || !model.seen || (model.user_ids.kind() != IdKind::kLabel && has_leading_zero(user))) return {};
  const CompressedRows& all = model.seen->trained.rows;
  const SharedTimestamps& seconds = adjustments_of(model).seconds;
  const double end = history_end_time(model).seconds;
  const auto now = static_cast<double>(std::time(nullptr));
  std::vector<StoredEvent> stored;
  for (EntryIndex e = all.offsets[*row]; e < all.offsets[*row + 1]; ++e) {
    // A time-decayed weight gets the end of the log as its time, so that it does not decay twice.
    const double time = seconds && !model.reference_time ? (*seconds)[e] : end;
    stored.push_back({user, model.item_ids.text(all.columns[e]), "",
                      model.values_ignored ? std::nullopt : std::optional(all.value(e)),
                      std::llround(1e6 * (time > 0.0 ? std::min(time, now) : now))});
  }
  const DataSpec rules = entry_rules(model, std::nullopt);
  const bool adds_up = rules.use_values && rules.duplicates == Duplicates::kSum;
  return [stored, adds_up, values = event_values_of(model)](std::span<const StoredEvent> learned) {
    constexpr float kRounding = 1e-4F;
    std::map<std::string, float> sums;
    for (const StoredEvent& event : learned) sums[event.item] += values.value_of(event).value_or(0.0F);
    std::vector<StoredEvent> rest;
    for (StoredEvent event : stored) {
      if (const auto sum = sums.find(event.item); sum != sums.end()) {
        if (!adds_up || *event.value - sum->second <= kRounding * *event.value) continue;
        *event.value -= sum->second;
      }
      rest.push_back(std::move(event));
    }
    return rest;
  };
}

}  // namespace concerto
