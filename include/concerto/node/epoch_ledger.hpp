// Of which sums the figures of an epoch are made where ranks have no common end of one. State machines: no clock,
// thread or socket.
//
// A rank that has finished a sweep measures a share: the blocks of users that it has just published. Under strong the
// share is of that sweep's epoch, else of the one nearest to the run's mean progress. The figures of an epoch are the
// sums of shares that have every block exactly once: the first ones of that epoch or a later one. For a rank that is
// late, its newest share stands in.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "concerto/node/asynchronous.hpp"

namespace concerto {

/// By how many epochs the run is past one when older shares stand in. Under strong all of it have come by then.
inline constexpr std::uint32_t kEpochsOfPatience = 2;

struct MeasuredShare {
  std::uint32_t epoch = 0;
  std::vector<BlockId> blocks;  ///< ascending, at least one
  std::vector<std::byte> sums{};
  friend bool operator==(const MeasuredShare&, const MeasuredShare&) = default;
};

[[nodiscard]] std::vector<std::byte> encode_shares(std::span<const MeasuredShare> shares);
/// Nothing for other bytes than those.
[[nodiscard]] std::optional<std::vector<MeasuredShare>> parse_shares(std::span<const std::byte> bytes);

/// The epochs after `after` up to `last` that `every` divides; none where that is 0. Sweep 1 is epoch `after` + 1.
struct MeasuredEpochs {
  std::uint32_t after = 0;
  std::uint32_t last = 0;
  std::uint32_t every = 1;
};

/// When a rank measures what: a block at most once in an epoch.
class ShareSchedule {
 public:
  /// `users`: their blocks, ascending.
  ShareSchedule(std::span<const BlockId> users, const MeasuredEpochs& epochs);

  void step_begins(const AsynchronousNode& node, const BlockStep& step);
  /// This rank has published a block, of any table.
  void published(BlockId block);
  /// Between steps: what is to be measured before the next one, without sums. O(blocks) while users are being solved.
  [[nodiscard]] std::optional<MeasuredShare> take_due(const AsynchronousNode& node);
  /// The last step was under strong.
  [[nodiscard]] bool is_in_lockstep() const noexcept { return is_in_lockstep_; }

 private:
  struct Users {
    BlockId block = 0;
    std::uint32_t measured = 0;  ///< the last epoch
    bool is_published = false;   ///< in this sweep
  };

  std::vector<Users> users_;
  MeasuredEpochs epochs_;
  SweepClock clock_ = 0;
  SweepClock epoch_ = 0;  ///< The last step counted as this epoch when it began.
  bool is_in_lockstep_ = false;
  bool is_adding_ = false;
  bool has_deadlines_ = false;
  std::uint32_t amid_ = 0;  ///< The half-sweep in which the last step has left work to do, or 0.
  bool has_published_ = false;
};

/// The shares that may yet be needed: a rank's own, for the next coordinator, and on the coordinator everybody's.
class EpochLedger {
 public:
  explicit EpochLedger(std::span<const BlockId> users) : users_(users.begin(), users.end()) {}

  /// In any order, also twice. False: it has other blocks than those of users.
  [[nodiscard]] bool add(MeasuredShare share);
  /// The shares of `epoch` by their first blocks, where the run has `passed` so many; nothing: not yet.
  [[nodiscard]] std::optional<std::vector<MeasuredShare>> cover(std::uint32_t epoch, std::uint32_t passed);
  /// All epochs up to this one have their records.
  void recorded(std::uint32_t epoch);
  [[nodiscard]] std::span<const MeasuredShare> shares() const noexcept { return shares_; }

 private:
  /// Takes what fits: from shares_[first] on, then perhaps backwards from there. Whether that has made `cover_`.
  [[nodiscard]] bool cover_from(std::size_t first, bool takes_older);

  std::vector<BlockId> users_;
  std::vector<MeasuredShare> shares_;  ///< by epoch
  std::vector<MeasuredShare> cover_;   ///< the last that was found
};

}  // namespace concerto
