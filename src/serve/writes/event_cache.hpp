// An LRU cache of the latest events of recently requested users, with a memory limit. It belongs to `Ledger`, which
// tracks the changes of the event store.
//
// A user's events are fetched up to the last store position that `Ledger` has seen. From the start of that fetch,
// `Ledger` applies all later changes to the user's entry. A complete entry is therefore exactly as fresh as `Ledger`
// itself.
#pragma once

#include <deque>
#include <limits>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>

#include "events/event.hpp"

namespace concerto::serve {

/// The events of one user. The latest are kept individually and the older ones are summarized, which bounds the size.
class UserEvents {
 public:
  /// Adds an event. Events may be added in any order, as long as `sort_and_compact` is called afterwards.
  void add(StoredEvent event) { latest_.push_back(std::move(event)); }
  /// Sorts the events by position. If there are more than `kLatestEvents` + `slack`, keeps the latest `kLatestEvents`
  /// and moves the others to `older`.
  void sort_and_compact(std::size_t slack);

  [[nodiscard]] const std::vector<StoredEvent>& latest() const noexcept { return latest_; }
  [[nodiscard]] const std::shared_ptr<const OlderEvents>& older() const noexcept { return older_; }
  [[nodiscard]] std::size_t bytes() const noexcept;

 private:
  std::vector<StoredEvent> latest_;
  std::shared_ptr<const OlderEvents> older_;
  std::size_t older_bytes_ = 0;
};

class EventCache {
 public:
  static constexpr EventPosition kNoModel = std::numeric_limits<EventPosition>::max();

  struct Entry {
    std::string user;
    UserEvents events{};
    std::optional<Erasure> erasure{};
    /// The entry has all events after this store position, so it is complete for any model that has learned the store
    /// at least this far.
    EventPosition after = kNoModel;
    EventPosition pruned = 0;  ///< The store had pruned the events up to this position, so the entry may lack them.
    EventPosition wanted = kNoModel;
    bool is_being_fetched = false;
    std::size_t bytes = 0;
  };
  /// A reference to an entry. The entry is not evicted while a `Pin` exists outside the cache.
  using Pin = std::shared_ptr<Entry>;

  struct Fetch {
    std::vector<std::string> users{};
    EventPosition after = kNoModel;  ///< This and `last` are the arguments of `EventStore::read_users`.
    EventCursor last{};
    // The results. The code that performs the fetch sets them on success.
    std::optional<EventState> state{};
    std::unordered_map<std::string, UserEvents> events{};
  };

  explicit EventCache(std::size_t most_bytes) : most_bytes_(most_bytes) {}

  /// Returns the entry of a user, creating an empty one if necessary.
  [[nodiscard]] Pin pin(const std::string& user);
  /// Schedules a fetch of this user's events after the store position `model`, up to which a model has learned them.
  void request_fetch(const Pin& entry, EventPosition model);
  [[nodiscard]] bool wants_fetch() const noexcept { return !wanted_.empty(); }
  /// Starts a fetch of scheduled entries, up to the position `head`. Only one fetch may run at a time.
  [[nodiscard]] Fetch begin_fetch(const EventCursor& head);
  /// Stores the results of a fetch. Returns false if some entries stay incomplete, because the fetch failed, the store
  /// erased their users after `fetch.last`, or the store lost the commits up to `fetch.last`.
  bool finish_fetch(Fetch fetch);

  /// Applies the erasures and events that were committed after the position `known` to the cached entries.
  void apply_changes(EventPosition known, const std::map<std::string, Erasure>& erasures,
                     std::vector<StoredEvent> events);
  /// Makes all entries incomplete, including those of a running fetch.
  void clear();

  [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

 private:
  [[nodiscard]] Entry* find_tracked_entry(const std::string& user);
  void reset_entry(Entry& entry);
  void update_size(Entry& entry);
  void evict();

  std::size_t most_bytes_;
  std::size_t bytes_ = 0;
  std::list<Pin> entries_;  // Ordered from most to least recently used.
  std::unordered_map<std::string_view, std::list<Pin>::iterator> by_user_;
  std::deque<Pin> wanted_;
  std::vector<Pin> being_fetched_;
};

}  // namespace concerto::serve
