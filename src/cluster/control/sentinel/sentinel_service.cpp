// Supplies a `Sentinel` with the time, its messages and the trainer's block changes, and logs what it does.
#include "cluster/control/sentinel/sentinel_service.hpp"

#include <algorithm>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include <fmt/format.h>

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/driver/run_service.hpp"
#include "cluster/control/sentinel/fixed_sample.hpp"
#include "cluster/control/sentinel/sentinel.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/metrics/consistency_index.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/metrics/sentinel_facts.hpp"

namespace concerto {
namespace {

// Lets the member with the lowest rank number ask all members for their replicas of a fixed sample of rows, and compare
// them with the owners' rows. If a reply is lost, that sample is abandoned. The drift guarantee does not depend on the
// samples.

class SentinelSampler {
 public:
  /// Throws the errors of `draw_fixed_sample()`.
  explicit SentinelSampler(const ServiceSetup& setup);

  /// Starts a sample every `replication.sample_seconds`. Samples are taken less often if they would exceed 0.3 % of the
  /// run's traffic, unless updates are late in reaching the replicas (see `is_overdue()`).
  void poll(const ServiceHost& host, const Sentinel& sentinel, double now, SentinelEffects& out);
  /// Handles a request or a reply, which must have been sent under the host's current `Membership`. Raises the
  /// sentinel's alarm if a completed sample calls for it. Returns false if the values have the wrong length.
  [[nodiscard]] bool received(const ServiceHost& host, Rank peer, const SampledCopies& copies, Sentinel& sentinel,
                              SentinelEffects& out);
  /// Returns the results of at most 256 samples, spread evenly over the run.
  [[nodiscard]] const std::vector<SentinelFacts::Sample>& samples() const noexcept { return samples_; }

 private:
  [[nodiscard]] std::vector<float> read_own_copies(const Replicator& replicator) const;
  void record_sample(const Divergence& divergence);

  const ReplicationConfig& config_;
  const AsynchronousTrainer& trainer_;
  Rank self_;
  FixedSample sample_;
  std::vector<SampledRow> rows_;
  std::size_t shared_rows_ = 0;

  // The state of the most recently started sample.
  std::uint32_t number_ = 0;
  double begun_at_ = 0.0;
  std::uint64_t bytes_at_start_ = 0;
  std::uint64_t synchronizations_at_start_ = 0;
  std::vector<std::vector<float>> copies_;  ///< Indexed by rank number.
  std::size_t missing_replies_ = 0;
  double late_seconds_ = 0.0;

