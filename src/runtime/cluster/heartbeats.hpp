// How ranks tell each other where they are and why they gave up, through the store: threads that turn heartbeats into
// keys and keys into events, so that a node's driver never waits for the store.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "concerto/comm/store.hpp"
#include "concerto/node/failure_detector.hpp"

namespace concerto {

/// A rank's failure in the store: why it gave up, and whom it blames (itself, another, kNoRank).
struct RankFailure {
  Rank blamed = kNoRank;
  std::string message;
  bool is_stopped = false;  ///< it was asked to
};

/// What was heard of the others, and of heartbeats this rank's own too. Called from the threads of Heartbeats, one at a
/// time.
struct HeartbeatEvents {
  std::function<void(Rank, const Heartbeat&)> heard;
  std::function<void(Rank, const std::string& evidence)> lost;
  std::function<void(Rank)> finished;
  std::function<void(Rank, const RankFailure&)> failed;
  std::function<void(const std::string& message)> store_lost;
};

[[nodiscard]] std::string failure_key(Rank rank);
/// Nothing for what publish_failure did not write.
[[nodiscard]] std::optional<RankFailure> parse_failure(const std::string& value);
/// Tells the others; returns when the store has it or will not take it. Also for a rank that publishes no heartbeats
/// yet.
void publish_failure(Store& store, Rank rank, const RankFailure& failure);

/// Keys: ranks/R/failure, which all ranks watch; details/R/heartbeat, with a lease that ends with the rank, which the
/// rank itself and those that follow it (followed_ranks) watch. The last user of its store: it cuts calls short when it
/// ends.
class Heartbeats {
 public:
  /// Begins to watch, and holds a lease of `lease_time` that it keeps alive, and replaces when it has ended. A store
  /// that does not answer is asked again without end: when that is too long is for the judge to say.
  Heartbeats(Store& store, Rank rank, Rank ranks, std::chrono::milliseconds lease_time);
  ~Heartbeats();
  Heartbeats(const Heartbeats&) = delete;

  /// Who is told from here on, first of all that lasts: who has finished or has failed, whoever heard of it
  /// before. When it returns nobody before is called any more.
  void listen(std::optional<HeartbeatEvents> events);
  /// Publishes; a heartbeat that is not out yet is replaced by a newer one. Does not wait.
  void publish(const Heartbeat& heartbeat);
  /// Tells the others why this rank gives up and whom it blames.
  void publish_failure(const RankFailure& failure);
  /// A finished rank's silence is no failure: tells so, and stops watching.
  void finish();

 private:
  void publish_loop(const std::stop_token& stop);
  /// Keeps the lease, or gets one, and writes `heartbeat` if there is one.
  [[nodiscard]] Result<void> beat(const std::optional<Heartbeat>& heartbeat);
  void watch_loop(const std::string& prefix, const std::stop_token& stop);
  [[nodiscard]] Result<void> follow(const std::string& prefix, const std::stop_token& stop);
  /// True, after a pause, where the failure may pass; else it is told of.
  [[nodiscard]] bool outlast(const Failure& failure, const std::stop_token& stop);
  void end_threads();
  void take(const StoreEvent& event);
  void tell(const std::function<void(const HeartbeatEvents&)>& what);
  void tell_lasting(std::function<void(const HeartbeatEvents&)> what);

  Store& store_;
  Rank rank_;
  Rank ranks_;
  std::chrono::milliseconds lease_time_;
  std::mutex listener_mutex_;  // of the next two
  std::optional<HeartbeatEvents> listener_;
  std::vector<std::function<void(const HeartbeatEvents&)>> lasting_;
  LeaseId lease_ = 0;
  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::optional<Heartbeat> next_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto
