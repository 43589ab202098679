// Recoveries under strong (see recovery_run.hpp).
#include "sim/membership/recovery_run.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <map>
#include <ranges>
#include <stdexcept>
#include <utility>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/recovery/recovery.hpp"

namespace concerto::sim {
namespace {

class RecoveryRun {
 public:
  explicit RecoveryRun(std::uint64_t seed) : random_(seed, 0x5245'4356), replicas_(1 + draw(3)), members_(1 + draw(4)) {
    layout_.kind = static_cast<Kind>(draw(3));
    if (layout_.kind != Kind::kReplicated) {
      layout_.home = draw(2) == 0 ? Side::kUsers : Side::kItems;
      layout_.keeps_best = draw(2) == 0;
    }
    layout_.draws_start = draw(2) == 0;
    plan_.standing.is_home_apart = is_sgd();
    lay_out();
    for (Member& member : members_) member.standing = plan_.standing;
    for (const Side side : kSides) {
      for (std::uint32_t b = 0; b < kBlocks; ++b) {
        for (const Rank place : holders(side, b)) members_[place].held[{side, b, 0}] = 0;
      }
    }
  }

  void run() {
    for (bool is_done = false; !is_done;) {
      is_hit_ = false;
      if (!recover()) return;
      if (!is_hit_ && layout_.staying.size() < members_.size()) {
        std::erase_if(members_, [](const Member& member) { return member.is_leaving; });
        continue;
      }
      for (bool goes_on = true; goes_on && !is_hit_ && plan_.standing.epoch<kEpochs; goes_on = draw(3)> 0)
        train_epoch();
      is_done = !is_hit_ && plan_.standing.epoch == kEpochs;
      change_members();
    }
  }

 private:
  using Kind = RecoveryLayout::Kind;
  static constexpr std::array kSides{Side::kItems, Side::kUsers};  // in the order of their sweeps
  static constexpr std::uint32_t kBlocks = 3;                      // of a side
  static constexpr std::uint32_t kEpochs = 5;

  struct Member {
    std::optional<Standing> standing;
    std::map<EpochBlock, std::uint32_t> held;  ///< which computation each comes from
    bool is_leaving = false;
  };

  static void require(bool holds, const char* otherwise) {
    if (!holds) throw std::logic_error(otherwise);
  }
  std::uint32_t draw(std::size_t below) { return static_cast<std::uint32_t>(random_.below(below)); }
  [[nodiscard]] bool is_sgd() const { return layout_.kind == Kind::kRotating; }
  [[nodiscard]] bool is_mirrored() const { return layout_.kind == Kind::kMirrored; }
  /// Returns whether only the owner of a block and its successors hold it.
  [[nodiscard]] bool is_apart(Side side) const { return is_mirrored() || (is_sgd() && side == layout_.home); }
  /// Partitioned rows are solved in place, unless training stops early.
  [[nodiscard]] bool keeps_best(Side side) const { return !is_apart(side) || layout_.keeps_best; }
  /// Returns whether the first epoch begins anew after every change.
  [[nodiscard]] bool starts_over() const { return is_mirrored() && layout_.draws_start && plan_.standing.epoch == 0; }
  [[nodiscard]] bool does_any_hold(const EpochBlock& block) const {
    return std::ranges::any_of(members_, [&](const Member& member) { return member.held.contains(block); });
  }
  /// From a drawn moment on, the parts of what is under way happen or not.
  bool happens() {
    is_hit_ = is_hit_ || draw(60) == 0;
    return !is_hit_ || draw(2) == 0;
  }

  /// The owner first.
  [[nodiscard]] std::vector<Rank> holders(Side side, std::uint32_t block) const {
    std::vector<Rank> places = layout_.staying;
    std::ranges::rotate(places, places.begin() + layout_.owners_of(side)[block]);
    if (is_apart(side)) places.resize(1 + layout_.successors.size());
    return places;
  }
  void read(Rank place, const EpochBlock& block) {
    const auto& held = members_[place].held;
    require(held.contains(block), "a member lacks a block that it must have");
    require(held.at(block) == valid_[block], "a member has a block of a computation that was given up");
  }
  void read_side(Rank place, Side side, std::uint32_t epoch) {
    for (std::uint32_t b = 0; b < kBlocks; ++b) read(place, {side, b, epoch});
  }
  void make(Rank place, const EpochBlock& block) {
    require(!does_any_hold(block), "a block is computed that a member holds");
    members_[place].held[block] = ++valid_[block];
  }

