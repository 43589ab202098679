// Computes the plan of a recovery (see recovery.hpp).
#include "cluster/recovery/recovery.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "base/codec/record.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

class RecoveryPlanner {
 public:
  RecoveryPlanner(const RecoveryLayout& layout, std::span<const Inventory> members, Rank leader, Standing standing)
      : layout_(&layout), members_(members), sent_(members.size()) {
    plan_.leader = leader;
    plan_.standing = standing;
    plan_.needs.resize(members.size());
  }

  std::optional<RecoveryPlan> plan() && {
    choose_clocks();
    for (std::uint32_t b = 0; b < plan_.user_clocks.size(); ++b) {
      const std::vector<Rank> holders = holders_of_users(b);
      const std::set<std::uint32_t> newest{plan_.user_clocks[b]};
      const bool keeps_best = layout_->keeps_best_users || planted(NodeBug::kKeepReplacedUsers);
      for (const std::uint32_t epoch : keeps_best ? with_best_epoch(newest) : newest) {
        const EpochBlock users{Side::kUsers, b, epoch};
        if (!plan_block_transfers(users, holders)) plan_.missing.push_back({users, holders.front()});
      }
    }
    for (std::uint32_t b = 0; b < plan_.item_clocks.size(); ++b) {
      std::set<std::uint32_t> epochs = with_best_epoch({plan_.item_clocks[b]});
      // Keep the item factors of the last completed epoch, because user factors that are lost now or during the next
      // epoch are solved from them.
      if (is_training() && plan_.standing.are_users_apart && !planted(NodeBug::kForgetOlderItems)) {
        epochs.insert(plan_.standing.epoch);
      }
      for (const std::uint32_t epoch : epochs) {
        if (!plan_block_transfers({Side::kItems, b, epoch}, layout_->staying)) return std::nullopt;
      }
    }
    for (auto& [pair, blocks] : transfers_) plan_.transfers.push_back({pair.first, pair.second, std::move(blocks)});
    return std::move(plan_);
  }

 private:
  [[nodiscard]] bool is_training() const { return plan_.standing.phase == Standing::Phase::kTraining; }
  [[nodiscard]] bool holds(Rank place, const EpochBlock& block) const {
    return std::ranges::binary_search(members_[place].blocks, block);
  }
  /// Returns the holder of `block` that has the fewest blocks to send so far, or `kNoRank` if there is none.
  [[nodiscard]] Rank source_of(const EpochBlock& block) const {
    Rank source = kNoRank;
    for (Rank place = 0; place < members_.size(); ++place) {
      if (holds(place, block) && (source == kNoRank || sent_[place] < sent_[source])) source = place;
    }
    return source;
  }
  [[nodiscard]] bool is_held(const EpochBlock& block) const { return source_of(block) != kNoRank; }

  void choose_clocks() {
    const std::uint32_t base = is_training() ? plan_.standing.epoch : plan_.standing.best_epoch;
    plan_.user_clocks.assign(layout_->user_owners.size(), base);
    plan_.item_clocks.assign(layout_->item_blocks, base);
    // An SGD step changes both matrices, so training cannot resume from a partial epoch.
    const bool is_all_or_nothing =
        layout_->schedule == ScheduleKind::kRotating && !planted(NodeBug::kTrustUndecidedEpoch);
    if (!is_training() || is_all_or_nothing) return;
    for (std::uint32_t b = 0; b < plan_.item_clocks.size(); ++b) {
      if (is_held({Side::kItems, b, base + 1})) ++plan_.item_clocks[b];
    }
    const bool are_users_first = layout_->first_side == Side::kUsers && !planted(NodeBug::kAssumeItemsFirst);
    if ((!are_users_first && std::ranges::count(plan_.item_clocks, base) > 0) || planted(NodeBug::kRedoHalfSweep))
      return;
    const bool is_sweep_over = are_users_first && std::ranges::count(plan_.item_clocks, base + 1) > 0;
    for (std::uint32_t b = 0; b < plan_.user_clocks.size(); ++b) {
      if (is_sweep_over || is_held({Side::kUsers, b, base + 1}) || !is_held({Side::kUsers, b, base}))
        ++plan_.user_clocks[b];
    }
  }

