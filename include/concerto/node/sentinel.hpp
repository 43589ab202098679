// One rank's part in the promise that no step reads a copy that has been further than D from its owner's for longer
// than T. A step reads when it begins. A state machine beside a node: no clock, thread or socket.
//
// Permits keep the promise. A reader asks every member about its copies, and each answers from its ledgers
// (drift_ledger.hpp) when they last were within D. The permit runs for T from the earliest such moment, counted from
// the question by the reader's own clock, as a lease is (Gray and Cheriton, SOSP 1989): no delay and no frozen process
// makes it longer. Clocks need not agree; their rates may differ by 1 %.
//
// The watcher mends. It is the lowest member of the record. At an alarm, from an owner whose copies have been beyond D
// for half of T or from its own samples, it forces a synchronization: all stop and drain, copies become equal, all go
// on. A new record ends that; if the drift is still there, so is the alarm.
//
// Turns. Where a round trip takes about T, every permit is over when it arrives. Ranks then step one at a time within
// a synchronization, each on exact copies: slow, but the promise holds and the run ends.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <vector>

#include "concerto/node/asynchronous.hpp"
#include "concerto/node/drift_ledger.hpp"
#include "concerto/node/sentinel_message.hpp"

namespace concerto {

struct SentinelOptions {
  Rank self = 0;
  DriftLimits limits;
  bool is_enforced = true;  ///< false: it measures, sends nothing and allows every step
  /// Of a rank that begins with the initial values: a moment at which no rank had changed them.
  std::optional<double> exact_at{};
};

/// The largest so far. But for the last, of the others' copies of this rank's blocks, looked at every 20 ms.
struct DriftMeasures {
  double peak = 0.0;
  double lasting = 0.0;            ///< as CopyDrift's
  double lasting_permitted = 0.0;  ///< of copies that had not been beyond D for T
  double far_seconds = 0.0;
  double unvouched_seconds = 0.0;  ///< from the last moment that all owners vouched for to the beginning of a step
};

struct SentinelEffects {
  struct Send {
    Rank peer = kNoRank;
    SentinelMessage message;
  };
  std::vector<Send> sends;
  std::vector<Synchronization> news;  ///< at the watcher: one has begun, or has made all copies equal
};

/// Times are seconds by this rank's steady clock. Events only take note; poll() acts, and must follow each.
class Sentinel {
 public:
  /// Of the synchronizations, so many are kept.
  static constexpr std::size_t kMostKept = 1000;

  Sentinel(const SentinelOptions& options, std::span<const ReplicatedBlock> blocks, Rank ranks);

  // -- events --
  /// Older ones than the last are ignored, at no cost.
  void membership(const Membership& record);
  /// This rank has made a version, as of DriftLedger::moved.
  void moved(BlockId block, const Version& version, double distance, double norm, double now);
  void took_over(BlockId block, const Version& version) { ledgers_[block] = DriftLedger(version); }
  void received(Rank peer, const SentinelMessage& message, double now);
  /// What was sent to the peer may be lost.
  void reachable(Rank peer, SentinelEffects& out);
  void step_begins(const BlockStep& step, double now);
  /// Ignored while there is an alarm or a synchronization already.
  void raise(const DriftAlarm& alarm);
  /// After every event, and regularly. O(ranks); O(blocks) every 20 ms and during a synchronization.
  void poll(const AsynchronousNode& node, double now, SentinelEffects& out);

  // -- what is so --
  [[nodiscard]] bool allows_steps(double now) const noexcept;
  /// kNoRank before the first record.
  [[nodiscard]] Rank watcher() const noexcept { return watcher_; }
  [[nodiscard]] bool is_synchronizing() const noexcept { return stage() != SyncStage::kGo; }
  /// The member whose word on this rank's copies is oldest; kNoRank: there is no other.
  [[nodiscard]] Rank awaited() const noexcept;
  /// By Side, the root mean square of the drift of all copies of own blocks, smoothed.
  [[nodiscard]] const std::array<double, 2>& drift() const noexcept { return drift_; }
  /// The longest that a version of this rank's has been on its way now.
  [[nodiscard]] double late_seconds() const noexcept { return late_seconds_; }
  [[nodiscard]] const DriftMeasures& measures() const noexcept { return measures_; }
  /// Those that this rank has heard of, and the highest number of any.
  [[nodiscard]] const std::vector<Synchronization>& synchronizations() const noexcept { return history_; }
  [[nodiscard]] std::uint64_t synchronization_count() const noexcept { return count_; }

 private:
  static constexpr double kNever = -std::numeric_limits<double>::infinity();

  /// A peer as the owner of what is read here, under the record.
  struct Owner {
    double vouched_at = kNever;
    double asked_at = kNever;
    bool is_asked = false;
    std::uint32_t vain_answers = 0;  ///< in a row that made no permit
    double round_trip = 0.0;
  };
  /// A peer as a reader of what is owned here. What it says under a later record waits for that record.
  struct Reader {
    std::uint64_t record = 0;  ///< of the question
    double asked_at = kNever;
    double arrived_at = 0.0;
    bool is_waiting = false;
    bool is_new = false;
  };
  struct Reported {
    std::uint64_t record = 0;
    SyncReport report;
  };

  // sentinel.cpp
  void survey(const Replicator& replicator, double now);
  void answer(Rank peer, const Replicator& replicator, double now, SentinelEffects& out);
  void take_answer(Rank peer, const PermitAnswer& answer, double now);
  void renew_permit(const Replicator& replicator, double now);
  void ask(double now, SentinelEffects& out);
  [[nodiscard]] bool has_owners_of_record(const Replicator& replicator) const noexcept;

  // sentinel_watcher.cpp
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
  std::vector<Term> terms_;   ///< by block
  std::vector<BlockId> own_;  ///< by the record, of those that all read
  Rank watcher_ = kNoRank;

  std::vector<DriftLedger> ledgers_;  ///< by block
  std::vector<Reader> readers_;       ///< by rank
  double surveyed_at_ = kNever;
  std::array<double, 2> drift_{};
  double late_seconds_ = 0.0;
  DriftMeasures measures_;

  std::vector<Owner> owners_;  ///< by rank
  double vouched_at_;          ///< every copy here was within D then, or has been since

  std::uint64_t directive_record_ = 0;
  SyncDirective directive_;
  std::vector<Reported> reports_;  ///< by rank; this rank's too
  DriftAlarm alarm_;
  std::size_t turn_blocks_ = 0;  ///< that are left of this rank's turn
  double worked_at_ = 0.0;
  std::vector<Synchronization> history_;
  std::uint64_t count_ = 0;
};

}  // namespace concerto
