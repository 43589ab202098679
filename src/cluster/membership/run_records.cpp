// Interprets the store's keys for a run (see run_records.hpp). Unknown keys are kept but have no effect.
#include "cluster/membership/run_records.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "comm/run_keys.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// Reads a rank and an incarnation. Returns nullopt unless they are followed by exactly `rest`.
std::optional<RankLife> read_rank_incarnation(DecimalDecoder fields, std::string_view rest = {}) {
  const RankLife life{fields.next<Rank>(), fields.next<Incarnation>()};
  return fields.ok() && fields.rest_as_text() == rest ? std::optional(life) : std::nullopt;
}

/// Returns a decoder for the fields after `prefix`. It is empty if `text` does not start with `prefix`.
DecimalDecoder fields_after(std::string_view prefix, std::string_view text, char separator = '/') {
  return DecimalDecoder(text.starts_with(prefix) ? text.substr(prefix.size()) : "", separator);
}

OperatorRequest read_request(const StoreEntry& entry) {
  return {entry.key.substr(run_keys::kRequests.size()), read_rank_incarnation(fields_after("leave ", entry.value, ' ')),
          std::string(fields_after("rollback ", entry.value).rest_as_text()),
          std::string(fields_after("level ", entry.value).rest_as_text())};
}

}  // namespace

std::string encode_failure(const FailRun& why) {
  constexpr std::size_t kMostText = 4000;
  return fmt::format("{} {:d} {:d} {} {}", why.blamed, why.is_stopped, why.failure.kind == FailureKind::kRefused,
                     fmt::underlying(why.reason), why.failure.message.substr(0, kMostText));
}

RunRecords::RunRecords(std::optional<Roster> first) {
  if (first) append(*std::move(first));
}

void RunRecords::take(const StoreEvent& event) {
  if (event.entry.modified <= listed_) return;
  if (event.is_deletion) {
    entries_.erase(event.entry.key);
  } else {
    keep(event.entry);
  }
  seen_ = event.entry.modified;
  index();
}

void RunRecords::take(Store::Listing listing) {
  if (listing.revision < seen_) return;
  if (!planted(NodeBug::kListInKeyOrder)) std::ranges::sort(listing.entries, {}, &StoreEntry::modified);
  entries_.clear();
  for (StoreEntry& entry : listing.entries) keep(std::move(entry));
  listed_ = seen_ = listing.revision;
  index();
}

void RunRecords::keep(StoreEntry entry) {
  const bool is_over = failure_ || (!rosters_.empty() && rosters_.back().stage == RunStage::kDone);
  const bool is_news = entry.modified > seen_ && !is_over;
  if (entry.key.starts_with(run_keys::kRosters)) {
    if (is_news) take_roster(entry);
    return;
  }
  if (is_news) take_failure(entry);
  StoreEntry& kept = entries_[entry.key];
  kept = std::move(entry);
}

void RunRecords::append(Roster roster) {
  for (const RosterMember& member : roster.members) latest_lives_[member.rank] = member.incarnation;
  if (std::string name = granted_request(roster); !name.empty()) granted_.insert(std::move(name));
  rosters_.push_back(std::move(roster));
}

void RunRecords::take_roster(const StoreEntry& entry) {
  const auto next = static_cast<std::uint32_t>(rosters_.size() + 1);
  if (entry.key != run_keys::roster(next)) return;
  if (std::optional<Roster> roster = parse_roster(entry.value); roster && roster->epoch == next) {
    append(*std::move(roster));
    return;
  }
  const Failure damage{FailureKind::kCorrupt,
                       fmt::format("the rendezvous store contains an invalid membership view at {}", entry.key)};
  failure_ = {kNoRank, {damage}};
}

void RunRecords::take_failure(const StoreEntry& entry) {
  if (entry.key == run_keys::kFailure) failure_ = {kNoRank, {{FailureKind::kLost, entry.value}}};
  const std::optional<RankLife> author = read_rank_incarnation(fields_after(run_keys::kRanks, entry.key), "failure");
  if (!author || !(is_member(*author) || planted(NodeBug::kHeedExpelled))) return;
  DecimalDecoder fields(entry.value);
  FailRun why;
  fields(why.blamed, why.is_stopped);
  if (fields.next<bool>()) why.failure.kind = FailureKind::kRefused;
  fields(why.reason);
  fields.to_end(why.failure.message);
  if (!fields.ok()) why = {{FailureKind::kCorrupt, "no reason was recorded"}, author->rank};
  failure_ = {author->rank, std::move(why)};
}

void RunRecords::index() {
  accusations_.clear();
  deaths_.clear();
  applicants_.clear();
  const StoreEntry* oldest = nullptr;
  const StoreEntry* oldest_for_level = nullptr;
  for (const auto& [key, entry] : entries_) {
    if (key.starts_with(run_keys::kSuspicions)) {
      DecimalDecoder fields = fields_after(run_keys::kSuspicions, key);
      const auto observer = fields.next<Rank>();
      if (const auto suspect = read_rank_incarnation(fields)) accusations_.push_back({observer, *suspect});
    } else if (key.starts_with(run_keys::kRequests)) {
      const StoreEntry*& first = read_request(entry).level.empty() ? oldest : oldest_for_level;
      const bool is_older = first == nullptr || entry.modified < first->modified;
      if (is_older && !is_answered(key.substr(run_keys::kRequests.size()))) first = &entry;
    } else if (auto dead = read_rank_incarnation(fields_after(run_keys::kDeaths, key))) {
      if (planted(NodeBug::kDeathOfAnyIncarnation)) dead->incarnation = latest_life(dead->rank);
      if (is_member(*dead)) deaths_.push_back(*dead);
    } else if (const auto applicant = read_rank_incarnation(fields_after(run_keys::kRanks, key), "facts")) {
      index_applicant(*applicant);
    }
  }
  request_.reset();
  if (oldest != nullptr) request_ = read_request(*oldest);
  level_request_.reset();
  if (oldest_for_level != nullptr) level_request_ = read_request(*oldest_for_level);
}

void RunRecords::index_applicant(RankLife life) {
  if (rosters_.empty() || rosters_.back().index_of(life.rank) || life.incarnation <= latest_life(life.rank)) return;
  if (entries_.contains(run_keys::death(life.rank, life.incarnation))) return;
  if (entries_.contains(run_keys::failure_of(life.rank, life.incarnation))) return;
  if (applicants_.empty() || applicants_.back().rank != life.rank) applicants_.push_back(life);
  applicants_.back().incarnation = std::max(applicants_.back().incarnation, life.incarnation);
}

bool RunRecords::is_member(RankLife life) const {
  return !rosters_.empty() && rosters_.back().has(life.rank, life.incarnation);
}

bool RunRecords::is_answered(std::string_view name) const {
  return (granted_.contains(name) && !planted(NodeBug::kGrantAgain)) || entries_.contains(run_keys::answer(name));
}

const std::string* RunRecords::value(std::string_view key) const {
  const auto found = entries_.find(key);
  return found == entries_.end() ? nullptr : &found->second.value;
}

std::map<std::string, std::string> RunRecords::values_under(std::string_view prefix) const {
  std::map<std::string, std::string> values;
  for (auto at = entries_.lower_bound(prefix); at != entries_.end() && at->first.starts_with(prefix); ++at) {
    values.emplace(at->first.substr(prefix.size()), at->second.value);
  }
  return values;
}

Incarnation RunRecords::latest_life(Rank rank) const {
  const auto found = latest_lives_.find(rank);
  return found == latest_lives_.end() ? 0 : found->second;
}

}  // namespace concerto
