// Whose silence it is: a launcher's or the store's. Pure; time is an argument.
//
// A launcher's key vanishes when its lease ends. After an etcd has stood still, that happens to living launchers too,
// which then take a new lease. So nobody is suspected while the store is silent, nor until all have had the time to
// come back. An embedded store is launcher 0, and gets no more patience than any launcher; but a launcher that has
// stood still itself, as in a job that was suspended, holds that time against nobody.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "concerto/node/failure_detector.hpp"  // Tick

namespace concerto {

enum class StoreHealth : std::uint8_t { kAnswering, kSilent, kLost };

class PeerJudge {
 public:
  /// `store_silence`: how long the store is waited for; nothing where it is embedded. It has answered `now`.
  PeerJudge(Tick lost_after, std::optional<Tick> store_silence, Tick now)
      : lost_after_(lost_after), store_silence_(store_silence), answered_at_(now), running_at_(now) {}

  /// How often a launcher renews its lease, which lasts `lost_after`.
  [[nodiscard]] Tick renewal() const noexcept;
  /// This launcher runs. Several times a second, and before each question.
  void running(Tick now);
  /// Leases of the embedded store may have ended only because the whole job stood still.
  [[nodiscard]] bool has_just_woken(Tick now) const noexcept { return now < awake_at_; }
  /// The store has renewed this launcher's lease.
  void answered(Tick now);
  void vanished(std::uint32_t node, Tick now) { vanished_at_.emplace(node, now); }
  /// It is back, or has been dealt with.
  void forget(std::uint32_t node) { vanished_at_.erase(node); }

  [[nodiscard]] StoreHealth store(Tick now) const noexcept;
  /// Launchers whose absence the store does not explain, ascending.
  [[nodiscard]] std::vector<std::uint32_t> suspects(Tick now) const;

 private:
  [[nodiscard]] bool may_have_cost_leases(Tick now) const noexcept { return now - answered_at_ > lost_after_ / 2; }

  Tick lost_after_;
  std::optional<Tick> store_silence_;
  Tick answered_at_;
  Tick running_at_;
  Tick awake_at_{0};
  Tick all_back_at_{0};
  std::map<std::uint32_t, Tick> vanished_at_;
};

}  // namespace concerto
