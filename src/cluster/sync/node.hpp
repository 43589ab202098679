// A rank's life in a run as a state machine: events in, effects out (effects.hpp). No clock, no thread, no socket:
// whoever drives it performs the effects and reports what became of them. The program drives
// one with a real backend, communicator and store; a test drives many in one thread.
//
// An epoch has a sweep over the items and one over the users, or a single one with SGD. A sweep consists of rounds
// (sweep_schedule.hpp), and begins when every round of the one before is installed.
// Each step reads exactly what the serial schedule would show it. After an epoch ranks measure their shares, exchange
// the sums and decide alike. At the end they exchange what of the result not all have, and measure what of it has not
// been measured. The sequence of what is exchanged is a pure function of these options, the rounds and what was
// decided.
//
// At the relaxed levels, the same rounds have deadlines (relaxed/deadlines.hpp). Their pieces travel as messages, and
// most epochs end without a barrier.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/effects.hpp"
#include "cluster/membership/heartbeat.hpp"
#include "cluster/relaxed/deadlines.hpp"
#include "cluster/sync/sweep_schedule.hpp"

namespace concerto {

struct NodeOptions {
  Rank rank = 0;
  Rank ranks = 1;
  std::uint32_t epochs = 1;
  bool has_two_sweeps = true;
  std::uint32_t first_epoch = 1;               ///< above `epochs`: only the result is left to make
  std::optional<DeadlineOptions> deadlines{};  ///< Set at the relaxed levels, if there are several workers.
};

class Node {
 public:
  Node(const NodeOptions& options, Incarnation incarnation);

  /// What is to be done since the last call, in order.
  [[nodiscard]] std::vector<Effect> take_effects();

  // -- events --
  void start();
  void facts_exchanged();
  void sweep_begun(std::vector<SweepRound> rounds);
  /// `pieces` are those that a step at a relaxed level has made.
  void step_finished(const StepId& step, std::vector<Piece> pieces = {});
  void rows_exchanged(const StepId& step);
  void rows_installed(const StepId& step);
  void epoch_measured();
  void sums_exchanged();
  /// `goes_on`: whether training has another epoch to do, as far as the epoch's numbers say.
  void epoch_decided(bool goes_on);
  /// Instead: members change, and the node ends here, once all have decided the epoch.
  void adjourn();
  void result_prepared();
  void result_exchanged();
  void result_measured();
  void result_taken();
  void met_at_end();
  /// Rows solved and bytes moved by this rank, ever.
  void progress(std::uint64_t counter) noexcept { progress_ = counter; }

  /// Returns null at the level strong. Time, messages and calls for a barrier go to it directly, and take_effects()
  /// then has what follows from them.
  [[nodiscard]] Deadlines* deadlines() noexcept { return deadlines_ ? &*deadlines_ : nullptr; }
  /// Returns whether the workers may have different positions, so that no collective operation is under way.
  [[nodiscard]] bool is_between_barriers() const noexcept;
  [[nodiscard]] bool is_over() const noexcept { return phase_ == Phase::kOver; }
  [[nodiscard]] Heartbeat heartbeat() const;
  /// Where this rank is, in words: "epoch 3, items, round 5".
  [[nodiscard]] std::string place() const;

 private:
  enum class Phase : std::uint8_t {
    kIdle,
    kExchangingFacts,
    kBeginningSweep,
    kTraining,
    kMeasuring,
    kExchangingSums,
    kDeciding,
    kDecidingTallied,
    kPreparingResult,
    kExchangingResult,
    kMeasuringResult,
    kExchangingResultSums,
    kTakingResult,
    kMeeting,
    kOver
  };
  void begin_sweep(Side side);
  /// At a relaxed level, decides the epochs that have been completed, and then begins the next sweep.
  void continue_relaxed();
  /// Passes the effects of the sweep's schedule through the deadlines.
  void apply_deadlines();
  [[nodiscard]] EffectList& effects_of_sweep() noexcept { return deadlines_ ? scheduled_ : out_; }
  /// Pushes the exchange, or where there is nobody to exchange with goes on at once.
  template <class Exchange>
  void exchange(Phase phase, Exchange effect, void (Node::*done)());
  [[nodiscard]] bool owes() const;

  NodeOptions options_;
  Incarnation incarnation_;
  Side side_ = Side::kItems;
  SweepSchedule sweep_;
  EffectList out_;
  Phase phase_ = Phase::kIdle;
  std::uint32_t epoch_ = 1;
  std::uint64_t progress_ = 0;

  std::optional<Deadlines> deadlines_;
  EffectList scheduled_;
  std::optional<StepId> next_step_;     ///< It may begin, unless the sentinel holds it.
  std::optional<Iteration> iteration_;  ///< That of the sweep which has been entered but not begun.
  std::uint32_t decided_ = 0;           ///< The last epoch that was decided.
  bool is_at_barrier_ = false;
};

}  // namespace concerto
