// What each change of a run's members has cost: said in the log, and kept in the store for the report, whose writer may
// not have been there at the time.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>

#include "concerto/node/roster.hpp"

#include "cluster/exchange/work_queue.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/metrics/membership_facts.hpp"

namespace concerto {

/// Thread-safe.
class MembershipLog {
 public:
  /// `group` outlives this.
  explicit MembershipLog(Group& group);
  ~MembershipLog() { ending_.request_stop(); }
  MembershipLog(const MembershipLog&) = delete;
  MembershipLog& operator=(const MembershipLog&) = delete;

  /// This rank's first step under `roster`, or a later one, begins. Does not block. A formation that it was told of
  /// before, or the first, is passed over.
  void resumed(const Roster& roster, Resumption resumption);
  /// Up to the newest roster. Asks the store where members have changed; if that is in vain, tells what this rank saw.
  [[nodiscard]] MembershipFacts facts() const;

 private:
  using Clock = std::chrono::steady_clock;
  void note_time();
  [[nodiscard]] std::map<std::uint32_t, Resumption> resumptions() const;

  Group& group_;
  mutable std::mutex mutex_;
  std::map<std::uint32_t, Clock::time_point> heard_;  ///< by the epoch that was the newest then
  std::map<std::uint32_t, Resumption> own_;           ///< by epoch
  std::uint32_t told_ = 1;
  std::stop_source ending_;
  ComputeLane writing_;
  std::shared_ptr<void> subscription_;
};

}  // namespace concerto
