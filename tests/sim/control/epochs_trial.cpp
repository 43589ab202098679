// The measuring of epochs (epoch_ledger.hpp) beside real nodes that are slow, frozen, cut off, lost and new.
// Invariants: a record has every block of users exactly once; under strong, while members stay, as that very epoch left
// it; records keep up with the run's progress whoever is late; and at the end the members' shares give all the rest.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/async/epochs/epoch_ledger.hpp"
#include "cluster/async/epochs/epoch_ledger_bugs.hpp"
#include "cluster/control/leases/lease_messages.hpp"
#include "sim/control/protocol_trial.hpp"
#include "sim/control/small_cluster.hpp"

namespace concerto::sim {
namespace {

constexpr std::uint32_t kMeasuredEpochs = 10;

ClusterShape shape_for_epochs(std::uint64_t seed) {
  ClusterShape shape;
  shape.items = 3;
  shape.node.epochs = kMeasuredEpochs;
  shape.node.is_adding = seed / 3 % 3 == 0;
  shape.node.has_deadlines = seed / 3 % 3 == 1;
  const Level level = seed % 3 == 0 ? Level::kStrong : seed % 3 == 1 ? Level::kBounded : Level::kEventual;
  shape.node.levels.fill({level, level == Level::kBounded ? 2U : 0U});
  return shape;
}

class EpochsTrial final : public SmallCluster {
 public:
  explicit EpochsTrial(std::uint64_t seed) : SmallCluster(shape_for_epochs(seed), seed) {
    for (BlockId b = 0; b < shape().users; ++b) users_.push_back(shape().items + b);
    ranks_.resize(shape().capacity, newborn());
    for (auto faults = draw(3); faults > 0; --faults) at(20 + draw(250), [this] { disturb(); });
  }

  std::optional<std::string> judge() {
    if (auto violation = run(); violation || has_changed_) return violation;
    Measuring& first = ranks_.front();
    for (Rank r = 1; r < shape().founders; ++r) {
      for (const MeasuredShare& share : ranks_[r].ledger.shares()) take(0, share);
    }
    if (first.recorded + 1 == kMeasuredEpochs || first.ledger.cover(first.recorded + 1, 1000)) return std::nullopt;
    return "an epoch is left without figures";
  }

 private:
  struct Measuring {
    ShareSchedule schedule;
    EpochLedger ledger;
    std::uint32_t recorded = 0;
    Rank coordinator = kNoRank;
  };

  [[nodiscard]] Measuring newborn() const { return {{users_, {0, kMeasuredEpochs - 1, 1}}, EpochLedger(users_)}; }

  void disturb() {
    const auto rank = static_cast<Rank>(draw(3));
    const auto kind = draw(7);
    has_changed_ |= kind >= 3;
    if (kind == 0) slow_down(rank, 3.0);
    if (kind == 1) freeze(rank, draw(300));
    if (kind == 2) cut(rank, (rank + 1) % 3, draw(60));
    if (kind == 3) lose(rank, draw(60));
    if (kind == 4) leave(rank);
    if (kind == 5) join(is_member(0) ? 3 : 0);
    if (kind == 6) {
      LeaseOrder order;
      order.moves.push_back({users_[draw(users_.size())], rank});
      propose(rosters().back().epoch, RosterChange::kLeased, "", encode_lease_order(order));
    }
  }

  void born(Rank rank) override { ranks_[rank] = newborn(); }
  void step_begins(Rank rank, const BlockStep& step) override { ranks_[rank].schedule.step_begins(node(rank), step); }
  void step_done(Rank rank, const BlockStep& /*step*/, double /*seconds*/) override { measure(rank); }
  void performed(Rank rank, const ReplicaEffect& effect) override {
    if (effect.kind == ReplicaEffectKind::kReplace) ranks_[rank].schedule.published(effect.block);
  }
  void reachable(Rank rank, Rank peer) override {
    tell_records(rank, peer);
    if (peer != ranks_[rank].coordinator) return;
    for (const MeasuredShare& share : ranks_[rank].ledger.shares()) tell_share(rank, share);
  }
  void poll(Rank rank) override {
    const Rank coordinator = node(rank).coordinator();
    if (coordinator == kNoRank) return;
    if (!node(rank).is_working()) measure(rank);
    const bool is_new = std::exchange(ranks_[rank].coordinator, coordinator) != coordinator;
    if (coordinator == rank) return make_records(rank);
    if (is_new) reachable(rank, coordinator);
  }

  /// Its sums are the clocks of its blocks.
  void measure(Rank rank) {
    auto share = ranks_[rank].schedule.take_due(node(rank));
    if (!share) return;
    for (const BlockId b : share->blocks)
      share->sums.push_back(static_cast<std::byte>(node(rank).replicator().clock(b)));
    take(rank, *share);
    tell_share(rank, *share);
  }
  void take(Rank rank, const MeasuredShare& share) {
    if (!ranks_[rank].ledger.add(share)) violate("a share is refused");
  }
  void tell_share(Rank rank, const MeasuredShare& share) {
    const Rank to = ranks_[rank].coordinator;
    if (to != rank && to != kNoRank) send(rank, to, [this, to, share] { take(to, share); });
  }
  void tell_records(Rank rank, Rank to) {
    send(rank, to, [this, to, recorded = ranks_[rank].recorded] {
      ranks_[to].recorded = std::max(ranks_[to].recorded, recorded);
      ranks_[to].ledger.recorded(ranks_[to].recorded);
    });
  }

  void make_records(Rank rank) {
    Measuring& own = ranks_[rank];
    const auto passed = static_cast<std::uint32_t>(node(rank).progress());
    while (own.recorded + 1 < kMeasuredEpochs) {
      const auto shares = own.ledger.cover(own.recorded + 1, passed);
      if (!shares) {
        if (!has_changed_ && own.recorded > 0 && passed > own.recorded + kEpochsOfPatience)
          violate("records fall behind");
        return;
      }
      check(++own.recorded, *shares);
      own.ledger.recorded(own.recorded);
      for (Rank r = 0; r < shape().capacity; ++r) {
        if (r != rank) tell_records(rank, r);
      }
    }
  }

  void check(std::uint32_t epoch, const std::vector<MeasuredShare>& shares) {
    const bool is_exact = shape().node.levels[0].level == Level::kStrong && !has_changed_;
    std::vector<BlockId> counted;
    for (const MeasuredShare& share : shares) {
      counted.insert(counted.end(), share.blocks.begin(), share.blocks.end());
      if (is_exact && share.sums != std::vector(share.blocks.size(), static_cast<std::byte>(epoch))) {
        violate("strong epoch " + std::to_string(epoch) + " has the sums of another");
      }
    }
    std::ranges::sort(counted);
    if (counted != users_) violate("epoch " + std::to_string(epoch) + " does not have each block once");
  }

  std::vector<BlockId> users_;
  std::vector<Measuring> ranks_;
  bool has_changed_ = false;  ///< members or owners
};

// NOLINTNEXTLINE(cert-err58-cpp): registration
const RegisteredTrial epochs_trial({"epochs",
                                    [](std::uint64_t seed) { return EpochsTrial(seed).judge(); },
                                    {{EpochBug::kCountsTwice, "a block counts for both its owners"},
                                     {EpochBug::kUsesOldSharesAtOnce, "older sums stand in at once"},
                                     {EpochBug::kWaitsForAll, "records wait for a late rank"}}});

}  // namespace
}  // namespace concerto::sim
