// Compares the time since the store's last answer with the timeouts.
#include "supervise/peer_judge.hpp"

#include <algorithm>
#include <utility>

namespace concerto {
namespace {

/// Shorter silences are usually leader elections or busy disks, and are not reported.
constexpr Tick kSilenceWorthAWord{2'500};
/// When the store comes back, another launcher may still be blocked in a call that has to time out first.
constexpr Tick kCallThatHangs{5'000};
constexpr Tick kShortestStandstill{1'000};

}  // namespace

Tick PeerJudge::renewal() const noexcept {
  // Renewals are also how an etcd outage is detected.
  return store_silence_ ? std::min(lost_after_ / 5, Tick{1'000}) : lost_after_ / 5;
}

void PeerJudge::running(Tick now) {
  const Tick gap = now - std::exchange(running_at_, now);
  if (store_silence_ || gap <= std::max(lost_after_ / 2, kShortestStandstill)) return;
  answered_at_ = now;
  awake_at_ = now + lost_after_;
}

void PeerJudge::answered(Tick now) {
  if (may_have_cost_leases(now)) all_back_at_ = now + kCallThatHangs + lost_after_;
  answered_at_ = now;
}

StoreHealth PeerJudge::store(Tick now) const noexcept {
  const Tick silence = now - answered_at_;
  if (silence > (store_silence_ ? *store_silence_ + renewal() : lost_after_)) return StoreHealth::kLost;
  return store_silence_ && silence > kSilenceWorthAWord ? StoreHealth::kSilent : StoreHealth::kAnswering;
}

std::vector<std::uint32_t> PeerJudge::suspects(Tick now) const {
  const bool is_unsettled = may_have_cost_leases(now) || now < all_back_at_;
  std::vector<std::uint32_t> nodes;
  for (const auto& [node, since] : vanished_at_) {
    // The excuse has a time limit, so that a store with repeated outages does not hide a dead launcher forever.
    const bool is_excused =
        store_silence_ && is_unsettled && now - since < *store_silence_ + kCallThatHangs + lost_after_;
    if (!is_excused && !has_just_woken(now)) nodes.push_back(node);
  }
  return nodes;
}

}  // namespace concerto
