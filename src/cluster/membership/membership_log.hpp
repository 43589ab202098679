// Records the cost of each membership change. The cost is logged, and also kept in the store, because the worker that
// writes the report may have joined after the change.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>

#include "cluster/exchange/work_queue.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/metrics/membership_facts.hpp"

namespace concerto {

/// This class is thread-safe.
class MembershipLog {
 public:
  /// `group` must outlive this object.
  explicit MembershipLog(Group& group);
  ~MembershipLog() { ending_.request_stop(); }
  MembershipLog(const MembershipLog&) = delete;
  MembershipLog& operator=(const MembershipLog&) = delete;

  /// Records that this worker is beginning its first step under `roster` or a later view. Does nothing if
  /// `roster.formed` is that of the first view, or was recorded before. Does not block.
  void record_resumption(const Roster& roster, Resumption resumption);
  /// Returns the changes up to the newest membership view. If there were any, it reads their costs from the store. If
  /// that fails, it reports what this worker observed.
  [[nodiscard]] MembershipFacts facts() const;

 private:
  using Clock = std::chrono::steady_clock;
  void record_view_time();
  [[nodiscard]] std::map<std::uint32_t, Resumption> resumptions() const;

  Group& group_;
  mutable std::mutex mutex_;
  /// When this worker learned of new views, keyed by the newest epoch at that time.
  std::map<std::uint32_t, Clock::time_point> view_times_;
  std::map<std::uint32_t, Resumption> own_;  ///< This worker's own measurements, keyed by the epoch of the view.
  std::uint32_t last_recorded_formation_ = 1;
  std::stop_source ending_;
  ComputeLane writing_;
  std::shared_ptr<void> subscription_;
};

}  // namespace concerto
