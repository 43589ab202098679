// Splits and samples the visits of new users (see visits.hpp).
#include "data/times/visits.hpp"

#include <algorithm>
#include <set>

namespace concerto::data {
namespace {

constexpr std::size_t kMostVisits = 10'000;

/// Returns the distinct users of `visits`, which must be grouped by user.
std::vector<std::uint64_t> users_of_visits(std::span<const VisitEntry> visits) {
  std::vector<std::uint64_t> users;
  for (const VisitEntry& entry : visits) {
    if (users.empty() || users.back() != entry.user) users.push_back(entry.user);
  }
  return users;
}

}  // namespace

void add_visit(std::uint64_t user, std::vector<VisitEvent> events, std::vector<VisitEntry>& visits) {
  constexpr std::size_t kGivenItems = 3;
  constexpr std::size_t kMostEvents = 200;
  std::ranges::stable_sort(events, {}, &VisitEvent::time);
  if (events.size() > kMostEvents) events.resize(kMostEvents);
  std::set<std::uint32_t> ids;
  std::vector<std::size_t> firsts;  // The index of each item's first event.
  for (std::size_t k = 0; k < events.size(); ++k) {
    if (ids.insert(events[k].id).second) firsts.push_back(k);
  }
  if (firsts.size() < 2) return;
  firsts.resize(std::min(firsts.size() - 1, kGivenItems));
  if (std::ranges::all_of(firsts, [&](std::size_t k) { return events[k].item == kNoRow; })) return;

  std::uint32_t place = 0;
  for (const std::size_t k : firsts) {
    place += k > 0 && events[k].time > events[k - 1].time ? 1 : 0;
    visits.push_back({user, events[k].item, events[k].value, place});
  }
  ids.clear();
  for (const VisitEvent& event : std::span(events).subspan(firsts.back() + 1)) {
    if (ids.insert(event.id).second) visits.push_back({user, event.item, event.value, VisitEntry::kHeldOut});
  }
}

void keep_sample_of_visits(std::vector<VisitEntry>& visits, const Team& team) {
  std::ranges::stable_sort(visits, {}, &VisitEntry::user);
  std::vector<std::uint64_t> own = users_of_visits(visits);
  own.resize(std::min(own.size(), kMostVisits));
  std::vector<std::uint64_t> users;
  for (const std::vector<std::uint64_t>& more : team.gather(own)) users.insert(users.end(), more.begin(), more.end());
  std::ranges::sort(users);
  if (users.size() >= kMostVisits)
    visits.erase(std::ranges::upper_bound(visits, users[kMostVisits - 1], {}, &VisitEntry::user), visits.end());
  if (team.size() == 1) return;
  const std::vector<std::vector<VisitEntry>> parts = team.gather(visits);
  visits.clear();
  for (const std::vector<VisitEntry>& part : parts) visits.insert(visits.end(), part.begin(), part.end());
  std::ranges::stable_sort(visits, {}, &VisitEntry::user);
}

std::size_t count_visits(std::span<const VisitEntry> visits) {
  return users_of_visits(visits).size();
}

}  // namespace concerto::data
