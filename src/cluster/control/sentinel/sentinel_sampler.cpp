// Requests the workers' replicas of the fixed sample, and answers such requests (see sentinel_sampler.hpp).
#include "cluster/control/sentinel/sentinel_sampler.hpp"

#include <algorithm>
#include <span>

namespace concerto {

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
  if (!is_mended) sentinel.raise(alarm_for(divergence, late_seconds_, config_.sentinel));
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

}  // namespace concerto
