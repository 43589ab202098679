// Collects what a query needs of an event store, from a ledger or from the database.
#pragma once

#include "data/event_store/event_store.hpp"
#include "serve/views/query.hpp"
#include "serve/views/view.hpp"
#include "serve/writes/ledger.hpp"

namespace concerto::serve {

/// A visit ends after so many seconds without an event.
inline constexpr std::int64_t kIdleSeconds = 1'800;
inline constexpr std::int64_t kLongestVisitSeconds = 86'400;

/// Returns the events that a model at `position` lacks. With the time `now`, those of the current visit precede them.
[[nodiscard]] LiveUser live_user(const UserEvents& events, EventPosition position, std::optional<std::int64_t> now);

/// The users of one query. Its functions change only `reading.live`.
class Gathering {
 public:
  Gathering(const Query& query, Reading& reading);

  /// Adds the users to `need`, so that the ledger has their events.
  void pin_users(Ledger& ledger, Ledger::Need& need);
  /// Returns false if the ledger lacks the events of some user.
  bool take_from(const Ledger& ledger, const EventPlace& model, std::int64_t now);
  /// Whether the query needs more than a cache has. These are audiences, and the histories of very active users.
  [[nodiscard]] bool needs_scan() const;
  /// Completes `take_from`. Throws the errors of the store.
  [[nodiscard]] Ledger::Verdict scan(EventStore& store);

 private:
  struct User {
    std::string given;
    std::string stored;
    EventCache::Pin entry{};
  };

  [[nodiscard]] EventState scan_audiences(EventStore& store);
  [[nodiscard]] EventState scan_history(EventStore& store, const User& user);

  const Query& query_;
  Reading& reading_;
  std::vector<User> users_;
  bool wants_events_ = false;
  EventPosition position_ = 0;  // of the model
  EventPlace head_;
};

}  // namespace concerto::serve
