// Turns membership views into assignments of blocks for an asynchronous node (see group_members.hpp).
#include "cluster/run/group_members.hpp"

#include <utility>

#include "concerto/base/error.hpp"

#include "cluster/checkpoint/block_snapshots.hpp"

namespace concerto {

GroupMembers::GroupMembers(const AsynchronousSetup& setup, const BlockPlan& plan, const Roster& start)
    : setup_(setup),
      owners_(placed_tables(plan.placed, plan.blocks, setup.group.setup().config.replication.replicas),
              setup.group.capacity(), start),
      roster_(start) {}

bool GroupMembers::has_this_worker(const Roster& roster) const {
  const JobEnvironment& job = setup_.group.setup().job;
  return roster.has(job.rank, job.incarnation);
}

std::shared_ptr<void> GroupMembers::on_change(std::function<void()> wake) {
  return setup_.group.on_change(std::move(wake));
}

std::vector<Roster> GroupMembers::rosters_to_apply() {
  std::vector<Roster> rosters = setup_.group.rosters_after(roster_.epoch);
  const auto is_last_too_small = [&] {
    return !rosters.empty() && has_too_few_workers(rosters.back(), setup_.least_workers);
  };
  if (!is_last_too_small()) {
    wait_.reset();
  } else if (std::exchange(wait_formed_, rosters.back().formed) != rosters.back().formed) {
    wait_.emplace(setup_.group.setup(), rosters.back(), setup_.least_workers);
  }
  while (is_last_too_small()) rosters.pop_back();
  return rosters;
}

const Membership* GroupMembers::follow() {
  if (is_over_) return nullptr;
  for (Roster& next : rosters_to_apply()) {
    roster_ = std::move(next);
    is_over_ = roster_.stage != RunStage::kTraining;
    if (is_over_) return nullptr;
    followed_.push_back(roster_);
    const auto moved = has_too_few_workers(roster_, setup_.least_workers) ? std::nullopt : owners_.follow(roster_);
    if (moved && !is_order(roster_.change)) {
      changes_.push_back({roster_, owners_.record().epoch, {roster_.epoch, owners_.record().places.size(), *moved}});
    }
    if (snapshots_ != nullptr && has_this_worker(roster_)) snapshots_->apply_roster(roster_);
  }
  level_request_ = setup_.group.level_request(roster_.epoch);
  return setup_.group.end() ? nullptr : &owners_.record();
}

void GroupMembers::poll(const std::stop_token& stop) {
  if (!wait_ || wait_failure_) return;
  wait_failure_ = wait_->failure(stop);
  if (wait_failure_) give_up({{FailureKind::kRefused, wait_failure_->what()}, setup_.group.setup().job.rank});
}

void GroupMembers::throw_if_wait_failed() const {
  if (wait_failure_) throw Error(*wait_failure_);
}

void GroupMembers::conclude() {
  try {
    setup_.group.advance(roster_, RunStage::kConcluding);
  } catch (const Error&) {
    // The driver learns from `follow()` that the membership has ended, and saves what it has.
    if (!setup_.group.end()) throw;
  }
}

void GroupMembers::resumed(std::uint64_t record) {
  if (!setup_.on_resumed || owners_.record().is_leaving(setup_.group.setup().job.rank)) return;
  for (; resumed_ < changes_.size() && changes_[resumed_].record <= record; ++resumed_) {
    const AssignmentChange& change = changes_[resumed_];
    if (has_this_worker(change.roster)) setup_.on_resumed(change.roster, change.moves);
  }
}

}  // namespace concerto
