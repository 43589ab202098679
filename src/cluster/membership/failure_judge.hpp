// Decides whether asynchronous training has failed on one worker, and what the error message is. It covers a failure of
// the worker's own work, initial connections that are never established, and a stop request before they are. A `Member`
// (member.hpp) detects the failures of other workers and of the store.
//
// The class is a pure state machine that takes evidence and the time as arguments. The first verdict is final.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/effects.hpp"
#include "cluster/membership/heartbeat.hpp"

namespace concerto {

struct JudgeOptions {
  /// The time from the start in which all other workers must be connected, or 0 if there are no such connections.
  Tick connect_within{0};
  std::vector<std::string> hosts{};  ///< The host of each rank. Empty if all workers are on one machine.
  /// How long to keep trying after a connection attempt first fails. 0 means until `connect_within`.
  Tick retry_for{0};
  std::string connect_remedy{};  ///< Advice that is appended to the message that a worker could not be reached.
};

class FailureJudge {
 public:
  FailureJudge(Rank self, Rank ranks, JudgeOptions options, Tick now);

  /// Ends the run with this verdict, unless there is an earlier one.
  void decide(FailRun verdict);
  void connected(Rank peer);
  /// Records a failed attempt to connect to a lower rank. Higher ranks connect to this worker instead, at the address
  /// given to `reached_at()`.
  void not_reached(Rank peer, const std::string& address, const std::string& why);
  void reached_at(const std::string& address) { reached_at_ = address; }
  /// Records a request to stop at a time when there is no progress to save.
  void stopped(const std::string& message);

  /// Returns why the run has failed, or nothing if it goes on. Call this regularly.
  [[nodiscard]] std::optional<FailRun> verdict(Tick now);
  /// Returns whether this worker has been connected to each of the others at some time.
  [[nodiscard]] bool has_met_all() const noexcept { return missing_ == 0; }

 private:
  struct Link {
    bool has_met = false;
    std::string address;  ///< The address that was tried last.
    std::string why;      ///< The reason why the last connection attempt failed.
    std::optional<Tick> first_failed;
  };
  [[nodiscard]] std::optional<FailRun> miss_connections(Tick now) const;
  [[nodiscard]] std::string name(Rank rank) const;

  Rank self_;
  JudgeOptions options_;
  Tick began_;
  Tick watched_;  ///< The time of the last call to `verdict()`.
  std::optional<FailRun> verdict_;
  std::vector<Link> links_;  ///< Indexed by rank number.
  Rank missing_ = 0;         ///< The number of workers that have not been connected yet.
  std::string reached_at_;
};

}  // namespace concerto
