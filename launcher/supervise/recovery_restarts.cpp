// Starts new worker incarnations. A launcher first proposes a record for the ledger (run_view.hpp), and starts the
// process once the ledger contains that record.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/run_keys.hpp"
#include "supervise/recovery.hpp"

namespace concerto {
namespace {

/// The delay between the offers of successive launchers to adopt a lost launcher's worker. The launcher with the fewest
/// workers offers first, and only one offer is accepted.
constexpr Tick kAdoptionTurn{250};
constexpr int kAdoptionTurns = 8;
/// If no launcher has adopted a worker after this time, none has room for it.
constexpr Tick kAdoptionLimit{15'000};

}  // namespace

void JobRecovery::propose_record(const LedgerRecord& record, std::string notice) {
  if (proposal_) return;  // If still needed, the record is proposed again later.
  proposal_ = {.index = view_.record_count(), .record = record, .notice = std::move(notice)};
  effects_.emplace_back(CreateKey{.key = ledger_key(view_.record_count()), .value = encode_record(record)});
}

void JobRecovery::key_written(const std::string& key, const std::string& value) {
  view_.ingest(key, value);
  if (leave_ && key == run_keys::answer(leave_->request)) leave_->refusal = value;
  if (!proposal_ || key != ledger_key(proposal_->index)) return;
  const LedgerProposal proposal = std::move(*proposal_);
  proposal_.reset();
  if (value != encode_record(proposal.record)) return;
  if (proposal.record.kind == LedgerRecord::Kind::kLateAddition && options_.joining_workers > 0)
    --options_.joining_workers;
  if (!proposal.notice.empty()) supervisor_->notice(proposal.notice);
}

/// Returns true if this incarnation is lost, and the launchers have not yet recorded a decision to restart or drop it.
bool JobRecovery::needs_replacement(const WorkerAssignment& posting) const {
  if (posting.is_dropped || view_.has_left(posting.life)) return false;
  if (posting.node != options_.node) return view_.lost_launchers().contains(posting.node);
  const auto local = locals_.find(posting.life.first);
  if (local == locals_.end() || local->second.life != posting.life) return false;
  return local->second.loss || (is_running(posting.life) && view_.eviction_evidence(posting.life));
}

JobFailure JobRecovery::describe_loss(const WorkerAssignment& posting) const {
  const Rank rank = posting.life.first;
  if (const auto local = locals_.find(rank); local != locals_.end() && local->second.life == posting.life) {
    if (const std::optional<JobFailure>& loss = local->second.loss) return *loss;
  }
  std::string message = fmt::format("rank {} is lost", rank);
  if (view_.lost_launchers().contains(posting.node) || lost_nodes_.contains(posting.node)) {
    message = fmt::format("the launcher of rank {} is lost", rank);
  } else if (const auto evidence = view_.eviction_evidence(posting.life)) {
    message = fmt::format("rank {} was expelled ({})", rank, *evidence);
  }
  return launcher_failure(posting.node, 1, std::move(message));
}

JobRecovery::Remedy JobRecovery::remedy_for(const WorkerAssignment& posting) const {
  if (!view_.is_expected_worker(posting)) return Remedy::kDrop;
  const JobPolicy& policy = options_.policy;
  const bool is_here = posting.node == options_.node;
  const bool has_enough = view_.expected_worker_count() > policy.min_ranks;
  if (is_here && locals_.at(posting.life.first).exited_before_joining)
    return has_enough ? Remedy::kDrop : Remedy::kNone;
  const bool may_restart = view_.restarts() < policy.max_restarts;
  if (may_restart && is_here) return Remedy::kRestart;
  if (policy.min_ranks > 0 && has_enough) return Remedy::kDrop;
  return may_restart ? Remedy::kRestart : Remedy::kNone;
}

void JobRecovery::handle_lost_workers(Tick now) {
  if (view_.is_done()) return;
  for (const auto& [rank, posting] : view_.worker_assignments()) {
    const bool is_ours = posting.node == options_.node || !supervisor_->is_guest();
    if (is_ours && needs_replacement(posting) && !supervisor_->is_failing()) restart_or_drop(posting, now);
  }
}

void JobRecovery::restart_or_drop(const WorkerAssignment& posting, Tick now) {
  const Rank rank = posting.life.first;
  const std::string loss = describe_loss(posting).message;
  const std::uint32_t most = options_.policy.max_restarts;
  const Remedy remedy = remedy_for(posting);
  if (remedy == Remedy::kNone && !is_job_ending()) {
    const std::string used_up = fmt::format("no restarts are left (--max-restarts {})", most);
    fail_at_limit(posting, view_.restarts() < most ? "the worker cannot be restarted" : used_up, now);
    return;
  }
  declare_dead(posting.life, loss);
  if (is_job_ending()) return;
  if (remedy == Remedy::kDrop) {
    propose_record({.kind = LedgerRecord::Kind::kDrop, .node = options_.node, .rank = rank},
                   loss + "; the job continues without it");
  } else if (posting.node == options_.node) {
    std::string words = fmt::format("{}; restarting it (restart {} of {})", loss, view_.restarts() + 1, most);
    if (is_running(posting.life)) {
      words += fmt::format(" after the old process exits; that process will be killed in {} s",
                           options_.fencing_grace.count() / 1000);
    }
    propose_record({.kind = LedgerRecord::Kind::kRestart, .node = options_.node, .rank = rank}, std::move(words));
  } else {
    offer_to_adopt(posting, now);
  }
}

void JobRecovery::offer_to_adopt(const WorkerAssignment& posting, Tick now) {
  const Rank rank = posting.life.first;
  const Tick since = orphaned_at_.emplace(posting.life, now).first->second;
  std::map<std::uint32_t, std::uint32_t> loads;
  for (const auto& [other, one] : view_.worker_assignments()) {
    if (!one.is_dropped && !view_.has_left(one.life)) ++loads[one.node];
  }
  const std::pair own(loads[options_.node], options_.node);
  if (own.first > 0 && own.first < options_.slots && !leave_) {
    const auto before = std::ranges::count_if(supervisor_->working_nodes(),
                                              [&](std::uint32_t node) { return std::pair(loads[node], node) < own; });
    if (!is_due(since + kAdoptionTurn * std::min(static_cast<int>(before), kAdoptionTurns), now)) return;
    propose_record({.kind = LedgerRecord::Kind::kRestart, .node = options_.node, .rank = rank},
                   fmt::format("starting rank {} on this node because its launcher is lost (restart {} of {})", rank,
                               view_.restarts() + 1, options_.policy.max_restarts));
  } else if (is_due(since + kAdoptionLimit, now)) {
    if (view_.expected_worker_count() <= options_.policy.min_ranks) {
      fail_at_limit(posting, "no node has a free GPU for the worker", now);
      return;
    }
    propose_record(
        {.kind = LedgerRecord::Kind::kDrop, .node = options_.node, .rank = rank},
        fmt::format("no node has a free GPU for rank {}, so the job continues without it; use --join to add a node",
                    rank));
  }
}

void JobRecovery::fail_at_limit(const WorkerAssignment& posting, const std::string& limit, Tick now) {
  JobFailure failure = describe_loss(posting);
  const Rank least = options_.policy.min_ranks;
  failure.message +=
      least == 0
          ? fmt::format("; {}; if fewer workers have enough memory, set --min-ranks to continue with them", limit)
          : fmt::format("; {}, and too few workers remain (--min-ranks {})", limit, least);
  supervisor_->fail_job(std::move(failure), now);
}

/// Claims rank numbers for a late launcher, one at a time. The launcher fails if all its workers end without joining.
void JobRecovery::claim_late_ranks(Tick now) {
  const auto refuse = [&](ErrorCode code, std::string why) {
    supervisor_->fail_job(launcher_failure(options_.node, exit_status(code), std::move(why)), now);
  };
  if (is_job_ending()) {
    if (std::exchange(options_.joining_workers, 0) > 0)
      supervisor_->notice("the job is ending and no longer accepts workers");
  } else if (options_.joining_workers == 0) {
    if (!supervisor_->is_guest() || expects_incarnations() || locals_.empty()) return;
    if (has_worker_in_state(LocalWorker::State::kRunning) || has_worker_in_state(LocalWorker::State::kExited)) return;
    if (const std::optional<JobFailure>& loss = locals_.begin()->second.loss) supervisor_->fail_job(*loss, now);
  } else if (!view_.has_begun()) {
    if (is_due(began_at_ + options_.join_limit, now)) {
      refuse(ErrorCode::kIo, "--join: the job did not start training within --join-limit");
    }
  } else if (!proposal_) {
    // Unless this launcher replaces a lost one, prefer numbers above the initial ones, because the lowest rank writes
    // the model and the report, using its own command line and working directory.
    const Rank from = options_.is_successor ? 0 : options_.policy.world_size();
    const std::vector<Rank> free = view_.free_ranks(options_.joining_workers, from);
    if (free.size() == options_.joining_workers) {
      propose_record({.kind = LedgerRecord::Kind::kLateAddition, .node = options_.node, .rank = free.front()},
                     fmt::format("joining the job as rank {}", free.front()));
      return;
    }
    if (!poll_store_read(room_reading_, now)) return;  // Workers may have left without this launcher knowing yet.
    const std::string why =
        fmt::format("the job has room for {} more worker{}, not {}, because it was started with --max-ranks {}",
                    free.size(), free.size() == 1 ? "" : "s", options_.joining_workers, options_.policy.max_ranks);
    options_.joining_workers = 0;
    locals_.empty() ? refuse(ErrorCode::kBadInput, "--nproc-per-node: " + why) : supervisor_->notice(why);
  }
}

/// Moves workers back to this launcher if it replaces a lost one. Whenever one of its workers has joined, asks one
/// worker that a surviving launcher had adopted to leave.
void JobRecovery::release_adopted_workers() {
  if (is_job_ending()) return;
  for (auto& [rank, local] : locals_) {
    if (local.relieves == kNoRank || !view_.is_member(local.life)) continue;
    const WorkerAssignment& posting = view_.worker_assignments().at(local.relieves);
    if (!posting.is_adopted || !view_.is_member(posting.life)) continue;
    const auto [adopted, incarnation] = posting.life;
    effects_.emplace_back(CreateKey{.key = run_keys::request(fmt::format("relief-{}-{}", adopted, incarnation)),
                                    .value = fmt::format("leave {} {}", adopted, incarnation)});
    local.relieves = kNoRank;
  }
}

std::uint32_t JobRecovery::find_free_slot(Rank rank) const {
  std::set<std::uint32_t> taken;
  for (const auto& [other, local] : locals_) {
    const WorkerAssignment& posting = view_.worker_assignments().at(other);
    const bool is_kept = posting.node == options_.node && !posting.is_dropped && !view_.has_left(posting.life);
    if (other != rank && is_kept) taken.insert(local.slot);
  }
  if (const auto own = locals_.find(rank); own != locals_.end() && !taken.contains(own->second.slot)) {
    return own->second.slot;
  }
  std::uint32_t slot = 0;
  while (taken.contains(slot)) ++slot;
  return slot;
}

void JobRecovery::prepare_incarnation(const WorkerAssignment& posting, Tick now) {
  const Rank rank = posting.life.first;
  LocalWorker next;
  next.life = posting.life;
  next.state = LocalWorker::State::kBackingOff;
  next.slot = find_free_slot(rank);
  next.since = now;
  if (const auto last = locals_.find(rank); last != locals_.end()) {
    next.backoff = std::clamp(2 * last->second.backoff, options_.first_backoff, options_.longest_backoff);
    next.may_be_cut_off = last->second.may_be_cut_off;
  } else if (posting.is_late_addition && options_.is_successor) {
    for (const auto& [other, one] : view_.worker_assignments()) {
      if (!one.is_adopted || !view_.is_expected_worker(one) || !relieved_.insert(other).second) continue;
      next.relieves = other;
      break;
    }
  }
  locals_[rank] = std::move(next);
}

void JobRecovery::start_incarnations(Tick now) {
  if (is_job_ending()) return;
  for (const auto& [rank, posting] : view_.worker_assignments()) {
    if (posting.node != options_.node) continue;
    // Wait for the previous incarnation to end, because it holds the ports and the GPU.
    const auto last = locals_.find(rank);
    if (last == locals_.end() ||
        (last->second.life != posting.life && last->second.state == LocalWorker::State::kOver)) {
      prepare_incarnation(posting, now);
    }
    LocalWorker& local = locals_.at(rank);
    if (local.state != LocalWorker::State::kBackingOff || !is_due(local.since + local.backoff, now)) continue;
    local.state = LocalWorker::State::kStarting;
    effects_.emplace_back(StartIncarnation{.life = local.life, .slot = local.slot});
  }
}

bool JobRecovery::is_start_pending(const IncarnationId& life) const {
  const LocalWorker& local = locals_.at(life.first);
  return local.life == life && local.state == LocalWorker::State::kStarting && !is_job_ending() && !view_.is_dead(life);
}

void JobRecovery::started(Rank rank, std::int64_t process, Tick now) {
  LocalWorker& local = locals_.at(rank);
  local.state = LocalWorker::State::kRunning;
  local.since = now;
  supervisor_->started_anew(rank, process);
}

void JobRecovery::start_failed(Rank rank, int status, const std::string& message) {
  LocalWorker& local = locals_.at(rank);
  local.state = LocalWorker::State::kOver;
  local.loss = launcher_failure(options_.node, status, fmt::format("rank {} could not be started: {}", rank, message));
}

bool JobRecovery::expects_incarnations() const {
  if (is_job_ending()) return false;
  if (options_.joining_workers > 0 || proposal_) return true;
  return std::ranges::any_of(view_.worker_assignments(), [this](const auto& entry) {
    const WorkerAssignment& posting = entry.second;
    if (posting.node != options_.node || posting.is_dropped) return false;
    const auto local = locals_.find(entry.first);
    return local == locals_.end() || local->second.life != posting.life ||
           local->second.state < LocalWorker::State::kRunning || needs_replacement(posting);
  });
}

}  // namespace concerto
