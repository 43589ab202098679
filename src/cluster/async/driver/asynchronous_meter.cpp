// See asynchronous_meter.hpp.
#include "cluster/async/driver/asynchronous_meter.hpp"

#include <algorithm>
#include <numeric>
#include <span>
#include <utility>
#include <vector>

#include "monitor/worker_meter.hpp"

namespace concerto {
namespace {

std::int64_t microseconds_since_1970() {
  const auto time = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::microseconds>(time).count();
}

}  // namespace

AsynchronousMeter::AsynchronousMeter(const AsynchronousTrainer& trainer, const BlockPlan& plan,
                                     const AsynchronousRun& run, AsynchronousOutcome& outcome)
    : trainer_(trainer),
      plan_(plan),
      run_(run),
      outcome_(outcome),
      propagation_(plan.blocks.size(), run.node.replicator.ranks),
      samples_(make_empty_samples()) {}

double AsynchronousMeter::seconds() const {
  return std::chrono::duration<double>(Clock::now() - origin_).count();
}

RunCounters AsynchronousMeter::counters() const {
  const DurationHistogram& recent = propagation_.durations();
  return {outcome_.compute_seconds, outcome_.blocked_seconds + (blocked_since_ ? seconds() - *blocked_since_ : 0.0),
          std::accumulate(outcome_.bytes_sent.begin(), outcome_.bytes_sent.end(), std::uint64_t{0}),
          outcome_.propagation.seconds() + recent.seconds(), outcome_.propagation.samples() + recent.samples()};
}

ConsistencySamples AsynchronousMeter::make_empty_samples() const {
  return ConsistencySamples(most_samples(run_.sampling.rows.size() * trainer_.row_values() * sizeof(float)));
}

void AsynchronousMeter::members_changed() {
  samples_ = make_empty_samples();
}

void AsynchronousMeter::owners_changed() {
  // Forget the unacknowledged versions. They could be acknowledged much later, by a lost worker's next incarnation or
  // when the block returns, which would distort the delays.
  outcome_.propagation.add(propagation_.durations());
  propagation_ = PropagationDelay(plan_.blocks.size(), run_.node.replicator.ranks);
}

void AsynchronousMeter::published(BlockId block, const Version& version) {
  const auto time = Clock::now() - origin_;
  const Membership& record = outcome_.record;
  for (Rank r = 0; r < record.members.size(); ++r) {
    if (r == run_.node.replicator.self || !record.has(r)) continue;
    if (plan_.blocks[block].is_read_by_all || record.places[block].is_backup(r)) {
      propagation_.published(block, r, version, time);
    }
  }
}

void AsynchronousMeter::sent(ReplicaMessageKind kind, std::size_t bytes) {
  outcome_.bytes_sent[static_cast<std::size_t>(kind)] += bytes;
  if (run_.watch.meter != nullptr) run_.watch.meter->record_bytes_sent(bytes);
}

void AsynchronousMeter::sent(Rank peer, const ReplicaMessage& message, std::size_t bytes) {
  sent(message.kind, bytes);
  if (message.kind == ReplicaMessageKind::kPut) propagation_.sent(message.block, peer);
}

void AsynchronousMeter::received(Rank peer, const ReplicaMessage& message) {
  if (message.kind != ReplicaMessageKind::kStatus) return;
  propagation_.acknowledged(message.block, peer, message.version, Clock::now() - origin_);
}

/// Computes staleness from the clocks of the replicas, as the staleness bound does.
void AsynchronousMeter::step_begins(const AsynchronousNode& node, const BlockStep& step) {
  const SweepClock need = node.need(step);
  std::uint32_t largest = 0;
  const auto count = [&](BlockId b) {
    const std::uint32_t lag = lag_of(need, node.replicator().clock(b));
    if (outcome_.lags.size() <= lag) outcome_.lags.resize(lag + std::size_t{1});
    ++outcome_.lags[lag];
    largest = std::max(largest, lag);
  };
  if (run_.node.is_adding) {
    for (const BlockId b : step.blocks) count(b);
  } else {
    for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
      if (plan_.blocks[b].table == node.reads(step)) count(b);
    }
  }
  if (run_.watch.meter != nullptr) run_.watch.meter->record_staleness(largest);
}

