// Leases and turns amid faults, and the balancer where speeds change. From global history:
//   - a version is made only by the one life that has its term, and only while that one's lease is valid;
//   - once a later term has begun no member makes a version of an earlier one, or takes one that is made after that;
//   - sgd: no two members work on an item block at once; a contribution is merged whole, into just what it has read;
//   - als under strong: every step reads what the serial schedule shows; after a loss amid a hand-over nothing older;
//   - a slow rank loses work and gets it back when it recovers; a hiccup moves nothing; the run ends.
#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cluster/control/leases/lease_balancer.hpp"
#include "cluster/control/leases/lease_bugs.hpp"
#include "cluster/planted/planted_bugs.hpp"
#include "sim/control/protocol_trial.hpp"
#include "sim/control/small_cluster.hpp"
#include "sim/replication/contents.hpp"

namespace concerto::sim {
namespace {

enum class LeaseStory : std::uint8_t { kFaults, kRecovery, kHiccup };

ClusterShape leased_shape(LeaseStory story, std::uint64_t seed) {
  auto below = [&, drawn = std::uint64_t{0}](std::uint32_t bound) mutable {
    return static_cast<std::uint32_t>(mix(seed, ++drawn) % bound);
  };
  ClusterShape shape;
  shape.node.is_adding = below(2) == 0;
  shape.node.is_leased = true;
  shape.node.levels.fill({Level::kStrong, 0});
  if (story != LeaseStory::kFaults) {
    shape.founders = shape.capacity = 2;
    shape.items = shape.users = 8;
    shape.node.epochs = story == LeaseStory::kRecovery ? 18 : 8;
    shape.poll_every = 200;
    return shape;
  }
  shape.founders = 2 + below(3);
  shape.capacity = shape.founders + 1;
  shape.items = 1 + below(8);
  shape.users = 2 + below(5);
  shape.delay = 1 + below(12);
  shape.store_delay = 1 + below(40);
  shape.node.epochs = 4;
  shape.node.blocks_per_step = 1 + below(6);
  shape.node.levels.fill({static_cast<Level>(below(4) % 3), below(3)});
  return shape;
}

class LeasedCluster final : public SmallCluster {
 public:
  LeasedCluster(LeaseStory story, std::uint64_t seed)
      : SmallCluster(leased_shape(story, seed), seed), story_(story), terms_(blocks().size(), 1) {
    if (story == LeaseStory::kRecovery) slow_down(slow_, draw(2) == 0 ? 4.0 : 20.0);
    if (story != LeaseStory::kFaults) return;
    for (std::uint64_t faults = 2 + draw(8); faults > 0; --faults) at(draw(250), [this] { cause_fault(); });
  }

 private:
  struct OfLife {
    SpeedMeter meter;
    LeaseBalancer balancer;
    std::vector<std::uint64_t> contents;  ///< by block: a hash of the contributions in its state, in their order
    std::vector<BlockId> working_on{};
    std::uint32_t roster = 0;
    bool has_lease = true;
  };

  [[nodiscard]] WeightedBlocks work() const { return {blocks(), shape().node.weights}; }
  [[nodiscard]] Incarnation life(Rank rank) const { return options(rank).replicator.incarnation; }
  [[nodiscard]] Rank any_rank() { return static_cast<Rank>(draw(shape().capacity)); }

  // ---- faults ----

  void cause_fault() {
    const Rank rank = any_rank();
    if (!is_member(rank)) return join(rank);
    switch (draw(9)) {
      case 0:
        return slow_down(rank, 3.0);
      case 1:
        return cut(rank, (rank + 1) % shape().capacity, draw(60));
      case 2:
        return stall(rank, any_rank(), 40);
      case 3:
        return leave(rank);
      case 4:
        has_lost_ = true;
        if (draw(2) != 0) return lose(rank, draw(60));
        has_expelled_ = true;
        return expel(rank);
      case 5:
      case 6:
        return let_lease_run_out(rank);
      default:
        return move_at_random();
    }
  }

