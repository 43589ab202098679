// What an event store knows of the users of a query, in addition to the model.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "data/event_store/interactions.hpp"
#include "recommend/one_history.hpp"

namespace concerto {

struct LiveUser {
  /// Only so many of the latest events are folded in. The others only count as seen.
  static constexpr std::size_t kFoldedEvents = 200;

  std::vector<StoredEvent> events{};  ///< in the order of their positions
  std::size_t learned = 0;  ///< So many of the first are in the model already, but belong to the current visit.
  std::shared_ptr<const OlderEvents> older{};  ///< Null unless the model lacks some of them.
  std::size_t left_out = 0;  ///< The number of earlier events that the model lacks, if they were counted.

  [[nodiscard]] bool is_empty() const noexcept { return events.empty() && !older; }
  [[nodiscard]] static const LiveUser& none();
};

using SharedItems = std::shared_ptr<const std::vector<RowIndex>>;

struct LiveUsers {
  std::set<std::string> erased;           ///< What the model has of these users must be ignored.
  std::map<std::string, LiveUser> users;  ///< By the id of a query. That of an audience is an item.
  const EventValues* values = nullptr;    ///< of the model; it is set if there are users
  /// Remembers the results of `hidden_items_of`, so that a list costs little however many events its user has.
  std::function<SharedItems(const std::shared_ptr<const OlderEvents>&)> hidden_by;

  [[nodiscard]] const LiveUser& user(const std::string& id) const {
    const auto found = users.find(id);
    return found != users.end() ? found->second : LiveUser::none();
  }
};

/// Returns the row of an id from the event store, or kNoRow.
[[nodiscard]] RowIndex row_of_stored(const Catalog& catalog, Side side, const std::string& id);

/// Returns `limit_of_values` for the model as it was trained.
[[nodiscard]] double event_value_limit(const Model& model);
[[nodiscard]] EventValues event_values_of(const Model& model);

/// Returns the ascending items that the events after `position` keep out of their user's lists.
[[nodiscard]] std::vector<RowIndex> hidden_items_of(const OlderEvents& events, EventPosition position,
                                                    const Catalog& catalog);

/// Returns Merge::earlier for a user. It gives what the model has from data files and from pruned events, as events
/// without a type. The result does not refer to the model.
[[nodiscard]] decltype(Merge::earlier) interactions_beyond_events(const Model& model, const std::string& user);

}  // namespace concerto
