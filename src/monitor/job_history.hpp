// What is known about a run, from its workers' reports and its membership views. It has no clock, thread or store.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/node/roster.hpp"

#include "monitor/progress.hpp"

namespace concerto::monitor {

struct WorkerState {
  WorkerProgress progress;         ///< without `run` and `sketch`
  std::optional<double> slowdown;  ///< its pace divided by the median of the other workers'
  std::uint32_t restarts = 0;
};

/// The present state of a run.
struct JobState {
  std::string job;
  std::string stage;
  std::size_t members = 0;
  std::vector<WorkerState> workers{};     ///< the members that have reported, by rank
  std::optional<std::size_t> slowest{};   ///< a position in `workers`
  std::optional<RunProgress> run{};       ///< without points
  std::optional<EpochPoint> evaluated{};  ///< the newest
  std::optional<double> consistency{};
  std::map<RosterChange, std::uint32_t> changes{};

  [[nodiscard]] std::optional<double> interactions_per_second() const;
  /// Unless training stops early.
  [[nodiscard]] std::optional<double> seconds_left() const;
};

struct TimelinePoint {
  double time = 0.0;
  double compute_seconds = 0.0;
  double waiting_seconds = 0.0;
};

struct JobEvent {
  std::optional<double> time;  ///< nothing if it happened before this history began
  RosterChange change = RosterChange::kFounded;
  std::string description;
};

/// Its memory is bounded, because it drops points as a run grows longer.
class JobHistory {
 public:
  using Life = std::pair<Rank, Incarnation>;

  /// `stage` holds until there is a membership view. Without any, the run is that of one process.
  JobHistory(std::string job, std::string stage) : job_(std::move(job)), stage_(std::move(stage)) {}

  /// Views must come in order, and may be repeated.
  void take(const Roster& roster, std::optional<double> time);
  void take(WorkerProgress progress);
  void take(const EpochPoint& point);
  void set_stage(std::string stage) { stage_ = std::move(stage); }

  [[nodiscard]] JobState state() const;
  [[nodiscard]] const std::map<std::uint32_t, EpochPoint>& curve() const noexcept { return curve_; }
  [[nodiscard]] const std::map<Life, std::vector<TimelinePoint>>& timelines() const noexcept { return timelines_; }
  /// When each consistency level was first reported.
  [[nodiscard]] const std::deque<std::pair<double, std::string>>& levels() const noexcept { return levels_; }
  [[nodiscard]] const std::deque<JobEvent>& events() const noexcept { return events_; }

 private:
  [[nodiscard]] bool is_member(const Life& life) const { return !roster_ || roster_->has(life.first, life.second); }
  void take_run(RunProgress run, double time);
  void take_sketch(const Life& life, const ReplicaSketch& sketch);
  void extend_timeline(const WorkerProgress& progress);

  std::string job_;
  std::string stage_;
  std::optional<Roster> roster_;
  std::map<Rank, WorkerProgress> workers_;
  std::map<Rank, std::pair<std::uint32_t, bool>> restarts_;  ///< and whether the worker is lost now
  std::map<RosterChange, std::uint32_t> changes_;
  std::optional<RunProgress> run_;
  std::map<std::uint64_t, std::map<Life, ReplicaSketch>> sketches_;  ///< of the last few samples
  std::optional<double> consistency_;
  std::map<std::uint32_t, EpochPoint> curve_;
  std::map<Life, std::vector<TimelinePoint>> timelines_;
  std::deque<std::pair<double, std::string>> levels_;
  std::deque<JobEvent> events_;
};

}  // namespace concerto::monitor
