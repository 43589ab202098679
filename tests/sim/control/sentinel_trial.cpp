// The sentinel on real nodes. A block is a point in the plane that each version moves. The oracle has every state that
// any owner ever had, with its time, and measures true distances: it knows nothing of ledgers and permits.
#include <algorithm>
#include <complex>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/random/rng.hpp"
#include "cluster/control/leases/lease_messages.hpp"
#include "cluster/control/sentinel/sentinel.hpp"
#include "cluster/control/sentinel/sentinel_bugs.hpp"
#include "sim/control/protocol_trial.hpp"
#include "sim/control/small_cluster.hpp"

namespace concerto::sim {
namespace {

constexpr double kTrialDrift = 0.05;         // D
constexpr std::uint64_t kTrialWithin = 200;  // T

/// The promise, equal copies after a synchronization and an end are asked of each.
enum class DriftCase : std::uint8_t {
  kSound,       ///< no fault: no synchronization, and no rank is stopped
  kOneStall,    ///< drift is noticed within T; and mended within T, or an eighth of it after the link is back
  kFarApart,    ///< round trips from half of T to several, and a fault
  kManyFaults,  ///< of every kind
};

/// All that a block has been.
class BlockHistory {
 public:
  using Point = std::complex<double>;

  BlockHistory() { add({1, 0}, {1.0, 0.0}, 0); }
  void add(const Version& version, Point point, std::uint64_t now) {
    // What an owner makes after it has been replaced is not the block's state.
    if (points_.empty() || version > newest()) states_.emplace_back(now, point);
    points_[version] = point;
  }
  [[nodiscard]] Point at(const Version& version) const { return points_.at(version); }
  [[nodiscard]] Version newest() const { return points_.rbegin()->first; }
  /// For how long the owner has been further than D from the copy.
  [[nodiscard]] std::uint64_t far_for(Point copy, std::uint64_t now) const {
    std::uint64_t since = now;
    for (std::size_t i = states_.size(); i-- > 0;) {
      if (std::abs(copy - states_[i].second) <= kTrialDrift * std::abs(states_[i].second)) break;
      since = states_[i].first;
    }
    return now - since;
  }

