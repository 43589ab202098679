// The latest events of the users who were asked for last, within a limit of memory. It is a part of the Ledger.
//
// An entry is fetched as the store was at the ledger's position. From the start of that fetch on, it gets all later
// changes from the ledger. So a complete entry is exactly as fresh as the ledger.
#pragma once

#include <deque>
#include <limits>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>

#include "data/event_store/event.hpp"

namespace concerto::serve {

/// The events of one user. Its size hardly depends on their number.
class UserEvents {
 public:
  /// Events may come in any order, as long as `settle` follows.
  void add(StoredEvent event) { latest_.push_back(std::move(event)); }
  /// Sorts the events. If there are over `slack` too many, it moves the earlier ones to `older`.
  void settle(std::size_t slack);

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
    EventPosition after = kNoModel;  ///< It is complete for the models at this position or a later one.
    EventPosition pruned = 0;        ///< It may lack the events up to here.
    EventPosition wanted = kNoModel;
    bool is_fetched_now = false;
    std::size_t bytes = 0;
  };
  /// An entry is not evicted while somebody else holds it.
  using Pin = std::shared_ptr<Entry>;

  struct Fetch {
    std::vector<std::string> users{};
    EventPosition after = kNoModel;  ///< This and the next are the arguments of EventStore::read_users.
    EventPlace last{};
    // The driver sets these if it succeeds.
    std::optional<EventState> state{};
    std::unordered_map<std::string, UserEvents> events{};
  };

  explicit EventCache(std::size_t most_bytes) : most_bytes_(most_bytes) {}

  /// Returns the entry of a user, which is empty if it is new.
  [[nodiscard]] Pin pin(const std::string& user);
  /// Has an entry fetched for a model at this position.
  void want(const Pin& entry, EventPosition model);
  [[nodiscard]] bool wants_fetch() const noexcept { return !wanted_.empty(); }
  /// One fetch runs at a time.
  [[nodiscard]] Fetch begin_fetch(const EventPlace& head);
  /// Returns false if some entries stay incomplete, because the store has erased their users after `fetch.last`, or has
  /// lost that place.
  bool finish_fetch(Fetch fetch);

  /// Applies what follows the position `known`.
  void take(EventPosition known, const std::map<std::string, Erasure>& erasures, std::vector<StoredEvent> events);
  /// Makes all entries incomplete, including those of a running fetch.
  void clear();

  [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

 private:
  [[nodiscard]] Entry* following(const std::string& user);
  void empty(Entry& entry);
  void weigh(Entry& entry);
  void evict();

  std::size_t most_bytes_;
  std::size_t bytes_ = 0;
  std::list<Pin> entries_;  // The one that was used last comes first.
  std::unordered_map<std::string_view, std::list<Pin>::iterator> by_user_;
  std::deque<Pin> wanted_;
  std::vector<Pin> fetched_now_;
};

}  // namespace concerto::serve
