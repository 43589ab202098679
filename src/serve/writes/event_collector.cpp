// Implements `EventCollector`, and decides which of a user's events belong to the current visit (session).
#include "serve/writes/event_collector.hpp"

#include <algorithm>

#include "serve/requests/write_requests.hpp"

namespace concerto::serve {
namespace {

/// Returns when an event happened, in seconds, for grouping events into visits (sessions). A timestamp from over a year
/// before the event was received comes from an unset clock or a replayed log, so the time of receipt is used instead.
std::int64_t time_of_activity(const StoredEvent& event) {
  constexpr std::int64_t kYear = std::int64_t{365} * 86'400;
  const std::int64_t time = event.time / 1'000'000;
  return time < event.received - kYear ? event.received : std::min(time, event.received);
}

}  // namespace

LiveUser make_live_user(const UserEvents& events, EventPosition position, std::optional<std::int64_t> now) {
  const std::vector<StoredEvent>& latest = events.latest();
  const auto unlearned = std::ranges::upper_bound(latest, position, {}, &StoredEvent::position);
  LiveUser user;
  if (now && unlearned != latest.begin()) {
    std::vector<std::int64_t> times;
    for (const StoredEvent& event : std::span(latest).last(std::min(latest.size(), LiveUser::kFoldedEvents)))
      times.push_back(time_of_activity(event));
    std::ranges::sort(times, std::greater());
    std::int64_t start = *now + 1;
    for (const std::int64_t time : times) {
      if (time < start - kIdleSeconds || time <= *now - kLongestVisitSeconds) break;
      start = time;
    }
    std::copy_if(latest.begin(), unlearned, std::back_inserter(user.events),
                 [start](const StoredEvent& event) { return time_of_activity(event) >= start; });
    user.learned = user.events.size();
  }
  user.events.insert(user.events.end(), unlearned, latest.end());
  if (events.older() && events.older()->last > position) user.older = events.older();
  return user;
}

EventCollector::EventCollector(const Query& query, Reading& reading) : query_(query), reading_(reading) {
  const IdMap& ids = reading.view->catalog().ids(Side::kUsers);
  const auto add = [&](const std::string& given) { users_.push_back({given, stored_id(ids, given)}); };
  std::ranges::for_each(query.users, add);
  for (const Subquery& ask : query.subqueries) {
    if (ask.id && query.side() == Side::kUsers) add(*ask.id);
    if (ask.viewer) add(*ask.viewer);
  }
}

void EventCollector::pin_users(Ledger& ledger, Ledger::ReadRequirement& need) {
  // The users' cache entries are pinned even if their events are not wanted. An entry also records whether its user was
  // merged into another id, which affects every read.
  wants_events_ = need.is_strict() || query_.level.kind != ReadLevel::Kind::kAt;
  for (User& user : users_) need.users.push_back(user.entry = ledger.pin(user.stored));
}

bool EventCollector::collect_from(const Ledger& ledger, const EventCursor& model, std::int64_t now) {
  position_ = ledger.learned_position(model);
  head_ = ledger.state().head_cursor();
  LiveUsers& live = reading_.live;
  live.values = &reading_.view->event_values.value();
  live.hidden_by = [view = reading_.view.get(), position = position_](const auto& events) {
    return view->cached_hidden_items(events, position);
  };
  // With implicit feedback, the events of the current visit (session) count as recent even after the model has learned
  // them. Explicit ratings do not need this, because a model update gives them their full weight.
  const bool has_visits = reading_.view->catalog().model().objective.is_implicit();
  bool is_complete = true;
  for (User& user : users_) {
    const EventCache::Pin entry = std::move(user.entry);
    const std::optional<Erasure> erasure = ledger.latest_erasure(user.stored, entry.get());
    if (erasure && erasure->hides_user_at(position_)) live.erased.insert(user.given);
    is_complete = is_complete && entry->after <= position_;
    if (!wants_events_ || entry->after > position_ || entry->events.latest().empty()) continue;
    // If the database has lost the commit that erased the user, it still has the user's earlier events, which must be
    // skipped.
    const bool is_erased_again = erasure && entry->events.latest().front().position <= erasure->position;
    live.users[user.given] =
        make_live_user(entry->events, is_erased_again ? std::max(position_, erasure->position) : position_,
                       has_visits && !is_erased_again ? std::optional(now) : std::nullopt);
  }
  if (query_.kind != Query::Kind::kAudience && query_.kind != Query::Kind::kModel) return is_complete;
  for (const auto& [user, erasure] : ledger.state().erasures) {
    if (erasure.hides_user_at(position_)) live.erased.insert(user);
  }
  return is_complete;
}

bool EventCollector::needs_scan() const {
  if (query_.kind == Query::Kind::kAudience) return wants_events_ && position_ < head_.position;
  return query_.kind == Query::Kind::kHistory &&
         std::ranges::any_of(reading_.live.users, [](const auto& user) { return user.second.older != nullptr; });
}

Ledger::Verdict EventCollector::scan(EventStore& store) {
  EventState state{.common = head_.position};
  if (query_.kind == Query::Kind::kAudience) state = scan_audiences(store);
  for (const User& user : users_) {
    if (reading_.live.user(user.given).older && state.common == head_.position) state = scan_history(store, user);
  }
  // The database has lost commits, as in a failover, and this server's cached state does not reflect that yet.
  if (state.common < head_.position) return Ledger::Verdict::kUnavailable;
  return position_ > 0 && position_ < state.pruned ? Ledger::Verdict::kPruned : Ledger::Verdict::kDone;
}

EventState EventCollector::scan_audiences(EventStore& store) {
  const Catalog& catalog = reading_.view->catalog();
  std::multimap<std::string, std::string> given;
  std::set<std::string> items;
  for (const Subquery& ask : query_.subqueries) {
    if (ask.include_seen || catalog.includes_seen()) continue;
    const std::string id = ask.id.value_or("");
    given.emplace(*items.insert(stored_id(catalog.ids(Side::kItems), id)).first, id);
  }
  std::set<std::tuple<RowIndex, std::string, std::string, std::optional<float>>> distinct;
  reading_.live.users.clear();
  EventState state = store.read_items(items, position_, head_, [&](const StoredEvent& event) {
    const RowIndex user = row_of_event_id(catalog, Side::kUsers, event.user);
    if (user == kNoRow || !distinct.emplace(user, event.item, event.type, event.value).second) return;
    for (auto [item, end] = given.equal_range(event.item); item != end; ++item)
      reading_.live.users[item->second].events.push_back(event);
  });
  for (const auto& [user, erasure] : state.erasures) {
    if (erasure.hides_user_at(position_)) reading_.live.erased.insert(user);
  }
  return state;
}

EventState EventCollector::scan_history(EventStore& store, const User& user) {
  const std::size_t top = std::ranges::max(query_.subqueries, {}, &Subquery::top).top;
  LiveUser whole;
  const auto keep_latest = [&] {
    std::ranges::sort(whole.events, {}, &StoredEvent::position);
    const std::size_t excess = whole.events.size() - std::min(whole.events.size(), std::max<std::size_t>(top, 1));
    whole.events.erase(whole.events.begin(), whole.events.begin() + static_cast<std::ptrdiff_t>(excess));
    whole.left_out += excess;
  };
  EventState state = store.read_users({&user.stored, 1}, position_, head_, EventStore::kEnd, [&](StoredEvent event) {
    whole.events.push_back(std::move(event));
    if (whole.events.size() > 2 * top) keep_latest();
  });
  keep_latest();
  if (state.erasures.contains(user.stored) && state.erasures.at(user.stored).position > head_.position)
    reading_.live.erased.insert(user.given);
  reading_.live.users[user.given] = std::move(whole);
  return state;
}

}  // namespace concerto::serve
