// A rank's life in a run whose ranks do not wait for each other at every step: which blocks it works on next, when a
// step may start, and how all end together. A state machine: events in, effects out, no clock, thread or socket.
//
// What is next follows from clocks alone. A rank does, of the blocks that are its to do, those of the lowest sweep that
// is missing; so one side's sweep is finished before the other's begins, and blocks that were taken over, or a restart,
// need no schedule of their own.
//   alternating (als, subspace): the blocks that a rank owns. Sweep c of the items reads users of clock c - 1, sweep c
//     of the users reads items of clock c; a result takes the block's place.
//   adding (sgd): all blocks of the items, over the entries of own users. Sweep c reads items of clock c - 1, and a
//     result is a delta. Own users are published when a sweep is complete.
// How far behind a step may read is the level of the table that it reads. Strong is a matter of both tables: where one
// of them is, every step reads with lag 0, and then nothing that it reads can be newer either. A hot block
// is worked on first, and read under its own bound at any level.
//
// Deadlines. With AsynchronousOptions::has_deadlines, all workers stay in one half-sweep, which ends when every block
// has arrived or shortly after the blocks of half the workers have. The level limits how many deadlines in a row a
// block may miss. Such a job ends with a sweep of all blocks, and what follows about drifting clocks does not apply.
//
// Connections. Where nodes are to be connected within a limit, no step begins and nothing ends before this rank has
// been connected with all others: so whoever gives up for want of a connection, or is asked to stop before, leaves no
// result.
//
// A level changes at a sweep that no rank has begun (dial_protocol.hpp), to which ranks that are far behind skip
// (dial_history.hpp). The first sweep after strong ones waits as they did, so that ranks which are a sweep behind still
// find what they read.
//
// Members. A newcomer begins when it holds all that steps read. A leaver begins nothing, and may go when its deltas are
// stable and all others report that what they own is backed up. Under eventual the clocks of two ranks may be far
// apart, so a block that changes hands takes its turn in its new owner's sweeps whatever its clock; and since the
// others did not wait for a lost rank, the run goes on until its blocks have had nine tenths of `epochs`.
//
// The end. Training is long enough when blocks have been updated `epochs` times in the mean, weighted by their work,
// and each at least once. The coordinator, the lowest member, sees that from its replicas and takes all through the
// phases: nobody begins a step; all deltas are stable; all replicas are equal. A change of members during the end
// begins it anew.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cluster/async/protocol/refused_sends.hpp"
#include "cluster/async/replication/replicator.hpp"
#include "cluster/control/level_change/dial.hpp"
#include "cluster/control/level_change/dial_history.hpp"
#include "cluster/membership/failure_judge.hpp"

namespace concerto {

/// How far a run is, in this order: training (steps begin) -> draining (until all deltas are stable) -> settling (until
/// all replicas are equal) -> finished.
enum class RunPhase : std::uint8_t { kTraining, kDraining, kSettling, kFinished };

/// Numbers the half-sweeps in the order of the serial schedule, in which the items precede the users.
[[nodiscard]] constexpr std::uint32_t half_sweep_of(SweepClock sweep, Side table) noexcept {
  return 2 * sweep + (table == Side::kUsers ? 1 : 0);
}

/// How far a job with deadlines is. Every field only grows, so a worker keeps the largest values that it has heard.
struct JobPosition {
  static constexpr std::uint32_t kPartsOfEpoch = 1024;

  std::uint32_t half_sweep = half_sweep_of(1, Side::kItems);
  std::uint64_t missed = 0;  ///< The progress that late blocks have cost, in parts of an epoch.
  SweepClock closing = 0;    ///< The last sweep if training has converged, and otherwise 0.
  SweepClock completed = 0;  ///< Every block has reached this epoch.