  /// The store is silent, or the process stands still and wakes before it is renewed.
  void let_lease_run_out(Rank rank) {
    const std::uint64_t duration = 10 + draw(100);
    set_lease(rank, false);
    if (draw(2) == 0) freeze(rank, duration / 2);
    at(now() + duration, [this, rank] {
      if (is_member(rank)) set_lease(rank, true);
    });
  }

  void set_lease(Rank rank, bool is_valid) {
    of_.at(rank).has_lease = is_valid;
    act(rank, [=](AsynchronousNode& node, AsynchronousEffects& out) { node.lease_changed(is_valid, out); });
  }

  /// Safety must not depend on the balancer's good sense.
  void move_at_random() {
    LeaseOrder order;
    for (BlockId b = 0; b < blocks().size(); ++b) {
      if (draw(3) == 0) order.moves.push_back({b, any_rank()});
    }
    propose(rosters().back().epoch, RosterChange::kLeased, "", encode_lease_order(order));
  }

  // ---- as the service ----

  void born(Rank rank) override {
    of_.insert_or_assign(rank,
                         OfLife{{work(), rank}, LeaseBalancer(work()), std::vector<std::uint64_t>(blocks().size())});
  }

  void follow(Rank rank, const Roster& roster) override {
    of_.at(rank).roster = roster.epoch;
    if (const auto order = parse_lease_order(roster.order)) of_.at(rank).balancer.follow(*order);
  }

  void step_done(Rank rank, const BlockStep& step, double took) override {
    of_.at(rank).working_on.clear();
    const auto report = of_.at(rank).meter.step_done(record(rank), node(rank).sweep(), step.blocks, took);
    if (!report) return;
    const Rank first = node(rank).coordinator();
    send(rank, first, [this, rank, first, report = *report] {
      const auto proposal = of_.at(first).balancer.received(record(first), rank, report, seconds());
      if (!proposal || node(first).phase() != RunPhase::kTraining) return;
      propose(of_.at(first).roster, RosterChange::kLeased, proposal->reason,
              encode_lease_order({proposal->moves, node(first).sweep(), seconds()}));
    });
  }

  // ---- oracles ----

  void recorded(const Roster& roster) override {
    if (story_ == LeaseStory::kHiccup) violate("a hiccup moves blocks: " + roster.evidence);
  }

  void step_begins(Rank rank, const BlockStep& step) override {
    if (story_ != LeaseStory::kFaults) follow_story(rank, step.clock);
    if (shape().node.is_adding) return check_turn(rank, step);
    // A loss while blocks change hands may take a version and leave what was computed from it.
    const bool may_be_newer = has_expelled_ || (has_lost_ && rosters().size() > 2);
    if (node(rank).level(step).level != Level::kStrong || !is_member(rank)) return;
    for (BlockId b = 0; b < blocks().size(); ++b) {
      const SweepClock read = node(rank).replicator().clock(b);
      const SweepClock need = node(rank).need(step);
      if (blocks()[b].table == step.table || read == need || (read > need && may_be_newer)) continue;
      violate(fmt::format("rank {} reads block {} of another sweep than one process would", rank, b));
    }
  }

  void follow_story(Rank rank, SweepClock sweep) {
    if (story_ == LeaseStory::kHiccup) return slow_down(rank, rank == slow_ && sweep == 4 ? 5.0 : 1.0);
    const double share = work_shares(work(), record(rank))[slow_];
    if (sweep == 3 && share > 0.3) violate("a slow rank keeps its work");
    if (sweep == 6) slow_down(slow_, 1.0);
    if (sweep == shape().node.epochs && share < 0.35) violate("a rank that has recovered stays idle");
  }

  void check_turn(Rank rank, const BlockStep& step) {
    for (const BlockId b : step.blocks) read_[{rank, life(rank), b, step.clock}] = of_.at(rank).contents[b];
    for (const auto& [other, its] : of_) {
      const bool is_shared = std::ranges::find_first_of(step.blocks, its.working_on) != step.blocks.end();
      if (is_shared && is_member(rank) && is_member(other)) {
        violate(fmt::format("ranks {} and {} write one block at once", rank, other));
      }
    }
    of_.at(rank).working_on = step.blocks;
  }

