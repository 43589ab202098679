// Decides whether a failed stage is repeated or ends the job (see stage_attempt.hpp).
#include "cluster/membership/stage_attempt.hpp"

#include <exception>
#include <optional>

#include "cluster/exchange/rank_steps.hpp"

namespace concerto {
namespace {

void give_up_stage(Group& group, GroupConnector& assembly, const std::exception& failure) {
  const Rank rank = group.setup().job.rank;
  const auto* const error = dynamic_cast<const Error*>(&failure);
  const bool is_stopped = error != nullptr && error->code() == ErrorCode::kCancelled;
  const FailureKind kind = is_bad_input(failure) ? FailureKind::kRefused : FailureKind::kAborted;
  group.give_up({{kind, failure.what()}, is_stopped ? kNoRank : rank, is_stopped, reason_of(failure)});
  assembly.abort_exchanges();
  // If the worker was evicted, that is the cause of whatever failed.
  const std::optional<GroupEnd> end = group.end();
  if (end && end->kind == GroupEnd::Kind::kExpelled) throw make_run_error(end->why, rank);
}

}  // namespace

void attempt_stage(Group& group, GroupConnector& assembly, const std::function<void()>& stage, bool& has_lost_touch) {
  try {
    stage();
  } catch (const Regroup&) {
    return;
  } catch (const SharedError& failure) {
    has_lost_touch = false;
    give_up_stage(group, assembly, failure);
    throw;
  } catch (const std::exception& failure) {
    const bool is_of_exchange = assembly.has_failed();
    has_lost_touch = is_of_exchange || group.end();
    if (!is_of_exchange) {
      give_up_stage(group, assembly, failure);
      throw;
    }
    assembly.await_verdict();
  }
}

void require_membership(Group& group, const Roster& roster) {
  const JobEnvironment& job = group.setup().job;
  if (const std::optional<GroupEnd> end = group.end()) throw make_run_error(end->why, job.rank);
  if (roster.has(job.rank, job.incarnation)) return;
  group.await_next(roster);  // This throws once the end of the membership is known.
  throw Regroup();
}

}  // namespace concerto