  [[nodiscard]] SweepClock sweep() const noexcept { return half_sweep / 2; }
  [[nodiscard]] Side table() const noexcept { return half_sweep % 2 == 0 ? Side::kItems : Side::kUsers; }
  [[nodiscard]] SweepClock missed_epochs() const noexcept {
    return static_cast<SweepClock>((missed + kPartsOfEpoch / 2) / kPartsOfEpoch);
  }
};

/// What nodes say to each other besides their replicators.
struct RunMessage {
  bool is_directive = false;                ///< of the coordinator: be in `phase`; of it or a leaver: report
  std::uint64_t record = 0;                 ///< of which membership; others are ignored
  RunPhase phase = RunPhase::kTraining;     ///< the sender is in
  RunPhase complete = RunPhase::kTraining;  ///< a report: what the sender has done its part of
  bool asks_for_end = false;                ///< the sender has been asked to stop; of a directive: that is why it ends
  bool is_backed_up = false;                ///< a report: what the sender owns needs no leaver's copy
  bool has_caught_up = false;               ///< a report: what it has of lost ranks is trained enough
  JobPosition position{};                   ///< It counts whatever the record is.
};

/// Blocks of one table to be worked on in one step. Their results are given by step_finished().
struct BlockStep {
  Side table = Side::kItems;
  SweepClock clock = 0;
  std::vector<BlockId> blocks;
  /// No copy of them is left: they are to be restored or recomputed, and recovery_finished() follows instead. `clock`
  /// is what recomputed ones count as.
  bool is_recovery = false;
  bool ends_half_sweep = false;  ///< this rank's last step on the table in this sweep
  bool ends_sweep = false;       ///< and on either table
  SweepClock skipped = 0;        ///< by so much `clock` is ahead of the epoch that the step counts as
  bool has_deadline = false;     ///< The job has deadlines, so the step can follow the schedule of one process.
  bool is_last = false;          ///< The step belongs to the last sweep of a job with deadlines.
};

struct AsynchronousOptions {
  ReplicatorOptions replicator;
  bool is_adding = false;  ///< sgd; else alternating
  SweepClock epochs = 1;
  std::uint32_t blocks_per_step = 1;
  std::array<TableLevel, 2> levels;      ///< by Side
  std::vector<std::uint64_t> weights;    ///< by block: predicted work
  JudgeOptions judge;                    ///< of nodes that are watched
  std::array<std::uint32_t, 2> steps{};  ///< as DialSetting's, at the start; 0: steps of `blocks_per_step`
  bool is_leased = false;                ///< writers that add take turns at every level, as they do under strong
  bool has_deadlines = false;            ///< This needs an alternating solver, and calls of time_passed().
  SweepClock patient_sweeps = 0;         ///< So many sweeps at the start have a much longer grace period.
};

/// What is to be done: first `replica`, in order, then the others.
struct AsynchronousEffects {
  ReplicaEffects replica;
  struct Send {
    Rank peer = kNoRank;
    RunMessage message;
  };
  std::vector<Send> sends;
  std::optional<BlockStep> step;   ///< begin it, on what steps may read now
  bool is_finished = false;        ///< training has ended, here as everywhere: meet the others, who may still ask
  std::optional<FailRun> failure;  ///< from watch()
  void clear() noexcept {
    replica.clear();
    sends.clear();
    step.reset();
    is_finished = false;
    failure.reset();
  }
};

class AsynchronousNode {
 public:
  AsynchronousNode(AsynchronousOptions options, std::span<const ReplicatedBlock> blocks, Tick now = Tick{0});

