// What a launcher knows of its job's run, folded from the keys under "run/": the ranks' rosters, and the ledger in
// which launchers agree who starts which life of which rank. Pure.
//
// The ledger is a chain of records "run/ledger/N", each written once by compare-and-swap. So every life has one
// launcher, limits hold for the whole job, and a launcher that was given up reads so before it can claim anything.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/comm/job_policy.hpp"
#include "concerto/node/roster.hpp"

namespace concerto {

/// One process in the history of a rank.
using LifeId = std::pair<Rank, Incarnation>;

struct LedgerRecord {
  enum class Kind : std::uint8_t {
    kRestart,  ///< `node` starts the next life of `rank`, which counts towards the limit
    kEntry,    ///< `node` has come late, and takes the free number `rank`
    kDrop,     ///< the job goes on without `rank`
    kGone,     ///< launcher `node` is given up, with all its lives
  };
  Kind kind = Kind::kRestart;
  std::uint32_t node = 0;
  Rank rank = 0;
  friend bool operator==(const LedgerRecord&, const LedgerRecord&) = default;
};

/// Of the record at `index`, from 0; keys sort by it.
[[nodiscard]] std::string ledger_key(std::uint32_t index);
/// For the store, and back; nothing for other text.
[[nodiscard]] std::string encode_record(const LedgerRecord& record);
[[nodiscard]] std::optional<LedgerRecord> parse_record(const std::string& text);
/// The numbers of "PREFIX1/2/3"; empty for a key of another form.
[[nodiscard]] std::vector<std::uint32_t> numbers_in_key(std::string_view key, std::string_view prefix);

/// The newest life of a rank, and where it is.
struct Posting {
  LifeId life;
  std::uint32_t node = 0;
  bool is_entry = false;    ///< a late launcher's first
  bool is_adopted = false;  ///< the rank has come to `node` from a launcher that was lost
  bool is_dropped = false;
};

class RunView {
 public:
  explicit RunView(const JobPolicy& policy);

  /// A key that is written once; others are ignored. In any order, and any number of times.
  void take(const std::string& key, const std::string& value);

  /// The newest; nothing before ranks have met, and for programs that are no run.
  [[nodiscard]] const std::optional<Roster>& roster() const noexcept { return roster_; }
  /// Its ranks have met: from now on a loss may be survived.
  [[nodiscard]] bool has_begun() const noexcept { return roster_.has_value(); }
  /// Whether the workers have loaded their data and begun to train.
  [[nodiscard]] bool has_trained() const noexcept { return roster_ && !roster_->is_first_start(); }
  [[nodiscard]] bool is_past_training() const noexcept { return roster_ && roster_->stage > RunStage::kTraining; }
  [[nodiscard]] bool is_done() const noexcept { return roster_ && roster_->stage == RunStage::kDone; }

  [[nodiscard]] bool is_member(const LifeId& life) const { return roster_ && roster_->has(life.first, life.second); }
  /// At any time.
  [[nodiscard]] bool has_joined(const LifeId& life) const;
  [[nodiscard]] bool has_left(const LifeId& life) const { return left_.contains(life); }
  /// The evidence on which the others have expelled it; nothing: they have not.
  [[nodiscard]] std::optional<std::string> expulsion(const LifeId& life) const;
  /// By its launcher's word, with its launcher, or as its rank has another life. The roster may not say so yet.
  [[nodiscard]] bool is_dead(const LifeId& life) const;

  [[nodiscard]] const std::map<Rank, Posting>& postings() const noexcept { return postings_; }
  [[nodiscard]] const std::set<std::uint32_t>& gone_nodes() const noexcept { return gone_; }
  /// The index of the next record.
  [[nodiscard]] std::uint32_t records() const noexcept { return records_; }
  [[nodiscard]] std::uint32_t restarts() const noexcept { return restarts_; }
  /// Whether the job counts on that rank: it has joined, was not asked to leave, and lives or is to live again.
  [[nodiscard]] bool counts_on(const Posting& posting) const;
  /// On how many it counts.
  [[nodiscard]] Rank strength() const;
  /// `count` numbers that nobody has, from `from` to the policy's limit and then from 0; fewer where there are no more.
  [[nodiscard]] std::vector<Rank> free_ranks(std::uint32_t count, Rank from = 0) const;
  /// Whether that launcher has started the job, or a rank that it brought has joined.
  [[nodiscard]] bool has_taken_part(std::uint32_t node) const;

 private:
  void take(Roster roster);
  void apply(const LedgerRecord& record);

  JobPolicy policy_;
  std::optional<Roster> roster_;
  std::set<LifeId> joined_;
  std::map<LifeId, std::pair<std::uint32_t, bool>> leaving_;  ///< the last roster that says whether, and what it says
  std::set<LifeId> left_;
  std::set<LifeId> dead_;
  std::map<LifeId, std::string> expelled_;
  std::map<Rank, Posting> postings_;
  std::map<LifeId, std::uint32_t> entries_;  ///< with their launchers
  std::set<std::uint32_t> gone_;
  std::map<std::uint32_t, std::string> early_records_;  ///< that have come before their predecessors
  std::uint32_t records_ = 0;
  std::uint32_t restarts_ = 0;
};

}  // namespace concerto
