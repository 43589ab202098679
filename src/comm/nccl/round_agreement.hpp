// NCCL knows no tags and trusts its callers, so workers that disagree on sizes hang or write where they must not. The
// hosts therefore compare their plans before NCCL sees them.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "comm/communicator.hpp"

namespace concerto {

/// One exchange between the hosts, after which every worker knows whether all pairs of workers agree. The object must
/// live until that exchange has ended or `hosts` has been aborted.
class RoundAgreement {
 public:
  /// Starts the exchange. The arguments are those of `DeviceCollectives::agree_on_rounds`. If the kind of the tag is
  /// kInPlace, the digests are the sizes of one round, and a failure names them.
  RoundAgreement(Communicator& hosts, const OperationTag& tag, std::uint32_t rounds,
                 std::span<const std::uint64_t> digests);

  [[nodiscard]] bool is_complete() const noexcept { return exchange_->state() == OperationState::kDone; }
  /// Requires is_complete(). Returns nullopt if all workers agree, and otherwise a failure of the kind kMismatch.
  [[nodiscard]] std::optional<CommFailure> disagreement() const;

 private:
  /// What a worker tells one peer.
  struct Claim {
    std::uint64_t gives = 0;
    std::uint64_t takes = 0;
    /// A checksum of all that the worker sends, minus one of all that it expects. If all workers agree, their balances
    /// add up to zero. This tells a worker about a disagreement between two others.
    std::uint64_t balance = 0;
  };

  const Communicator* hosts_;
  OperationTag tag_;
  std::vector<Claim> mine_;
  std::vector<Claim> theirs_;
  OperationHandle exchange_;
};

}  // namespace concerto
