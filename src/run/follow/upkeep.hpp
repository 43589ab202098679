// What `train --follow` does to its model and its files besides training and updating. Each step is safe to kill and
// to repeat.
#pragma once

#include <optional>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/versions.hpp"

#include "base/thread_pool.hpp"
#include "events/archive.hpp"

namespace concerto {

/// The schedule of `train --follow`, and its limits on what to keep. Durations are in seconds.
struct FollowPlan {
  [[nodiscard]] const std::string& model() const noexcept { return config.output.model; }
  [[nodiscard]] std::string candidate_path() const { return folder + "/candidate"; }
  /// Where the step `train` leaves its model for the step `publish`.
  [[nodiscard]] std::string retrained_path() const { return folder + "/retrained"; }
  [[nodiscard]] bool retrains() const noexcept { return retrain_every || retrain_at; }
  /// Returns when the next retraining is due if the previous one began at `last`. Both are in seconds since 1970.
  [[nodiscard]] double next_retraining_time(double last) const;
  /// Records the model as a reader of the store, and the follower's archive if the store has none. Returns the archive
  /// to use. Throws Error{kBadInput} if the model belongs to another store.
  [[nodiscard]] Archive join_store(EventStore& store) const;

  std::optional<double> interval;  ///< The time between updates. If it is unset, each step runs once.
  /// The training configuration. `data.event_archive` defaults to the follower's own archive if that exists.
  Config config;
  std::string folder;
  std::optional<double> retrain_every;
  std::optional<int> retrain_at;  ///< The daily retraining time, in minutes after local midnight.
  std::uint32_t kept_versions = 0;
  std::optional<double> kept_events;
  std::optional<double> kept_visitors;
};

/// Returns a fingerprint that changes whenever the file, or any file in the directory, is written.
[[nodiscard]] std::string fingerprint_files(const std::string& path);

/// Reads the inputs that `step` depends on, and returns false if one has shrunk. Their largest sizes are in the
/// files KEY.sizes of the follower's folder, and the empty file KEY.accept starts them afresh. The step `measure`
/// records nothing otherwise, because its data may yet fail the test.
[[nodiscard]] bool check_input_sizes(const FollowPlan& plan, const std::string& step, ThreadPool& pool, const Log& log);

/// Writes the model at `source` to `target`, without the ids that were removed from the published model or erased in
/// the store. The writer's check of the lineage covers a removal in the last moment.
void save_without_removed(const std::string& source, const ModelTarget& target, const FollowPlan& plan,
                          ThreadPool& pool, const Log& log);

/// Writes the model to `target` without its idle visitors, if it has any.
void expire_visitors(const FollowPlan& plan, const ModelTarget& target, ThreadPool& pool, const Log& log);

/// Removes the retrained model from the follower's folder, and whatever else a step has left behind, because it may
/// hold ids that are erased later. No step may be running.
void remove_leftovers(const FollowPlan& plan, const Log& log);

/// Removes old model versions that `train --follow` wrote, and the version "untagged" once it is old. Keeps the
/// versions that were current most recently and, if retraining is scheduled, the most recently retrained ones.
void remove_old_versions(const FollowPlan& plan, const Log& log);

}  // namespace concerto
