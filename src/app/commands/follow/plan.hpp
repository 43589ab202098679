// What a follower is asked to do, and where it keeps its files.
#pragma once

#include <optional>
#include <string>

#include "app/commands/commands.hpp"

namespace concerto {

/// Times are in seconds.
struct FollowPlan {
  /// Throws Error{kBadInput} for options that do not fit.
  explicit FollowPlan(const TrainArguments& arguments);

  [[nodiscard]] const std::string& model() const noexcept { return config.output.model; }
  [[nodiscard]] std::string candidate() const { return folder + "/candidate"; }
  [[nodiscard]] bool retrains() const noexcept { return retrain_every || retrain_at; }
  /// Returns when the retraining after one at `last` is due.
  [[nodiscard]] double retraining_after(double last) const;

  std::optional<double> interval;  ///< Without it, each step runs once.
  Config config;                   ///< It names the archive of the events.
  std::string folder;
  std::optional<double> retrain_every;
  std::optional<int> retrain_at;  ///< in minutes after the local midnight
  std::uint32_t kept_versions = 0;
  std::optional<double> kept_events;
  std::optional<double> kept_visitors;
};

}  // namespace concerto
