// Decides whether a run with fixed members has failed, which worker is to blame, and what the error message is. The
// class is a pure state machine that takes evidence and the time as arguments.
//
// In Concerto's programs, a `Member` (member.hpp) detects failures of other workers and of the store, so the programs
// need only part of this class. That part covers a failure of the worker's own work or of its collectives, initial
// connections that are never established, and a stop request before they are. The rest, including `FailureDetector`,
// remains for external programs that drive nodes without a `Member`.
//
// The first verdict is final, and a worker that learns of another worker's verdict gives up with the same message, so
// all workers blame the same one. A failed collective does not show who is to blame. The judge therefore waits for
// heartbeats, leases and the verdicts that other workers publish. If workers communicate by messages, a worker that
// never connects is reported after a time limit.
//
// An unresponsive store must not be mistaken for a failed worker. A worker receives its own heartbeats in the same way
// as those of others, and judges no other worker while its own do not come back. A worker with which data has recently
// been exchanged is not considered dead either.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "cluster/effects.hpp"
#include "legacy/failure_detector.hpp"

namespace concerto {

struct JudgeOptions {
  DetectorLimits limits;
  Tick blame_after{6'000};  ///< How long to wait for evidence after a collective has failed.
  /// The time from the start in which all other workers must be connected, or 0 if there are no such connections.
  Tick connect_within{0};
  std::vector<std::string> hosts;  ///< The host of each rank. Empty if all workers are on one machine.
  /// How long this worker may go without reading its own heartbeats back from the store. 0 means that they are not read
  /// back, and that the store is assumed to work.
  Tick store_silence{0};
  std::string store = "the store";  ///< The name of the store in messages.
  std::string store_remedy{};       ///< Advice that is appended to the message that the store is unresponsive.
  /// How long to keep trying after a connection attempt first fails. 0 means until `connect_within`.
  Tick retry_for{0};
  std::string connect_remedy{};  ///< Advice that is appended to the message that a worker could not be reached.
  /// False if a `Member` (member.hpp) judges the other workers. No worker is then declared dead or stalled, and a
  /// failed collective ends the node at once with the communicator's message.
  bool judges_others = true;
};

class FailureJudge {
 public:
  FailureJudge(Rank self, Rank ranks, JudgeOptions options, Tick now);

  // -- evidence, which `watch()` evaluates --
  void heard(Rank rank, const Heartbeat& heartbeat, Tick now);
  /// Records that data has arrived directly from `rank` since the last `watch()`. `kNoRank` means from all workers, in
  /// a collective.
  void exchanged(Rank rank);
  /// Records that the lease of `rank` in the store has ended.
  void lost(Rank rank, const std::string& evidence);
  /// Records that `rank` has finished, so its silence is no longer a sign of failure.
  void finished(Rank rank) { detector_.retire(rank); }
  /// Records that another worker has published its reason for giving up.
  void gave_up(Rank rank, const FailRun& why);
  void store_lost(const std::string& message);
  /// Records a failure that this worker has found, either in its own work or in what another worker sent.
  void failed(const std::string& message, Rank blamed);
  /// Ends the run with this verdict, unless there is an earlier one.
  void decide(FailRun verdict);
  /// Records a failed collective and aborts all exchanges. `suspects` are the workers that the communicator suspects.
  /// `place` is a phrase as in `watch()`.
  void collective_failed(const Failure& failure, const std::vector<Rank>& suspects, const std::string& place, Tick now,
                         std::vector<Effect>& out);
  void connected(Rank peer);
  /// Records a failed attempt to connect to a lower rank. Higher ranks connect to this worker instead, at the address
  /// given to `reached_at()`.
  void not_reached(Rank peer, const std::string& address, const std::string& why);
  void reached_at(const std::string& address) { reached_at_ = address; }
  /// Records a request to stop at a time when there is no progress to save.
  void stopped(const std::string& message);
  /// Records a request to stop. This worker then stops together with the others, provided that they respond.
  void hurry() noexcept { is_hurried_ = true; }

  // -- verdicts --
  /// Evaluates the evidence, and publishes the heartbeat `mine` when it is due. Call this regularly. Returns true if
  /// the run has failed, in which case `out` ends with a `FailRun`. `place` returns a phrase that completes "while rank
  /// 0 was ...".
  [[nodiscard]] bool watch(Tick now, const Heartbeat& mine, const std::function<std::string()>& place,
                           std::vector<Effect>& out);
  /// Returns whether this worker has been connected to each of the others at some time.
  [[nodiscard]] bool has_met_all() const noexcept { return missing_ == 0; }

 private:
  struct Link {
    bool has_met = false;
    std::string address;  ///< The address that was tried last.
    std::string why;      ///< The reason why the last connection attempt failed.
    std::optional<Tick> first_failed;
  };
  struct FailedCollective {
    Failure failure;
    std::vector<Rank> suspects;
    std::string place;
    Tick at{0};
  };
  [[nodiscard]] std::optional<FailRun> judge(Tick now, const std::function<std::string()>& place) const;
  [[nodiscard]] bool is_store_silent(Tick now) const;
  /// Returns the failure with which an unresponsive store ends the run, or nullopt if it is too early for that.
  [[nodiscard]] std::optional<FailRun> miss_store(Tick now, const std::string& here) const;
  /// Returns the verdict on the failed collective when no better evidence has arrived in time.
  [[nodiscard]] FailRun blame_for_collective() const;
  [[nodiscard]] std::optional<FailRun> miss_connections(Tick now) const;
  [[nodiscard]] std::string name(Rank rank) const;
  void abort(const std::string& reason, std::vector<Effect>& out);

  Rank self_;
  JudgeOptions options_;
  FailureDetector detector_;
  Tick began_;
  Tick watched_;        ///< The time of the last call to `watch()`.
  Tick echoed_;         ///< The time at which this worker last received its own heartbeat.
  Tick waiting_since_;  ///< Since when this worker has had no work of its own and has received nothing from the others.
  bool is_hurried_ = false;
  std::optional<Tick> last_heartbeat_;
  std::optional<FailRun> verdict_;
  std::optional<std::string> lost_store_;
  std::optional<FailedCollective> collective_;
  bool has_aborted_ = false;
  std::vector<Link> links_;  ///< Indexed by rank number.
  Rank missing_ = 0;         ///< The number of workers that have not been connected yet.
  std::string reached_at_;
};

}  // namespace concerto