 private:
  std::map<Version, Point> points_;
  std::vector<std::pair<std::uint64_t, Point>> states_;
};

ClusterShape drifting_shape(DriftCase drift_case, std::uint64_t seed) {
  Random random(seed, 1);
  const bool is_far = drift_case == DriftCase::kFarApart;
  ClusterShape shape;
  shape.founders = 2 + static_cast<Rank>(random.below(2));
  shape.items = shape.users = 3;
  shape.node.is_adding = random.below(3) == 0;
  shape.node.has_deadlines = !shape.node.is_adding && seed % 3 == 0;
  shape.node.replicator.defers_puts = false;
  shape.node.epochs = is_far ? 4 : 20;
  const std::uint64_t level = random.below(8);
  shape.node.levels.fill({level == 0 ? Level::kStrong : level == 1 ? Level::kBounded : Level::kEventual, 2});
  shape.block_time = is_far ? 40 : 12;
  shape.delay = is_far ? kTrialWithin / 2 + random.below(2 * kTrialWithin) : 3;
  if (drift_case == DriftCase::kManyFaults) shape.delay += random.below(30);
  // One block at a time is on its way, so that answers overtake versions, as on a link with too little bandwidth.
  if (drift_case == DriftCase::kManyFaults && random.below(2) == 0) {
    shape.node.replicator.window_bytes = 1;
    shape.items = shape.users = 6;
    shape.node.epochs = 8;
    shape.delay = 20 + random.below(40);
  }
  shape.poll_every = is_far ? 200 : 20;
  shape.time_limit = is_far ? 600'000 : 60'000;
  return shape;
}

class WatchedCluster final : public SmallCluster {
 public:
  WatchedCluster(DriftCase drift_case, std::uint64_t seed)
      : SmallCluster(drifting_shape(drift_case, seed), seed),
        case_(drift_case),
        stride_(draw(2) == 0 ? 0.8 * kTrialDrift : 6.0 * kTrialDrift),
        histories_(blocks().size()),
        ranks_(shape().capacity) {
    if (case_ == DriftCase::kOneStall) at(20 + draw(100), [this] { stall_one_link(); });
    if (case_ == DriftCase::kFarApart) at(draw(10'000), [this] { inflict_fault(); });
    if (case_ != DriftCase::kManyFaults) return;
    for (std::uint64_t left = 1 + draw(5); left > 0; --left) at(draw(600), [this] { inflict_fault(); });
  }

 private:
  struct Watched {
    std::optional<Sentinel> sentinel;
    std::vector<BlockHistory::Point> copies;
    SentinelEffects effects;
    double clock_offset = 0.0;
    double clock_rate = 1.0;
  };

  void stall_one_link() {
    const auto to = static_cast<Rank>(draw(shape().founders));
    const auto from = static_cast<Rank>((to + 1 + draw(shape().founders - 1)) % shape().founders);
    const std::uint64_t duration = kTrialWithin / 2 + draw(kTrialWithin);
    healed_at_ = now() + duration;
    is_watcher_deaf_ = to == 0;
    stall(from, to, duration);
  }

  void inflict_fault() {
    const auto rank = static_cast<Rank>(draw(shape().founders));
    const auto other = static_cast<Rank>((rank + 1 + draw(shape().founders - 1)) % shape().founders);
    const std::uint64_t duration = 1 + draw(3 * kTrialWithin);
    switch (draw(11)) {
      case 0:
        return freeze(rank, duration);
      case 1:
        return cut(rank, other, duration);
      case 2:
        return lose(rank, duration);
      case 3:
        return expel(rank);
      case 4:
        return join(static_cast<Rank>(draw(shape().capacity)));
      case 5:
        return leave(rank);
      case 6:  // steps longer than T
        at(now() + duration, [this, rank] { slow_down(rank, 1.0); });
        return slow_down(rank, 25.0);
      case 7: {
        LeaseOrder order;
        order.moves.push_back({static_cast<BlockId>(draw(blocks().size())), rank});
        return propose(rosters().back().epoch, RosterChange::kLeased, "", encode_lease_order(order));
      }
      default:
        return stall(rank, other, duration);
    }
  }

  [[nodiscard]] double clock(Rank rank) const {
    return ranks_[rank].clock_offset + ranks_[rank].clock_rate * seconds();
  }
  [[nodiscard]] Sentinel& sentinel(Rank rank) { return *ranks_[rank].sentinel; }
  [[nodiscard]] double uniform() { return static_cast<double>(draw(1000)) / 1000.0; }

  void born(Rank rank) override {
    Watched& life = ranks_[rank] = {};
    life.copies.assign(blocks().size(), {1.0, 0.0});
    life.clock_offset = 1000.0 * uniform();
    life.clock_rate = 0.995 + 0.01 * uniform();
    SentinelOptions watching{rank, {kTrialDrift, kTrialWithin / 1000.0}};
    const ReplicatorOptions& own = options(rank).replicator;
    if (own.founders[rank] == own.incarnation) watching.exact_at = clock(rank);
    life.sentinel.emplace(watching, blocks(), shape().capacity);
  }
  void reachable(Rank rank, Rank peer) override { sentinel(rank).reachable(peer, ranks_[rank].effects); }
  void follow(Rank rank, const Roster& /*roster*/) override { sentinel(rank).membership(record(rank)); }
  [[nodiscard]] bool allows_steps(Rank rank) override { return sentinel(rank).allows_steps(clock(rank)); }

  void performed(Rank rank, const ReplicaEffect& effect) override {
    using Kind = ReplicaEffectKind;
    const Version& version = effect.message.version;
    BlockHistory& history = histories_[effect.block];
    BlockHistory::Point& copy = ranks_[rank].copies[effect.block];
    if (effect.kind == Kind::kInstall) copy = history.at(version);
    if (effect.kind == Kind::kTookOver) sentinel(rank).took_over(effect.block, version);
    const bool moves = effect.kind >= Kind::kReplace && effect.kind <= Kind::kMergeOpen;
    if (moves) {
      const auto before = std::exchange(copy, copy * std::polar(0.99 + 0.02 * uniform(), stride_ * uniform()));
      sentinel(rank).moved(effect.block, version, std::abs(copy - before), std::abs(copy), clock(rank));
    }
    if (moves || effect.kind == Kind::kTookOver || effect.kind == Kind::kEnrolled) history.add(version, copy, now());
  }

  void step_begins(Rank rank, const BlockStep& step) override {
    sentinel(rank).step_begins(step, clock(rank));
    if (!is_member(rank)) return;  // what it makes is fenced
    for (BlockId b = 0; b < blocks().size(); ++b) {
      const bool is_read =
          shape().node.is_adding ? std::ranges::count(step.blocks, b) > 0 : blocks()[b].table != step.table;
      if (!is_read || far_for(rank, b) <= kTrialWithin) continue;
      violate(fmt::format("rank {} reads block {}, which has been far for {} ms", rank, b, far_for(rank, b)));
    }
  }

  void poll(Rank rank) override {
    sentinel(rank).poll(node(rank), clock(rank), ranks_[rank].effects);
    const SentinelEffects effects = std::exchange(ranks_[rank].effects, {});
    for (const SentinelEffects::Send& sent : effects.sends) {
      send(rank, sent.peer, [this, rank, sent] { sentinel(sent.peer).received(rank, sent.message, clock(sent.peer)); });
    }
    for (const Synchronization& forced : effects.news) {
      if (forced.mended_seconds >= 0.0) check_copies_equal(rank);
    }
    if (node(0).phase() != RunPhase::kTraining) return;
    if (case_ == DriftCase::kSound && !allows_steps(rank)) violate("a rank is stopped though all is well");
    if (case_ == DriftCase::kOneStall) check_mending(rank);
  }

  [[nodiscard]] std::uint64_t far_for(Rank rank, BlockId block) const {
    return blocks()[block].is_read_by_all ? histories_[block].far_for(ranks_[rank].copies[block], now()) : 0;
  }

  void check_mending(Rank rank) {
    std::uint64_t longest = 0;
    for (BlockId b = 0; b < blocks().size(); ++b) longest = std::max(longest, far_for(rank, b));
    const bool is_noticed = sentinel(0).is_synchronizing();
    // An alarm may lie behind the stall; then the rank notices by itself, when its permit ends.
    if (is_watcher_deaf_ ? longest > kTrialWithin && allows_steps(rank)
                         : longest > 3 * kTrialWithin / 4 && !is_noticed) {
      violate("drift is not noticed in time");
    }
    if (now() > healed_at_ + kTrialWithin / 8 && longest > kTrialWithin) violate("drift is not mended in time");
    if (now() > healed_at_ + kTrialWithin / 2 && is_noticed) violate("a synchronization takes too long");
  }

  void check_copies_equal(Rank watcher) {
    for (Rank r = 0; r < ranks_.size(); ++r) {
      if (is_alive(r) && record(r).epoch > record(watcher).epoch) return;  // it has gone on
    }
    for (Rank r = 0; r < ranks_.size(); ++r) {
      if (!is_member(r) || record(watcher).members[r] != options(r).replicator.incarnation) continue;
      const Replicator& replicator = node(r).replicator();
      bool is_equal = !node(r).is_working() && replicator.is_drained();
      for (BlockId b = 0; b < blocks().size(); ++b) {
        if (blocks()[b].is_read_by_all && replicator.version(b) != histories_[b].newest()) is_equal = false;
      }
      if (!is_equal) violate(fmt::format("a synchronization is over, but rank {} is at work or behind", r));
    }
  }

  DriftCase case_;
  double stride_;  ///< of a version, at most
  std::vector<BlockHistory> histories_;
  std::vector<Watched> ranks_;
  std::uint64_t healed_at_ = 0;
  bool is_watcher_deaf_ = false;
};

std::optional<std::string> simulate_sentinel(std::uint64_t seed) {
  return WatchedCluster(std::min(static_cast<DriftCase>(seed % 8), DriftCase::kManyFaults), seed).run();
}

// NOLINTNEXTLINE(cert-err58-cpp)
const RegisteredTrial sentinel_trial({
    "sentinel",
    simulate_sentinel,
    {{SentinelBug::kPermitFromAnswer, "a permit runs from the answer's arrival"},
     {SentinelBug::kPermitOfAnyOwner, "one owner's answer makes a permit"},
     {SentinelBug::kIgnoreAge, "an owner vouches for copies that are far"},
     {SentinelBug::kSingleMoves, "small moves are not added up"},
     {SentinelBug::kForgetLostQuestion, "a lost question for a permit is not asked again"},
     {SentinelBug::kNoAlarm, "an owner keeps drift to itself"},
     {SentinelBug::kSkipDraining, "a synchronization does not wait for steps and deltas"},
     {SentinelBug::kSkipSettling, "a synchronization does not wait for copies"},
     {SentinelBug::kStayStopped, "a synchronization outlives its watcher"},
     {SentinelBug::kNoTurns, "ranks wait for permits that always come too late"},
     {SentinelBug::kTurnForAll, "all step in one rank's turn"}},
});

}  // namespace
}  // namespace concerto::sim
