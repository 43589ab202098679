// See round_agreement.hpp.
#include "comm/nccl/round_agreement.hpp"

#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"
#include "base/gpu/device_counters.hpp"

namespace concerto {

RoundAgreement::RoundAgreement(Communicator& hosts, const OperationTag& tag, std::uint32_t rounds,
                               std::span<const std::uint64_t> digests)
    : hosts_(&hosts), tag_(tag), mine_(hosts.size()), theirs_(hosts.size()) {
  CONCERTO_CHECK(digests.size() == 2 * mine_.size(), "an agreement needs two digests for each worker");
  const Rank self = hosts.rank();
  std::uint64_t balance = 0;
  Pieces pieces;
  for (Rank peer = 0; peer < hosts.size(); ++peer) {
    Claim& claim = mine_[peer];
    if (peer != self) claim = {.gives = digests[std::size_t{2} * peer], .takes = digests[std::size_t{2} * peer + 1]};
    balance += checksum(little_endian(self, peer, claim.gives)) - checksum(little_endian(peer, self, claim.takes));
    pieces.to.emplace_back(std::as_bytes(std::span(&claim, 1)));
    pieces.from.emplace_back(std::as_writable_bytes(std::span(&theirs_[peer], 1)));
  }
  for (Claim& claim : mine_) claim.balance = balance;
  add_device_count(DeviceCount::kHostAgreements);
  exchange_ = hosts.exchange(tag.as(tag.kind, rounds), pieces);
}

std::optional<CommFailure> RoundAgreement::disagreement() const {
  const auto failure = [&](const std::string& what, std::vector<Rank> suspects) {
    return CommFailure{
        {FailureKind::kMismatch, fmt::format("{}: {}", to_string(tag_), what)}, tag_, std::move(suspects)};
  };
  std::uint64_t balance = 0;
  for (Rank peer = 0; peer < mine_.size(); ++peer) {
    const Claim& mine = mine_[peer];
    const Claim& theirs = theirs_[peer];
    balance += theirs.balance;
    const auto [own, other] =
        mine.takes != theirs.gives ? std::pair(mine.takes, theirs.gives) : std::pair(mine.gives, theirs.takes);
    if (own == other) continue;
    const std::string sizes =
        tag_.kind == OperationKind::kInPlace ? fmt::format(" of {} and {} bytes", own, other) : "";
    return failure(fmt::format("ranks {} and {} have planned different sizes{}", hosts_->rank_at(hosts_->rank()),
                               hosts_->rank_at(peer), sizes),
                   {peer});
  }
  if (balance != 0) return failure("two other workers have planned different sizes", {});
  return std::nullopt;
}

}  // namespace concerto