  void change_members() {
    for (std::uint32_t lost = is_hit_ ? draw(3) : 0; lost > 0 && members_.size() > 1; --lost) {
      members_.erase(members_.begin() + draw(members_.size()));
      ++lost_;
    }
    if (members_.size() < 5 && draw(3) > 0) members_.emplace(members_.begin() + draw(members_.size() + 1));
    if (draw(5) == 0) members_[draw(members_.size())].is_leaving = true;
    if (std::ranges::all_of(members_, &Member::is_leaving)) members_.front().is_leaving = false;
  }

  void lay_out() {
    layout_.staying.clear();
    for (Rank place = 0; place < members_.size(); ++place) {
      if (!members_[place].is_leaving) layout_.staying.push_back(place);
    }
    for (std::vector<Rank>& owners : layout_.owners) {
      owners.resize(kBlocks);
      for (Rank& owner : owners) owner = draw(layout_.staying.size());
    }
    layout_.successors =
        successor_distances(std::vector<std::string>(layout_.staying.size()), is_sgd() ? replicas_ : 1);
    spare_copies_ = std::min(spare_copies_, layout_.successors.size());
  }

  /// False: only newcomers are left.
  bool plan_and_transfer() {
    std::vector<Inventory> inventories;
    std::optional<Standing> furthest;
    for (const Member& member : members_) {
      inventories.push_back({member.standing, {}});
      for (const auto& [block, computation] : member.held) inventories.back().blocks.push_back(block);
      furthest = std::max(furthest, member.standing);
    }
    std::optional<RecoveryPlan> plan = plan_recovery(layout_, inventories);
    require(plan.has_value() == furthest.has_value(), "a run ends though a member holds its state");
    if (!plan) return false;
    plan_ = *std::move(plan);
    require(plan_.standing == furthest, "an epoch that a member has decided is trained again");
    judge_lost_work();
    for (const auto& [from, to, blocks] : plan_.transfers) {
      for (const EpochBlock& block : blocks) {
        read(from, block);
        require(!members_[to].held.contains(block), "a block is sent to a member that has it");
        if (happens()) members_[to].held[block] = members_[from].held[block];
      }
    }
    return true;
  }

  void judge_lost_work() {
    const std::uint32_t next = plan_.standing.epoch + 1;
    const bool are_items_solved = std::ranges::count(clocks(Side::kItems), next) == kBlocks;
    for (const Side side : kSides) {
      const bool keeps_work =
          !is_sgd() && !starts_over() && (side == Side::kItems || is_mirrored() || are_items_solved);
      for (std::uint32_t b = 0; b < kBlocks; ++b) {
        require(clocks(side)[b] == next || !keeps_work || !does_any_hold({side, b, next}), "solved rows are dropped");
        require(clocks(side)[b] < next || keeps_work, "training goes on from rows that do not belong to the run");
      }
    }
    for (const auto& [block, owner] : plan_.missing) {
      require(is_apart(block.side) && (lost_ > spare_copies_ || starts_over()), "a block is missing without a cause");
      require(block.epoch == clocks(block.side)[block.block] || keeps_best(block.side),
              "a block is solved again although the next epoch has replaced it");
      require(owner == holders(block.side, block.block).front(), "a block is solved again by another than its owner");
    }
  }

  /// With mirrors, the owners serve the rows from which lost ones are solved. They may have only the next version.
  void read_for_lost_rows(std::uint32_t epoch) {
    for (const Side side : kSides) {
      for (std::uint32_t b = 0; b < kBlocks; ++b) {
        if (std::ranges::contains(plan_.missing, EpochBlock{side, b, epoch}, &RecoveryPlan::Missing::block)) continue;
        const Rank owner = holders(side, b).front();
        const bool is_replaced = epoch == plan_.standing.epoch && !members_[owner].held.contains({side, b, epoch});
        read(owner, {side, b, is_replaced ? epoch + 1 : epoch});
      }
    }
  }