  std::vector<SentinelFacts::Sample> samples_;
  std::uint64_t completed_ = 0;
  std::uint64_t stride_ = 1;
};

SentinelSampler::SentinelSampler(const ServiceSetup& setup)
    : config_(setup.config.replication),
      trainer_(setup.trainer),
      self_(setup.node.replicator.self),
      sample_(draw_fixed_sample(setup.data, setup.options)),
      shared_rows_(setup.node.is_adding ? sample_.items.size() : sample_.rows()) {
  for (const RowIndex item : sample_.items) rows_.push_back({setup.plan.block_of(Side::kItems, item), item});
  for (const RowIndex user : sample_.users) rows_.push_back({setup.plan.block_of(Side::kUsers, user), user});
}

std::vector<float> SentinelSampler::read_own_copies(const Replicator& replicator) const {
  const std::size_t width = sample_.row_values();
  std::vector<float> values(rows_.size() * width);
  for (std::size_t i = 0; i < rows_.size(); ++i) {
    if (i >= shared_rows_ && !replicator.owns(rows_[i].block)) continue;
    trainer_.copy_row(rows_[i].block, rows_[i].row, std::span(values).subspan(i * width, width));
  }
  return values;
}

void SentinelSampler::poll(const ServiceHost& host, const Sentinel& sentinel, double now, SentinelEffects& out) {
  constexpr std::uint64_t kBytesForOne = 333;
  const double patience = missing_replies_ > 0 ? config_.sentinel.within_ms / 1000.0 : 0.0;
  if (sentinel.watcher() != self_ || now - begun_at_ < std::max(config_.sample_seconds, patience)) return;
  const AsynchronousNode& node = host.node();
  if (sentinel.is_synchronizing() || !node.is_in_place() || node.phase() != RunPhase::kTraining) return;
  const std::uint64_t bytes = host.counters().bytes_sent;
  const bool is_cheap = bytes - bytes_at_start_ >= kBytesForOne * rows_.size() * sample_.row_values() * sizeof(float);
  if (!is_cheap && !is_overdue(sentinel.late_seconds(), config_.sentinel)) return;

  const Membership& record = host.record();
  ++number_;
  begun_at_ = now;
  bytes_at_start_ = bytes;
  synchronizations_at_start_ = sentinel.synchronization_count();
  late_seconds_ = sentinel.late_seconds();
  copies_.assign(record.members.size(), {});
  copies_[self_] = read_own_copies(node.replicator());
  missing_replies_ = 0;
  for (Rank r = 0; r < record.members.size(); ++r) {
    if (r == self_ || !record.has(r)) continue;
    ++missing_replies_;
    out.sends.push_back({r, {record.epoch, SampledCopies{number_}}});
  }
}

bool SentinelSampler::received(const ServiceHost& host, Rank peer, const SampledCopies& copies, Sentinel& sentinel,
                               SentinelEffects& out) {
  const Membership& record = host.record();
  if (copies.values.empty()) {
    if (!host.node().is_in_place()) return true;
    const SampledCopies mine{copies.number, sentinel.late_seconds(), read_own_copies(host.node().replicator())};
    out.sends.push_back({peer, {record.epoch, mine}});
    return true;
  }
  if (copies.values.size() != rows_.size() * sample_.row_values()) return false;
  if (missing_replies_ == 0 || copies.number != number_ || !record.has(peer) || !copies_[peer].empty()) return true;
  copies_[peer] = copies.values;
  late_seconds_ = std::max(late_seconds_, copies.late_seconds);
  if (--missing_replies_ > 0) return true;

  std::vector<Rank> owners(rows_.size());
  std::ranges::transform(rows_, owners.begin(), [&](const SampledRow& row) { return record.places[row.block].owner; });
  const Divergence divergence = compare_copies(sample_, copies_, owners, shared_rows_);
  record_sample(divergence);
  const bool is_mended = sentinel.synchronization_count() != synchronizations_at_start_;
  if (!is_mended) sentinel.raise(check_divergence(divergence, late_seconds_, config_.sentinel));
  return true;
}

void SentinelSampler::record_sample(const Divergence& divergence) {
  constexpr std::size_t kMost = 256;
  if (completed_++ % stride_ != 0) return;
  if (samples_.size() == kMost) {
    for (std::size_t i = 0; i < kMost / 2; ++i) samples_[i] = samples_[2 * i];
    samples_.resize(kMost / 2);
    stride_ *= 2;
  }
  samples_.push_back({begun_at_, divergence.index, divergence.loss, divergence.loss_gap});
}

std::string describe_alarm(const DriftAlarm& alarm, const SentinelConfig& limits) {
  switch (alarm.cause) {
    case AlarmCause::kIndex:
      return fmt::format("the consistency index is {:.3f} (max_drift {:g}), lowest on rank {}", alarm.value,
                         limits.max_drift, alarm.rank);
    case AlarmCause::kLoss:
      return fmt::format("the sampled loss is {:.3g} % higher on rank {} than on the block owners (max_loss_gap {:g})",
                         100.0 * alarm.value, alarm.rank, limits.max_loss_gap);
    case AlarmCause::kRoundTrip:
      return fmt::format("round trips of {:.0f} ms are too slow for rank {} to verify its replicas within {} ms",
                         1000.0 * alarm.value, alarm.rank, limits.within_ms);
    default:
      return fmt::format("replicas on rank {} have drifted by up to {:.3g}, exceeding max_drift {:g} for {} ms",
                         alarm.rank, alarm.value, limits.max_drift, limits.within_ms / 2);
  }
}

/// Returns whether to log occurrence number `count` of an event. After the first 100, only powers of two are logged.
bool should_log_occurrence(std::uint64_t count) {
  return count <= 100 || std::has_single_bit(count);
}

/// One worker's totals, which are exchanged at the end of the run.
struct SentinelTotals {
  DriftMeasures measures;
  double stopped_seconds = 0.0;
  std::uint64_t bytes = 0;
  std::uint64_t synchronizations = 0;
};

void add_sentinel_totals(const std::vector<SentinelTotals>& of_ranks, SentinelFacts& facts) {
  double unvouched_ms = 0.0;
  double lasting_permitted = 0.0;
  for (const SentinelTotals& rank : of_ranks) {
    facts.peak_drift = std::max(facts.peak_drift, rank.measures.peak);
    facts.lasting_drift = std::max(facts.lasting_drift, rank.measures.lasting);
    facts.longest_held_ms = std::max(facts.longest_held_ms, 1000.0 * rank.measures.far_seconds);
    unvouched_ms = std::max(unvouched_ms, 1000.0 * rank.measures.unvouched_seconds);
    lasting_permitted = std::max(lasting_permitted, rank.measures.lasting_permitted);
    facts.stopped_seconds = std::max(facts.stopped_seconds, rank.stopped_seconds);
    facts.synchronization_count = std::max(facts.synchronization_count, rank.synchronizations);
    facts.bytes += rank.bytes;
  }
  // There are two upper bounds, so take the smaller. Owners know how long replicas exceeded the drift limit, and
  // readers know how old the owners' confirmations were when a step began.
  facts.longest_ms = facts.is_enforced ? std::min(facts.longest_held_ms, unvouched_ms) : facts.longest_held_ms;
  if (facts.longest_ms <= facts.within_ms) facts.lasting_drift = lasting_permitted;
}

/// Merges the synchronizations that the workers know of. Each appears once, with its duration if any worker knows it.
std::vector<SentinelFacts::ForcedSynchronization> merge_synchronizations(const std::vector<Synchronization>& heard,
                                                                         const SentinelConfig& limits) {
  std::map<double, Synchronization> by_time;
  for (const Synchronization& one : heard) {
    Synchronization& known = by_time[one.seconds];
    if (known.mended_seconds < 0.0) known = one;
  }
  std::vector<SentinelFacts::ForcedSynchronization> merged;
  for (const auto& [seconds, one] : by_time) {
    merged.push_back({seconds, describe_alarm(one.alarm, limits), std::nullopt});
    if (one.mended_seconds >= 0.0) merged.back().duration_ms = 1000.0 * one.mended_seconds;
  }
  return merged;
}

class SentinelServiceImpl final : public SentinelService {
 public:
  explicit SentinelServiceImpl(const ServiceSetup& setup)
      : setup_(setup),
        limits_(setup.config.replication.sentinel),
        self_(setup.node.replicator.self),
        is_enforced_(setup.config.replication.control == "sentinel") {
    if (is_enforced_ && setup.config.replication.sample_seconds > 0.0) sampler_.emplace(setup);
  }

