// Decides whether a missing launcher has failed or the store is to blame. Does no I/O, and takes the time as an
// argument.
//
// A launcher's key disappears when its lease expires. After an etcd outage, this also happens to live launchers, which
// then take a new lease. For a limited time, a launcher is therefore not suspected while etcd is silent, or before all
// have had time to come back. The built-in store is part of launcher 0, and has the same timeout as any launcher.
// However, a launcher that was itself suspended, for example along with the whole job, does not count that time against
// the others.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "cluster/membership/heartbeat.hpp"  // Tick

namespace concerto {

enum class StoreHealth : std::uint8_t { kAnswering, kSilent, kLost };

class LauncherFailureDetector {
 public:
  /// `store_silence` is how long to wait for etcd, or nullopt for the built-in store. The store is assumed to have
  /// answered at `now`.
  LauncherFailureDetector(Tick lost_after, std::optional<Tick> store_silence, Tick now)
      : lost_after_(lost_after), store_silence_(store_silence), answered_at_(now), running_at_(now) {}

  /// Returns the interval at which a launcher renews its lease, which lasts for `lost_after`.
  [[nodiscard]] Tick renewal_interval() const noexcept;
  /// Records that this launcher is running, in order to detect suspensions. Call it several times a second, and before
  /// each query.
  void note_running(Tick now);
  /// Returns true shortly after this launcher was suspended, if the store is the built-in one. Leases may then have
  /// expired only because the whole job was suspended.
  [[nodiscard]] bool has_just_resumed(Tick now) const noexcept { return now < awake_at_; }
  /// Records that the store has renewed this launcher's lease.
  void note_store_answer(Tick now);
  void note_vanished(std::uint32_t node, Tick now) { vanished_at_.emplace(node, now); }
  /// Forgets a missing launcher that has come back or has been dealt with.
  void forget(std::uint32_t node) { vanished_at_.erase(node); }

  [[nodiscard]] StoreHealth store_health(Tick now) const noexcept;
  /// Returns the launchers whose absence is not explained by a store outage or a suspension, in ascending order.
  [[nodiscard]] std::vector<std::uint32_t> suspects(Tick now) const;

 private:
  [[nodiscard]] bool may_have_expired_leases(Tick now) const noexcept { return now - answered_at_ > lost_after_ / 2; }

  Tick lost_after_;
  std::optional<Tick> store_silence_;
  Tick answered_at_;
  Tick running_at_;
  Tick awake_at_{0};
  Tick all_back_at_{0};
  std::map<std::uint32_t, Tick> vanished_at_;
};

}  // namespace concerto
