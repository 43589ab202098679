// The events that an event store holds for the users of a query, in addition to what the model knows.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "events/interactions.hpp"
#include "recommend/one_history.hpp"

namespace concerto {

struct LiveUser {
  /// Only this many of the latest events are folded in. The others only count as seen.
  static constexpr std::size_t kFoldedEvents = 200;

  std::vector<StoredEvent> events{};  ///< Sorted by their position in the store.
  /// The number of leading `events` that the model has already learned, but that belong to the current visit.
  std::size_t learned = 0;
  std::shared_ptr<const OlderEvents> older{};  ///< A summary of older events. Null unless the model lacks some of them.
  /// The number of earlier events that neither the model nor `events` has, if they were counted.
  std::size_t left_out = 0;

  [[nodiscard]] bool is_empty() const noexcept { return events.empty() && !older; }
  [[nodiscard]] static const LiveUser& none();
};

using SharedItems = std::shared_ptr<const std::vector<RowIndex>>;

struct LiveUsers {
  std::set<std::string> erased;  ///< The users whose data in the model must be ignored.
  /// Keyed by the user id as the query gives it, or by the item id if the query asks for an item's best users.
  std::map<std::string, LiveUser> users;
  const EventValues* values = nullptr;  ///< Converts events to the model's values. Set if `users` is not empty.
  /// A cached version of `hidden_items_of`, so that a list stays cheap however many events its user has.
  std::function<SharedItems(const std::shared_ptr<const OlderEvents>&)> hidden_by;

  [[nodiscard]] const LiveUser& user(const std::string& id) const {
    const auto found = users.find(id);
    return found != users.end() ? found->second : LiveUser::none();
  }
};

/// Returns the model row for an id from the event store, or `kNoRow`.
[[nodiscard]] RowIndex row_of_event_id(const Catalog& catalog, Side side, const std::string& id);

/// Returns the largest valid magnitude of an event's value, based on the model's training values (see
/// `max_value_magnitude`).
[[nodiscard]] double event_value_limit(const Model& model);
[[nodiscard]] EventValues event_values_of(const Model& model);

/// Returns, in ascending order, the items that the events after `position` keep out of the user's lists.
[[nodiscard]] std::vector<RowIndex> hidden_items_of(const OlderEvents& events, EventPosition position,
                                                    const Catalog& catalog);

/// Returns the `Merge::earlier` function for a user. That function returns the user's interactions that the model
/// learned from data files and from pruned events, as events without a type. It does not refer to the model. It is
/// empty if the model does not know the user or stores no seen items.
[[nodiscard]] decltype(Merge::earlier) earlier_history_reader(const Model& model, const std::string& user);

}  // namespace concerto
