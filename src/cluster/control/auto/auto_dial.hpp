// Chooses the consistency level, `max_lag` and the number of steps automatically. This state machine takes measurements
// and past changes as input, and returns requests for changes. Every worker has an instance that tracks the changes,
// but only the coordinator's instance decides. The first of rules 1 to 4 that applies sets the level, and rule 5 sets
// the steps:
//
//   1. The last sweeps are strong if steps have read stale replicas, the loss still falls, and it costs little.
//   2. If the loss rises, the run switches to strong for a while.
//   3. A matrix whose updates take many sweeps to arrive is set to bounded, because eventual would waste epochs on it.
//   4. The cheapest level is chosen (level_costs.hpp), or `max_lag` is raised for the matrix that steps wait for.
//   5. If steps have a fixed overhead, fewer steps are tried. The change is undone unless half-sweeps get shorter.
//
// For hysteresis, the time that another level would have saved beyond a margin is accumulated (Page's CUSUM), and the
// level changes when this sum covers the cost of a change. A large gain therefore takes effect within a sweep, while
// noise has no effect. Each recent change beyond the first few doubles the minimum interval before the next one. A
// change that relaxes the level is exempt, so a run that keeps changing settles at a level where no worker waits.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cluster/control/auto/level_costs.hpp"
#include "cluster/control/auto/rank_figures.hpp"
#include "cluster/control/level_change/dial.hpp"

namespace concerto {

struct AutoDialOptions {
  DialSetting start;
  std::uint32_t epochs = 1;
  bool is_adding = false;  ///< Whether the solver is SGD, whose steps add deltas to shared blocks.
  /// Whether the run uses SGD with leased placement, whose workers take turns updating items at every level.
  bool always_takes_turns = false;
  bool has_step_overhead = false;  ///< Whether a step has a fixed cost, however few blocks it updates.
  bool may_change_steps = true;
  double window_bytes = 1 << 20;  ///< The most bytes that can be in flight to one worker.
  double stale_epochs = 1.0;  ///< The number of asynchronous epochs that make the progress of one synchronous epoch.
};

/// The current progress of the run.
struct AutoMoment {
  double seconds = 0.0;          ///< The time since training began.
  double progress = 0.0;         ///< The epochs done so far, which may be fractional.
  std::optional<double> loss{};  ///< The loss of the last epoch that was evaluated.
};

class AutoDial {
 public:
  explicit AutoDial(const AutoDialOptions& options) : options_(options), setting_(options.start) {}

  /// Sets the workers that take part from now on. No decision is made until each of them has reported again.
  void set_members(const std::vector<Rank>& ranks);
  void heard(Rank rank, const RankFigures& figures, double seconds);
  /// Records a change of the setting. Call this for every change of the run, in order, including those by an operator.
  void follow(const DialChange& change);
  /// Returns the change to request, if any. Call this regularly on the coordinator while no other change is in progress
  /// and no operator has fixed the level. A request that did not lead to a change may be repeated. Takes O(workers)
  /// time.
  [[nodiscard]] std::optional<DialWish> decide(const AutoMoment& now);

 private:
  /// A trial of fewer steps per half-sweep, with the values from before it began.
  struct Trial {
    std::array<std::uint32_t, 2> steps_before{};
    std::array<double, 2> seconds_before{};
  };

  void watch_loss(const AutoMoment& now);
  void weigh(const RunConditions& run, double elapsed);
  [[nodiscard]] bool has_rested(const RunConditions& run, double seconds) const;
  [[nodiscard]] double recent_changes(double seconds) const;
  /// Returns strong if either matrix is strong, and otherwise the strictest level of the matrices that steps read.
  [[nodiscard]] TableLevel level() const;
  [[nodiscard]] bool is_read(std::size_t table) const;
  [[nodiscard]] std::uint32_t last_sweeps() const;
  [[nodiscard]] DialWish wish_for(Level level, std::string reason) const;
  void set_level(DialSetting& setting, std::size_t table, const TableLevel& level) const;

  [[nodiscard]] std::optional<DialWish> finish_strong(const RunConditions& run, const AutoMoment& now) const;
  [[nodiscard]] std::optional<DialWish> choose_level(const RunConditions& run, const AutoMoment& now) const;
  [[nodiscard]] std::optional<DialWish> bound_stale_tables(const RunConditions& run) const;
  [[nodiscard]] std::optional<DialWish> loosen(const RunConditions& run) const;
  [[nodiscard]] std::optional<DialWish> widen_lag(const RunConditions& run) const;
  void try_fewer_steps(const RunConditions& run, DialWish& wish);
  void judge_trial(const RunConditions& run, DialWish& wish);

  AutoDialOptions options_;
  std::map<Rank, RankFigures> figures_;
  std::map<Rank, double> heard_at_;  ///< The time of each member's last report.
  std::optional<double> weighed_at_;

  // These fields are derived from the recorded changes, so they are the same on all workers.
  DialSetting setting_;
  SweepClock first_sweep_ = 0;
  double changed_at_ = 0.0;
  double recent_changes_ = 0.0;  ///< The decaying count of recent automatic changes, as of `changed_at_`.
  bool has_tried_steps_ = false;

  // The evidence for a level change, in seconds accumulated since the last change (CUSUM).
  double saved_by_eventual_ = 0.0;
  double saved_by_strong_ = 0.0;
  double stale_for_ = 0.0;

  /// The last `RankFigures::damped` measured at a relaxed level. Level strong has no damping to measure.
  double damped_ = 0.0;
  std::optional<Trial> trial_;
  std::optional<double> loss_;
  double least_loss_ = 0.0;
  std::uint32_t rises_ = 0;  ///< The number of consecutive increases of the loss.
  bool has_converged_ = false;
  double strong_until_ = 0.0;  ///< The epoch until which the level stays strong after the loss has risen.
};

}  // namespace concerto
