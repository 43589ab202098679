// Judges the exits of workers and the losses of launchers. Replacements are started in recovery_restarts.cpp.
#include "supervise/recovery.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/run_keys.hpp"
#include "options/variables.hpp"

namespace concerto {
namespace {

/// How long to wait for a read of the store. After this time, the launcher makes those decisions that do not need the
/// store.
constexpr Tick kStoreReadTimeout{3'000};

/// Delays the departure of the first remaining launcher after SIGTERM. If all launchers get SIGTERM at once, the
/// workers of the first one then remain to write the checkpoint.
constexpr Tick kFirstLeavesAfter{500};

/// Returns the signal that ended a process, or 0 if none did. Also recognizes the status 128 + signal of a wrapper
/// shell.
int ending_signal(const ExitStatus& status) {
  const int number = status.code() - ExitStatus{.is_signal = true, .value = 0}.code();
  return number > 0 && number < NSIG ? number : 0;
}

/// Returns true if a signal killed the process and a restart may help. A restart does not help after SIGINT, which is
/// deliberate, or after SIGPIPE, because the pipe would be closed for the next incarnation too.
bool is_restartable_signal_exit(const ExitStatus& status) {
  const int number = ending_signal(status);
  return number != 0 && number != SIGINT && number != SIGPIPE;
}

/// Returns true for the exit status of a worker that finds itself evicted or cannot reach the members.
bool is_disconnection_exit(const ExitStatus& status) {
  return status.code() == exit_status(ErrorCode::kIo);
}

}  // namespace

JobRecovery::JobRecovery(const RecoveryOptions& options, Supervisor& supervisor, Tick now)
    : options_(options), supervisor_(&supervisor), view_(options.policy), began_at_(now) {
  for (const auto& [rank, posting] : view_.worker_assignments()) {
    if (posting.node != options_.node) continue;
    LocalWorker& local = locals_[rank];
    local.life = posting.life;
    local.slot = rank % options_.policy.ranks_per_node;
    local.since = now;
  }
  if (options_.joining_workers > 0) supervisor_->expect_lives(true, now);
}

std::vector<RecoveryEffect> JobRecovery::take_effects() {
  return std::exchange(effects_, {});
}

bool JobRecovery::is_running(const IncarnationId& life) const {
  const auto found = locals_.find(life.first);
  return found != locals_.end() && found->second.life == life && found->second.state == LocalWorker::State::kRunning;
}

bool JobRecovery::has_worker_in_state(LocalWorker::State state) const {
  return std::ranges::any_of(locals_, [state](const auto& one) { return one.second.state == state; });
}

bool JobRecovery::is_job_ending() const {
  return view_.is_past_training() || has_member_finished_ || supervisor_->is_stopping() ||
         (!view_.has_begun() && has_start_failed_);
}

/// Detects that all initial workers ended before a run began. A late launcher first reads the store, because it may
/// learn of their end before it learns that their replacements are training.
void JobRecovery::detect_failed_start(Tick now) {
  if (has_start_failed_ || view_.has_begun() || !supervisor_->have_founders_ended()) return;
  has_start_failed_ = options_.node < options_.policy.nodes || poll_store_read(failed_start_read_, now);
}

bool JobRecovery::is_due(Tick when, Tick now) {
  if (now < when) deadline_ = std::min(deadline_.value_or(when), when);
  return now >= when;
}

void JobRecovery::exited(Rank rank, const ExitStatus& status, Tick now, const std::string& cause) {
  LocalWorker& local = locals_.at(rank);
  if (now - local.since >= options_.min_stable_uptime) local.backoff = Tick{0};
  local.state = LocalWorker::State::kExited;
  add_pending_loss({.rank = rank, .status = status, .cause = cause}, now);
}

void JobRecovery::set_suspended(Rank rank, bool is_stopped, Tick now) {
  std::optional<Tick>& since = locals_.at(rank).stopped_at;
  since = is_stopped ? std::optional(since.value_or(now)) : std::nullopt;
}

void JobRecovery::node_lost(std::uint32_t node, const std::string& evidence, Tick now) {
  add_pending_loss({.node = node, .status = {}, .cause = evidence}, now);
}

void JobRecovery::signalled(int number, Tick now) {
  if (supervisor_->is_guest() && held_signal_ == 0) {
    held_signal_ = number;
    return;
  }
  handle_signal(number, now);
}

void JobRecovery::handle_signal(int number, Tick now) {
  const bool is_joiner = options_.node >= options_.policy.nodes && !options_.is_successor;
  const bool takes_part = view_.has_started_training() && !is_job_ending() && !supervisor_->is_guest();
  const bool do_others_train = std::ranges::any_of(view_.worker_assignments(), [this](const auto& one) {
    return one.second.node != options_.node && view_.is_member(one.second.life);
  });
  const bool is_drained = options_.leaves_on_sigterm && number == SIGTERM;
  const bool is_finishing = view_.is_past_training() && !supervisor_->is_stopping() && !supervisor_->is_guest();
  const int status = ExitStatus{.is_signal = true, .value = number}.code();
  if (leave_) {
    const std::string words =
        fmt::format("interrupted by {} before the workers on this node had left the job", signal_name(number));
    supervisor_->withdraw(launcher_failure(options_.node, status, words), now);
  } else if (is_drained && is_finishing) {
    leave_ = {.signal = number, .request = {}, .refusal = {}};
    supervisor_->notice(
        "SIGTERM: training has finished, so the workers go on to write the model; send it again to kill them");
  } else if ((is_joiner || (is_drained && !options_.serves_store)) && takes_part && do_others_train) {
    leave_ = {.signal = number,
              .request = {},
              .refusal = {},
              .status = is_drained ? status : 0,
              .not_before = is_drained && supervisor_->is_first_remaining() ? now + kFirstLeavesAfter : now};
    options_.joining_workers = 0;
    supervisor_->notice(
        signal_name(number) +
        ": the workers on this node are handing over their work and leaving; send it again to kill them");
  } else if (!takes_part || !supervisor_->ask_others_to_stop(number)) {
    supervisor_->signalled(number, now);
  }
}

/// Requests that this launcher's workers leave, one at a time. The request is repeated for each new membership view,
/// because the loss of another worker may cancel a departure, and a local worker may have joined meanwhile. Views that
/// only change consistency levels or block owners cause no new request.
void JobRecovery::leave_run(Tick now) {
  const std::optional<Roster>& roster = view_.roster();
  if (!leave_ || !roster || is_job_ending() || !is_due(leave_->not_before, now)) return;
  LeaveRequest& leave = *leave_;
  const auto next = std::ranges::find_if(roster->members, [this](const RosterMember& one) {
    return !one.is_leaving && is_running({one.rank, one.incarnation});
  });
  if (next == roster->members.end()) return;
  const std::string name =
      fmt::format("signal-{}-{}", next->rank, is_order(roster->change) ? roster->formed : roster->epoch);
  if (std::exchange(leave.request, name) != name) {
    leave.refusal.clear();
    effects_.emplace_back(
        CreateKey{.key = run_keys::request(name), .value = fmt::format("leave {} {}", next->rank, next->incarnation)});
  } else if (!leave.refusal.empty()) {
    supervisor_->notice(fmt::format("rank {} cannot leave, so the job stops: {}", next->rank, leave.refusal));
    supervisor_->signalled(leave.signal, now);
    leave_.reset();
  }
}

/// Forwards a stop request to this launcher's workers if necessary. Normally the workers of the signaled launcher ask
/// the run to stop, but that launcher may have no workers among the members.
void JobRecovery::relay_stop() {
  const auto& stopping = supervisor_->stopping_nodes();
  if (stopping.empty() || !view_.has_begun() || view_.is_past_training()) return;
  const bool has_messenger = std::ranges::any_of(view_.worker_assignments(), [&](const auto& one) {
    return stopping.contains(one.second.node) && view_.is_member(one.second.life);
  });
  if (!has_messenger) supervisor_->stop_for_others();
}

void JobRecovery::abandoned(const std::string& reason, Tick now) {
  const bool is_dispensable = options_.policy.survives_losses() && view_.roster() && !options_.serves_store &&
                              !supervisor_->working_nodes().empty() && !supervisor_->is_failing();
  if (!is_dispensable && !supervisor_->is_guest()) {
    supervisor_->abandoned(reason, now);
    return;
  }
  const ExitStatus killed{.is_signal = true, .value = SIGKILL};
  supervisor_->withdraw(launcher_failure(options_.node, killed.code(), reason), now);
}

JobRecovery::StoreRead JobRecovery::begin_store_read(Tick now) {
  effects_.emplace_back(ReadRun{++last_requested_read_});
  return {.ticket = last_requested_read_, .since = now};
}

bool JobRecovery::is_read_finished(const StoreRead& reading, Tick now) {
  return reading.ticket <= last_finished_read_ || supervisor_->is_store_away() ||
         is_due(reading.since + kStoreReadTimeout, now);
}

bool JobRecovery::poll_store_read(std::optional<StoreRead>& reading, Tick now) {
  if (!reading) reading = begin_store_read(now);
  return is_read_finished(*reading, now);
}

bool JobRecovery::knows_final_members(Tick now) {
  return view_.is_past_training() || poll_store_read(closing_reading_, now);
}

void JobRecovery::add_pending_loss(PendingLoss one, Tick now) {
  if (needs_store_read(one)) one.reading = begin_store_read(now);
  pending_losses_.push_back(std::move(one));
}

bool JobRecovery::needs_store_read(const PendingLoss& one) const {
  if (supervisor_->is_failing() || view_.is_done()) return false;
  if (view_.roster()) return true;
  const bool is_success = one.rank != kNoRank && one.status == ExitStatus{};
  return options_.policy.survives_losses() && !is_success && !supervisor_->is_store_away();
}

void JobRecovery::tick(Tick now) {
  deadline_.reset();
  if (supervisor_->is_over()) return;
  if (std::ranges::any_of(locals_, [this](const auto& one) { return view_.has_joined(one.second.life); })) {
    supervisor_->settle_in();
  }
  // A worker that has exited may still be restarted below, so keep the supervisor from finishing until that is decided.
  supervisor_->expect_lives(true, now);
  if (view_.lost_launchers().contains(options_.node)) {
    supervisor_->withdraw(launcher_failure(options_.node, 1,
                                           "this launcher was disconnected or suspended for longer than --lost-after, "
                                           "and the job has continued without it; use --join to rejoin"),
                          now);
  }
  detect_failed_start(now);
  if (held_signal_ != 0 && knows_final_members(now)) handle_signal(std::exchange(held_signal_, 0), now);
  judge_pending_losses(now);
  handle_lost_launchers(now);
  if (!supervisor_->is_failing()) fail_without_members(now);
  propagate_final_status(now);
  handle_lost_workers(now);
  if (!supervisor_->is_failing()) claim_late_ranks(now);
  if (supervisor_->is_failing()) judge_pending_losses(now);
  start_incarnations(now);
  release_adopted_workers();
  kill_non_members(now);
  kill_stuck_workers(now);
  leave_run(now);
  relay_stop();
  const bool have_all_left =
      (leave_ || !locals_.empty()) && std::ranges::all_of(locals_, [this](const auto& one) {
        return one.second.state == LocalWorker::State::kOver && (leave_ || view_.has_left(one.second.life));
      });
  if (have_all_left && !options_.serves_store && !is_job_ending() && !expects_incarnations())
    supervisor_->depart(leave_ ? leave_->status : 0);
  supervisor_->expect_lives(expects_incarnations(), now);
}

void JobRecovery::judge_pending_losses(Tick now) {
  for (; !pending_losses_.empty(); pending_losses_.pop_front()) {
    const PendingLoss& one = pending_losses_.front();
    if (one.reading.ticket > last_finished_read_ && needs_store_read(one) && !can_judge_without_store(one, now)) return;
    one.rank == kNoRank ? judge_launcher_loss(one, now) : judge_exit(one, now);
  }
}

/// Returns true if a loss should be judged although the store has not answered. A disconnected launcher cannot know
/// whether its workers were evicted, so it exits alone rather than fail a job that may have continued.
bool JobRecovery::can_judge_without_store(const PendingLoss& one, Tick now) {
  if (!is_read_finished(one.reading, now)) return false;
  if (!view_.has_begun() || !options_.policy.survives_losses()) return true;
  if (one.rank == kNoRank) return false;
  if (one.status == ExitStatus{} || is_restartable_signal_exit(one.status)) return true;
  if (options_.serves_store || supervisor_->working_nodes().empty()) return true;
  if (has_worker_in_state(LocalWorker::State::kRunning)) return false;
  // Wait for the full timeout, because a launcher that was suspended considers the store unreachable until it has tried
  // to reach it again.
  if (!is_due(one.reading.since + kStoreReadTimeout, now)) return false;
  supervisor_->notice("the store is not responding; the job may have continued without this launcher");
  supervisor_->withdraw(supervisor_->failure_of(one.rank, one.status), now);
  return true;
}

/// Returns true if the exit is not recovered from. It is then passed to the supervisor unchanged, as in a job without
/// fault tolerance.
bool JobRecovery::is_fatal(const PendingLoss& one, const LocalWorker& local) const {
  if (!view_.has_begun()) return true;
  if (local.is_killed || view_.has_left(local.life)) return false;
  if (supervisor_->is_failing()) return true;
  const bool is_out_of_memory = !one.cause.empty();
  const bool is_own_failure = one.status != ExitStatus{} && !is_restartable_signal_exit(one.status);
  if (view_.has_joined(local.life)) {
    if (is_out_of_memory || !options_.policy.survives_losses()) return true;
    // The other workers may have evicted this worker before its exit was judged here.
    if (view_.eviction_evidence(local.life))
      return is_own_failure && !is_disconnection_exit(one.status) && !is_job_ending();
    // After the run, the process may be a wrapper script that went on to other work. Its exit status then describes
    // that work, and is passed on.
    if (view_.is_done() && !one.status.is_signal && ending_signal(one.status) != SIGKILL) return true;
    return !is_restartable_signal_exit(one.status) || ending_signal(one.status) == supervisor_->stop_signal();
  }
  // The exit is harmless if the job no longer needs the worker, never counted on it, or has already survived the same
  // network partition.
  if (is_job_ending() || view_.worker_assignments().at(one.rank).is_late_addition) return false;
  if (local.may_be_cut_off && is_disconnection_exit(one.status)) return false;
  return is_out_of_memory || is_own_failure;
}

void JobRecovery::judge_exit(const PendingLoss& one, Tick now) {
  LocalWorker& local = locals_.at(one.rank);
  local.state = LocalWorker::State::kOver;
  if (is_fatal(one, local)) {
    if (view_.has_joined(local.life)) has_member_finished_ = true;
    supervisor_->exited(one.rank, one.status, now, one.cause);
    return;
  }
  local.loss = supervisor_->failure_of(one.rank, one.status);
  local.loss->status = std::max(local.loss->status, 1);
  if (!one.cause.empty()) local.loss->message += ": " + one.cause;
  if (!view_.has_joined(local.life)) {
    local.exited_before_joining = one.status == ExitStatus{};
  } else if (!local.is_killed) {
    local.may_be_cut_off = is_disconnection_exit(one.status);
    if (view_.is_done() && view_.is_member(local.life)) {
      supervisor_->notice(fmt::format("{} after the run had finished", local.loss->message), events::Level::kWarning);
    }
  }
  supervisor_->exited(one.rank, {}, now);
}

void JobRecovery::judge_launcher_loss(const PendingLoss& one, Tick now) {
  const bool has_members = std::ranges::any_of(view_.worker_assignments(), [&](const auto& entry) {
    return entry.second.node == one.node && view_.is_member(entry.second.life);
  });
  const bool is_survived =
      (view_.has_begun() || one.node >= options_.policy.nodes) && (options_.policy.survives_losses() || !has_members);
  if (is_survived && !supervisor_->is_failing()) {
    lost_nodes_.emplace(one.node, one.cause);
  } else {
    supervisor_->node_lost(one.node, one.cause, now);
  }
}

void JobRecovery::handle_lost_launchers(Tick now) {
  for (const std::uint32_t node : view_.lost_launchers()) {
    if (node != options_.node) supervisor_->node_given_up(node, view_.has_taken_part(node), now);
  }
  for (const auto& [node, evidence] : lost_nodes_) {
    if (view_.lost_launchers().contains(node)) continue;
    if (view_.is_done() || supervisor_->is_failing()) {
      supervisor_->node_given_up(node, view_.has_taken_part(node), now);
    } else if (!supervisor_->is_guest()) {
      propose_record({.kind = LedgerRecord::Kind::kGone, .node = node});
    }
  }
  const bool is_heir = options_.node > 0 && supervisor_->is_first_remaining() && !supervisor_->is_guest() &&
                       !supervisor_->has_withdrawn();
  if (is_heir && !std::exchange(has_inherited_, true)) effects_.emplace_back(InheritJob{});
}

/// Kills processes that are not members of the run and will not become members.
void JobRecovery::kill_non_members(Tick now) {
  for (auto& [rank, local] : locals_) {
    if (local.state != LocalWorker::State::kRunning || local.is_killed || !view_.has_begun()) continue;
    if (view_.is_member(local.life)) continue;
    if (!view_.has_joined(local.life)) {
      if (!is_job_ending() || !knows_final_members(now)) continue;
    } else {
      const Tick kill_at = local.kill_at.value_or(now + options_.fencing_grace);
      local.kill_at = kill_at;
      const bool is_waited_for = view_.has_left(local.life) || !(view_.is_done() || supervisor_->is_failing());
      if (is_waited_for && !is_due(kill_at, now)) continue;
      supervisor_->notice(fmt::format("rank {} is no longer a member of the run but has not exited; killing it", rank));
      local.may_be_cut_off = !local.stopped_at;
    }
    local.is_killed = true;
    supervisor_->kill(rank, now);
  }
}

void JobRecovery::kill_stuck_workers(Tick now) {
  const std::optional<Roster>& roster = view_.roster();
  if (!startup_duration_ && view_.has_started_training()) startup_duration_ = now - began_at_;
  const bool is_open = roster && roster->stage == RunStage::kTraining && !supervisor_->is_store_away();
  open_since_ = is_open ? std::optional(open_since_.value_or(now)) : std::nullopt;
  const auto is_dead = [this](const RosterMember& one) { return view_.is_dead({one.rank, one.incarnation}); };
  const bool is_unheeded = roster && !supervisor_->is_store_away() && std::ranges::any_of(roster->members, is_dead);
  dead_member_since_ = is_unheeded ? std::optional(dead_member_since_.value_or(now)) : std::nullopt;
  const bool is_unobserved =
      are_all_frozen(now) || (dead_member_since_ && is_due(*dead_member_since_ + options_.fencing_grace, now));
  for (auto& [rank, local] : locals_) {
    if (local.state != LocalWorker::State::kRunning || local.is_killed) continue;
    const std::string why = stuck_reason(local, is_unobserved, now);
    if (why.empty()) continue;
    supervisor_->notice(fmt::format("rank {} {}; killing it", rank, why));
    local.is_killed = true;
    supervisor_->kill(rank, now);
  }
}

/// The workers of other launchers should notice first, but they may be frozen as well.
bool JobRecovery::are_all_frozen(Tick now) {
  std::optional<Tick> since;
  for (const auto& [rank, local] : locals_) {
    if (local.state != LocalWorker::State::kRunning || (view_.has_begun() && !view_.is_member(local.life))) continue;
    if (!local.stopped_at) return false;
    since = std::max(since, local.stopped_at);
  }
  const Tick for_others = supervisor_->working_nodes().empty() ? Tick{0} : options_.join_limit;
  return since && is_due(*since + options_.fencing_grace + for_others, now);
}

/// A process that keeps running after the run has finished never counts as stuck unless it is suspended, because it can
/// be a wrapper script with more work to do.
std::string JobRecovery::stuck_reason(const LocalWorker& local, bool is_unobserved, Tick now) {
  const bool has_joined = view_.has_joined(local.life);
  if (local.stopped_at && is_due(*local.stopped_at + options_.suspension_timeout, now)) {
    if (!has_joined && view_.has_begun()) return "is suspended and has not joined";
    if (view_.is_done()) return "is still suspended after the run has finished";
    if (supervisor_->is_failing()) return "is still suspended after the job has failed";
    if (is_unobserved) return "is suspended, and no other worker is left to continue";
  }
  if (has_joined || !open_since_ || !startup_duration_) return {};
  // Allow a multiple of the startup time, because a joining worker may have to prepare all the data alone, whereas the
  // initial workers shared that work.
  const Tick limit = options_.join_limit + std::max<Rank>(2, options_.policy.world_size()) * *startup_duration_;
  if (!is_due(std::max(local.since, *open_since_) + limit, now)) return {};
  return fmt::format("has not joined within {} s (raise --join-limit to wait longer)", limit.count() / 1000);
}

void JobRecovery::fail_without_members(Tick now) {
  const std::optional<Roster>& roster = view_.roster();
  if (!roster || view_.is_done()) return;
  const WorkerAssignment* last = nullptr;
  for (const RosterMember& member : roster->members) {
    const auto found = view_.worker_assignments().find(member.rank);
    if (found == view_.worker_assignments().end()) return;
    const WorkerAssignment& posting = found->second;
    const IncarnationId life{member.rank, member.incarnation};
    const bool is_over = posting.life == life && (needs_replacement(posting) || lost_nodes_.contains(posting.node));
    if (!is_over && !view_.is_dead(life)) return;
    if (is_over || last == nullptr) last = &posting;
  }
  if (last == nullptr) return;
  supervisor_->notice("no workers are left; use --resume to resume from the last complete checkpoint");
  supervisor_->fail_job(describe_loss(*last), now);
}

/// Fails the job if the run finished with a nonzero status but its first member was lost. Normally that member reports
/// the status by exiting with it. Here the status is taken from the last membership view.
void JobRecovery::propagate_final_status(Tick now) {
  const std::optional<Roster>& roster = view_.roster();
  if (!roster || !view_.is_done()) return;
  const auto status = static_cast<int>(whole_number(roster->note).value_or(0));
  const auto first = view_.worker_assignments().find(roster->members.front().rank);
  if (status == 0 || first == view_.worker_assignments().end()) return;
  if (!needs_replacement(first->second) && !lost_nodes_.contains(first->second.node)) return;
  JobFailure failure = describe_loss(first->second);
  failure.status = status;
  failure.message += fmt::format("; the run had ended with status {}", status);
  supervisor_->fail_job(std::move(failure), now);
}

void JobRecovery::declare_dead(const IncarnationId& life, const std::string& evidence) {
  if (view_.eviction_evidence(life) || !declared_.insert(life).second) return;
  effects_.emplace_back(CreateKey{.key = run_keys::death(life.first, life.second), .value = evidence});
}

}  // namespace concerto
