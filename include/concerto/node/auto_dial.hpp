// The automatic choice of level, max_lag and steps. A state machine: figures and changes in, wishes out. Every rank has
// one that follows the changes; the coordinator's decides. Its rules, of which the first that applies wins:
//
//   1. The last sweeps are strong where steps have read stale copies, the loss still falls, and it costs little.
//   2. A loss that rises makes the run strong for a while.
//   3. A table whose copies take many sweeps to arrive is bounded: eventual would use up the epochs on them.
//   4. The level that costs least (level_costs.hpp); or a larger max_lag for the table that steps wait for.
//   5. Fewer steps are tried where each has a cost of its own, and taken back unless half-sweeps get shorter.
//
// Hysteresis. What another level would have saved beyond a margin is summed up (Page's CUSUM), and the level changes
// when the sum pays for a change. A large gain so acts within a sweep, and noise does not. Each recent change doubles
// the rest before the next, but for one that loosens the level: a restless run stays where nobody waits.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "concerto/node/dial.hpp"
#include "concerto/node/level_costs.hpp"
#include "concerto/node/rank_figures.hpp"

namespace concerto {

struct AutoDialOptions {
  DialSetting start;
  std::uint32_t epochs = 1;
  bool is_adding = false;           ///< sgd
  bool always_takes_turns = false;  ///< sgd under leases, which is alike at all levels
  bool has_step_overhead = false;   ///< a step costs something however few its blocks
  bool may_change_steps = true;
  double window_bytes = 1 << 20;  ///< on their way to one rank
  double stale_epochs = 1.0;      ///< So many asynchronous epochs make the progress of one synchronous epoch.
};

/// Where the run is.
struct AutoMoment {
  double seconds = 0.0;          ///< since training began
  double progress = 0.0;         ///< epochs that are done
  std::optional<double> loss{};  ///< of the last epoch that was measured
};

class AutoDial {
 public:
  explicit AutoDial(const AutoDialOptions& options) : options_(options), setting_(options.start) {}

  /// The ranks that work from now on. Nothing is decided before each has been heard anew.
  void set_members(const std::vector<Rank>& ranks);
  void heard(Rank rank, const RankFigures& figures, double seconds);
  /// Every change of the run, in order, whoever wished it.
  void follow(const DialChange& change);
  /// Regularly, on the coordinator, while the dial is free. A wish that no change follows may be made again. O(ranks).
  [[nodiscard]] std::optional<DialWish> decide(const AutoMoment& now);

 private:
  /// Of fewer steps.
  struct Trial {
    std::array<std::uint32_t, 2> steps_before{};
    std::array<double, 2> seconds_before{};
  };

  void watch_loss(const AutoMoment& now);
  void weigh(const RunConditions& run, double elapsed);
  [[nodiscard]] bool has_rested(const RunConditions& run, double seconds) const;
  [[nodiscard]] double recent_changes(double seconds) const;
  /// The stricter of the levels that steps read under.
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
  std::map<Rank, double> heard_at_;  ///< of all members
  std::optional<double> weighed_at_;

  // From the changes, and so alike on all ranks.
  DialSetting setting_;
  SweepClock first_sweep_ = 0;
  double changed_at_ = 0.0;
  double recent_changes_ = 0.0;  ///< then
  bool has_tried_steps_ = false;

  // Seconds since the last change.
  double saved_by_eventual_ = 0.0;
  double saved_by_strong_ = 0.0;
  double stale_for_ = 0.0;

  double damped_ = 0.0;  ///< before strong, which damps nothing
  std::optional<Trial> trial_;
  std::optional<double> loss_;
  double least_loss_ = 0.0;
  std::uint32_t rises_ = 0;  ///< of the loss, in a row
  bool has_converged_ = false;
  double strong_until_ = 0.0;  ///< an epoch
};

}  // namespace concerto
