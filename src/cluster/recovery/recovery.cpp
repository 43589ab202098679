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
    for (const Side side : {Side::kUsers, Side::kItems}) {
      const bool can_be_solved = side == layout_->home || (is_mirrored() && !planted(NodeBug::kSolveOnlyHome));
      const bool keeps_best = !can_be_solved || layout_->keeps_best || planted(NodeBug::kKeepReplacedBlocks);
      for (std::uint32_t b = 0; b < clocks(side).size(); ++b) {
        const std::vector<Rank> holders = holders_of(side, b);
        const std::set<std::uint32_t> newest{clocks(side)[b]};
        for (const std::uint32_t epoch : keeps_best ? with_best_epoch(newest) : newest) {
          if (plan_block_transfers({side, b, epoch}, holders)) continue;
          if (!can_be_solved) return std::nullopt;
          plan_.missing.push_back({{side, b, epoch}, holders.front()});
        }
      }
    }
    for (auto& [pair, blocks] : transfers_) plan_.transfers.push_back({pair.first, pair.second, std::move(blocks)});
    return std::move(plan_);
  }

 private:
  [[nodiscard]] bool is_training() const { return plan_.standing.phase == Standing::Phase::kTraining; }
  [[nodiscard]] bool is_mirrored() const { return layout_->kind == RecoveryLayout::Kind::kMirrored; }
  [[nodiscard]] std::vector<std::uint32_t>& clocks(Side side) {
    return plan_.clocks.at(static_cast<std::size_t>(side));
  }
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
    for (const Side side : {Side::kUsers, Side::kItems}) clocks(side).assign(layout_->owners_of(side).size(), base);
    // An SGD step changes both matrices, so training cannot resume from a partial epoch.
    const bool is_all_or_nothing =
        layout_->kind == RecoveryLayout::Kind::kRotating && !planted(NodeBug::kTrustUndecidedEpoch);
    const bool starts_over =
        is_mirrored() && base == 0 && layout_->draws_start && !planted(NodeBug::kContinueColdEpoch);
    if (!is_training() || is_all_or_nothing || starts_over) return;
    const bool keeps_any_users = is_mirrored() && !planted(NodeBug::kDropNewerUsers);
    for (const Side side : {Side::kItems, Side::kUsers}) {
      for (std::uint32_t b = 0; b < clocks(side).size(); ++b) clocks(side)[b] += is_held({side, b, base + 1}) ? 1 : 0;
      // Users that were solved from items of which some are lost do not belong to the run.
      if ((!keeps_any_users && std::ranges::count(clocks(side), base) > 0) || planted(NodeBug::kRedoHalfSweep)) return;
    }
  }

  [[nodiscard]] std::set<std::uint32_t> with_best_epoch(std::set<std::uint32_t> epochs) const {
    if (plan_.standing.best_epoch > 0 && !planted(NodeBug::kForgetBestEpoch)) epochs.insert(plan_.standing.best_epoch);
    return epochs;
  }

  /// Returns the members that must hold a block. If it is current only on its owner, the owner comes first.
  [[nodiscard]] std::vector<Rank> holders_of(Side side, std::uint32_t block) const {
    const std::vector<Rank>& staying = layout_->staying;
    const Side home = planted(NodeBug::kAssumeUsersAtHome) ? Side::kUsers : layout_->home;
    if (!is_mirrored() && (side != home || !plan_.standing.is_home_apart)) return staying;
    const Rank owner = layout_->owners_of(side)[block];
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
    fields(standing.phase, standing.epoch, standing.best_epoch, standing.is_home_apart);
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
