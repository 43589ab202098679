// Where training under strong goes on after a change of members, and who sends which blocks to whom: a pure function
// of what the members hold, that each computes alike.
//
// A block is written once in an epoch, so the epoch names its version. That stays true, and a recovery may be broken
// off anywhere, by two rules: nobody drops a version before all have what the plan gives them, and nobody takes a step
// before all have dropped what it does not name.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/node/node.hpp"

namespace concerto {

/// A block as an epoch has left it; epoch 0 has the initial values.
struct EpochBlock {
  Side side = Side::kUsers;
  std::uint32_t block = 0;
  std::uint32_t epoch = 0;
  // NOLINTNEXTLINE(modernize-use-nullptr): the 0 of a comparison that the compiler writes
  friend auto operator<=>(const EpochBlock&, const EpochBlock&) = default;
};

/// How far a member knows training to be. The greater is the later.
struct Standing {
  enum class Phase : std::uint8_t {
    kTraining,
    kUnmeasured,  ///< trained under another level
    kOver,        ///< only the result is left to make
  };
  Phase phase = Phase::kTraining;
  std::uint32_t epoch = 0;       ///< complete ones
  std::uint32_t best_epoch = 0;  ///< that is kept; 0: none
  bool are_users_apart = false;
  // NOLINTNEXTLINE(modernize-use-nullptr,readability-implicit-bool-conversion): as above
  friend auto operator<=>(const Standing&, const Standing&) = default;
};

/// What a member holds.
struct Inventory {
  std::optional<Standing> standing;  ///< nothing: a newcomer
  std::vector<EpochBlock> blocks;    ///< in order
  friend bool operator==(const Inventory&, const Inventory&) = default;
};
/// 9 bytes a block; and back, nothing for other bytes.
[[nodiscard]] std::vector<std::byte> encode_inventory(const Inventory& inventory);
[[nodiscard]] std::optional<Inventory> parse_inventory(std::span<const std::byte> bytes);

/// How many places after a member, round the ring, those are who keep replicas of its users: `replicas` - 1 distances,
/// fewer where members are. Those that lead to other hosts most often come first. `hosts`: by place.
[[nodiscard]] std::vector<Rank> successor_distances(std::span<const std::string> hosts, std::uint32_t replicas);

/// Who is to hold what.
struct RecoveryLayout {
  ScheduleKind schedule = ScheduleKind::kAlternating;
  std::vector<Rank> staying;  ///< places of the members that go on
  std::uint32_t item_blocks = 0;
  std::vector<Rank> user_owners;   ///< by block; indices into `staying`
  std::vector<Rank> successors;    ///< distances in `staying`
  bool keeps_best_users = true;    ///< Otherwise the kept epoch is always the last, and newer users replace its users.
  Side first_side = Side::kItems;  ///< See NodeOptions.
};

/// Members are named by their places.
struct RecoveryPlan {
  struct Transfer {
    Rank from = 0;
    Rank to = 0;
    std::vector<EpochBlock> blocks;
  };
  /// Users that nobody holds. After the transfers their owner has the items of their epoch.
  struct Missing {
    EpochBlock block;
    Rank owner = 0;
  };
  Rank leader = 0;  ///< whose course all take
  Standing standing;
  /// By block: the epoch of the version that training goes on from. One that is beyond the standing's is not solved
  /// again.
  std::vector<std::uint32_t> user_clocks;
  std::vector<std::uint32_t> item_clocks;
  std::vector<std::vector<EpochBlock>> needs;  ///< by place, in order: all else may be dropped
  std::vector<Transfer> transfers;             ///< one for a pair at most
  std::vector<Missing> missing;                ///< to be made; then another plan spreads them
};

/// `members`: by place. Nothing where they have no training to go on with. O(members * blocks * log blocks).
[[nodiscard]] std::optional<RecoveryPlan> plan_recovery(const RecoveryLayout& layout,
                                                        std::span<const Inventory> members);

}  // namespace concerto
