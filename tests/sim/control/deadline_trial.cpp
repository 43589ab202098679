// Jobs with deadlines, whose workers are slow, freeze, come and go, and are told at some point that they have
// converged.
//
//   - No step reads a block that is staler than its level allows, and the last half-sweep reads no stale block.
//   - A worker solves its stalest blocks first.
//   - A half-sweep ends only after half of the workers have published their blocks.
//   - Under eventual, the others keep training while any one worker stands still, but do not use up the epochs.
//   - The job ends, and the last update of every user belongs to the last sweep.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <fmt/format.h>

#include "cluster/async/protocol/deadline_bugs.hpp"
#include "cluster/control/leases/lease_messages.hpp"
#include "sim/control/protocol_trial.hpp"
#include "sim/control/small_cluster.hpp"
#include "sim/replication/contents.hpp"

namespace concerto::sim {
namespace {

bool has_standstill(std::uint64_t seed) {
  return seed % 8 == 0;
}

ClusterShape shape_with_deadlines(std::uint64_t seed) {
  std::uint64_t state = mix(seed, 11);
  const auto below = [&](std::uint32_t bound) { return static_cast<std::uint32_t>(mix(++state, 1) % bound); };
  ClusterShape shape;
  shape.founders = 2 + below(3);
  shape.capacity = shape.founders + 1;
  shape.items = has_standstill(seed) ? 2 * shape.founders : 1 + below(8);
  shape.users = shape.founders + below(5);
  shape.delay = 1 + below(below(3) == 0 ? 30 : 4);
  shape.time_limit = 200'000;
  shape.node.has_deadlines = true;
  shape.node.epochs = has_standstill(seed) ? 30 : 1 + below(12);
  shape.node.levels.fill({has_standstill(seed) || below(2) == 0 ? Level::kEventual : Level::kBounded, below(3)});
  return shape;
}

class DeadlineTrial final : public SmallCluster {
 public:
  explicit DeadlineTrial(std::uint64_t seed)
      : SmallCluster(shape_with_deadlines(seed), seed), updates_(blocks().size()) {
    if (has_standstill(seed)) {
      at(1 + draw(100), [this] { stand_still(static_cast<Rank>(draw(shape().founders))); });
      return;
    }
    const std::uint64_t horizon = shape().node.epochs * shape().block_time * 5;
    for (auto faults = draw(6); faults > 0; --faults) at(draw(horizon), [this] { disturb(); });
    if (draw(2) == 0) converges_at_ = draw(horizon);
  }

  std::optional<std::string> judge() {
    if (auto violation = run()) return violation;
    const AsynchronousNode& first = node(rosters().back().members.front().rank);
    for (BlockId b = 0; b < blocks().size(); ++b) {
      // A lost worker may have solved its users before it heard which sweep is the last.
      const bool is_closed = updates_[b].is_last || blocks()[b].table == Side::kItems || has_lost_workers_;
      if (first.replicator().clock(b) < first.last_sweep() || !is_closed)
        return fmt::format("block {} ends without the last sweep", b);
    }
    return std::nullopt;
  }

 private:
  void stand_still(Rank rank) {
    constexpr std::uint64_t kDuration = 2000;
    const Rank other = (rank + 1) % shape().founders;
    freeze(rank, kDuration);
    converges_at_ = now() + kDuration;
    at(now() + kDuration - 1, [this, other, before = node(other).position().sweep()] {
      if (node(other).position().sweep() < before + 8) violate("eventual waits for one worker");
      if (node(other).progress() > before + 4) violate("the epochs run out without one worker");
    });
  }

