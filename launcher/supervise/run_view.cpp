// Membership views and deaths can be applied in any order. Only the ledger must be applied in sequence.
#include "supervise/run_view.hpp"

#include <algorithm>
#include <array>
#include <sstream>

#include <fmt/format.h>

#include "base/codec/split.hpp"
#include "comm/run_keys.hpp"
#include "options/variables.hpp"

namespace concerto {
namespace {

constexpr std::string_view kLedger = "run/ledger/";
constexpr std::array<std::string_view, 4> kRecordKinds = {"restart", "entry", "drop", "gone"};

}  // namespace

std::string ledger_key(std::uint32_t index) {
  return fmt::format("{}{:010}", kLedger, index);
}

std::string encode_record(const LedgerRecord& record) {
  return fmt::format("{} {} {}", kRecordKinds.at(static_cast<std::size_t>(record.kind)), record.node, record.rank);
}

std::optional<LedgerRecord> parse_record(const std::string& text) {
  LedgerRecord record;
  std::string word;
  std::istringstream(text) >> word >> record.node >> record.rank;
  const auto* const kind = std::ranges::find(kRecordKinds, word);
  if (kind == kRecordKinds.end()) return std::nullopt;
  record.kind = static_cast<LedgerRecord::Kind>(kind - kRecordKinds.begin());
  return encode_record(record) == text ? std::optional(record) : std::nullopt;
}

std::vector<std::uint32_t> numbers_in_key(std::string_view key, std::string_view prefix) {
  if (!key.starts_with(prefix)) return {};
  std::vector<std::uint32_t> numbers;
  for (const std::string_view part : split_at(key.substr(prefix.size()), '/')) {
    const auto number = whole_number(part);
    if (!number) return {};
    numbers.push_back(*number);
  }
  return numbers;
}

RunView::RunView(const JobPolicy& policy) : policy_(policy) {
  for (Rank rank = 0; rank < policy.world_size(); ++rank) {
    worker_assignments_[rank] = {.life = {rank, 1},
                                 .node = policy.first_working_node() + (rank / policy.ranks_per_node)};
  }
}

void RunView::ingest(const std::string& key, const std::string& value) {
  if (key.starts_with(run_keys::kRosters)) {
    if (auto roster = parse_roster(value)) ingest(std::move(*roster));
  } else if (const auto life = numbers_in_key(key, run_keys::kDeaths); life.size() == 2) {
    dead_.emplace(life[0], life[1]);
  } else if (const auto index = numbers_in_key(key, kLedger); index.size() == 1 && index[0] >= records_) {
    early_records_[index[0]] = value;
    while (const auto next = early_records_.extract(records_)) {
      if (const auto record = parse_record(next.mapped())) apply(*record);
      ++records_;
    }
  }
}

void RunView::ingest(Roster roster) {
  const IncarnationId subject{roster.subject.rank, roster.subject.incarnation};
  if (roster.change == RosterChange::kJoined) joined_.insert(subject);
  const auto note_leaving = [&](const IncarnationId& life, bool is_leaving) {
    auto& known = leaving_[life];
    known = std::max(known, std::pair(roster.epoch, is_leaving));
  };
  if (roster.change == RosterChange::kLeaving) note_leaving(subject, true);
  if (roster.change == RosterChange::kLeft) left_.insert(subject);
  if (roster.change == RosterChange::kLost) {
    expelled_[subject] = roster.evidence;
    // After a loss, workers that were leaving may be needed after all.
    for (const RosterMember& one : roster.members) note_leaving({one.rank, one.incarnation}, one.is_leaving);
  }
  if (!roster_ || roster.epoch > roster_->epoch) roster_ = std::move(roster);
}

void RunView::apply(const LedgerRecord& record) {
  if (record.kind == LedgerRecord::Kind::kGone) {
    gone_.insert(record.node);
    return;
  }
  WorkerAssignment& posting = worker_assignments_[record.rank];
  posting.is_dropped = record.kind == LedgerRecord::Kind::kDrop;
  if (posting.is_dropped) return;
  posting.life = {record.rank, posting.life.second + 1};
  posting.is_late_addition = record.kind == LedgerRecord::Kind::kLateAddition;
  posting.is_adopted = !posting.is_late_addition && (posting.is_adopted || posting.node != record.node);
  posting.node = record.node;
  if (posting.is_late_addition) late_additions_[posting.life] = record.node;
  if (!posting.is_late_addition) ++restarts_;
}

bool RunView::has_joined(const IncarnationId& life) const {
  const bool is_founder = life.first < policy_.world_size() && life.second == 1;
  return is_founder ? has_begun() : joined_.contains(life);
}

std::optional<std::string> RunView::eviction_evidence(const IncarnationId& life) const {
  const auto found = expelled_.find(life);
  return found == expelled_.end() ? std::nullopt : std::optional(found->second);
}

bool RunView::is_dead(const IncarnationId& life) const {
  if (dead_.contains(life)) return true;
  const auto found = worker_assignments_.find(life.first);
  if (found == worker_assignments_.end() || found->second.life < life) return false;
  return life < found->second.life || found->second.is_dropped || gone_.contains(found->second.node);
}

bool RunView::is_expected_worker(const WorkerAssignment& posting) const {
  if (posting.is_dropped || has_left(posting.life)) return false;
  if (const auto found = leaving_.find(posting.life); found != leaving_.end() && found->second.second) return false;
  return !posting.is_late_addition || has_joined(posting.life);
}

Rank RunView::expected_worker_count() const {
  return static_cast<Rank>(
      std::ranges::count_if(worker_assignments_, [this](const auto& one) { return is_expected_worker(one.second); }));
}

bool RunView::has_taken_part(std::uint32_t node) const {
  return node < policy_.nodes || std::ranges::any_of(late_additions_, [&](const auto& one) {
           return one.second == node && has_joined(one.first);
         });
}

std::vector<Rank> RunView::free_ranks(std::uint32_t count, Rank from) const {
  std::vector<Rank> ranks;
  for (Rank i = 0; i < policy_.max_ranks && ranks.size() < count; ++i) {
    const Rank rank = (from + i) % policy_.max_ranks;
    const auto found = worker_assignments_.find(rank);
    if (found == worker_assignments_.end() || found->second.is_dropped || has_left(found->second.life))
      ranks.push_back(rank);
  }
  return ranks;
}

}  // namespace concerto
