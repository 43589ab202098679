// Compares the time since the store's last answer with the timeouts.
#include "supervise/launcher_failure_detector.hpp"

#include <algorithm>
#include <utility>

namespace concerto {
namespace {

/// Shorter silences are usually leader elections or busy disks, and are not reported.
constexpr Tick kMinReportedSilence{2'500};
/// When the store comes back, another launcher may still be blocked in a call that has to time out first.
constexpr Tick kBlockedCallTimeout{5'000};
constexpr Tick kMinSuspension{1'000};

}  // namespace

Tick LauncherFailureDetector::renewal_interval() const noexcept {
  // With etcd, renew at least once a second, because an unanswered renewal is how an outage is detected.
  return store_silence_ ? std::min(lost_after_ / 5, Tick{1'000}) : lost_after_ / 5;
}

void LauncherFailureDetector::note_running(Tick now) {
  const Tick gap = now - std::exchange(running_at_, now);
  if (store_silence_ || gap <= std::max(lost_after_ / 2, kMinSuspension)) return;
  answered_at_ = now;
  awake_at_ = now + lost_after_;
}

void LauncherFailureDetector::note_store_answer(Tick now) {
  if (may_have_expired_leases(now)) all_back_at_ = now + kBlockedCallTimeout + lost_after_;
  answered_at_ = now;
}

StoreHealth LauncherFailureDetector::store_health(Tick now) const noexcept {
  const Tick silence = now - answered_at_;
  if (silence > (store_silence_ ? *store_silence_ + renewal_interval() : lost_after_)) return StoreHealth::kLost;
  return store_silence_ && silence > kMinReportedSilence ? StoreHealth::kSilent : StoreHealth::kAnswering;
}

std::vector<std::uint32_t> LauncherFailureDetector::suspects(Tick now) const {
  const bool is_unsettled = may_have_expired_leases(now) || now < all_back_at_;
  std::vector<std::uint32_t> nodes;
  for (const auto& [node, since] : vanished_at_) {
    // A store outage explains a launcher's absence only for a limited time, so that repeated outages do not hide a dead
    // launcher forever.
    const bool is_excused =
        store_silence_ && is_unsettled && now - since < *store_silence_ + kBlockedCallTimeout + lost_after_;
    if (!is_excused && !has_just_resumed(now)) nodes.push_back(node);
  }
  return nodes;
}

}  // namespace concerto
