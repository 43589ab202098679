// Describes and serializes membership views (see roster.hpp). The encoding consists of decimal numbers, each followed
// by a space, and strings prefixed with their lengths. It is readable in a dump of the store, and each view has exactly
// one encoding.
#include "cluster/membership/roster.hpp"

#include <algorithm>
#include <array>
#include <functional>

#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "cluster/control/dial.hpp"

namespace concerto {
namespace {

constexpr std::string_view kRosterFormat = "roster1 ";

constexpr auto kRosterCodec = make_codec<Roster, RecordFormat::kDecimal>([](auto& fields, auto& roster) {
  const auto member = [&](auto& one) { fields(one.rank, one.incarnation, one.is_leaving); };
  fields(roster.epoch, roster.formed, roster.stage, roster.change, roster.took);
  fields.each(roster.members, member);
  member(roster.subject);
  fields(roster.evidence, roster.snapshot, roster.note);
  if (is_order(roster.change)) fields(roster.order);
});

bool is_well_formed(const Roster& roster) {
  const auto& members = roster.members;
  return roster.formed >= 1 && roster.formed <= roster.epoch && roster.stage <= RunStage::kDone &&
         roster.change <= RosterChange::kLeased && roster.took.count() >= 0 && !members.empty() &&
         members.back().rank != kNoRank &&
         std::ranges::adjacent_find(members, std::greater_equal{}, &RosterMember::rank) == members.end();
}

/// Prefixes a numeric name with "checkpoint", because a bare number would be mistaken for an epoch.
std::string format_snapshot_name(const std::string& name) {
  return name.find_first_not_of("0123456789") == std::string::npos ? "checkpoint " + name : name;
}

}  // namespace

std::optional<Rank> Roster::index_of(Rank rank) const noexcept {
  const auto found = std::ranges::lower_bound(members, rank, {}, &RosterMember::rank);
  if (found == members.end() || found->rank != rank) return std::nullopt;
  return static_cast<Rank>(found - members.begin());
}

bool Roster::has(Rank rank, Incarnation incarnation) const noexcept {
  const std::optional<Rank> index = index_of(rank);
  return index && members[*index].incarnation == incarnation;
}

std::vector<Rank> Roster::ranks() const {
  std::vector<Rank> all(members.size());
  std::ranges::transform(members, all.begin(), &RosterMember::rank);
  return all;
}

std::string_view to_string(RunStage stage) noexcept {
  constexpr std::array kNames{"starting", "training", "publishing", "done"};
  return kNames[static_cast<std::size_t>(stage)];
}

std::string_view to_string(RosterChange change) noexcept {
  constexpr std::array kNames{"founded", "advanced",    "lost",        "joined", "leaving",
                              "left",    "reconnected", "rolled_back", "dialed", "leased"};
  return kNames[static_cast<std::size_t>(change)];
}

std::string describe(const Roster& roster) {
  const Rank rank = roster.subject.rank;
  const std::size_t count = roster.members.size();
  const std::string size = fmt::format("the run has {} worker{}", count, count == 1 ? "" : "s");
  switch (roster.change) {
    case RosterChange::kFounded:
      return "run created; " + size;
    case RosterChange::kAdvanced:
      return fmt::format("the run is {}", to_string(roster.stage));
    case RosterChange::kLost:
      return fmt::format("rank {} is lost: {}; evicted after {:.2f} s, {}", rank, roster.evidence,
                         std::chrono::duration<double>(roster.took).count(), size);
    case RosterChange::kJoined:
      return fmt::format("rank {} has joined (incarnation {}); {}", rank, roster.subject.incarnation, size);
    case RosterChange::kLeaving:
      return fmt::format("rank {} was asked to leave and is handing over its blocks", rank);
    case RosterChange::kLeft:
      return fmt::format("rank {} has left; {}", rank, size);
    case RosterChange::kReconnected:
      return fmt::format("all workers are alive and are reconnecting: {}", roster.evidence);
    case RosterChange::kRolledBack:
      return fmt::format("rolled back to {}", format_snapshot_name(roster.snapshot));
    case RosterChange::kDialed: {
      const DialChange change = parse_dial_change(roster.order).value_or(DialChange{});
      return fmt::format("level is {} from sweep {}: {}", describe(change.wish.setting), change.epoch, roster.evidence);
    }
    case RosterChange::kLeased:
      return "leases: " + roster.evidence;
  }
  return {};
}

std::string granted_request(const Roster& roster) {
  if (roster.change == RosterChange::kDialed)
    return parse_dial_change(roster.order).value_or(DialChange{}).wish.request;
  const bool is_asked_for = roster.change == RosterChange::kLeaving || roster.change == RosterChange::kRolledBack;
  return is_asked_for ? roster.evidence : "";
}

std::string encode_roster(const Roster& roster) {
  return std::string(kRosterFormat) + kRosterCodec.encode_text(roster);
}

std::optional<Roster> parse_roster(std::string_view bytes) {
  if (!bytes.starts_with(kRosterFormat)) return std::nullopt;
  std::optional<Roster> roster = kRosterCodec.decode(bytes.substr(kRosterFormat.size()));
  if (!roster || !is_well_formed(*roster) || encode_roster(*roster) != bytes) return std::nullopt;
  if (roster->change == RosterChange::kDialed && !parse_dial_change(roster->order)) return std::nullopt;
  return roster;
}

}  // namespace concerto