  // -- events; what is to be done is appended to `out` --
  void membership(const Membership& record, AsynchronousEffects& out);
  void connected(Rank peer, Incarnation incarnation, AsynchronousEffects& out);
  void disconnected(Rank peer);
  [[nodiscard]] bool received(Rank peer, const ReplicaMessage& message, std::span<const FrontierEntry> frontier,
                              AsynchronousEffects& out);
  void received(Rank peer, const RunMessage& message, AsynchronousEffects& out);
  /// The queue of the peer's connection is full. What it has not taken is given back, and so is all else for the peer
  /// while is_full(); room() sends it.
  void refused(Rank peer, const ReplicaMessage& message) { refused_.refuse(peer, message); }
  void refused(Rank peer) { refused_.refuse(peer); }
  void room(Rank peer, AsynchronousEffects& out);
  /// The results of the step are at hand until the effects have been performed. For a block that was lost meanwhile
  /// there is no effect.
  void step_finished(AsynchronousEffects& out);
  /// Likewise; `clocks`: of which sweep each of the step's blocks now is.
  void recovery_finished(std::span<const SweepClock> clocks, AsynchronousEffects& out);
  /// No step begins while paused.
  void pause(bool is_paused, AsynchronousEffects& out);
  /// Likewise while steps are not allowed; but what has no copy is still recovered.
  void allow_steps(bool are_allowed, AsynchronousEffects& out);
  /// Without the lease no step or recovery begins, and none may be finished.
  void lease_changed(bool is_valid, AsynchronousEffects& out);
  void digest_compared(Rank peer, BlockId block, const Version& version, bool is_equal, AsynchronousEffects& out);
  /// Regularly: compares some digests, and lets a coordinator see how far training is.
  void tick(AsynchronousEffects& out);
  /// Sets the time, from any steady clock. Call it before other events, at deadline(), and regularly.
  void time_passed(double seconds, AsynchronousEffects& out);
  /// Makes the earliest possible sweep the last one, because training with deadlines has converged.
  void close_soon(AsynchronousEffects& out);
  /// Stop after what is done now, as when `epochs` were over. Before all are connected the run ends with nothing kept.
  void end_training(AsynchronousEffects& out);
  /// Takes the failures of this worker and of its first connections. watch() acts on them.
  [[nodiscard]] FailureJudge& judge() noexcept { return judge_; }
  /// Ends the run if the judge has a verdict. Call it after every event, and regularly.
  void watch(Tick now, AsynchronousEffects& out);
  /// Begins no sweep from `clock` on until change_setting(). The highest sweep that was begun, by any rank as far as is
  /// known here: at or above `clock` it is too late, and nothing is held.
  [[nodiscard]] SweepClock hold_before(SweepClock clock);
  /// Holds before the first sweep, from `earliest` on, that nobody is known to have begun and that leaves this rank
  /// half a sweep's work unless it waits anyway. That sweep.
  [[nodiscard]] SweepClock hold_soon(SweepClock earliest);
  /// Every change of the run, in order. Ends a hold.
  void change_setting(const DialChange& change, AsynchronousEffects& out);
  void release(AsynchronousEffects& out);

  // -- what is so --
  [[nodiscard]] const Replicator& replicator() const noexcept { return replicator_; }
  [[nodiscard]] RunPhase phase() const noexcept { return phase_; }
  [[nodiscard]] const JobPosition& position() const noexcept { return position_; }
  /// Returns the time at which this worker will end the half-sweep, if that is still ahead.
  [[nodiscard]] std::optional<double> deadline() const noexcept {
    return open_.deadline > seconds_ ? open_.deadline : std::nullopt;
  }
  [[nodiscard]] bool is_full(Rank peer) const noexcept { return refused_.is_full(peer); }
  [[nodiscard]] bool is_working() const noexcept { return running_.has_value(); }
  [[nodiscard]] bool is_over() const noexcept { return is_over_; }
  [[nodiscard]] Rank coordinator() const noexcept;
  [[nodiscard]] bool is_coordinator() const noexcept { return coordinator() == options_.replicator.self; }
  /// It owns just what the record gives it, and holds all that steps read.
  [[nodiscard]] bool is_in_place() const noexcept { return in_place_at_ == replicator_.ownership_changes(); }
  /// It is leaving, and nothing is lost with it.
  [[nodiscard]] bool may_leave() const noexcept;
  /// Training ends because some rank was asked to stop; the same on all that have finished.
  [[nodiscard]] bool was_stopped() const noexcept { return was_stopped_; }
  /// This rank's own count of the sweep of its last step: that step's clock, unless blocks have changed hands.
  [[nodiscard]] SweepClock sweep() const noexcept { return sweep_; }
  /// Where this rank is, in words: "training, users, sweep 5".
  [[nodiscard]] std::string place() const;
  /// In one line: "rank 2: training, users, sweep 5; waits for block 17 of rank 1 (at sweep 2, needs 3)".
  [[nodiscard]] std::string describe() const;
  /// What the next step waits for: the block that lags.
  [[nodiscard]] std::optional<BlockId> waits_for() const noexcept { return waits_for_; }
  /// Sweep `need` of the table that a step reads: what the serial schedule would show it.
  [[nodiscard]] SweepClock need(const BlockStep& step) const noexcept;
  [[nodiscard]] Side reads(const BlockStep& step) const noexcept;
  /// What the step's sweep is under.
  [[nodiscard]] TableLevel level(const BlockStep& step) const noexcept;
  /// What the step reads that block under: a hot one's bound may be tighter.
  [[nodiscard]] TableLevel level(const BlockStep& step, BlockId block) const noexcept;
  /// Of the last change, or of the start.
  [[nodiscard]] const DialSetting& setting() const noexcept { return history_.last().setting; }
  [[nodiscard]] const DialHistory& history() const noexcept { return history_; }
  [[nodiscard]] bool is_holding() const noexcept { return hold_.has_value(); }
  /// The next step would begin but for a hold.
  [[nodiscard]] bool is_held_up() const noexcept { return is_held_up_; }
  /// Epochs that are done, in the mean over blocks by their work, as far as is known here; they stand still during a
  /// hold. O(blocks x writers).
  [[nodiscard]] double progress() const noexcept;
  /// The epoch that a sweep counts as: its clock, less what was skipped before it.
  [[nodiscard]] SweepClock epoch_of(SweepClock clock) const noexcept;
  /// Returns the sweep with which strong, or a job with deadlines, is going to end.
  [[nodiscard]] SweepClock last_sweep() const noexcept;
  /// DialChange::skipped for a change at that sweep; nothing: the run ends before.
  [[nodiscard]] std::optional<double> skipped_by_change_at(SweepClock sweep) const;