  [[nodiscard]] std::array<double, 2> drift() const override {
    return sentinel_ ? sentinel_->drift() : std::array<double, 2>{};
  }
  [[nodiscard]] std::uint16_t message_type() const override { return mesh_type::kSentinel; }
  [[nodiscard]] bool on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) override;
  void on_peer_reachable(ServiceHost& host, Rank peer) override { updated_sentinel(host).reachable(peer, effects_); }
  void on_roster(ServiceHost& host, const Roster& roster) override;
  [[nodiscard]] bool allows_steps(const ServiceHost& /*host*/) const override {
    return !is_enforced_ || (sentinel_ && sentinel_->allows_steps(now()));
  }
  void step_begins(ServiceHost& host, const BlockStep& step) override {
    has_stepped_ = true;
    updated_sentinel(host).step_begins(step, now());
  }
  void on_effect_performed(ServiceHost& host, const ReplicaEffect& effect) override;
  void poll(ServiceHost& host) override;
  void gather_report(RankSteps& steps, const Roster& roster, ReplicationFacts& facts) const override;

 private:
  /// Returns the seconds since training began. The service has its own steady clock, which is aligned with
  /// `ServiceHost::seconds()` only once, so the time never jumps.
  [[nodiscard]] double now() const {
    return clock_offset_ + std::chrono::duration<double>(std::chrono::steady_clock::now() - created_).count();
  }
  /// Returns the sentinel, after creating it if needed and updating it to the host's current `Membership`.
  Sentinel& updated_sentinel(const ServiceHost& host);
  void log_synchronization(const Synchronization& forced);
  void track_pause(const AsynchronousNode& node, double time);

