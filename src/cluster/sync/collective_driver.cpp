// The loop around a node: events from threads into one queue, effects out of the node to whoever performs them.
#include "cluster/sync/collective_driver.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <future>
#include <memory>
#include <ranges>
#include <thread>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/progress/activity.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/exchange/critical_path.hpp"
#include "cluster/reads/published_factors.hpp"
#include "cluster/sync/rank_driver.hpp"
#include "monitor/worker_meter.hpp"

namespace concerto {
namespace {

/// Between two reports to the group, and two looks at it where nothing else wakes the driver.
constexpr Tick kLookEvery{20};

/// Ends work on the compute lane that waits for other workers, after the driver has failed.
struct WorkAbandoned : std::exception {};

}  // namespace

void RankDriver::compute(std::function<void()> work, std::function<void()> finished) {
  lane_->push([this, work = std::move(work), finished = std::move(finished)] {
    if (has_failed_) return;
    try {
      std::optional<WorkingThread> working;  // A thread that waits for a GPU spins, even if the GPU hangs.
      if (!trainer_.is_on_gpu()) working.emplace();
      const double before = computed_seconds();
      work();
      const double seconds = computed_seconds() - before;
      if (run_.watch.meter != nullptr) run_.watch.meter->record_step(seconds);
      events_.push([this, seconds, finished] {
        if (Deadlines* const deadlines = node_.deadlines()) deadlines->add_busy_time(seconds);
        finished();
      });
    } catch (const WorkAbandoned&) {
      return;
    } catch (const std::exception& error) {
      // In place, a failed exchange leaves kernels with arbitrary inputs, so their errors are not this worker's.
      if (const auto lost = in_place_ != nullptr ? communicator_.failure() : std::nullopt) {
        has_failed_ = true;
        return events_.push([this, lost] { fail(lost->failure); });
      }
      failed_work_ = {.failure = {FailureKind::kAborted, error.what()}, .reason = reason_of(error)};
      has_failed_ = true;
      events_.push([this] {
        is_own_failure_ = true;
        fail(failed_work_->failure);
      });
    }
  });
}

/// NCCL trusts its callers, so the workers compare the sizes of all rounds of a sweep before it sees any.
void RankDriver::perform(const BeginSweep& e) {
  enter_phase(JobPhase::kTraining);
  const auto rounds = std::make_shared<std::vector<SweepRound>>();
  const auto needs_barrier = std::make_shared<bool>(false);
  compute(
      [this, e, rounds, needs_barrier] {
        const std::uint32_t number = e.iteration ? e.iteration->number : e.epoch;
        run_.watch.paced(number, e.side, [&] { *rounds = trainer_.begin_sweep(e.epoch, e.side, e.iteration); });
        iteration_ = number;
        if (!e.iteration) return;
        *needs_barrier = (run_.relaxed.waits_to_evaluate && trainer_.is_measured_together(e.epoch)) ||
                         run_.stop.stop_requested() || is_asked_to_adjourn() ||
                         (run_.snapshots != nullptr && run_.snapshots->is_due(e.epoch)) ||
                         (run_.rebalances && number == run_.node.first_epoch);
      },
      [this, e, rounds, needs_barrier] {
        if (*needs_barrier) node_.deadlines()->epochs().call_barrier();
        if (in_place_ != nullptr && run_.node.ranks > 1) {
          const OperationTag tag{run_.membership, Purpose::kItemRows, e.epoch, 1 + static_cast<std::uint64_t>(e.side)};
          const auto count = static_cast<std::uint32_t>(std::ranges::count(*rounds, true, &SweepRound::exchanges));
          await(in_place_->agree_on_rounds(tag, count, trainer_.digests_of_rounds()), [] {});
        }
        node_.sweep_begun(std::move(*rounds));
      });
}

void RankDriver::exchange_for_lane(const std::function<OperationHandle(const OperationTag&)>& start) {
  const PeerWait waiting;
  const auto done = std::make_shared<std::promise<void>>();
  const std::future<void> arrival = done->get_future();
  awaits_peers_ = true;
  events_.push([this, done, start] {
    await(start({run_.membership, Purpose::kEpochSums, team_exchanges_++, 2}), [done] { done->set_value(); });
  });
  const Clock::time_point begin = Clock::now();
  while (arrival.wait_for(kLookEvery) != std::future_status::ready) {
    if (has_failed_) throw WorkAbandoned();
  }
  const auto waited = Clock::now() - begin;
  waited_seconds_ += std::chrono::duration<double>(waited).count();
  if (run_.watch.pace != nullptr) run_.watch.pace->add_wait(waited);
  awaits_peers_ = false;
}

WorkerLink RankDriver::make_link() {
  const auto all_to_all = [this](std::span<const std::byte> given, std::span<std::byte> received,
                                 std::span<const std::size_t> sizes) {
    team_given_.assign(given.begin(), given.end());
    team_received_.resize(received.size());
    exchange_for_lane([this, kept = std::vector(sizes.begin(), sizes.end())](const OperationTag& tag) {
      return communicator_.all_to_all(tag, team_given_, team_received_, kept);
    });
    std::ranges::copy(std::exchange(team_received_, {}), received.begin());
    team_given_ = std::vector<std::byte>();
  };
  const auto exchange = [this](Transfer& transfer) {
    exchange_for_lane([this, &transfer](const OperationTag& tag) { return start_round(tag, transfer); });
  };
  return {{{run_.node.rank, run_.node.ranks}, all_to_all}, exchange, link_check()};
}

bool RankDriver::sit_out_pause() const {
  while (run_.group.is_paused() && !has_failed_) std::this_thread::sleep_for(kLookEvery);
  return !has_failed_;
}

void RankDriver::perform(const MeasureEpoch& e) {
  enter_phase(JobPhase::kEvaluating);
  if (mail_) {
    run_.relaxed.meter->end_synchronization();
    compute([this, e] { trainer_.set_last_epoch(e.epoch, e.is_last); }, [] {});
  }
  if (in_place_ == nullptr || run_.node.ranks == 1) return measure(e);
  const auto confirm = [this, e] {
    awaits_peers_ = false;
    compute([this] { trainer_.confirm_steps(); }, [] {});
    measure(e);
  };
  compute([this] { trainer_.end_steps(); },
          [this, e, confirm] {
            awaits_peers_ = true;
            await(communicator_.barrier({run_.membership, Purpose::kEpochSums, e.epoch, 1}), confirm);
          });
}

/// Replicas travel while the epoch is measured. A rank gives its sums only when it has them, so that an epoch which
/// anyone has decided outlives any rank.
void RankDriver::measure(const MeasureEpoch& e) {
  if (run_.successors) {
    compute(
        [this, e] {
          hold_replicas();
          replicas_ = trainer_.save_epoch(e.epoch, *run_.successors);
        },
        [this, e] { exchange_replicas(e.epoch); });
  }
  compute(
      [this, e] {
        trainer_.measure(e.epoch, run_.stop.stop_requested(), is_asked_to_adjourn());
        log(trainer_.changed_rows_of_epoch());
      },
      [this] {
        awaits_replicas_ = replicas_under_way_ > 0;
        if (!awaits_replicas_) node_.epoch_measured();
      });
}

void RankDriver::exchange_replicas(std::uint32_t epoch) {
  const OperationTag tag{run_.membership, Purpose::kRecovery, epoch, 2};
  const auto done = [this] {
    if (--replicas_under_way_ == 0 && std::exchange(awaits_replicas_, false)) node_.epoch_measured();
  };
  const Rank place = run_.node.rank;
  const Rank ranks = run_.node.ranks;
  for (std::size_t k = 0; k < replicas_.others.size(); ++k) {
    const Rank distance = (*run_.successors)[k];
    replicas_under_way_ += 2;
    replica_receipts_.push_back(
        communicator_.receive(tag, (place + ranks - distance) % ranks, replicas_.others[k].bytes()));
    await(replica_receipts_.back(), done);
    await(communicator_.send(tag, (place + distance) % ranks, replicas_.own.bytes()), done);
  }
}

void RankDriver::hold_replicas() {
  for (std::size_t k = 0; k < replica_receipts_.size(); ++k) {
    if (replica_receipts_[k]->state() == OperationState::kDone) trainer_.holdings().put(replicas_.others[k]);
  }
  replica_receipts_.clear();
  replicas_ = {};
}

void RankDriver::perform(const DecideEpoch& e) {
  const auto goes_on = std::make_shared<bool>(false);
  compute(
      [this, e, goes_on] {
        PublishedFactors* const shelf = run_.watch.shelf;
        *goes_on =
            shelf != nullptr ? shelf->decide_and_publish(trainer_, run_.node.rank, e.epoch) : trainer_.decide(e.epoch);
      },
      [this, e, goes_on] {
        outcome_.epochs.push_back(trainer_.last_epoch());
        outcome_.bytes_sent.push_back(bytes_sent() - bytes_before_);
        bytes_before_ += outcome_.bytes_sent.back();
        if (monitor::WorkerMeter* const meter = run_.watch.meter) {
          meter->record_bytes_sent(outcome_.bytes_sent.back());
          if (!mail_) meter->record_pass(1.0 / run_.node.ranks);
        }
        if (run_.on_epoch) run_.on_epoch(outcome_.epochs.back());
        if (mail_ && trainer_.is_closing()) node_.deadlines()->epochs().close();
        if (e.is_tallied) return node_.epoch_decided(true);
        gather_snapshot(outcome_.epochs.back().epoch, [this, goes_on] { end_epoch(*goes_on); });
      });
}

void RankDriver::end_epoch(bool goes_on) {
  const auto conclude = [this, goes_on](bool adjourns) {
    outcome_.is_adjourned = adjourns;
    adjourns ? node_.adjourn() : node_.epoch_decided(goes_on);
  };
  if (!run_.rebalances || mail_ || !goes_on || trainer_.is_adjourned()) return conclude(trainer_.is_adjourned());
  const double computed = computed_seconds();
  epoch_seconds_.assign(run_.node.ranks, computed - std::exchange(computed_before_epoch_, computed));
  Exchange seconds{std::as_writable_bytes(std::span(epoch_seconds_)), {}};
  for (Rank rank = 0; rank < run_.node.ranks; ++rank)
    seconds.blocks.push_back({rank, rank * sizeof(double), sizeof(double)});
  exchange(seconds, outcome_.epochs.back().epoch, Purpose::kPacing,
           [this, conclude] { conclude(run_.rebalances(outcome_.epochs.back(), {epoch_seconds_})); });
}

/// Collectives must begin in the same order on all workers, so only the last batch travels beside the next epoch.
void RankDriver::gather_snapshot(std::uint32_t epoch, const std::function<void()>& go_on) {
  const auto gather = run_.snapshots != nullptr ? run_.snapshots->next_gather_batch() : std::nullopt;
  if (!gather) return go_on();
  const bool is_last = run_.snapshots->is_last_batch();
  const auto next = [this, epoch, go_on, is_last] {
    if (!is_last) gather_snapshot(epoch, go_on);
  };
  const OperationTag tag{run_.membership, Purpose::kUserRows, epoch, 1};
  await(communicator_.gather(tag, 0, gather->mine, gather->received, gather->sizes),
        [this, next] { compute([this] { run_.snapshots->finish_gather_batch(); }, next); });
  if (is_last) go_on();
}

/// Each run of a worker's blocks takes a message to every peer, so small buffers are first sorted by owner.
void RankDriver::exchange(const Exchange& what, std::uint64_t operation, Purpose purpose, std::function<void()> done) {
  constexpr std::size_t kMostSortedBytes = std::size_t{4} << 20U;
  const OperationTag tag{run_.membership, purpose, operation, 0};
  if (what.buffer.size() > kMostSortedBytes)
    return await(communicator_.all_gather(tag, what.buffer, what.blocks), std::move(done));
  Exchange sorted = what;
  std::ranges::stable_sort(sorted.blocks, {}, &GatherBlock::owner);
  std::vector<GatherBlock> packed_blocks;
  sorted_bytes_.clear();
  for (const GatherBlock& block : sorted.blocks) {
    packed_blocks.push_back({block.owner, sorted_bytes_.size(), block.bytes});
    sorted_bytes_.append_range(what.buffer.subspan(block.offset, block.bytes));
  }
  await(communicator_.all_gather(tag, sorted_bytes_, packed_blocks), [this, sorted, done = std::move(done)] {
    auto next = sorted_bytes_.cbegin();
    for (const GatherBlock& block : sorted.blocks)
      next =
          std::ranges::copy_n(next, static_cast<std::ptrdiff_t>(block.bytes), sorted.buffer.data() + block.offset).in;
    done();
  });
}

void RankDriver::await(OperationHandle operation, std::function<void()> done) {
  exchanges_.push_back({std::move(operation), std::move(done)});
  events_.push([] {});  // it may be done already
}

/// Collectives complete in order, and so do the passes between two ranks; the first that failed ends them all.
void RankDriver::look_at_exchanges() {
  // Read from the last to the first: where two end meanwhile, the later is not seen without the earlier.
  std::vector<OperationState> states(exchanges_.size());
  for (std::size_t at = states.size(); at-- > 0;) states[at] = exchanges_[at].handle->state();
  std::size_t next = 0;
  for (const OperationState state : states) {
    if (state == OperationState::kPending) {
      ++next;
      continue;
    }
    if (state == OperationState::kFailed) {
      exchanges_.clear();
      const auto failure = communicator_.failure();
      return fail(failure ? failure->failure : Failure{FailureKind::kLost, "a collective operation failed"});
    }
    const auto done = std::move(exchanges_[next].done);
    exchanges_.erase(exchanges_.begin() + static_cast<std::ptrdiff_t>(next));
    done();
  }
}

void RankDriver::perform_effects() {
  for (auto effects = node_.take_effects(); !effects.empty(); effects = node_.take_effects()) {
    for (const Effect& effect : effects) std::visit([this](const auto& e) { perform(e); }, effect);
    begin_relaxed_turn();
  }
  if (mail_) mail_->flush();
}

void RankDriver::fail(Failure failure) {
  has_failed_ = true;
  if (!outcome_.failure) outcome_.failure = std::move(failure);
}

void RankDriver::report(Debt debt) {
  next_report_ = now() + kLookEvery;
  const CommCounters counters = communicator_.counters();
  outcome_.progress = run_.progress + trainer_.progress() + counters.bytes_sent + counters.bytes_received;
  node_.progress(outcome_.progress);
  Heartbeat heartbeat = node_.heartbeat();
  if (debt != Debt::kOfNode || awaits_replicas_ || awaits_peers_) heartbeat.owes = debt == Debt::kOfStep;
  if (run_.group.is_paused() || (in_place_ != nullptr && in_place_->is_waiting_for_peers())) heartbeat.owes = false;
  run_.group.report(heartbeat, "in " + node_.place());
}

void RankDriver::loop() {
  if (mail_ && trainer_.is_closing()) node_.deadlines()->epochs().close();
  node_.start();
  while (!node_.is_over() && !outcome_.failure) {
    if (run_.group.is_void()) return fail({FailureKind::kAborted, "the membership of the run has changed"});
    perform_effects();
    if (now() >= next_report_) report(Debt::kOfNode);
    const auto event = events_.pop(kLookEvery);
    if (mail_) read_mail();
    if (event) (*event)();
    look_at_exchanges();
  }
}

/// Rows that have come may be all that is left of a lost rank's work.
void RankDriver::keep_what_came() {
  hold_replicas();
  if (failed_work_ || in_place_ != nullptr || !run_.keeps_late_rows) return;
  for (const StepId& step : uninstalled_) trainer_.install(step);
}

RankOutcome RankDriver::run() {
  communicator_.on_change(bell_.ringer());
  if (mail_) communicator_.mailbox().on_letter(bell_.ringer());
  trainer_.connect(make_link());
  if (run_.node.ranks == 1 && !trainer_.has_facts()) {
    (void)trainer_.facts();
    trainer_.take_facts();
  }
  const Clock::time_point begin = Clock::now();
  log(trainer_.own_rows());
  const double computed_before = computed_seconds();
  lane_.emplace();
  try {
    loop();
  } catch (const std::exception& error) {
    has_failed_ = true;
    communicator_.abort(error.what());  // before the replicas are freed
    throw;
  }
  report(Debt::kNone);
  if (outcome_.failure) {
    lane_->drop_waiting();
    // The compute lane may be waiting for a GPU that waits for a lost worker.
    if (in_place_ != nullptr && !is_own_failure_) communicator_.abort(outcome_.failure->message);
    lane_->await_idle(kLookEvery, [this] { report(Debt::kOfStep); });  // a step that hangs must be found
    lane_.reset();
    report(Debt::kNone);
    if (failed_work_) run_.group.give_up(failed_work_->failure, failed_work_->reason);
    communicator_.abort(outcome_.failure->message);
  } else {
    lane_->await_idle(kLookEvery, [] {});  // a gathered snapshot may still wait for its turn
    lane_.reset();
  }
  keep_what_came();
  outcome_.seconds = std::chrono::duration<double>(Clock::now() - begin).count();
  outcome_.compute_seconds = computed_seconds() - computed_before;
  outcome_.bytes_sent_at_end = bytes_sent() - bytes_before_;
  return std::move(outcome_);
}

RankOutcome drive_rank(ShardedTrainer& trainer, Communicator& communicator, const RankRun& run) {
  return RankDriver(trainer, communicator, run).run();
}

}  // namespace concerto