 private:
  static constexpr std::uint32_t kOverrunsOfStarvation = 3;

  /// What a member has said under the record. Nothing of it is taken back, so a late report does no harm.
  struct Standing {
    RunPhase completed = RunPhase::kTraining;
    bool is_backed_up = false;
    bool has_caught_up = false;
    SweepClock closing = 0;
  };
  /// The current half-sweep of a job with deadlines, as this worker sees it.
  struct OpenHalfSweep {
    BlockId first_late = 0;
    std::optional<double> began;     ///< The start of this worker's first step.
    std::optional<double> finished;  ///< The time at which it had nothing left to do.
    std::optional<double> deadline;
  };
  /// Is this so of every member?
  template <class Is>
  [[nodiscard]] bool is_of_all(Is is) const {
    for (Rank r = 0; r < standings_.size(); ++r) {
      if (record_.has(r) && !is(standings_[r])) return false;
    }
    return true;
  }
  void go_on(AsynchronousEffects& out);
  void publish_own_users(AsynchronousEffects& out);
  void end_if_due(AsynchronousEffects& out);
  /// Tells a peer how far the run is, if that is this rank's to say.
  void tell(Rank peer, AsynchronousEffects& out);
  /// Tells the coordinator and the leavers what is complete here.
  void report(AsynchronousEffects& out);
  /// Tells a rank, kNoRank: all, in which phase to be, and so asks for its report.
  void direct(Rank whom, AsynchronousEffects& out);
  void enter(RunPhase phase, AsynchronousEffects& out);
  [[nodiscard]] bool has_completed(RunPhase phase) const noexcept;
  [[nodiscard]] bool has_trained_enough() const noexcept;
  /// Of those with many writers: the last sweep that this rank has contributed to all.
  [[nodiscard]] SweepClock written_to_all() const noexcept;

  // asynchronous_steps.cpp
  void begin_if_allowed(AsynchronousEffects& out);
  void begin(BlockStep step, AsynchronousEffects& out);
  [[nodiscard]] std::optional<BlockStep> next_step() const;
  [[nodiscard]] std::optional<BlockStep> hot_step_before(const BlockStep& step) const;
  /// The level that the step waits for at that block.
  [[nodiscard]] TableLevel permission(const BlockStep& step, BlockId block) const noexcept;
  /// Is a block written by one rank at a time (replication/turns.hpp)?
  [[nodiscard]] bool takes_turns(Level level) const noexcept;
  /// Do all ranks complete that sweep together?
  [[nodiscard]] bool is_lock_step(SweepClock sweep) const noexcept;
  [[nodiscard]] bool is_ready(const BlockStep& step, BlockId block) const;
  [[nodiscard]] std::optional<BlockId> first_lagging(const BlockStep& step, BlockId from) const;
  [[nodiscard]] bool is_mine_to_do(BlockId block) const noexcept;
  [[nodiscard]] SweepClock due(BlockId block) const noexcept;