  ServiceSetup setup_;
  const SentinelConfig& limits_;
  Rank self_;
  bool is_enforced_;
  std::chrono::steady_clock::time_point created_ = std::chrono::steady_clock::now();
  double clock_offset_ = 0.0;
  std::optional<Sentinel> sentinel_;
  std::optional<SentinelSampler> sampler_;
  SentinelEffects effects_;  ///< Effects that are buffered until the next `poll()`.
  std::vector<Rank> watchers_;
  std::uint64_t bytes_ = 0;
  double stopped_seconds_ = 0.0;
  std::optional<double> stopped_at_;  ///< The time of the last poll, if that poll found this worker paused.
  /// The time of the last poll that did not find this worker waiting for owners to confirm its replicas.
  double last_unblocked_at_ = 0.0;
  std::uint64_t long_stops_ = 0;
  bool is_in_long_stop_ = false;
  bool has_stepped_ = false;
  bool has_warned_of_turns_ = false;
};

Sentinel& SentinelServiceImpl::updated_sentinel(const ServiceHost& host) {
  if (!sentinel_) {
    clock_offset_ = host.seconds() - now();
    const ReplicatorOptions& own = setup_.node.replicator;
    SentinelOptions options{self_, {limits_.max_drift, limits_.within_ms / 1000.0}, is_enforced_};
    // No initial worker runs a step before it is connected to all others. Its replicas are therefore exact now, and its
    // first steps need no confirmation from the owners.
    if (self_ < own.founders.size() && own.founders[self_] == own.incarnation) options.exact_at = clock_offset_;
    sentinel_.emplace(options, setup_.plan.blocks, own.ranks);
  }
  sentinel_->membership(host.record());
  return *sentinel_;
}

bool SentinelServiceImpl::on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) {
  const auto message = parse_sentinel_message(payload);
  if (!message) return false;
  Sentinel& sentinel = updated_sentinel(host);
  sentinel.received(peer, *message, now());
  const auto* const copies = std::get_if<SampledCopies>(&message->body);
  if (copies == nullptr || !sampler_ || message->record != host.record().epoch) return true;
  return sampler_->received(host, peer, *copies, sentinel, effects_);
}

void SentinelServiceImpl::on_roster(ServiceHost& host, const Roster& roster) {
  updated_sentinel(host);
  const Rank watcher = roster.members.front().rank;
  if (!is_enforced_ || (!watchers_.empty() && watchers_.back() == watcher)) return;
  watchers_.push_back(watcher);
  if (watcher != self_ || !roster.has(self_, setup_.node.replicator.incarnation)) return;
  setup_.log.info(fmt::format(
      "sentinel: rank {} is monitoring drift; no step may read a replica whose drift exceeds {:g} for more than {} ms",
      self_, limits_.max_drift, limits_.within_ms));
}

void SentinelServiceImpl::on_effect_performed(ServiceHost& host, const ReplicaEffect& effect) {
  if (!setup_.plan.blocks[effect.block].is_read_by_all) return;
  switch (effect.kind) {
    case ReplicaEffectKind::kTookOver:
      updated_sentinel(host).took_over(effect.block, effect.message.version);
      break;
    case ReplicaEffectKind::kReplace:
    case ReplicaEffectKind::kMergeReceived:
    case ReplicaEffectKind::kMergeWritten:
    case ReplicaEffectKind::kMergeSealed:
    case ReplicaEffectKind::kMergeOpen: {
      const BlockMove move = setup_.trainer.last_move(effect.block);
      updated_sentinel(host).moved(effect.block, effect.message.version, move.distance, move.norm, now());
      break;
    }
    default:
      break;
  }
}

