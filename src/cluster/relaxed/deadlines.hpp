// The rounds of a sweep at the relaxed levels: which steps a worker skips, and how long it waits for the others. It is
// a part of the state machine `Node`. README.md explains the rules.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "cluster/effects.hpp"
#include "cluster/level.hpp"
#include "cluster/relaxed/epoch_counter.hpp"
#include "cluster/relaxed/peer_link.hpp"
#include "cluster/sync/sweep_schedule.hpp"

namespace concerto {

struct DeadlineOptions {
  /// By side, the number of deadlines in a row that a block or a sum may miss.
  std::array<std::uint32_t, 2> most_misses{kAnyMisses, kAnyMisses};
  std::uint64_t window_bytes = std::uint64_t{1} << 20U;
  /// If this is not 0, no step reads rows that their owner has not confirmed within so many seconds.
  double sentinel_seconds = 0.0;
  /// Nothing is skipped in the epochs up to this one. If it is 0, `eventual` may skip rows in the first iteration
  /// of a new job. Nothing else is missed in the first iteration after connecting.
  std::uint32_t full_epochs = 0;
  /// Whether every sweep has a collective operation, so that no worker may be left behind.
  bool waits_for_all = false;
  /// Whether training ends once an epoch gains too little. An epoch must then gain as much as under `strong`. Skipped
  /// rows also hold back their readers, so an iteration counts as 1 minus the square root of the skipped fraction.
  bool stops_by_loss = false;
  /// Up to so many bytes of narrow rows are installed only when the sweep that reads them opens, or before a barrier.
  std::uint64_t postponed_bytes = 0;
  /// Steps of rows begin together while their predicted work is at most this. See `Deadlines::can_batch_next`.
  double batch_work = 0.0;
};

/// What a worker has measured.
struct DeadlineFigures {
  std::vector<std::uint64_t> lags;  ///< By staleness in sweeps, how often a sweep began with a block that was so stale.
  std::vector<double> delays;       ///< See PeerLink::receive.
  double held_seconds = 0.0;        ///< The time for which the sentinel has held up steps.
  double longest_absence = 0.0;     ///< The longest time for which steps went on without some worker.
};

class Deadlines {
 public:
  struct Job {
    Rank rank = 0;
    Rank ranks = 2;
    bool has_two_sweeps = true;
    std::uint32_t completed_epochs = 0;
    std::uint32_t epochs = 1;
  };
  Deadlines(const DeadlineOptions& options, const Job& job);

  void time_passed(double seconds);
  void receive(Rank from, PeerMessage message);
  /// Appends the messages that may be transmitted now.
  void release(EffectList& out);

  /// Enters the first sweep, or else the next one that no worker has finished. Returns whether it belongs to a new
  /// iteration.
  bool enter_sweep();
  void set_rounds(std::vector<SweepRound> rounds);
  /// Returns how the step of a round is to be done, or nullopt if it must wait for the sentinel.
  [[nodiscard]] std::optional<StepOrder> begin_step(std::uint32_t index);
  /// Returns whether the next step may begin now, together with the one that was begun last.
  [[nodiscard]] bool can_batch_next() const;
  [[nodiscard]] std::uint32_t begun_steps() const noexcept { return begun_; }
  /// Queues the pieces of the oldest step that has not ended. `pieces` is by worker, or empty if the step made none.
  void end_step(std::vector<Piece> pieces);
  /// If the oldest round that waits for pieces need wait no longer, returns its number and what it must install.
  [[nodiscard]] std::optional<std::pair<std::uint32_t, std::vector<Piece>>> complete_round();
  /// Adds the time of work on the compute lane to the present iteration.
  void add_busy_time(double seconds) noexcept { busy_seconds_ += seconds; }
  /// Call this after the last round of a sweep. Returns whether an epoch ends at a barrier.
  [[nodiscard]] bool end_sweep();

  [[nodiscard]] Side side() const noexcept {
    return job_.has_two_sweeps && sweep_ % 2 == 1 ? Side::kUsers : Side::kItems;
  }
  [[nodiscard]] std::uint32_t iteration() const noexcept { return iteration_of(sweep_); }
  [[nodiscard]] EpochCounter& epochs() noexcept { return epochs_; }
  [[nodiscard]] const EpochCounter& epochs() const noexcept { return epochs_; }
  [[nodiscard]] bool is_holding() const noexcept { return is_holding_; }
  [[nodiscard]] const PeerLink& link(Rank peer) const { return peers_.at(peer).link; }
  [[nodiscard]] DeadlineFigures take_figures() { return std::exchange(figures_, {}); }

 private:
  /// How long one round has recently had to wait for a word from one worker.
  class Silences {
   public:
    void add(double seconds);
    /// Returns the second longest, because a single pause says nothing about the worker's speed.
    [[nodiscard]] double usual() const;

