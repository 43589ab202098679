// Defines the names and help texts of a job's Prometheus metrics.
#include "monitor/job_metrics.hpp"

#include <algorithm>
#include <optional>
#include <string>

namespace concerto::monitor {
namespace {

void write_if_known(serve::PrometheusText& text, const char* name, const char* help, std::optional<double> value) {
  if (value) text.family(name, help).add(*value);
}

void write_run(const JobState& state, const RunProgress& run, double now, serve::PrometheusText& text) {
  text.family("job_epoch", "Number of complete epochs.").add(run.epoch);
  text.family("job_planned_epochs", "Number of epochs after which training ends.").add(run.epochs);
  text.family("job_epoch_age_seconds", "Time since the last epoch ended, or since training began.")
      .add(std::max(now - run.epoch_time, 0.0));
  if (run.epoch_seconds > 0.0)
    text.family("job_epoch_duration_seconds", "Mean duration of the last ten epochs.").add(run.epoch_seconds);
  write_if_known(text, "job_interactions_per_second", "Training interactions processed per second.",
                 state.interactions_per_second());
  write_if_known(text, "job_remaining_seconds", "Estimated time until the last epoch ends.", state.seconds_left());
  if (run.checkpoint_time > 0.0) {
    text.family("job_checkpoint_age_seconds", "Time since the last checkpoint, or since training began.")
        .add(std::max(now - run.checkpoint_time, 0.0));
  }
  if (!run.level.empty()) text.family("job_level_info", "Current consistency level.").add(1, {{"level", run.level}});
  write_if_known(text, "job_consistency_index",
                 "Estimated agreement of the replicas with the owners' rows, from 0 to 1.", state.consistency);
}

void write_evaluation(const EpochPoint& point, serve::PrometheusText& text) {
  write_if_known(text, "job_loss", "Training loss of the last evaluated epoch.", point.loss);
  text.family("job_evaluation", "Evaluation metrics of the last evaluated epoch.");
  for (const auto& [name, value] : point.test) text.add(value, {{"set", "test"}, {"metric", name}});
  for (const auto& [name, value] : point.validation) text.add(value, {{"set", "validation"}, {"metric", name}});
}

void write_workers(const JobState& state, serve::PrometheusText& text) {
  const auto each = [&](const char* name, const char* help, std::optional<double> (*value_of)(const WorkerState&)) {
    text.family(name, help);
    for (const WorkerState& worker : state.workers) {
      if (const auto value = value_of(worker))
        text.add(*value, {{"rank", std::to_string(worker.progress.rank)}, {"host", worker.progress.host}});
    }
  };
  using Value = std::optional<double>;
  each("worker_compute_seconds_total", "Time that the worker has spent computing.",
       [](const WorkerState& one) -> Value { return one.progress.compute_seconds; });
  each("worker_waiting_seconds_total", "Time between the worker's steps.",
       [](const WorkerState& one) -> Value { return one.progress.waiting_seconds; });
  each("worker_slowdown", "The worker's time for its work, relative to the median of the other workers.",
       [](const WorkerState& one) { return one.slowdown; });
  each("worker_staleness", "Largest staleness, in sweeps, of the blocks that the worker's last step read.",
       [](const WorkerState& one) -> Value { return one.progress.staleness; });
  each("worker_sent_bytes_total", "Bytes that the worker has sent to other workers during training.",
       [](const WorkerState& one) -> Value { return one.progress.bytes_sent; });
  each("worker_resident_memory_bytes", "Resident memory of the worker's process.",
       [](const WorkerState& one) -> Value { return one.progress.resident_bytes; });
  each("worker_restarts_total", "Number of times that the worker was lost and has rejoined.",
       [](const WorkerState& one) -> Value { return one.restarts; });
  if (state.slowest)
    text.family("job_slowest_worker", "Rank of the worker with the highest slowdown.")
        .add(state.workers[*state.slowest].progress.rank);
}

}  // namespace

void write_metrics(const JobState& state, double now, serve::PrometheusText& text) {
  text.family("job_info", "Name and stage of the job.").add(1, {{"name", state.job}, {"stage", state.stage}});
  text.family("job_workers", "Number of workers in the job.").add(state.members);
  text.family("job_changes_total", "Number of changes to the job's members and consistency level.");
  for (const RosterChange change : {RosterChange::kLost, RosterChange::kJoined, RosterChange::kLeft,
                                    RosterChange::kRolledBack, RosterChange::kDialed}) {
    const auto found = state.changes.find(change);
    text.add(found == state.changes.end() ? 0 : found->second,
             {{"change", change == RosterChange::kDialed ? "level" : to_string(change)}});
  }
  if (state.run) write_run(state, *state.run, now, text);
  if (state.evaluated) write_evaluation(*state.evaluated, text);
  write_workers(state, text);
}

}  // namespace concerto::monitor