void SentinelServiceImpl::poll(ServiceHost& host) {
  Sentinel& sentinel = updated_sentinel(host);
  const double time = now();
  sentinel.poll(host.node(), time, effects_);
  if (!is_enforced_) return;
  if (sampler_) sampler_->poll(host, sentinel, time, effects_);
  const SentinelEffects effects = std::exchange(effects_, {});
  for (const auto& [peer, message] : effects.sends) {
    std::vector<std::byte> payload = encode_sentinel_message(message);
    const std::size_t bytes = payload.size();
    if (host.send(peer, message_type(), std::move(payload))) bytes_ += bytes;
  }
  for (const Synchronization& forced : effects.news) log_synchronization(forced);
  track_pause(host.node(), time);
}

void SentinelServiceImpl::log_synchronization(const Synchronization& forced) {
  const std::string reason = describe_alarm(forced.alarm, limits_);
  if (forced.alarm.cause == AlarmCause::kRoundTrip) {
    if (std::exchange(has_warned_of_turns_, true)) return;
    setup_.log.warn(
        fmt::format("sentinel: {}; until this improves, workers take turns, which is slow; set "
                    "replication.sentinel.within_ms to at least 4 round trips",
                    reason));
  } else if (should_log_occurrence(forced.number)) {
    setup_.log.info(forced.mended_seconds < 0.0
                        ? fmt::format("sentinel: forcing synchronization {}: {}", forced.number, reason)
                        : fmt::format("sentinel: synchronization {} made all replicas identical in {:.0f} ms",
                                      forced.number, 1000.0 * forced.mended_seconds));
  }
}

void SentinelServiceImpl::track_pause(const AsynchronousNode& node, double time) {
  constexpr double kLongSeconds = 0.5;
  const bool is_allowed = sentinel_->allows_steps(time);
  const bool is_stopped = !is_allowed && has_stepped_ && !node.is_working() && node.phase() == RunPhase::kTraining;
  if (stopped_at_) stopped_seconds_ += time - *stopped_at_;
  stopped_at_ = is_stopped ? std::optional(time) : std::nullopt;
  if (is_allowed) is_in_long_stop_ = false;
  // Pauses during a synchronization are not logged here, because the worker that directs the synchronization logs it.
  if (!is_stopped || sentinel_->is_synchronizing()) last_unblocked_at_ = time;
  if (time - last_unblocked_at_ < kLongSeconds) return;
  if (std::exchange(is_in_long_stop_, true) || !should_log_occurrence(++long_stops_)) return;
  setup_.log.warn(
      fmt::format("sentinel: rank {} is paused until rank {} confirms that the drift of its replicas is within {:g}",
                  self_, sentinel_->awaited(), limits_.max_drift));
}

void SentinelServiceImpl::gather_report(RankSteps& steps, const Roster& /*roster*/, ReplicationFacts& facts) const {
  SentinelTotals mine;
  std::vector<Synchronization> heard;
  if (sentinel_) {
    mine = {sentinel_->measures(), stopped_seconds_, bytes_, sentinel_->synchronization_count()};
    heard = sentinel_->synchronizations();
  }
  SentinelFacts all{.is_enforced = is_enforced_, .max_drift = limits_.max_drift, .within_ms = limits_.within_ms};
  add_sentinel_totals(gather_concatenated(steps, std::vector{mine}), all);
  if (all.synchronization_count > 0)
    all.synchronizations = merge_synchronizations(gather_concatenated(steps, heard), limits_);
  all.synchronization_count = std::max<std::uint64_t>(all.synchronization_count, all.synchronizations.size());
  // The samples need not be gathered, because the worker that writes the report is also the last one that took them.
  if (sampler_) all.samples = sampler_->samples();
  all.watchers = watchers_;
  facts.sentinel = std::move(all);
}

}  // namespace

std::unique_ptr<SentinelService> make_sentinel_service(const ServiceSetup& setup) {
  return std::make_unique<SentinelServiceImpl>(setup);
}

}  // namespace concerto
