// Recoveries under strong (see recovery_run.hpp).
#include "sim/membership/recovery_run.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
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
    layout_.schedule = static_cast<ScheduleKind>(draw(3));
    layout_.item_blocks = kBlocks;
    if (layout_.schedule == ScheduleKind::kSumming && draw(2) == 0) layout_.first_side = Side::kUsers;
    layout_.keeps_best_users = layout_.schedule == ScheduleKind::kAlternating || draw(2) == 0;
    for (Member& member : members_) {
      member.standing = Standing{.are_users_apart = layout_.schedule != ScheduleKind::kAlternating};
      for (std::uint32_t b = 0; b < kBlocks; ++b)
        member.held.insert({{{Side::kUsers, b, 0}, 0}, {{Side::kItems, b, 0}, 0}});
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
  static constexpr std::uint32_t kBlocks = 3;  // of a side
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
  [[nodiscard]] bool is_sgd() const { return layout_.schedule == ScheduleKind::kRotating; }
  [[nodiscard]] bool are_users_first() const { return layout_.first_side == Side::kUsers; }
  /// Partitioned users are solved in place, unless training stops early.
  [[nodiscard]] bool keeps_best(Side side) const { return side == Side::kItems || layout_.keeps_best_users; }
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
    std::ranges::rotate(places, places.begin() + layout_.user_owners[block]);
    if (side == Side::kUsers && plan_.standing.are_users_apart) places.resize(1 + layout_.successors.size());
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
    layout_.user_owners.resize(kBlocks);
    for (Rank& owner : layout_.user_owners) owner = draw(layout_.staying.size());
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

  void judge_lost_work() const {
    const std::uint32_t next = plan_.standing.epoch + 1;
    const bool may_users_be_solved = are_users_first() || std::ranges::count(plan_.item_clocks, next) == kBlocks;
    for (std::uint32_t b = 0; b < kBlocks && !is_sgd(); ++b) {
      require(plan_.item_clocks[b] == next || !does_any_hold({Side::kItems, b, next}), "solved items are dropped");
      require(plan_.user_clocks[b] == next || !may_users_be_solved || !does_any_hold({Side::kUsers, b, next}),
              "solved users are dropped");
    }
    require(plan_.missing.empty() || (lost_ > spare_copies_ && plan_.standing.are_users_apart),
            "users are missing without a cause");
  }

  void make_missing() {
    for (const auto& [block, owner] : plan_.missing) {
      read_side(owner, Side::kItems, are_users_first() ? std::min(block.epoch, plan_.standing.epoch) : block.epoch);
      if (happens()) make(owner, block);
    }
  }

  bool recover() {
    lay_out();
    if (!plan_and_transfer()) return false;
    if (!is_hit_ && !plan_.missing.empty()) {
      make_missing();
      require(is_hit_ || (plan_and_transfer() && plan_.missing.empty()), "users are missing after they were made");
    }
    if (is_hit_) return true;
    for (const Rank place : layout_.staying) {
      if (!happens()) continue;
      members_[place].standing = plan_.standing;
      std::erase_if(members_[place].held,
                    [&](const auto& held) { return !std::ranges::binary_search(plan_.needs[place], held.first); });
    }
    for (const Side side : {Side::kUsers, Side::kItems}) {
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

  std::vector<std::uint32_t>& clocks(Side side) { return side == Side::kUsers ? plan_.user_clocks : plan_.item_clocks; }

  void solve(const EpochBlock& block) {
    const std::vector<Rank> places = holders(block.side, block.block);
    const EpochBlock before{block.side, block.block, block.epoch - 1};
    read(places.front(), before);
    if (block.side == Side::kUsers) {
      read_side(places.front(), Side::kItems, are_users_first() ? before.epoch : block.epoch);
    } else {
      for (std::uint32_t b = 0; b < kBlocks; ++b)
        read(holders(Side::kUsers, b).front(), {Side::kUsers, b, are_users_first() ? block.epoch : before.epoch});
    }
    make(places.front(), block);
    const bool is_saved = is_sgd() || (before.epoch == plan_.standing.best_epoch && keeps_best(block.side)) ||
                          (block.side == Side::kItems && plan_.standing.are_users_apart);
    for (const Rank place : places) {
      if (place == places.front() || happens()) {
        members_[place].held[block] = valid_[block];
        if (!is_saved) members_[place].held.erase(before);
      }
    }
  }

  void train_epoch() {
    Standing next = plan_.standing;
    if (++next.epoch == 1 || !layout_.keeps_best_users || draw(3) > 0) next.best_epoch = next.epoch;
    if (next.epoch == kEpochs) next.phase = Standing::Phase::kOver;
    for (const Side side : {layout_.first_side, other_side(layout_.first_side)}) {
      for (std::uint32_t b = 0; b < kBlocks; ++b) {
        const bool is_due = std::exchange(clocks(side)[b], next.epoch) < next.epoch || is_sgd();
        if (is_due && happens()) solve({side, b, next.epoch});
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
  std::size_t spare_copies_ = 0;               ///< of users: the fewest that a layout has had since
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