  [[nodiscard]] std::set<std::uint32_t> with_best_epoch(std::set<std::uint32_t> epochs) const {
    if (plan_.standing.best_epoch > 0 && !planted(NodeBug::kForgetBestEpoch)) epochs.insert(plan_.standing.best_epoch);
    return epochs;
  }

  /// Returns the members that must hold a user block. If only owners have up-to-date user factors, the owner comes
  /// first.
  [[nodiscard]] std::vector<Rank> holders_of_users(std::uint32_t block) const {
    const std::vector<Rank>& staying = layout_->staying;
    if (!plan_.standing.are_users_apart) return staying;
    const Rank owner = layout_->user_owners[block];
    std::vector<Rank> holders{staying[owner]};
    if (planted(NodeBug::kNoNewCopies)) return holders;
    for (const Rank distance : layout_->successors) holders.push_back(staying[(owner + distance) % staying.size()]);
    return holders;
  }

  /// Plans the transfers that give `block` to all `places`. Returns false if no member holds it.
  bool plan_block_transfers(const EpochBlock& block, std::span<const Rank> places) {
    const Rank source = source_of(block);
    for (const Rank place : places) {
      plan_.needs[place].push_back(block);
      if (source == kNoRank || holds(place, block)) continue;
      transfers_[{source, place}].push_back(block);
      ++sent_[source];
    }
    return source != kNoRank;
  }

  const RecoveryLayout* layout_;
  std::span<const Inventory> members_;
  std::vector<std::size_t> sent_;  ///< The number of blocks that each member must send.
  std::map<std::pair<Rank, Rank>, std::vector<EpochBlock>> transfers_;
  RecoveryPlan plan_;
};

constexpr auto kInventoryCodec = make_codec<Inventory, RecordFormat::kBinary32>([](auto& fields, auto& inventory) {
  fields.each(inventory.standing, [&](auto& standing) {
    fields(standing.phase, standing.epoch, standing.best_epoch, standing.are_users_apart);
    fields.require(standing.phase <= Standing::Phase::kOver && standing.best_epoch <= standing.epoch);
  });
  fields.each(inventory.blocks, [&](auto& held) {
    fields(held.side, held.block, held.epoch);
    fields.require(held.side <= Side::kItems);
  });
  fields.require(std::ranges::adjacent_find(inventory.blocks, std::greater_equal{}) == inventory.blocks.end());
});

}  // namespace

std::vector<std::byte> encode_inventory(const Inventory& inventory) {
  return kInventoryCodec.encode(inventory);
}

std::optional<Inventory> parse_inventory(std::span<const std::byte> bytes) {
  return kInventoryCodec.decode(bytes);
}

std::vector<Rank> successor_distances(std::span<const std::string> hosts, std::uint32_t replicas) {
  // Each distance along the ring of members, with the number of members that share a host with the member at that
  // distance.
  std::vector<std::pair<std::size_t, Rank>> by_risk;
  for (Rank distance = 1; distance < hosts.size(); ++distance) {
    std::size_t together = 0;
    for (std::size_t p = 0; p < hosts.size(); ++p) together += hosts[p] == hosts[(p + distance) % hosts.size()] ? 1 : 0;
    by_risk.emplace_back(together, distance);
  }
  std::ranges::sort(by_risk);
  std::vector<Rank> distances;
  for (std::size_t k = 0; k + 1 < replicas && k < by_risk.size(); ++k) distances.push_back(by_risk[k].second);
  return distances;
}

std::optional<RecoveryPlan> plan_recovery(const RecoveryLayout& layout, std::span<const Inventory> members) {
  auto leader = std::ranges::max_element(members, {}, &Inventory::standing);
  if (planted(NodeBug::kFollowFirstMember) && members.front().standing) leader = members.begin();
  const std::optional<Standing> standing = leader->standing;
  if (!standing) return std::nullopt;
  return RecoveryPlanner(layout, members, static_cast<Rank>(leader - members.begin()), *standing).plan();
}

}  // namespace concerto
