// Between a Group and the driver of an asynchronous node: rosters become records of owners, until one ends the
// training.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "concerto/node/block_owners.hpp"

#include "runtime/asynchronous_driver.hpp"
#include "runtime/asynchronous_training.hpp"

namespace concerto {

class GroupMembers final : public RunMembers {
 public:
  /// From the roster `start`, in kStarting. `setup` and `plan` outlive this.
  GroupMembers(const AsynchronousSetup& setup, const BlockPlan& plan, const Roster& start);

  /// Before follow(): they are told of every roster that has this rank.
  void lead(BlockSnapshots& snapshots) noexcept { snapshots_ = &snapshots; }
  [[nodiscard]] const BlockOwners& owners() const noexcept { return owners_; }
  /// The last that was followed.
  [[nodiscard]] const Roster& roster() const noexcept { return roster_; }
  [[nodiscard]] std::vector<BlockMoves> moves() const;

  [[nodiscard]] std::shared_ptr<void> on_change(std::function<void()> wake) override;
  [[nodiscard]] const Membership* follow() override;
  void conclude() override;
  void resumed(std::uint64_t record) override;
  [[nodiscard]] bool is_paused() const override { return setup_.group.is_paused(); }
  void report(const Heartbeat& heartbeat, const std::string& place) override { setup_.group.report(heartbeat, place); }
  void lost_touch(Rank rank) override { setup_.group.lost_touch(rank); }
  void miss_link(RankLife peer, Tick silence) override { setup_.group.miss_link(peer, silence); }
  void depart() override { setup_.group.depart(); }
  void give_up(const FailRun& why) override { setup_.group.give_up(why); }

 private:
  struct Change {
    Roster roster;
    std::uint64_t record = 0;
    BlockMoves moves;
  };
  [[nodiscard]] bool is_in(const Roster& roster) const;

  const AsynchronousSetup& setup_;
  BlockOwners owners_;
  Roster roster_;
  BlockSnapshots* snapshots_ = nullptr;
  std::vector<Change> changes_;
  std::size_t resumed_ = 0;  ///< so many of them have been trained under
  bool is_over_ = false;
};

}  // namespace concerto
