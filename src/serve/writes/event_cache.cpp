// Implements the cache of the users' latest events.
#include "serve/writes/event_cache.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace concerto::serve {
namespace {

constexpr std::size_t kLatestEvents = 200;
/// The number of events that may accumulate beyond `kLatestEvents`. Adding to `OlderEvents` copies it, so events are
/// moved there in batches.
constexpr std::size_t kUsualSlack = 50;

/// Estimates the heap memory of a string, including the allocator's overhead.
std::size_t string_heap_bytes(const std::string& text) {
  constexpr std::size_t kInPlace = 15;
  return text.capacity() > kInPlace ? text.capacity() + 24 : 0;
}

}  // namespace

void UserEvents::sort_and_compact(std::size_t slack) {
  constexpr std::size_t kMostOlder = 100'000;
  constexpr std::size_t kBytesOfOlder = 128;
  if (!std::ranges::is_sorted(latest_, {}, &StoredEvent::position))
    std::ranges::sort(latest_, {}, &StoredEvent::position);
  if (latest_.size() <= kLatestEvents + slack) return;
  OlderEvents older = older_ ? *older_ : OlderEvents();
  const auto end = latest_.end() - kLatestEvents;
  for (StoredEvent& event : std::span(latest_.begin(), end)) {
    older.last = std::max(older.last, event.position);
    if (older.by_item_and_type.size() == kMostOlder) continue;
    const std::size_t bytes = kBytesOfOlder + string_heap_bytes(event.item) + string_heap_bytes(event.type);
    const auto [last, is_new] = older.by_item_and_type.try_emplace({std::move(event.item), std::move(event.type)});
    if (event.position > last->second.position) last->second = {event.position, event.value};
    older_bytes_ += is_new ? bytes : 0;
  }
  latest_ = {std::make_move_iterator(end), std::make_move_iterator(latest_.end())};
  older_ = std::make_shared<const OlderEvents>(std::move(older));
}

std::size_t UserEvents::bytes() const noexcept {
  std::size_t bytes = older_bytes_ + latest_.capacity() * sizeof(StoredEvent);
  for (const StoredEvent& event : latest_)
    bytes += string_heap_bytes(event.user) + string_heap_bytes(event.item) + string_heap_bytes(event.type);
  return bytes;
}

EventCache::Pin EventCache::pin(const std::string& user) {
  if (const auto found = by_user_.find(user); found != by_user_.end()) {
    entries_.splice(entries_.begin(), entries_, found->second);
    return entries_.front();
  }
  Pin entry = entries_.emplace_front(std::make_shared<Entry>(Entry{user}));
  by_user_.emplace(entry->user, entries_.begin());
  update_size(*entry);
  evict();
  return entry;
}

void EventCache::request_fetch(const Pin& entry, EventPosition model) {
  if (entry->is_being_fetched) return;  // If the running fetch does not satisfy a read, that read asks again.
  if (entry->wanted == kNoModel) wanted_.push_back(entry);
  entry->wanted = std::min(entry->wanted, model);
}

EventCache::Fetch EventCache::begin_fetch(const EventCursor& head) {
  constexpr std::size_t kUsersOfFetch = 100;
  Fetch fetch{.last = head};
  for (; !wanted_.empty() && fetch.users.size() < kUsersOfFetch; wanted_.pop_front()) {
    Entry& entry = *being_fetched_.emplace_back(wanted_.front());
    reset_entry(entry);
    entry.is_being_fetched = true;
    fetch.users.push_back(entry.user);
    fetch.after = std::min(fetch.after, std::exchange(entry.wanted, kNoModel));
  }
  return fetch;
}

bool EventCache::finish_fetch(Fetch fetch) {
  bool is_complete = true;
  for (const Pin& entry : std::exchange(being_fetched_, {})) {
    if (!std::exchange(entry->is_being_fetched, false)) continue;
    std::optional<Erasure> erasure;
    if (fetch.state && fetch.state->erasures.contains(entry->user)) erasure = fetch.state->erasures.at(entry->user);
    const bool is_erased_since = entry->erasure && entry->erasure->position > fetch.last.position;
    if (!fetch.state || fetch.state->common < fetch.last.position ||
        (erasure && erasure->position > fetch.last.position && !is_erased_since)) {
      is_complete = false;
      reset_entry(*entry);
      continue;
    }
    if (!is_erased_since) {
      const UserEvents later = std::exchange(entry->events, std::move(fetch.events[entry->user]));
      for (const StoredEvent& event : later.latest()) entry->events.add(event);
    }
    if (erasure && erasure->returned > fetch.last.position) erasure->returned = 0;
    if (!entry->erasure) entry->erasure = erasure;
    entry->events.sort_and_compact(kUsualSlack);
    entry->after = fetch.after;
    entry->pruned = fetch.state->pruned;
    update_size(*entry);
  }
  if (!fetch.state) {
    for (const Pin& entry : std::exchange(wanted_, {})) entry->wanted = kNoModel;
  }
  evict();
  return is_complete;
}

EventCache::Entry* EventCache::find_tracked_entry(const std::string& user) {
  const auto found = by_user_.find(user);
  Entry* const entry = found != by_user_.end() ? found->second->get() : nullptr;
  return entry != nullptr && (entry->is_being_fetched || entry->after != kNoModel) ? entry : nullptr;
}

void EventCache::apply_changes(EventPosition known, const std::map<std::string, Erasure>& erasures,
                               std::vector<StoredEvent> events) {
  std::set<Entry*> changed;
  for (const auto& [user, erasure] : erasures) {
    Entry* const entry = find_tracked_entry(user);
    if (entry == nullptr) continue;
    if (erasure.position > known) entry->events = {};
    entry->erasure = erasure;
    changed.insert(entry);
  }
  for (StoredEvent& event : events) {
    Entry* const entry = find_tracked_entry(event.user);
    if (entry == nullptr) continue;
    std::string().swap(event.user);
    entry->events.add(std::move(event));
    changed.insert(entry);
  }
  for (Entry* const entry : changed) {
    if (!entry->is_being_fetched) entry->events.sort_and_compact(kUsualSlack);
    update_size(*entry);
  }
  evict();
}

void EventCache::clear() {
  for (const Pin& entry : entries_) reset_entry(*entry);
}

void EventCache::reset_entry(Entry& entry) {
  entry.events = {};
  entry.erasure.reset();
  entry.after = kNoModel;
  entry.is_being_fetched = false;
  update_size(entry);
}

void EventCache::update_size(Entry& entry) {
  constexpr std::size_t kBytesOfNodes = 160;
  const std::size_t bytes = sizeof(Entry) + kBytesOfNodes + string_heap_bytes(entry.user) + entry.events.bytes();
  bytes_ += bytes - std::exchange(entry.bytes, bytes);
}

void EventCache::evict() {
  // A pinned entry cannot be evicted, so move it to the front as if it had just been used. Otherwise every call would
  // examine the same pinned entries of a large batch again.
  for (std::size_t held = 0; bytes_ > most_bytes_ && held < std::min<std::size_t>(entries_.size(), 8);) {
    if (entries_.back().use_count() > 1) {
      entries_.splice(entries_.begin(), entries_, std::prev(entries_.end()));
      ++held;
      continue;
    }
    bytes_ -= entries_.back()->bytes;
    by_user_.erase(entries_.back()->user);
    entries_.pop_back();
  }
}

}  // namespace concerto::serve
