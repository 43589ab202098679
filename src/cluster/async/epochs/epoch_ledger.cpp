// Encodes measured shares, decides when they are due, and combines them into epochs (see epoch_ledger.hpp).
#include "cluster/async/epochs/epoch_ledger.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>

#include "base/codec/record.hpp"
#include "cluster/async/epochs/epoch_ledger_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

constexpr auto kSharesCodec =
    make_codec<std::vector<MeasuredShare>, RecordFormat::kBinary32>([](auto& fields, auto& shares) {
      fields.each_to_end(shares, [&](auto& share) {
        fields(share.epoch, share.blocks, share.sums);
        const bool ascends = std::ranges::adjacent_find(share.blocks, std::greater_equal{}) == share.blocks.end();
        fields.require(!share.blocks.empty() && ascends);
      });
    });

}  // namespace

std::vector<std::byte> encode_shares(std::span<const MeasuredShare> shares) {
  return kSharesCodec.encode(shares);
}

std::optional<std::vector<MeasuredShare>> parse_shares(std::span<const std::byte> bytes) {
  return kSharesCodec.decode(bytes);
}

// ---- When a worker measures its users ----

ShareSchedule::ShareSchedule(std::span<const BlockId> users, const MeasuredEpochs& epochs) : epochs_(epochs) {
  for (const BlockId block : users) users_.push_back({block, epochs.after});
}

void ShareSchedule::step_begins(const AsynchronousNode& node, const BlockStep& step) {
  if (step.is_recovery) return;
  is_in_lockstep_ = node.level(step).level == Level::kStrong;
  has_deadlines_ = step.has_deadline;
  epoch_ = step.clock - step.skipped;
  amid_ = step.ends_half_sweep ? 0 : half_sweep_of(step.clock, step.table);
  is_adding_ = node.reads(step) == step.table;
  if (std::exchange(clock_, step.clock) == step.clock || !is_in_lockstep_) return;
  for (Users& users : users_) users.is_published = false;
  has_published_ = false;
}

void ShareSchedule::published(BlockId block) {
  const auto users = std::ranges::lower_bound(users_, block, {}, &Users::block);
  if (users != users_.end() && users->block == block) users->is_published = has_published_ = true;
}

std::optional<MeasuredShare> ShareSchedule::take_due(const AsynchronousNode& node) {
  if (!has_published_ || epochs_.every == 0) return std::nullopt;
  const Replicator& replicator = node.replicator();
  // At level strong, each block is solved once per sweep. The worker that solved a block measures it, even if the block
  // has changed owners since.
  const auto is_to_come = [&](const Users& users) {
    return !users.is_published && replicator.owns(users.block) &&
           (!is_in_lockstep_ || replicator.clock(users.block) < clock_);
  };
  // If this worker is in the middle of the job's current half-sweep, it finishes that before measuring, because solving
  // then yields the loss as a by-product.
  if (has_deadlines_ && (clock_ == node.last_sweep() || (!is_in_lockstep_ && amid_ == node.position().half_sweep)))
    return std::nullopt;
  if (std::ranges::any_of(users_, is_to_come)) return std::nullopt;
  has_published_ = false;
  const auto sweep =
      is_in_lockstep_ || has_deadlines_ ? epoch_ : static_cast<SweepClock>(std::max(1L, std::lround(node.progress())));
  MeasuredShare share{std::min(epochs_.after + sweep, epochs_.last), {}};
  bool is_due = false;
  for (Users& users : users_) {
    // With SGD, a user block that is handed over during a sweep is published by both owners.
    const bool is_mine = replicator.owns(users.block) || (is_in_lockstep_ && !is_adding_);
    if (!std::exchange(users.is_published, false) || !is_mine) continue;
    share.blocks.push_back(users.block);
    is_due |= share.epoch / epochs_.every > users.measured / epochs_.every;
    users.measured = std::max(users.measured, share.epoch);
  }
  if (!is_due) return std::nullopt;
  return share;
}

// ---- Which measurements make up an epoch ----

bool EpochLedger::add(MeasuredShare share) {
  if (share.blocks.empty() || !std::ranges::includes(users_, share.blocks)) return false;
  if (std::ranges::find(shares_, share) != shares_.end()) return true;
  const auto place = std::ranges::upper_bound(shares_, share.epoch, {}, &MeasuredShare::epoch);
  shares_.insert(place, std::move(share));
  return true;
}

bool EpochLedger::cover_from(std::size_t first, bool takes_older) {
  std::vector<bool> is_covered(users_.back() + 1);
  std::size_t covered = 0;
  std::vector<const MeasuredShare*> taken;
  const auto offer = [&](const MeasuredShare& share) {
    const auto twice = std::ranges::count_if(share.blocks, [&](BlockId b) -> bool { return is_covered[b]; });
    if (planted(EpochBug::kCountsTwice) ? twice == std::ssize(share.blocks) : twice > 0) return;
    for (const BlockId b : share.blocks) is_covered[b] = true;
    covered += share.blocks.size();
    taken.push_back(&share);
  };
  for (std::size_t i = first; i < shares_.size(); ++i) offer(shares_[i]);
  for (std::size_t i = first; takes_older && i > 0; --i) offer(shares_[i - 1]);
  if (covered < users_.size()) return false;
  cover_.clear();
  for (const MeasuredShare* share : taken) cover_.push_back(*share);
  std::ranges::sort(cover_, {}, &MeasuredShare::blocks);  // Makes sums independent of the arrival order.
  return true;
}

std::optional<std::vector<MeasuredShare>> EpochLedger::cover(std::uint32_t epoch, std::uint32_t passed) {
  if (passed < epoch || shares_.empty()) return std::nullopt;
  const bool is_late = (passed - epoch >= kEpochsOfPatience || planted(EpochBug::kUsesOldSharesAtOnce)) &&
                       !planted(EpochBug::kWaitsForAll);
  const auto first_from = [&](std::uint32_t from) {
    return static_cast<std::size_t>(std::ranges::lower_bound(shares_, from, {}, &MeasuredShare::epoch) -
                                    shares_.begin());
  };
  // Measurements from before and after a change of owners may cover a block twice or not at all, so also try the
  // measurements of later epochs.
  std::size_t first = first_from(epoch);
  for (std::uint32_t tries = 0; tries <= 2 * kEpochsOfPatience && first < shares_.size(); ++tries) {
    if (cover_from(first, is_late)) return cover_;
    first = first_from(shares_[first].epoch + 1);
  }
  if (!is_late) return std::nullopt;
  if (cover_from(shares_.size(), true)) return cover_;
  // Still waiting after this long means that a block's new owner is stalled. Repeat the last metrics rather than show
  // no progress.
  if (passed - epoch >= 4 * kEpochsOfPatience && !cover_.empty()) return cover_;
  return std::nullopt;
}

void EpochLedger::recorded(std::uint32_t epoch) {
  if (shares_.empty()) return;
  std::vector<bool> has_newer(users_.back() + 1);
  for (std::size_t i = shares_.size(); i-- > 0;) {
    MeasuredShare& share = shares_[i];
    bool is_needed = share.epoch > epoch;
    for (const BlockId b : share.blocks) {
      is_needed |= !has_newer[b];
      has_newer[b] = true;
    }
    if (!is_needed) share.blocks.clear();
  }
  std::erase_if(shares_, [](const MeasuredShare& share) { return share.blocks.empty(); });
}

}  // namespace concerto
