// A launcher's view of its job's run, built from the store keys under "run/". These are the workers' membership views,
// and the ledger in which the launchers agree on which of them starts each incarnation. Does no I/O.
//
// The ledger is a sequence of records "run/ledger/N", each written once by compare-and-swap. Every incarnation
// therefore has exactly one launcher, and limits hold for the whole job. A launcher that was declared lost reads that
// record before it can claim anything.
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

#include "cluster/membership/roster.hpp"
#include "comm/job_policy.hpp"

namespace concerto {

/// Identifies one incarnation of a worker.
using IncarnationId = std::pair<Rank, Incarnation>;

struct LedgerRecord {
  enum class Kind : std::uint8_t {
    kRestart,       ///< `node` starts the next incarnation of `rank`. This counts as a restart.
    kLateAddition,  ///< The late launcher `node` claims the free number `rank`.
    kDrop,          ///< The job continues without `rank`.
    kGone,          ///< Launcher `node` is declared lost, with all its workers.
  };
  Kind kind = Kind::kRestart;
  std::uint32_t node = 0;
  Rank rank = 0;
  friend bool operator==(const LedgerRecord&, const LedgerRecord&) = default;
};

/// Returns the key of the record at the zero-based `index`. The keys sort by index.
[[nodiscard]] std::string ledger_key(std::uint32_t index);
/// Convert a record to and from its text in the store. Parsing returns nullopt for any other text.
[[nodiscard]] std::string encode_record(const LedgerRecord& record);
[[nodiscard]] std::optional<LedgerRecord> parse_record(const std::string& text);
/// Returns the numbers of a key such as "PREFIX1/2/3", or an empty vector if the key has another form.
[[nodiscard]] std::vector<std::uint32_t> numbers_in_key(std::string_view key, std::string_view prefix);

/// The newest incarnation of a rank, and the launcher that runs it.
struct WorkerAssignment {
  IncarnationId life;
  std::uint32_t node = 0;
  bool is_late_addition = false;  ///< True for the first incarnation that a late launcher starts for this rank.
  bool is_adopted = false;        ///< True if the worker moved to `node` from a lost launcher.
  bool is_dropped = false;
};

class RunView {
 public:
  explicit RunView(const JobPolicy& policy);

  /// Applies a membership view, a death or a ledger record, and ignores other keys. Keys may be passed in any order and
  /// any number of times.
  void ingest(const std::string& key, const std::string& value);

  /// Returns the newest membership view. Returns nullopt before the rendezvous is complete, or if the launched program
  /// is not a training run.
  [[nodiscard]] const std::optional<Roster>& roster() const noexcept { return roster_; }
  /// Returns true once the workers have completed the rendezvous. From then on, a loss can be survived if the job's
  /// policy allows it.
  [[nodiscard]] bool has_begun() const noexcept { return roster_.has_value(); }
  /// Whether the workers have loaded their data and begun to train.
  [[nodiscard]] bool has_started_training() const noexcept { return roster_ && !roster_->is_first_start(); }
  [[nodiscard]] bool is_past_training() const noexcept { return roster_ && roster_->stage > RunStage::kTraining; }
  [[nodiscard]] bool is_done() const noexcept { return roster_ && roster_->stage == RunStage::kDone; }

  [[nodiscard]] bool is_member(const IncarnationId& life) const {
    return roster_ && roster_->has(life.first, life.second);
  }
  /// Returns true if this incarnation has ever joined the run.
  [[nodiscard]] bool has_joined(const IncarnationId& life) const;
  [[nodiscard]] bool has_left(const IncarnationId& life) const { return left_.contains(life); }
  /// Returns the evidence on which the other workers evicted this incarnation, or nullopt if they did not.
  [[nodiscard]] std::optional<std::string> eviction_evidence(const IncarnationId& life) const;
  /// Returns true if a launcher has declared this incarnation dead, its launcher is lost, or it was dropped or
  /// replaced. The membership view may not reflect this yet.
  [[nodiscard]] bool is_dead(const IncarnationId& life) const;

  [[nodiscard]] const std::map<Rank, WorkerAssignment>& worker_assignments() const noexcept {
    return worker_assignments_;
  }
  [[nodiscard]] const std::set<std::uint32_t>& lost_launchers() const noexcept { return gone_; }
  /// Returns the number of ledger records, which is the index of the next one.
  [[nodiscard]] std::uint32_t record_count() const noexcept { return records_; }
  [[nodiscard]] std::uint32_t restarts() const noexcept { return restarts_; }
  /// Returns true if the job counts on this worker, because it has not been dropped, has not left and is not leaving. A
  /// worker that a late launcher has added counts only once it has joined.
  [[nodiscard]] bool is_expected_worker(const WorkerAssignment& posting) const;
  /// Returns the number of workers for which `is_expected_worker` is true.
  [[nodiscard]] Rank expected_worker_count() const;
  /// Returns up to `count` unused rank numbers. The search starts at `from` and wraps around at the policy's limit.
  [[nodiscard]] std::vector<Rank> free_ranks(std::uint32_t count, Rank from = 0) const;
  /// Returns true if launcher `node` is an initial one, or if a worker that it added has joined.
  [[nodiscard]] bool has_taken_part(std::uint32_t node) const;

 private:
  void ingest(Roster roster);
  void apply(const LedgerRecord& record);

  JobPolicy policy_;
  std::optional<Roster> roster_;
  std::set<IncarnationId> joined_;
  /// For each incarnation, the number of the last membership view that stated whether it is leaving, and the stated
  /// value.
  std::map<IncarnationId, std::pair<std::uint32_t, bool>> leaving_;
  std::set<IncarnationId> left_;
  std::set<IncarnationId> dead_;
  std::map<IncarnationId, std::string> expelled_;
  std::map<Rank, WorkerAssignment> worker_assignments_;
  /// The first incarnation of each worker that a late launcher added, mapped to that launcher's number.
  std::map<IncarnationId, std::uint32_t> late_additions_;
  std::set<std::uint32_t> gone_;
  std::map<std::uint32_t, std::string> early_records_;  ///< Ledger records that arrived before their predecessors.
  std::uint32_t records_ = 0;
  std::uint32_t restarts_ = 0;
};

}  // namespace concerto