  // asynchronous_deadline.cpp
  void follow_position(const JobPosition& heard, AsynchronousEffects& out);
  /// Tells one worker, or with kNoRank all of them.
  void announce_position(Rank whom, AsynchronousEffects& out) const;
  void enter_half_sweep(std::uint32_t half_sweep);
  void end_half_sweep_if_due(AsynchronousEffects& out);
  [[nodiscard]] double worth_of_half_sweep() const;
  [[nodiscard]] bool is_late(BlockId block) const noexcept;
  [[nodiscard]] bool has_arrived(BlockId block, bool are_others_silent) const noexcept;
  /// Returns nothing until there is a quorum.
  [[nodiscard]] std::optional<double> choose_deadline(double began, double finished) const;
  [[nodiscard]] TableLevel with_closing_bound(const BlockStep& step, TableLevel level) const noexcept;
  [[nodiscard]] bool may_skip(BlockId block, SweepClock sweep) const noexcept;
  [[nodiscard]] SweepClock due_by_deadline(BlockId block) const noexcept;
  void count_overrun(const BlockStep& step) noexcept;
  void put_late_blocks_first(std::vector<BlockId>& blocks) const;
  [[nodiscard]] bool do_all_know_last_sweep() const noexcept;

  // asynchronous_dial.cpp
  /// By any rank, as far as is known here.
  [[nodiscard]] SweepClock highest_begun() const noexcept;
  /// Over the blocks that steps write, by their work, with the sweeps that `history` has them skip.
  [[nodiscard]] double mean_clock(const DialHistory& history) const noexcept;

  // asynchronous_members.cpp
  [[nodiscard]] bool is_leaving() const noexcept { return record_.is_leaving(options_.replicator.self); }
  /// Eventual since the last change, so that clocks only count.
  [[nodiscard]] bool is_unbounded() const noexcept;
  /// In which of this rank's sweeps the block is worked on next.
  [[nodiscard]] SweepClock turn(BlockId block) const noexcept;
  void align_turns();
  void choose_first_block();
  void follow_change(AsynchronousEffects& out);
  void follow_ownership(AsynchronousEffects& out);
  void recover(AsynchronousEffects& out);
  [[nodiscard]] bool holds_what_steps_read() const noexcept;
  [[nodiscard]] bool are_orphans_trained() const noexcept;

  AsynchronousOptions options_;
  std::vector<ReplicatedBlock> blocks_;
  BlockId first_ = 0;  ///< where this rank's sweeps begin, of blocks that are its to do
  Replicator replicator_;
  RefusedSends refused_;
  std::vector<Incarnation> connected_;  ///< by rank; 0: nobody
  std::uint64_t total_weight_ = 0;
  Membership record_;  ///< of epoch 0 until this rank is in one
  RunPhase phase_ = RunPhase::kTraining;
  RunPhase reported_ = RunPhase::kTraining;
  std::vector<Standing> standings_;           ///< by rank
  std::vector<std::int64_t> shifts_;          ///< by block, of own ones: from its clock to this rank's sweeps
  std::uint64_t followed_at_ = 0;             ///< what was owned when they were made
  std::optional<std::uint64_t> in_place_at_;  ///< what was owned when the record's take-overs were over
  SweepClock sweep_ = 0;
  SweepClock round_ = 0;  ///< the highest turn since the last change
  std::optional<BlockStep> running_;
  std::optional<BlockId> waits_for_;
  BlockStep waiting_;              ///< the step that does
  std::uint64_t waits_since_ = 0;  ///< what was owned then
  SweepClock begun_ = 0;           ///< the highest sweep
  std::optional<SweepClock> hold_;
  std::optional<double> held_progress_;  ///< at hold_soon()
  JobPosition position_;
  OpenHalfSweep open_;
  std::vector<SweepClock> counted_clocks_;  ///< The clock of each block when its last half-sweep ended.
  std::vector<double> updated_in_;          ///< The progress of the job, in epochs, when that clock last changed.
  std::vector<std::uint32_t> counted_in_;   ///< The half-sweep that began then.
  std::uint32_t begun_before_last_ = 0;     ///< The highest half-sweep of a step that was not BlockStep::is_last.
  std::uint32_t last_half_sweep_ = 0;       ///< The half-sweep of the last step that has finished.
  std::uint32_t overruns_ = 0;  ///< So many half-sweeps in a row have ended during this worker's first step.
  double seconds_ = 0.0;
  double heard_at_ = 0.0;
  DialHistory history_;
  FailureJudge judge_;
  bool is_asked_to_end_ = false;
  bool was_stopped_ = false;
  bool is_paused_ = false;
  bool are_steps_allowed_ = true;
  bool is_held_up_ = false;
  bool has_all_to_read_ = false;
  bool is_idle_writer_ = false;  ///< a newcomer that adds, for which no users were left
  bool is_over_ = false;
};

}  // namespace concerto
