// The validated options of `train --follow`, and the locations of its files.
#pragma once

#include <optional>
#include <string>

#include "cli/commands/commands.hpp"
#include "events/archive.hpp"

namespace concerto {

/// The schedule of `train --follow`, and its limits on what to keep. Durations are in seconds.
struct FollowPlan {
  /// Throws Error{kBadInput} for invalid or conflicting options.
  explicit FollowPlan(const TrainArguments& arguments);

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

}  // namespace concerto
