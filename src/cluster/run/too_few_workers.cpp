// Implements the wait for more workers and its messages (see too_few_workers.hpp).
#include "cluster/run/too_few_workers.hpp"

#include <algorithm>
#include <string>
#include <thread>

#include <fmt/format.h>

namespace concerto {
namespace {

Rank staying_members(const Roster& roster) {
  return static_cast<Rank>(std::ranges::count(roster.members, false, &RosterMember::is_leaving));
}

std::string describe_worker_shortage(Rank least, std::size_t remaining) {
  return fmt::format("the model needs the memory of {} workers, and only {} {}", least, remaining,
                     remaining == 1 ? "remains" : "remain");
}

}  // namespace

bool has_too_few_workers(const Roster& roster, Rank least) {
  return roster.stage == RunStage::kTraining && staying_members(roster) < least;
}

void require_enough_workers(const Roster& roster, Rank least) {
  if (roster.stage != RunStage::kStarting || roster.members.size() >= least) return;
  throw Error(ErrorCode::kOutOfMemory,
              describe_worker_shortage(least, roster.members.size()) + "; restart the job with enough workers",
              "memory");
}

WorkerWait::WorkerWait(const GroupSetup& setup, const Roster& roster, Rank least)
    : shortage_(describe_worker_shortage(least, staying_members(roster))) {
  const std::chrono::milliseconds limit(setup.config.cluster.meet_limit_ms);
  end_ = std::chrono::steady_clock::now() + limit;
  if (roster.index_of(setup.job.rank) != 0) return;
  setup.log.warn(fmt::format("{}; waiting up to {:g} s (cluster.meet_limit_ms) for a worker to join", shortage_,
                             std::chrono::duration<double>(limit).count()));
}

std::optional<Error> WorkerWait::failure(const std::stop_token& stop) const {
  if (!stop.stop_requested() && std::chrono::steady_clock::now() < end_) return std::nullopt;
  return Error(ErrorCode::kOutOfMemory,
               shortage_ + "; no other worker has joined, so restart the job with enough workers", "memory");
}

void await_more_workers(const Group& group, const Roster& roster, Rank least, const std::stop_token& stop) {
  const WorkerWait wait(group.setup(), roster, least);
  while (group.roster().epoch == roster.epoch && !group.end()) {
    if (const std::optional<Error> failure = wait.failure(stop)) throw Error(*failure);
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
}

}  // namespace concerto
