// Implements `MemberLocations` (see member_locations.hpp). The locations of initial workers come from the rendezvous.
// Those of joining workers come from their applications, which are written to the store before the views that admit
// them.
#include "cluster/membership/member_locations.hpp"

#include <algorithm>
#include <limits>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/run_keys.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kNewestRoster = std::numeric_limits<std::uint32_t>::max();

}  // namespace

MemberLocations::MemberLocations(const Config& config, const std::vector<RankFacts>& founders, Rank capacity)
    : config_(config), capacity_(capacity) {
  for (Rank rank = 0; rank < founders.size(); ++rank) {
    places_[{rank, founders[rank].incarnation}] = founders[rank].place;
    admitted_.emplace_back(1, RankLife{rank, founders[rank].incarnation});
  }
}

const RankPlace& MemberLocations::find_location(RankLife life, const RunRecords& records) {
  const auto [known, is_new] = places_.try_emplace({life.rank, life.incarnation});
  const std::string* facts = is_new ? records.value(run_keys::application(life.rank, life.incarnation)) : nullptr;
  try {
    if (facts != nullptr) known->second = parse_facts(*facts).place;
  } catch (const Error& error) {
    known->second.why = error.what();  // Without a location, the worker is neither trusted nor reachable.
  }
  return known->second;
}

std::vector<std::string> MemberLocations::update_locations(const RunRecords& records) {
  const std::scoped_lock lock(mutex_);
  for (; followed_ < records.rosters().size(); ++followed_) {
    const Roster& roster = records.rosters()[followed_];
    if (roster.change != RosterChange::kJoined) continue;
    admitted_.emplace_back(roster.epoch, RankLife{roster.subject.rank, roster.subject.incarnation});
    (void)find_location(admitted_.back().second, records);
  }
  std::vector<RankLife> lives = records.applicants();
  for (const RosterMember& member : records.rosters().back().members)
    lives.push_back({member.rank, member.incarnation});
  std::vector<std::string> authorities;
  for (const RankLife life : lives) {
    if (const RankPlace& place = find_location(life, records); !place.authority.empty())
      authorities.push_back(place.authority);
  }
  return authorities;
}

std::vector<RankPlace> MemberLocations::locations_at(std::uint32_t epoch) const {
  const std::scoped_lock lock(mutex_);
  std::vector<RankPlace> places(capacity_);
  for (const auto& [since, life] : admitted_) {
    if (since <= epoch && life.rank < capacity_) places[life.rank] = places_.at({life.rank, life.incarnation});
  }
  return places;
}

RankLinks MemberLocations::links(const Roster& roster) const {
  return choose_links(locations_at(roster.epoch), roster.ranks(), config_);
}

RankLinks MemberLocations::links_after_join(const Roster& roster, Rank rank, const RankPlace& place) const {
  std::vector<RankPlace> places = locations_at(roster.epoch);
  std::vector<Rank> ranks = roster.ranks();
  places.at(rank) = place;
  if (!roster.index_of(rank)) ranks.push_back(rank);
  return choose_links(places, ranks, config_);
}

std::string MemberLocations::host(Rank rank) const {
  const std::vector<RankPlace> places = locations_at(kNewestRoster);
  return rank >= capacity_ || is_one_network(places) ? "" : places[rank].host;
}

Rank MemberLocations::count_in_network(const std::string& network) const {
  return static_cast<Rank>(std::ranges::count(locations_at(kNewestRoster), network, &RankPlace::network));
}

}  // namespace concerto
