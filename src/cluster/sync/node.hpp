// A rank's life in a run as a state machine: events in, effects out (effects.hpp). No clock, no thread, no socket:
// whoever drives it performs the effects and reports what became of them. The program drives
// one with a real backend, communicator and store; a test drives many in one thread.
//
// How an epoch goes over the ranks is a schedule (level strong in all):
//   alternating: two sweeps, items first. A sweep has `rounds` steps; in round k every rank solves its k-th group of
//     blocks, and the solved rows of round k of all ranks are exchanged by one collective while round k + 1 is solved.
//     A sweep begins when every row of the one before is installed.
//   rotating: one sweep, in which parts of the items go round the ranks, each with its whole state (rotation.hpp);
//     then all have all items.
//   summing: two sweeps, items first. In round k of the items every rank sums the partial systems of all ranks' k-th
//     groups of items over the entries of its own users; each owner takes the partials of its items, solves them, and
//     the rows are exchanged among all. Partials of a round travel while the next round's are summed. In the users'
//     sweep ranks solve their own users and nothing travels. With conjugate gradient a group of items takes several
//     rounds, kRoundsInFlight apart, in which products and directions travel instead of systems and rows.
// Each step reads exactly what the serial schedule would show it. After an epoch ranks measure their shares, exchange
// the sums and decide alike. At the end they exchange what of the result not all have, and measure what of it has not
// been measured. The sequence of what is exchanged and passed is a pure function of these options and of what was
// decided.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/effects.hpp"
#include "cluster/membership/heartbeat.hpp"
#include "cluster/sync/rotation.hpp"

namespace concerto {

enum class ScheduleKind : std::uint8_t { kAlternating, kRotating, kSumming };

struct NodeOptions {
  Rank rank = 0;
  Rank ranks = 1;
  std::uint32_t epochs = 1;
  ScheduleKind schedule = ScheduleKind::kAlternating;
  std::uint32_t rounds = 16;       ///< kAlternating, kSumming: of a sweep; the same on all ranks
  Rotation rotation;               ///< kRotating: of as many ranks
  std::uint32_t first_epoch = 1;   ///< above `epochs`: only the result is left to make
  std::uint32_t item_rounds = 0;   ///< kAlternating, kSumming: of the items' sweep; 0: `rounds`
  Side first_side = Side::kItems;  ///< kSumming: the sweep with which an epoch begins
};

/// A worker begins a round of a sweep only when it has installed the round that is so many before it. This bounds its
/// buffers, and lets a round use the result of that earlier one.
inline constexpr std::uint32_t kRoundsInFlight = 3;

class EpochSchedule;

class Node {
 public:
  Node(const NodeOptions& options, Incarnation incarnation);
  ~Node();
  Node(Node&&) noexcept;
  Node& operator=(Node&&) noexcept;

  /// What is to be done since the last call, in order.
  [[nodiscard]] std::vector<Effect> take_effects();

  // -- events --
  void start();
  /// Instead: training was done elsewhere, so many epochs of it. What is left is its end: to measure, and to make the
  /// result together.
  void start_at_end(std::uint32_t epochs);
  void facts_exchanged();
  void sweep_begun();
  void step_finished(const StepId& step);
  void partials_exchanged(const StepId& step);
  void systems_solved(const StepId& step);
  void rows_exchanged(const StepId& step);
  void rows_installed(const StepId& step);
  void block_sent(const BlockPass& pass);
  void block_received(const BlockPass& pass);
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

  [[nodiscard]] bool is_over() const noexcept { return phase_ == Phase::kOver; }
  [[nodiscard]] Heartbeat heartbeat() const;
  /// Where this rank is, in words: "epoch 3, items, round 5", "epoch 3, stratum 2, part 5".
  [[nodiscard]] std::string place() const;

 private:
  enum class Phase : std::uint8_t {
    kIdle,
    kExchangingFacts,
    kTraining,
    kMeasuring,
    kExchangingSums,
    kDeciding,
    kPreparingResult,
    kExchangingResult,
    kMeasuringResult,
    kExchangingResultSums,
    kTakingResult,
    kMeeting,
    kOver
  };
  void begin_epoch();
  void end_epoch_if_complete();
  /// Pushes the exchange, or where there is nobody to exchange with goes on at once.
  template <class Exchange>
  void exchange(Phase phase, Exchange effect, void (Node::*done)());
  [[nodiscard]] bool owes() const;

  NodeOptions options_;
  Incarnation incarnation_;
  std::unique_ptr<EpochSchedule> schedule_;
  EffectList out_;
  Phase phase_ = Phase::kIdle;
  std::uint32_t epoch_ = 1;
  std::uint64_t progress_ = 0;
};

}  // namespace concerto