/// An SGD step covers a block of items for the users that this worker owns, so its work is scaled by the weight of
/// these users.
void AsynchronousMeter::step_ended(const BlockStep& step, double seconds) {
  outcome_.compute_seconds += seconds;
  monitor::WorkerMeter* const meter = run_.watch.meter;
  if (meter == nullptr) return;
  meter->record_step(seconds);
  for (const BlockId b : step.blocks) work_of_sweep_ += static_cast<double>(plan_.weights[b]);
  // Also measure a sweep that a deadline has cut off. A worker that misses deadlines never finishes a sweep, but its
  // speed is the most important to know.
  const bool was_cut_off = step.has_deadline && step.clock > passed_sweep_ + 1;
  if (!step.ends_sweep && !was_cut_off) return;
  passed_sweep_ = step.ends_sweep ? step.clock : step.clock - 1;
  double own_users = 0.0;
  for (BlockId b = 0; run_.node.is_adding && b < outcome_.record.places.size(); ++b) {
    if (plan_.blocks[b].table == Side::kUsers && outcome_.record.places[b].owner == run_.node.replicator.self)
      own_users += static_cast<double>(plan_.weights[b]);
  }
  meter->record_pass(std::exchange(work_of_sweep_, 0.0) * (run_.node.is_adding ? own_users : 1.0));
}

void AsynchronousMeter::set_blocked(bool is_blocked) {
  if (is_blocked && !blocked_since_) blocked_since_ = seconds();
  if (is_blocked || !blocked_since_) return;
  outcome_.blocked_seconds += seconds() - *blocked_since_;
  blocked_since_.reset();
}

std::optional<std::uint64_t> AsynchronousMeter::sample_if_due() {
  if (run_.sampling.rows.empty()) return std::nullopt;
  const double time = seconds();
  constexpr double kMost = 1e15;  // Far below the range of the 64-bit sample number.
  const auto number = samples_.due(static_cast<std::uint64_t>(std::min(time / run_.sampling.every_seconds, kMost)));
  if (number) take_sample(*number, time, microseconds_since_1970());
  return number;
}

bool AsynchronousMeter::sample_at_marker(std::uint64_t number) {
  if (run_.sampling.rows.empty() || !samples_.may_follow(number)) return false;
  take_sample(number, 0.0, 0);
  return true;
}

void AsynchronousMeter::take_sample(std::uint64_t number, double seconds, std::int64_t sent_us) {
  ConsistencySample* const sample = samples_.add(number);
  if (sample == nullptr) return;
  sample->seconds = seconds;
  sample->sent_us = sent_us;
  sample->values.resize(run_.sampling.rows.size() * trainer_.row_values());
  std::span<float> rest(sample->values);
  const Membership& record = outcome_.record;
  std::vector<Rank> places(record.members.size());
  for (Rank r = 1; r < places.size(); ++r) places[r] = places[r - 1] + (record.has(r - 1) ? 1 : 0);
  for (const auto& [block, row] : run_.sampling.rows) {
    sample->owners.push_back(places[record.places[block].owner]);
    trainer_.copy_row(block, row, rest.first(trainer_.row_values()));
    rest = rest.subspan(trainer_.row_values());
  }
  sample->copied_us = microseconds_since_1970();
  if (run_.watch.meter != nullptr)
    run_.watch.meter->record_sketch(
        monitor::make_replica_sketch(number, sample->values, sample->owners, places[run_.node.replicator.self]));
}

void AsynchronousMeter::finish() {
  outcome_.seconds = seconds();
  outcome_.propagation.add(propagation_.durations());
  outcome_.samples = samples_.take();
}

}  // namespace concerto
