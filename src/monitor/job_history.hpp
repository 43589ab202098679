// Aggregates the workers' progress reports and the membership views into the state and history of a run. It owns no
// clock, thread or store connection.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/membership/roster.hpp"
#include "monitor/progress.hpp"

namespace concerto::monitor {

struct WorkerState {
  WorkerProgress progress;  ///< The latest report, without `run`.
  /// The worker's compute time per unit of work, divided by the median of the other workers.
  std::optional<double> slowdown;
  std::uint32_t restarts = 0;
};

/// The present state of a run.
struct JobState {
  std::string job;
  std::string stage;
  std::size_t members = 0;
  std::vector<WorkerState> workers{};     ///< The members that have reported, ordered by rank.
  std::optional<std::size_t> slowest{};   ///< The index of the slowest worker in `workers`.
  std::optional<RunProgress> run{};       ///< The progress of the whole run, without `points`.
  std::optional<EpochPoint> evaluated{};  ///< The latest evaluated epoch.
  std::optional<double> consistency{};
  std::map<RosterChange, std::uint32_t> changes{};

  [[nodiscard]] std::optional<double> interactions_per_second() const;
  /// Estimates the remaining training time, assuming that training does not stop early.
  [[nodiscard]] std::optional<double> seconds_left() const;
};

struct TimelinePoint {
  double time = 0.0;
  double compute_seconds = 0.0;
  double waiting_seconds = 0.0;
};

struct JobEvent {
  /// Unset if the event was not seen as it happened, such as one from before monitoring began.
  std::optional<double> time;
  RosterChange change = RosterChange::kFounded;
  std::string description;
};

/// The learning curve, worker timelines and membership changes of a run. Its memory is bounded, because it drops points
/// as the run grows longer.
class JobHistory {
 public:
  using WorkerIncarnation = std::pair<Rank, Incarnation>;

  /// `stage` is reported until the first membership view arrives. A single-process run never has a view.
  JobHistory(std::string job, std::string stage) : job_(std::move(job)), stage_(std::move(stage)) {}

  /// Adds a membership view. Views must arrive in order, and repeated ones are ignored.
  void record(const Roster& roster, std::optional<double> time);
  void record(WorkerProgress progress);
  void record(const EpochPoint& point);
  void set_stage(std::string stage) { stage_ = std::move(stage); }

  [[nodiscard]] JobState state() const;
  [[nodiscard]] const std::map<std::uint32_t, EpochPoint>& curve() const noexcept { return curve_; }
  [[nodiscard]] const std::map<WorkerIncarnation, std::vector<TimelinePoint>>& timelines() const noexcept {
    return timelines_;
  }
  /// Returns the most recent changes of the consistency level, each with the time at which it was first reported.
  [[nodiscard]] const std::deque<std::pair<double, std::string>>& levels() const noexcept { return levels_; }
  [[nodiscard]] const std::deque<JobEvent>& events() const noexcept { return events_; }

 private:
  [[nodiscard]] bool is_member(const WorkerIncarnation& life) const {
    return !roster_ || roster_->has(life.first, life.second);
  }
  void record_run(RunProgress run, double time);
  void update_consistency();
  void extend_timeline(const WorkerProgress& progress);

  std::string job_;
  std::string stage_;
  std::optional<Roster> roster_;
  std::map<Rank, WorkerProgress> workers_;
  /// Each worker's restart count, and whether it is currently lost.
  std::map<Rank, std::pair<std::uint32_t, bool>> restarts_;
  std::map<RosterChange, std::uint32_t> changes_;
  std::optional<RunProgress> run_;
  std::optional<double> consistency_;
  std::map<std::uint32_t, EpochPoint> curve_;
  std::map<WorkerIncarnation, std::vector<TimelinePoint>> timelines_;
  std::deque<std::pair<double, std::string>> levels_;
  std::deque<JobEvent> events_;
};

}  // namespace concerto::monitor
