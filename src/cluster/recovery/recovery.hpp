// Plans where training resumes after a membership change, and which worker sends which blocks to which. The
// plan is a pure function of what the members hold, so every member computes the same one.
//
// A block is written once per epoch, so the epoch identifies its version. With mirrors, a block has a single holder,
// and carries the number of an epoch as soon as that may have changed it. Two rules keep this true and allow a recovery
// to be interrupted at any point. No worker drops a version until all workers have what the plan gives them. No worker
// runs a step until all workers have dropped what the plan does not list.
#pragma once

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// The version of a block at the end of an epoch. Epoch 0 has the initial factors.
struct EpochBlock {
  Side side = Side::kUsers;
  std::uint32_t block = 0;
  std::uint32_t epoch = 0;
  // NOLINTNEXTLINE(modernize-use-nullptr): the 0 of a comparison that the compiler writes
  friend auto operator<=>(const EpochBlock&, const EpochBlock&) = default;
};

/// How far training has progressed, as far as one member knows. A greater value means further progress.
struct Standing {
  enum class Phase : std::uint8_t {
    kTraining,
    kOver,  ///< Training is over, and only the result remains to be computed.
  };
  Phase phase = Phase::kTraining;
  std::uint32_t epoch = 0;       ///< The number of completed epochs.
  std::uint32_t best_epoch = 0;  ///< The epoch whose factors are kept for the result, or 0 if there is none.
  bool is_home_apart = false;    ///< Whether SGD has left the rows of the home side current only on their owners.
  // NOLINTNEXTLINE(modernize-use-nullptr,readability-implicit-bool-conversion): as above
  friend auto operator<=>(const Standing&, const Standing&) = default;
};

/// The progress and the block versions that a member holds.
struct Inventory {
  std::optional<Standing> standing;  ///< Empty for a joining worker, which has no state yet.
  std::vector<EpochBlock> blocks;    ///< In ascending order.
  friend bool operator==(const Inventory&, const Inventory&) = default;
};
/// Encodes an inventory with 9 bytes per block, and parses it. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::vector<std::byte> encode_inventory(const Inventory& inventory);
[[nodiscard]] std::optional<Inventory> parse_inventory(std::span<const std::byte> bytes);

/// Chooses the members that keep replicas of each member's users, as distances along the ring of members. Returns
/// `replicas` - 1 distances, or fewer if there are too few members. The distances that most often lead to a different
/// host come first. `hosts` is indexed by position in the membership view.
[[nodiscard]] std::vector<Rank> successor_distances(std::span<const std::string> hosts, std::uint32_t replicas);

/// Describes which member must hold which blocks after the recovery.
struct RecoveryLayout {
  enum class Kind : std::uint8_t {
    kReplicated,  ///< Every member holds every block.
    kMirrored,    ///< Only its owner holds a block.
    kRotating,    ///< SGD. Owners and their successors hold the home side, and every member the other.
  };
  Kind kind = Kind::kReplicated;
  Side home = Side::kUsers;
  std::vector<Rank> staying;  ///< The positions of the members that continue training.
  /// By side, the owner of each block, as an index into `staying`.
  std::array<std::vector<Rank>, 2> owners;
  /// The members that hold an owner's replicas, as offsets from the owner's index in `staying`, which wrap around.
  std::vector<Rank> successors;
  /// Whether partitioned blocks of `Standing::best_epoch` must be kept. If false, that epoch is always the last one,
  /// and newer blocks replace its blocks.
  bool keeps_best = true;
  /// Whether the initial factors can be drawn again. With mirrors, the first epoch then starts over from them.
  bool draws_start = true;

  [[nodiscard]] const std::vector<Rank>& owners_of(Side side) const {
    return owners.at(static_cast<std::size_t>(side));
  }
};

/// The result of `plan_recovery`. Members are identified by their positions in the membership view.
struct RecoveryPlan {
  struct Transfer {
    Rank from = 0;
    Rank to = 0;
    std::vector<EpochBlock> blocks;
  };
  /// A block that no member holds. Its owner recomputes it after the transfers.
  struct Missing {
    EpochBlock block;
    Rank owner = 0;
  };
  Rank leader = 0;  ///< The member whose training history all members adopt.
  Standing standing;
  /// By side and block, the epoch of the version that training resumes from. A replicated block that is ahead of
  /// `standing` is not solved again.
  std::array<std::vector<std::uint32_t>, 2> clocks;
  /// The versions that each member needs, in ascending order. It may drop all others.
  std::vector<std::vector<EpochBlock>> needs;
  std::vector<Transfer> transfers;  ///< At most one for each pair of sender and receiver.
  std::vector<Missing> missing;     ///< These blocks must be recreated. A second plan then distributes them.
};

/// Plans the recovery. `members` is indexed by position in the membership view. Returns nullopt if the members have no
/// state from which training can resume. Takes O(members * blocks * log blocks) time.
[[nodiscard]] std::optional<RecoveryPlan> plan_recovery(const RecoveryLayout& layout,
                                                        std::span<const Inventory> members);

}  // namespace concerto
