// Collects the stored events that a query needs, from the in-memory event cache or directly from the database.
#pragma once

#include "events/event_store.hpp"
#include "serve/views/query.hpp"
#include "serve/views/view.hpp"
#include "serve/writes/ledger.hpp"

namespace concerto::serve {

/// A user's visit (session) ends after this many seconds without an event.
inline constexpr std::int64_t kIdleSeconds = 1'800;
inline constexpr std::int64_t kLongestVisitSeconds = 86'400;

/// Returns a user's events that a model at `position` has not learned. If `now` is given, they are preceded by the
/// already learned events of the user's current visit.
[[nodiscard]] LiveUser make_live_user(const UserEvents& events, EventPosition position,
                                      std::optional<std::int64_t> now);

/// Collects the events and erasures of the users in one query into `Reading::live`, and modifies no other field.
class EventCollector {
 public:
  EventCollector(const Query& query, Reading& reading);

  /// Pins the cache entries of the query's users and adds them to `need`, so that `ledger` fetches their events.
  void pin_users(Ledger& ledger, Ledger::ReadRequirement& need);
  /// Copies the users' cached events and erasures from `ledger`. Returns false if the events of some user are not
  /// cached.
  bool collect_from(const Ledger& ledger, const EventCursor& model, std::int64_t now);
  /// Returns whether the query needs events that the cache does not hold. This applies to /audience, and to /history
  /// for very active users.
  [[nodiscard]] bool needs_scan() const;
  /// Reads from the database what `collect_from` could not provide. Throws the errors of the store.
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
  EventPosition position_ = 0;  // The position up to which the model has learned the event store.
  EventCursor head_;
};

}  // namespace concerto::serve
