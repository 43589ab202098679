// Decides which partial sums make up the metrics of an epoch when the workers do not finish epochs together. These are
// state machines without a clock, thread or socket.
//
// A worker that has finished a sweep evaluates the user blocks that it has just published. The result is called a
// share. At level strong, or if steps have deadlines, a share belongs to the epoch of that sweep. Otherwise, it belongs
// to the epoch nearest to the run's mean progress. The metrics of an epoch are the sums of shares that together contain
// every block exactly once, using the earliest shares from that epoch or later. If a worker is late, its newest share
// is used instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "cluster/async/protocol/asynchronous.hpp"

namespace concerto {

/// Once the run is this many epochs past an epoch, missing partial metrics of that epoch are replaced by older ones. At
/// level strong, none is missing by then.
inline constexpr std::uint32_t kEpochsOfPatience = 2;

struct MeasuredShare {
  std::uint32_t epoch = 0;
  std::vector<BlockId> blocks;  ///< In ascending order, and never empty.
  std::vector<std::byte> sums{};
  friend bool operator==(const MeasuredShare&, const MeasuredShare&) = default;
};

[[nodiscard]] std::vector<std::byte> encode_shares(std::span<const MeasuredShare> shares);
/// Parses the output of `encode_shares`. Returns nullopt if the bytes are malformed.
[[nodiscard]] std::optional<std::vector<MeasuredShare>> parse_shares(std::span<const std::byte> bytes);

/// The epochs to evaluate, which are the multiples of `every` in (`after`, `last`]. If `every` is 0, there are none.
/// Sweep 1 is epoch `after` + 1.
struct MeasuredEpochs {
  std::uint32_t after = 0;
  std::uint32_t last = 0;
  std::uint32_t every = 1;
};

/// Decides when a worker evaluates which user blocks. An evaluation is due only if one of its blocks has reached a new
/// epoch among the `MeasuredEpochs`.
class ShareSchedule {
 public:
  /// `users` lists the user blocks in ascending order.
  ShareSchedule(std::span<const BlockId> users, const MeasuredEpochs& epochs);

  void step_begins(const AsynchronousNode& node, const BlockStep& step);
  /// Records that this worker has published a block of either matrix.
  void published(BlockId block);
  /// Returns the user blocks to evaluate before the next step, if any, with `sums` left empty. Call this between steps.
  /// Takes O(blocks) time while users are being solved.
  [[nodiscard]] std::optional<MeasuredShare> take_due(const AsynchronousNode& node);
  /// Returns whether the last step, other than a recovery step, ran at level strong.
  [[nodiscard]] bool is_in_lockstep() const noexcept { return is_in_lockstep_; }

 private:
  struct Users {
    BlockId block = 0;
    std::uint32_t measured = 0;  ///< The last epoch for which the block was evaluated.
    bool is_published = false;   ///< Whether the block has been published and still awaits evaluation.
  };

  std::vector<Users> users_;
  MeasuredEpochs epochs_;
  SweepClock clock_ = 0;
  SweepClock epoch_ = 0;  ///< The epoch of the last step, which is its sweep minus the skipped sweeps.
  bool is_in_lockstep_ = false;
  bool is_adding_ = false;
  bool has_deadlines_ = false;
  std::uint32_t amid_ = 0;  ///< The half-sweep of the last step, or 0 if that step completed its half-sweep.
  bool has_published_ = false;
};

/// Stores the partial metrics (`MeasuredShare`) that may still be needed. The coordinator stores those of all workers.
/// Every other worker stores its own, in case the coordinator changes.
class EpochLedger {
 public:
  explicit EpochLedger(std::span<const BlockId> users) : users_(users.begin(), users.end()) {}

  /// Adds the partial metrics of some user blocks. They may arrive in any order and more than once. Returns false if
  /// `share` has no blocks, or a block that is not a user block.
  [[nodiscard]] bool add(MeasuredShare share);
  /// Returns the partial metrics that add up to those of `epoch`, sorted by their first block, or nullopt if they are
  /// not available yet. `passed` is the number of epochs that the run has completed.
  [[nodiscard]] std::optional<std::vector<MeasuredShare>> cover(std::uint32_t epoch, std::uint32_t passed);
  /// Notes that the metrics of all epochs up to `epoch` are recorded, and drops the partial metrics that are no longer
  /// needed.
  void recorded(std::uint32_t epoch);
  [[nodiscard]] std::span<const MeasuredShare> shares() const noexcept { return shares_; }

 private:
  /// Picks non-overlapping shares from `shares_[first]` onward, and then backward from there if `takes_older` is set.
  /// If they cover all user blocks, stores them in `cover_` and returns true.
  [[nodiscard]] bool cover_from(std::size_t first, bool takes_older);

  std::vector<BlockId> users_;
  std::vector<MeasuredShare> shares_;  ///< Sorted by epoch.
  std::vector<MeasuredShare> cover_;   ///< The last set of partial metrics that was found to cover all user blocks.
};

}  // namespace concerto