  void make_missing() {
    for (const auto& [block, owner] : plan_.missing) {
      if (is_mirrored()) {
        read_for_lost_rows(block.epoch);
      } else {
        read_side(owner, other_side(layout_.home), block.epoch);
      }
      if (happens()) make(owner, block);
    }
  }

  bool recover() {
    lay_out();
    if (!plan_and_transfer()) return false;
    if (!is_hit_ && !plan_.missing.empty()) {
      make_missing();
      require(is_hit_ || (plan_and_transfer() && plan_.missing.empty()), "blocks are missing after they were made");
    }
    if (is_hit_) return true;
    for (const Rank place : layout_.staying) {
      if (!happens()) continue;
      members_[place].standing = plan_.standing;
      std::erase_if(members_[place].held,
                    [&](const auto& held) { return !std::ranges::binary_search(plan_.needs[place], held.first); });
    }
    for (const Side side : kSides) {
      for (std::uint32_t b = 0; b < kBlocks; ++b) {
        for (const Rank place : holders(side, b)) {
          read(place, {side, b, clocks(side)[b]});
          if (plan_.standing.best_epoch > 0 && keeps_best(side)) read(place, {side, b, plan_.standing.best_epoch});
        }
      }
    }
    if (is_hit_) return true;  // some may still stand at the epoch before, whose copies were not made again
    lost_ = 0;
    spare_copies_ = layout_.successors.size();
    return true;
  }

  std::vector<std::uint32_t>& clocks(Side side) { return plan_.clocks.at(static_cast<std::size_t>(side)); }

  /// With mirrors, a repeated epoch solves a block again from what the interrupted one has left of it.
  void solve(const EpochBlock& block) {
    const std::vector<Rank> places = holders(block.side, block.block);
    const EpochBlock before{block.side, block.block, clocks(block.side)[block.block]};
    read(places.front(), before);
    const Side fixed = other_side(block.side);
    for (std::uint32_t b = 0; b < kBlocks; ++b) {
      const std::uint32_t in_serial_run = block.side == Side::kUsers ? block.epoch : block.epoch - 1;
      read(is_apart(fixed) ? holders(fixed, b).front() : places.front(),
           {fixed, b, is_mirrored() ? clocks(fixed)[b] : in_serial_run});
    }
    const bool is_saved = is_sgd() || (before.epoch == plan_.standing.best_epoch && keeps_best(block.side) &&
                                       !(is_mirrored() && before.epoch == 0));
    if (!is_saved) members_[places.front()].held.erase(before);
    make(places.front(), block);
    for (const Rank place : places | std::views::drop(1)) {
      if (!happens()) continue;
      members_[place].held[block] = valid_[block];
      if (!is_saved) members_[place].held.erase(before);
    }
  }

  void train_epoch() {
    Standing next = plan_.standing;
    if (++next.epoch == 1 || !layout_.keeps_best || draw(3) > 0) next.best_epoch = next.epoch;
    if (next.epoch == kEpochs) next.phase = Standing::Phase::kOver;
    for (const Side side : kSides) {
      for (std::uint32_t b = 0; b < kBlocks; ++b) {
        const bool is_due = clocks(side)[b] < next.epoch || is_mirrored();
        if (is_due && happens()) solve({side, b, next.epoch});
        clocks(side)[b] = next.epoch;
      }
      if (is_hit_) return;
    }
    for (Member& member : members_) {
      std::erase_if(member.held, [&](const auto& held) {
        return held.first.epoch + 1 < next.epoch && held.first.epoch != plan_.standing.best_epoch;
      });
      if (happens()) member.standing = next;
    }
    plan_.standing = next;
  }

  Random random_;
  std::uint32_t replicas_;
  std::vector<Member> members_;
  RecoveryLayout layout_;
  RecoveryPlan plan_;
  std::map<EpochBlock, std::uint32_t> valid_;  ///< the last computation of each
  bool is_hit_ = false;                        ///< by a fault, under this roster
  std::size_t lost_ = 0;                       ///< members, since all were last supplied
  std::size_t spare_copies_ = 0;               ///< of the home side: the fewest that a layout has had since
};

}  // namespace

std::optional<std::string> simulate_recovery(std::uint64_t seed) {
  try {
    RecoveryRun(seed).run();
  } catch (const std::logic_error& violation) {
    return violation.what();
  }
  return std::nullopt;
}

}  // namespace concerto::sim