  void performed(Rank rank, const ReplicaEffect& effect) override {
    using Kind = ReplicaEffectKind;
    const std::pair version(effect.block, effect.message.version);
    std::uint64_t& content = of_.at(rank).contents[effect.block];
    switch (effect.kind) {
      case Kind::kInstall:
        if (void_.contains(version) && is_member(rank)) violate("a version is taken that was made after its term");
        content = contents_[version];
        return;
      case Kind::kMergeReceived:
      case Kind::kMergeWritten:
      case Kind::kMergeSealed:
      case Kind::kMergeOpen:
        check_merge(rank, effect, content);
        content = mix(content, ++merges_);
        [[fallthrough]];
      case Kind::kReplace:
      case Kind::kTookOver:
      case Kind::kEnrolled:
        contents_[version] = content;
        return check_lease(rank, effect.block, effect.message.version);
      default:
        return;
    }
  }

  void check_merge(Rank rank, const ReplicaEffect& merge, std::uint64_t content) {
    const FrontierEntry& delta = merge.message.writer;
    if (!is_member(rank)) return;
    if (read_[{merge.peer, delta.incarnation, merge.block, delta.clock}] != content) {
      violate(fmt::format("rank {} has written block {} without all that was written before", merge.peer, merge.block));
    }
    if (merge.unseen > 1) violate("what was written in turn is merged in part");
  }

  void check_lease(Rank rank, BlockId block, const Version& version) {
    if (!of_.at(rank).has_lease) violate(fmt::format("rank {} writes block {} after its lease ran out", rank, block));
    const std::pair writer(rank, life(rank));
    if (holders_.try_emplace({block, version.term}, writer).first->second != writer) {
      violate(fmt::format("two ranks write block {} in term {}", block, version.term));
    }
    terms_[block] = std::max(terms_[block], version.term);
    if (version.term == terms_[block]) return;
    if (is_member(rank)) violate(fmt::format("rank {} writes block {} after it has handed it over", rank, block));
    void_.insert({block, version});
  }

  LeaseStory story_;
  Rank slow_ = static_cast<Rank>(draw(2));
  std::map<Rank, OfLife> of_;
  std::vector<Term> terms_;  ///< by block: the highest that has a version
  std::map<std::pair<BlockId, Term>, std::pair<Rank, Incarnation>> holders_;
  std::map<std::pair<BlockId, Version>, std::uint64_t> contents_;
  std::set<std::pair<BlockId, Version>> void_;  ///< made by ranks that did not know that they were expelled
  std::map<std::tuple<Rank, Incarnation, BlockId, SweepClock>, std::uint64_t> read_;
  std::uint64_t merges_ = 0;
  bool has_lost_ = false;
  bool has_expelled_ = false;  ///< a rank that lives
};

const RegisteredTrial leases_trial(  // NOLINT(cert-err58-cpp): a test program may end where it has no memory
    {"leases",
     [](std::uint64_t seed) {
       const LeaseStory calm = seed % 8 == 0 ? LeaseStory::kRecovery : LeaseStory::kHiccup;
       return LeasedCluster(seed % 8 < 2 ? calm : LeaseStory::kFaults, seed).run();
     },
     {{LeaseBug::kFinishWithoutLease, "a step is published without a lease"},
      {LeaseBug::kMergeWithoutLease, "deltas are merged without a lease"},
      {LeaseBug::kTakeOverWithoutLease, "a take-over ends without a lease"},
      {LeaseBug::kForgetRenewal, "nothing goes on after a renewal"},
      {LeaseBug::kLeaseInSameTerm, "a lease moves in the same term"},
      {LeaseBug::kKeepTurn, "a writer keeps its turn"},
      {LeaseBug::kEnrollAhead, "a newcomer takes a turn away"},
      {LeaseBug::kNeverRetire, "a lost writer stays in line"},
      {LeaseBug::kMergeTurnInPart, "a turn is merged in part"},
      {LeaseBug::kStepsOfAnyLength, "steps wait for any number of turns"},
      {BalancerBug::kNoHysteresis, "one slow round moves blocks"},
      {BalancerBug::kTakeLastBlock, "a slow rank loses its last block"}}});

}  // namespace
}  // namespace concerto::sim