  void disturb() {
    const auto a = static_cast<Rank>(draw(shape().capacity));
    const auto b = static_cast<Rank>(draw(shape().capacity));
    const std::uint64_t kind = draw(11);
    if (kind <= 1) slow_down(a, static_cast<double>(2 + draw(kind == 0 ? 8 : 40)));
    if (kind == 2) freeze(a, draw(500));
    if (kind == 3 || kind == 4) cut(a, b, draw(700));
    if (kind == 5) stall(a, b, draw(300));
    if (kind == 6) lose(a, draw(300));
    if (kind == 7) expel(a);
    if (kind == 8) leave(a);
    if (kind == 9) join(a);
    if (kind == 10) {
      const LeaseOrder order{{{static_cast<BlockId>(draw(blocks().size())), a}}};
      propose(rosters().back().epoch, RosterChange::kLeased, "", encode_lease_order(order));
    }
    has_lost_workers_ |= kind >= 6 && kind <= 8;
  }

  void poll(Rank rank) override {
    const AsynchronousNode& own = node(rank);
    if (converges_at_ && now() >= *converges_at_ && own.is_coordinator()) act(rank, &AsynchronousNode::close_soon);
    for (; ended_.half_sweep < own.position().half_sweep; ++ended_.half_sweep) check_quorum();
  }

  void check_quorum() {
    if (rosters().size() > 1) return;
    std::set<Rank> owners;
    std::set<Rank> late;
    for (BlockId b = 0; b < blocks().size(); ++b) {
      if (blocks()[b].table != ended_.table()) continue;
      owners.insert(record(0).places[b].owner);
      if (updates_[b].clock < ended_.sweep()) late.insert(record(0).places[b].owner);
    }
    if (2 * late.size() > owners.size()) violate("a half-sweep has ended without a quorum");
  }

  void step_begins(Rank rank, const BlockStep& step) override {
    const Replicator& replicas = node(rank).replicator();
    const bool is_of_users = step.table == Side::kUsers;
    const TableLevel level = step.is_last && is_of_users ? TableLevel{Level::kBounded, 0} : shape().node.levels[0];
    for (BlockId b = 0; b < blocks().size(); ++b) {
      if (blocks()[b].table != step.table) {
        if (!allows(level, is_of_users ? step.clock : step.clock - 1, replicas.clock(b)))
          violate(fmt::format("sweep {} reads block {} of sweep {}", step.clock, b, replicas.clock(b)));
      } else if (replicas.owns(b) && replicas.clock(b) < replicas.clock(step.blocks.front())) {
        violate(fmt::format("block {} is passed over, although it is later", b));
      }
    }
  }

  void step_done(Rank /*rank*/, const BlockStep& step, double /*seconds*/) override {
    for (const BlockId b : step.blocks) updates_[b] = step;
  }

  std::vector<BlockStep> updates_;  ///< The last step of each block.
  JobPosition ended_;
  std::optional<std::uint64_t> converges_at_;
  bool has_lost_workers_ = false;
};

// NOLINTNEXTLINE(cert-err58-cpp): registration
const RegisteredTrial deadline_trial(
    {"deadline",
     [](std::uint64_t seed) { return DeadlineTrial(seed).judge(); },
     {{DeadlineBug::kNeedsMajority, "a deadline needs more than half the workers"},
      {DeadlineBug::kWaitsForAnswer, "a worker waits for its only peer to answer"},
      {DeadlineBug::kNeedsNoQuorum, "the fastest worker sets the deadline"},
      {DeadlineBug::kSkipsNeededSweep, "a block skips a sweep that a reader needs"},
      {DeadlineBug::kCountsStandstill, "sweeps without a worker count as epochs"},
      {DeadlineBug::kLateGoLast, "late blocks do not go first"},
      {DeadlineBug::kClosesWithoutAll, "the last sweep has a deadline"},
      {DeadlineBug::kClosesInThePast, "a sweep becomes the last one too late"},
      {DeadlineBug::kEndsWithoutAnswers, "the job ends before all know its last sweep"},
      {DeadlineBug::kForgetsPosition, "a new connection is not told the half-sweep"}}});

}  // namespace
}  // namespace concerto::sim
