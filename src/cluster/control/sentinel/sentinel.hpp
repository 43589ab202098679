// One worker's part in bounding drift. The guarantee is that no step reads a replica whose drift has exceeded D
// (`max_drift`) for longer than T (`within_seconds`). A step reads its replicas when it begins. The sentinel is a state
// machine that runs alongside a node, without a clock, thread or socket.
//
// Permits enforce the guarantee. A reader asks every other member about its replicas of that member's blocks. Each
// owner replies with the last time at which its ledgers (drift_ledger.hpp) show the replicas within D. The permit lasts
// for slightly less than T from the earliest of these times. Like a lease (Gray and Cheriton, SOSP 1989), it is counted
// from the request on the reader's own clock, so no delay or frozen process can extend it. Clocks need not agree, and
// their rates may differ by 1 %.
//
// The watcher, which is the member with the lowest rank number, repairs drift. An alarm is raised by an owner whose
// replicas have exceeded D for half of T, or by the watcher's own samples. The watcher then forces a synchronization,
// in which all workers stop and drain their updates, the replicas become equal, and all workers continue. A new
// `Membership` cancels the synchronization. If the drift remains, the alarm is raised again.
//
// If a round trip takes about T, every permit has expired by the time it arrives. The workers then take turns within a
// synchronization, each running steps on exact replicas. This is slow, but the guarantee holds and the run finishes.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <vector>

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/control/sentinel/drift_ledger.hpp"
#include "cluster/control/sentinel/sentinel_message.hpp"

namespace concerto {

struct SentinelOptions {
  Rank self = 0;
  DriftLimits limits;
  bool is_enforced = true;  ///< If false, the sentinel only measures. It sends nothing and allows every step.
  /// For a worker that starts with the initial factors, a time at which no worker had changed them yet.
  std::optional<double> exact_at{};
};

/// The largest values seen so far. All fields but the last describe other workers' replicas of this worker's blocks,
/// which are checked every 20 ms.
struct DriftMeasures {
  double peak = 0.0;
  double lasting = 0.0;  ///< The largest drift that a replica had `within_seconds` earlier (`CopyDrift::lasting`).
  /// Like `lasting`, but only among replicas that had not exceeded `max_drift` for longer than `within_seconds`.
  double lasting_permitted = 0.0;
  double far_seconds = 0.0;
  /// The longest time between the start of a step and the last moment at which this worker's replicas were confirmed to
  /// be within `max_drift`.
  double unvouched_seconds = 0.0;
};

struct SentinelEffects {
  struct Send {
    Rank peer = kNoRank;
    SentinelMessage message;
  };
  std::vector<Send> sends;
  /// The forced synchronizations that have just begun or have just made all replicas equal. It is filled only on the
  /// worker that directs them (`Sentinel::watcher()`).
  std::vector<Synchronization> news;
};

/// Times are in seconds on this worker's steady clock. Except for `reachable()`, the event methods only record what
/// happened. `poll()` acts on it, and must be called after each event.
class Sentinel {
 public:
  /// The most synchronizations that the history keeps.
  static constexpr std::size_t kMostKept = 1000;

  Sentinel(const SentinelOptions& options, std::span<const ReplicatedBlock> blocks, Rank ranks);

  // -- events --
  /// Applies a new assignment of blocks. One that is not newer than the current assignment is ignored at no cost.
  void membership(const Membership& record);
  /// Records that this worker has created a version of `block`. See `DriftLedger::moved` for the arguments.
  void moved(BlockId block, const Version& version, double distance, double norm, double now);
  void took_over(BlockId block, const Version& version) { ledgers_[block] = DriftLedger(version); }
  void received(Rank peer, const SentinelMessage& message, double now);
  /// Repeats the current messages to `peer`, because what was sent to it before may have been lost.
  void reachable(Rank peer, SentinelEffects& out);
  void step_begins(const BlockStep& step, double now);
  /// Raises an alarm. It is ignored if an alarm is already pending or a synchronization is in progress.
  void raise(const DriftAlarm& alarm);
  /// Acts on the recorded events. Call this after every event, and regularly in between. It takes O(workers) time, plus
  /// O(blocks) every 20 ms and during a synchronization.
  void poll(const AsynchronousNode& node, double now, SentinelEffects& out);