   private:
    std::vector<double> last_;
  };
  struct Peer {
    PeerLink link;
    std::map<PieceSlot, std::uint32_t> iterations{};  ///< By slot, the iteration of the newest piece that has arrived.
    bool is_absent = false;                           ///< Whether the rounds of this sweep go on without it.
    bool has_returned = false;                        ///< Whether a piece has arrived since it became absent.
    double last_piece = 0.0;                          ///< The time when its last piece arrived.
    double confirmed = 0.0;     ///< The last time at which the copies of its rows are known to have been current.
    double last_counted = 0.0;  ///< The progress of the job when its last tally counted.
    double patience = 1.0;      ///< How many times as long as usual a round waits for it.
    double silence = 0.0;       ///< Its longest silence in the round that waits.
    std::map<std::pair<Side, std::uint32_t>, Silences> silences{};  ///< By side and round.
  };
  /// When this worker last did the work of a slot.
  struct LastDone {
    std::uint32_t iteration = 0;
    double progress = 0.0;
    double credit = 0.0;  ///< For sums, the number of passes that a slow worker can afford.
  };

  [[nodiscard]] std::uint32_t iteration_of(std::uint32_t sweep) const noexcept {
    return job_.has_two_sweeps ? sweep / 2 : sweep;
  }
  [[nodiscard]] PieceSlot slot_of(const SweepRound& round) const noexcept {
    return {side(), round.kind, round.block, round.pass};
  }
  [[nodiscard]] std::uint32_t lag_of(const PieceSlot& slot, std::uint32_t done_in) const noexcept;
  [[nodiscard]] std::uint32_t most_misses(Side side) const noexcept;
  [[nodiscard]] bool is_full_iteration() const noexcept;
  [[nodiscard]] bool is_waited_for(std::uint32_t round) const noexcept;
  [[nodiscard]] bool has_quorum(std::uint32_t round) const;
  [[nodiscard]] bool is_within_bound(const Peer& peer) const;
  [[nodiscard]] bool is_unconfirmed(const Peer& peer) const noexcept;
  [[nodiscard]] bool may_leave_behind(const Peer& peer) const;
  void observe_peers();

  [[nodiscard]] bool must_do(const PieceSlot& slot) const;
  [[nodiscard]] bool is_late(std::uint32_t round) const;
  [[nodiscard]] bool can_afford_sums(const SweepRound& round);
  [[nodiscard]] Tally own_tally() const;
  void measure_speed();

  void agree_on_closing();
  [[nodiscard]] bool awaits_pieces(std::uint32_t round);
  [[nodiscard]] std::vector<Piece> take_pieces(std::uint32_t round);
  [[nodiscard]] std::vector<Piece> postpone_rows(std::uint32_t round, std::vector<Piece> taken);
  void count_lags();

  DeadlineOptions options_;
  Job job_;
  EpochCounter epochs_;
  std::vector<Peer> peers_;  ///< This worker is among them, and sends its pieces to itself.
  double now_ = 0.0;
  PeerStatus announced_;
  std::map<PieceSlot, LastDone> done_;
  std::set<PieceSlot> untrained_;  ///< The rows that this worker has skipped in every iteration so far.
  std::vector<Piece> postponed_;
  double speed_ = 1.0;  ///< This worker's speed relative to a quorum, up to 1.
  DeadlineFigures figures_;
  bool has_entered_ = false;
  bool has_sums_ = false;  ///< Whether any sweep has had rounds of sums.

  // The present iteration.
  std::uint32_t epoch_ = 1;
  bool is_whole_ = true;  ///< Whether this worker has had every piece.
  bool has_skipped_ = false;
  double busy_seconds_ = 0.0;
  double last_busy_seconds_ = 0.0;
  /// The work that was done, and the same including the skipped steps that were only refinements.
  std::array<double, 2> work_{};
  double work_of_iteration_ = 0.0;
  double seconds_before_sweep_ = 0.0;  ///< `busy_seconds_` when the present sweep began.
  double work_before_sweep_ = 0.0;     ///< The same for the work that was done.
  std::vector<std::optional<Tally>> tallies_;

  // The present sweep.
  std::uint32_t sweep_ = 0;
  std::vector<SweepRound> rounds_;
  std::vector<std::optional<double>> quorum_at_;  ///< By round, the time when half of the workers had finished it.
  std::uint32_t begun_ = 0;                       ///< The number of rounds whose steps have begun.
  std::uint32_t sent_ = 0;                        ///< The number of rounds whose steps have ended.
  std::uint32_t completed_ = 0;
  bool is_overtaken_ = false;  ///< Whether some worker has ended the sweep without this one.
  bool came_late_ = false;
  bool is_holding_ = false;
  bool skips_step_ = false;
  bool votes_ = false;
  double solving_since_ = 0.0;
  double rows_done_ = 0.0;
  double work_of_rows_ = 0.0;    ///< The predicted work of all rounds of rows.
  double work_under_way_ = 0.0;  ///< The predicted work of the steps that began together.
  std::optional<double> waiting_since_;
};

}  // namespace concerto
