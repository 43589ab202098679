// Aggregates progress reports and membership views into a state, a learning curve and timelines.
#include "monitor/job_history.hpp"

#include <algorithm>
#include <cmath>

namespace concerto::monitor {
namespace {

constexpr std::size_t kMostCurvePoints = 600;
constexpr std::size_t kMostTimelinePoints = 6'000;  // The total for all workers.
constexpr std::size_t kMostFormerWorkers = 64;
constexpr std::size_t kMostEvents = 500;

/// Downsamples `all`. Divides the range of `position` into `parts` equal intervals, and keeps the first element of each
/// as well as the very last element.
template <class Container, class Position>
void downsample_history(Container& all, std::size_t parts, const Position& position) {
  const double first = position(*all.begin());
  const double width = (position(*all.rbegin()) - first) / static_cast<double>(parts);
  Container kept;
  double next = first;
  for (const auto& one : all) {
    if (position(one) < next && &one != &*all.rbegin()) continue;
    next = first + (std::floor((position(one) - first) / width) + 1) * width;
    kept.insert(kept.end(), one);
  }
  all = std::move(kept);
}

template <class Entry>
void append_bounded(std::deque<Entry>& entries, Entry entry) {
  if (entries.size() == kMostEvents) entries.pop_front();
  entries.push_back(std::move(entry));
}

void compute_slowdowns(JobState& state) {
  std::vector<double> paces;
  for (const WorkerState& worker : state.workers) {
    if (worker.progress.pace > 0.0) paces.push_back(worker.progress.pace);
  }
  if (paces.size() < 2) return;
  std::ranges::sort(paces);
  const std::size_t middle = (paces.size() - 2) / 2;  // The median's index once one worker is left out.
  for (std::size_t k = 0; k < state.workers.size(); ++k) {
    const double pace = state.workers[k].progress.pace;
    if (pace > 0.0) state.workers[k].slowdown = pace / paces[pace > paces[middle] ? middle : middle + 1];
    if (pace == paces.back()) state.slowest = k;
  }
}

}  // namespace

std::optional<double> JobState::interactions_per_second() const {
  if (!run || run->epoch_seconds <= 0.0) return std::nullopt;
  return static_cast<double>(run->interactions) / run->epoch_seconds;
}

std::optional<double> JobState::seconds_left() const {
  if (!run || run->epoch_seconds <= 0.0) return std::nullopt;
  return stage == "training" ? (run->epochs - std::min(run->epoch, run->epochs)) * run->epoch_seconds : 0.0;
}

void JobHistory::record(const Roster& roster, std::optional<double> time) {
  if (roster_ && roster.epoch <= roster_->epoch) return;
  roster_ = roster;
  stage_ = to_string(roster.stage);
  ++changes_[roster.change];
  if (roster.change == RosterChange::kLost) restarts_[roster.subject.rank].second = true;
  if (roster.change == RosterChange::kJoined) {
    auto& [restarts, is_lost] = restarts_[roster.subject.rank];
    restarts += std::exchange(is_lost, false) ? 1 : 0;
  }
  if (roster.change != RosterChange::kAdvanced && roster.change != RosterChange::kFounded)
    append_bounded(events_, {time, roster.change, describe(roster)});
}

void JobHistory::record(WorkerProgress progress) {
  const WorkerIncarnation life{progress.rank, progress.incarnation};
  const auto known = workers_.find(life.first);
  const bool is_known = known != workers_.end() && known->second.incarnation == life.second;
  if (known != workers_.end() &&
      (known->second.incarnation > life.second || (is_known && known->second.time >= progress.time)))
    return;
  // Accept the run's progress only from a current member, because that of a replaced worker is outdated. The first
  // report is an exception, because the view that includes its worker may not have arrived yet.
  const bool may_be_first = !roster_ || !run_ || is_member(life);
  if (progress.run && may_be_first) record_run(*std::move(progress.run), progress.time);
  extend_timeline(progress);
  progress.run.reset();
  workers_[life.first] = std::move(progress);
  update_consistency();
}

void JobHistory::record(const EpochPoint& point) {
  curve_[point.epoch] = point;
  if (curve_.size() > kMostCurvePoints)
    downsample_history(curve_, kMostCurvePoints / 2, [](const auto& one) { return one.first; });
}

void JobHistory::record_run(RunProgress run, double time) {
  if (run.epoch == 0 && run_) {  // A worker that has just joined has not seen an epoch yet.
    run.epoch = run_->epoch;
    run.epoch_seconds = run_->epoch_seconds;
    run.epoch_time = run_->epoch_time;
  }
  curve_.erase(curve_.upper_bound(run.epoch), curve_.end());  // Drop the epochs that a rollback has undone.
  for (const EpochPoint& point : std::exchange(run.points, {})) record(point);
  if (!run.level.empty() && (levels_.empty() || levels_.back().second != run.level))
    append_bounded(levels_, {time, run.level});
  if (run_) run.checkpoint_time = std::max(run.checkpoint_time, run_->checkpoint_time);
  run_ = std::move(run);
}

void JobHistory::update_consistency() {
  double sum = 0.0;
  double count = 0.0;
  for (const auto& [rank, worker] : workers_) {
    if (!worker.consistency || !is_member({rank, worker.incarnation})) continue;
    sum += *worker.consistency;
    count += 1.0;
  }
  if (count > 0.0) consistency_ = sum / count;
}

void JobHistory::extend_timeline(const WorkerProgress& progress) {
  const WorkerIncarnation life{progress.rank, progress.incarnation};
  std::vector<TimelinePoint>& points = timelines_[life];
  points.push_back({progress.time, progress.compute_seconds, progress.waiting_seconds});
  const std::size_t most = std::clamp<std::size_t>(kMostTimelinePoints / timelines_.size(), 16, 400);
  if (points.size() > most) downsample_history(points, most / 2, [](const TimelinePoint& one) { return one.time; });
  if (!roster_ || timelines_.size() <= roster_->members.size() + kMostFormerWorkers) return;
  timelines_.erase(std::ranges::min_element(timelines_, {}, [](const auto& one) { return one.second.back().time; }));
}

JobState JobHistory::state() const {
  JobState state{.job = job_,
                 .stage = stage_,
                 .members = roster_ ? roster_->members.size() : workers_.size(),
                 .run = run_,
                 .changes = changes_};
  for (const auto& [rank, progress] : workers_) {
    if (!is_member({rank, progress.incarnation})) continue;
    const auto restarts = restarts_.find(rank);
    state.workers.push_back({progress, std::nullopt, restarts == restarts_.end() ? 0 : restarts->second.first});
  }
  compute_slowdowns(state);
  if (!curve_.empty()) state.evaluated = curve_.rbegin()->second;
  if (run_ && !run_->level.empty()) state.consistency = run_->is_synchronous ? 1.0 : consistency_;
  return state;
}

}  // namespace concerto::monitor
