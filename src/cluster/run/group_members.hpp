// Connects a `Group` to the driver of an asynchronous node. It turns each membership view into an assignment of blocks
// to owners (a `Membership`), until a view ends the training.
//
// A view with too few workers to hold the model never becomes an assignment. The node pauses under the last assignment,
// and the lost blocks move when enough workers have joined. All workers skip the same views.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "cluster/async/driver/asynchronous_driver.hpp"
#include "cluster/async/protocol/block_owners.hpp"
#include "cluster/run/asynchronous_training.hpp"
#include "cluster/run/too_few_workers.hpp"

namespace concerto {

class GroupMembers final : public RunMembers {
 public:
  /// Begins at the view `start`, whose stage is `kStarting`. `setup` and `plan` must outlive this object.
  GroupMembers(const AsynchronousSetup& setup, const BlockPlan& plan, const Roster& start);

  /// Makes `follow()` pass the training views that contain this worker on to `snapshots`. Call this before `follow()`.
  void attach_snapshots(BlockSnapshots& snapshots) noexcept { snapshots_ = &snapshots; }
  [[nodiscard]] const BlockOwners& owners() const noexcept { return owners_; }
  /// Returns the last view that `follow()` has processed.
  [[nodiscard]] const Roster& roster() const noexcept { return roster_; }
  /// Returns the result of `Group::level_request` as of the last `follow()`.
  [[nodiscard]] const std::optional<OperatorRequest>& level_request() const noexcept { return level_request_; }
  /// Throws the error with which poll() ended the run, if it did.
  void throw_if_wait_failed() const;

  [[nodiscard]] std::shared_ptr<void> on_change(std::function<void()> wake) override;
  [[nodiscard]] const Membership* follow() override;
  [[nodiscard]] std::vector<Roster> take_rosters() override { return std::exchange(followed_, {}); }
  void conclude() override;
  void resumed(std::uint64_t record) override;
  void poll(const std::stop_token& stop) override;
  [[nodiscard]] bool is_paused() const override { return wait_.has_value() || setup_.group.is_paused(); }
  void report(const Heartbeat& heartbeat, const std::string& place) override { setup_.group.report(heartbeat, place); }
  void lost_touch(Rank rank) override { setup_.group.report_closed_connection(rank); }
  void miss_link(RankLife peer, Tick silence) override { setup_.group.report_dead_link(peer, silence); }
  void offer(std::uint32_t after, RosterChange change, const std::string& evidence, const std::string& order) override {
    setup_.group.propose_order(after, change, evidence, order);
  }
  void depart() override { setup_.group.depart(); }
  void give_up(const FailRun& why) override { setup_.group.give_up(why); }

 private:
  struct AssignmentChange {
    Roster roster;
    std::uint64_t record = 0;
    BlockMoves moves;
  };
  [[nodiscard]] bool has_this_worker(const Roster& roster) const;
  /// Returns the new views up to the last one with enough workers, and starts or ends the wait for more workers.
  [[nodiscard]] std::vector<Roster> rosters_to_apply();

  const AsynchronousSetup& setup_;
  BlockOwners owners_;
  Roster roster_;
  std::vector<Roster> followed_;  ///< The processed views that `take_rosters()` has not returned yet.
  std::optional<OperatorRequest> level_request_;
  BlockSnapshots* snapshots_ = nullptr;
  std::vector<AssignmentChange> changes_;
  std::size_t resumed_ = 0;  ///< The number of `changes_` under which training has resumed.
  std::optional<WorkerWait> wait_;
  std::uint32_t wait_formed_ = 0;  ///< The `Roster::formed` of the view under which the wait for more workers began.
  std::optional<Error> wait_failure_;
  bool is_over_ = false;
};

}  // namespace concerto