  // -- queries --
  [[nodiscard]] bool allows_steps(double now) const noexcept;
  /// Returns the member that directs forced synchronizations, or `kNoRank` before the first call to `membership()`.
  [[nodiscard]] Rank watcher() const noexcept { return watcher_; }
  [[nodiscard]] bool is_synchronizing() const noexcept { return stage() != SyncStage::kGo; }
  /// Returns the member whose confirmation of this worker's replicas is oldest, or `kNoRank` if there is no other
  /// member.
  [[nodiscard]] Rank awaited() const noexcept;
  /// Returns, for each `Side`, the smoothed root mean square drift of all replicas of this worker's blocks.
  [[nodiscard]] const std::array<double, 2>& drift() const noexcept { return drift_; }
  /// Returns the age of this worker's oldest version that some peer has not yet acknowledged. Only blocks that all
  /// workers read are considered.
  [[nodiscard]] double late_seconds() const noexcept { return late_seconds_; }
  [[nodiscard]] const DriftMeasures& measures() const noexcept { return measures_; }
  /// Returns the synchronizations that this worker knows of. `synchronization_count()` returns their highest number.
  [[nodiscard]] const std::vector<Synchronization>& synchronizations() const noexcept { return history_; }
  [[nodiscard]] std::uint64_t synchronization_count() const noexcept { return count_; }

 private:
  static constexpr double kNever = -std::numeric_limits<double>::infinity();

  /// The state of a peer as the owner of blocks that this worker reads, under the current `Membership`.
  struct Owner {
    double vouched_at = kNever;
    double asked_at = kNever;
    bool is_asked = false;
    std::uint32_t vain_answers = 0;  ///< The number of consecutive answers that did not allow this worker to run steps.
    double round_trip = 0.0;
  };
  /// The state of a peer as a reader of this worker's blocks. A question that was sent under a later `Membership` is
  /// not answered until this worker has that `Membership` too.
  struct Reader {
    std::uint64_t record = 0;  ///< The epoch of the `Membership` under which the question was sent.
    double asked_at = kNever;
    double arrived_at = 0.0;
    bool is_waiting = false;
    bool is_new = false;
  };
  struct Reported {
    std::uint64_t record = 0;
    SyncReport report;
  };

  // Defined in sentinel.cpp.
  void survey(const Replicator& replicator, double now);
  void answer(Rank peer, const Replicator& replicator, double now, SentinelEffects& out);
  void take_answer(Rank peer, const PermitAnswer& answer, double now);
  void renew_permit(const Replicator& replicator, double now);
  void ask(double now, SentinelEffects& out);
  [[nodiscard]] bool has_owners_of_record(const Replicator& replicator) const noexcept;

  // Defined in sentinel_watcher.cpp.
  [[nodiscard]] SyncStage stage() const noexcept {
    return directive_record_ == record_ ? directive_.stage : SyncStage::kGo;
  }
  [[nodiscard]] std::uint64_t serial() const noexcept { return directive_record_ == record_ ? directive_.serial : 0; }
  [[nodiscard]] bool has_reported(Rank rank) const noexcept;
  [[nodiscard]] bool has_turn() const noexcept;
  void take_directive(std::uint64_t record, const SyncDirective& directive, double now);
  void obey(const AsynchronousNode& node, double now, SentinelEffects& out);
  void watch(double now, SentinelEffects& out);
  [[nodiscard]] std::optional<SyncDirective> next_directive(double now, SentinelEffects& out) const;

  SentinelOptions options_;
  std::vector<ReplicatedBlock> blocks_;
  std::uint64_t record_ = 0;
  std::vector<Rank> members_;
  std::vector<Rank> peers_;
  std::vector<Term> terms_;  ///< Indexed by block.
  /// The blocks that all workers read and that the current `Membership` assigns to this worker.
  std::vector<BlockId> own_;
  Rank watcher_ = kNoRank;

  std::vector<DriftLedger> ledgers_;  ///< Indexed by block.
  std::vector<Reader> readers_;       ///< Indexed by rank number.
  double surveyed_at_ = kNever;
  std::array<double, 2> drift_{};
  double late_seconds_ = 0.0;
  DriftMeasures measures_;

  std::vector<Owner> owners_;  ///< Indexed by rank number.
  double vouched_at_;  ///< Each of this worker's replicas was within `max_drift` at this time or at some later time.

  std::uint64_t directive_record_ = 0;
  SyncDirective directive_;
  std::vector<Reported> reports_;  ///< Indexed by rank number, including this worker's own.
  DriftAlarm alarm_;
  /// When workers take turns (`SyncStage::kTurn`), the number of blocks that this worker may still update in its turn.
  std::size_t turn_blocks_ = 0;
  double worked_at_ = 0.0;
  std::vector<Synchronization> history_;
  std::uint64_t count_ = 0;
};

}  // namespace concerto
