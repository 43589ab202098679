// Runs whose dial is turned while ranks are slow, freeze, come and go, links break and blocks move. What must be true:
//
//   a change is for a sweep that no member has begun, and that the run reaches
//   every step reads what the level of its sweep promises, and hot blocks within their own bound; under strong nothing
//     newer either, unless it repeats a step whose result was lost with its rank while later ones survived
//   under strong, no two ranks add to one block at a time
//   after eventual, ranks that are behind do not replay the sweeps before a change
//   blocks are really updated `epochs` times in the mean, no rank counts more than were, and strong ends with one sweep
//   for all no wish is answered twice or left unanswered, and the run ends
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cluster/async/replication/turns.hpp"
#include "cluster/control/leases/lease_messages.hpp"
#include "cluster/control/level_change/dial_protocol.hpp"
#include "cluster/planted/level_change_bugs.hpp"
#include "sim/control/protocol_trial.hpp"
#include "sim/control/small_cluster.hpp"
#include "sim/replication/contents.hpp"

namespace concerto::sim {
namespace {

DialSetting draw_dial_setting(const std::function<std::uint32_t(std::uint32_t)>& below) {
  DialSetting setting;
  for (TableLevel& table : setting.levels) table = {static_cast<Level>(std::min(below(4), 2U)), below(3)};
  if (below(4) > 0) setting.levels[1] = setting.levels[0];
  setting.steps = {1 + below(3), 1 + below(3)};
  return setting;
}

ClusterShape draw_dialed_shape(std::uint64_t seed) {
  std::uint64_t state = mix(seed, 7);
  const auto below = [&](std::uint32_t bound) { return static_cast<std::uint32_t>(mix(++state, 1) % bound); };
  ClusterShape shape;
  shape.founders = 1 + below(4);
  shape.capacity = shape.founders + 1;
  shape.items = 2 + below(4);
  shape.users = shape.founders + below(3);
  shape.delay = 1 + below(below(3) == 0 ? 40 : 4);
  shape.store_delay = 1 + below(30);
  shape.node.is_adding = below(3) == 0;
  shape.node.is_leased = below(5) == 0;
  shape.node.epochs = 4 + below(12);
  const DialSetting start = draw_dial_setting(below);
  shape.node.levels = start.levels;
  shape.node.steps = start.steps;
  std::map<BlockId, std::uint32_t> hot;
  if (below(4) == 0) hot[0] = below(3);
  if (!hot.empty() && below(2) == 0) hot[shape.items] = below(3);
  shape.adjust_blocks = [hot](std::vector<ReplicatedBlock>& blocks) {
    for (const auto& [block, max_lag] : hot) {
      blocks[block].is_hot = true;
      blocks[block].max_lag = max_lag;
    }
  };
  shape.node.has_deadlines = !shape.node.is_adding && below(3) == 0;
  return shape;
}

class DialedCluster final : public SmallCluster {
 public:
  explicit DialedCluster(std::uint64_t seed) : SmallCluster(draw_dialed_shape(seed), seed) {
    changes_.emplace_back().wish.setting = {shape().node.levels, shape().node.steps};
    const std::uint64_t horizon = shape().node.epochs * shape().block_time * 4;
    if (draw(2) == 0) slow_down(below(shape().founders), static_cast<double>(2 + draw(6)));
    for (std::uint64_t wishes = 1 + draw(4); wishes > 0; --wishes) {
      const std::uint64_t time = draw(horizon);
      at(time, [this] { unheard_.push_back(draw_dial_setting([this](std::uint32_t n) { return below(n); })); });
      for (std::uint64_t faults = draw(3); faults > 0; --faults) {
        at(draw(2) == 0 ? time + draw(40) : draw(horizon), [this] { disturb(); });
      }
    }
  }

  std::optional<std::string> judge() {
    const auto violation = run();
    return violation ? violation : judge_end();
  }

 private:
  struct Member {
    DialProtocol protocol;
    std::size_t changes = 0;  ///< that it has followed
    SweepClock begun = 0;
    std::vector<BlockId> writes_alone{};
  };

  std::uint32_t below(std::uint32_t bound) { return static_cast<std::uint32_t>(draw(bound)); }

  void disturb() {
    const Rank a = below(shape().capacity);
    const Rank b = below(shape().capacity);
    const std::uint64_t lasts = 1 + draw(200);
    const auto move_blocks = [&] {
      LeaseOrder order;
      for (BlockId block = below(3); block < blocks().size(); block += 1 + below(5)) order.moves.push_back({block, a});
      propose(rosters().back().epoch, RosterChange::kLeased, "", encode_lease_order(order));
    };
    const std::vector<std::function<void()>> faults{[&] { cut(a, b, lasts); }, [&] { stall(a, b, lasts); },
                                                    [&] { freeze(a, lasts); }, [&] { lose(a, lasts); },
                                                    [&] { expel(a); },         [&] { join(a); },
                                                    [&] { leave(a); },         move_blocks};
    faults[draw(faults.size())]();
  }

  // ---- the protocol at work ----

  void turn(Rank rank, const std::function<void(DialProtocol&, const DialContext&)>& event) {
    act(rank, [this, rank, event](AsynchronousNode& node, AsynchronousEffects& of_node) {
      DialEffects out;
      event(members_.at(rank).protocol, {node, of_node, out, seconds()});
      for (const auto& sent : out.sends) {
        send(rank, sent.peer, [this, rank, sent] {
          turn(sent.peer, [=](DialProtocol& p, const DialContext& c) { p.received(rank, sent.message, c); });
        });
      }
      if (out.proposal)
        propose(out.proposal->after, RosterChange::kDialed, "", encode_dial_change(out.proposal->change));
      for (const auto& refusal : out.refusals) answered(refusal.wish);
      if (out.proposal) open_wishes_.at(out.proposal->change.wish.request).is_with_store = true;
    });
  }

  void born(Rank rank) override { members_.insert_or_assign(rank, Member{DialProtocol(rank, 0.04)}); }

  void reachable(Rank rank, Rank peer) override {
    turn(rank, [peer](DialProtocol& p, const DialContext& c) { p.reachable(peer, c.out); });
  }

  void follow(Rank rank, const Roster& roster) override {
    turn(rank, [this, rank, roster](DialProtocol& p, const DialContext& c) {
      const bool is_in_time = c.node.is_coordinator() && c.node.phase() == RunPhase::kTraining;
      const auto change = p.follow(roster, c);
      if (change) ++members_.at(rank).changes;
      if (change && is_in_time) to_be_reached_ = change->sweep;
    });
  }

  void poll(Rank rank) override {
    check_progress(rank);
    if (!unheard_.empty() && node(rank).is_coordinator()) {
      const DialWish wish{unheard_.back(), DialCause::kOperator, "", std::to_string(++wishes_)};
      unheard_.pop_back();
      open_wishes_[wish.request] = {&node(rank)};
      turn(rank, [wish](DialProtocol& p, const DialContext& c) { p.wish(wish, c); });
    }
    if (members_.at(rank).protocol.has_wish()) turn(rank, &DialProtocol::poll);
  }

  // ---- the oracle ----

  [[nodiscard]] std::size_t updates_of_epoch() const {
    return shape().node.is_adding ? std::size_t{shape().items} * shape().founders : blocks().size();
  }

  void check_progress(Rank rank) {
    const double counted = node(rank).progress() * static_cast<double>(updates_of_epoch());
    if (!counts_updates() || counted < static_cast<double>(updates_) + 0.5) return;
    violate(fmt::format("rank {} counts {:.1f} updates, of {} that were begun", rank, counted, updates_));
  }

  void answered(const DialWish& wish) {
    if (open_wishes_.erase(wish.request) == 0) violate("a wish is answered twice");
  }

  void recorded(const Roster& roster) override {
    const auto change = roster.change == RosterChange::kDialed ? parse_dial_change(roster.order) : std::nullopt;
    if (!change) return;
    answered(change->wish);
    changes_.push_back(*change);
    for (const RosterMember& member : roster.members) {
      if (members_.at(member.rank).begun < change->sweep) continue;
      violate(fmt::format("the level changes at sweep {}, which rank {} has begun", change->sweep, member.rank));
    }
  }

  [[nodiscard]] std::size_t change_of(SweepClock sweep) const {
    std::size_t last = changes_.size() - 1;
    while (changes_[last].sweep > sweep) --last;
    return last;
  }

  [[nodiscard]] TableLevel promised(SweepClock sweep, Side table) const {
    return level_of_reads(changes_[change_of(sweep)].wish.setting, table);
  }

  [[nodiscard]] bool has_same_members() const { return rosters().back().formed == 1; }
  /// With deadlines, epochs are estimated from the blocks that were late.
  [[nodiscard]] bool counts_updates() const { return has_same_members() && !shape().node.has_deadlines; }

  void step_begins(Rank rank, const BlockStep& step) override {
    highest_ = std::max(highest_, step.clock);
    updates_ += step.blocks.size();
    bool is_repeated = false;
    for (const BlockId b : step.blocks) is_repeated |= !solved_.emplace(b, step.clock).second;
    if (!is_member(rank)) return;  // it works on for nobody
    Member& member = members_.at(rank);
    member.begun = std::max(member.begun, step.clock);
    if (change_of(step.clock) > member.changes) violate(fmt::format("rank {} passes a change unaware", rank));
    check_reads(rank, step, is_repeated && !shape().node.is_adding && !has_same_members());
    check_no_replay(rank, step);
    if (!shape().node.is_adding || promised(step.clock, Side::kItems).level != Level::kStrong) return;
    for (const auto& [other, writer] : members_) {
      if (!is_member(other) || std::ranges::find_first_of(step.blocks, writer.writes_alone) == step.blocks.end())
        continue;
      violate(fmt::format("ranks {} and {} write one block under strong", rank, other));
    }
    member.writes_alone = step.blocks;
  }

  void step_done(Rank rank, const BlockStep& /*step*/, double /*seconds*/) override {
    members_.at(rank).writes_alone.clear();
  }

  /// A block's owner may have retired a lost writer of whose loss the reader has not heard.
  [[nodiscard]] SweepClock clock_read(const Replicator& held, Rank rank, BlockId block) const {
    if (!shape().node.is_adding) return held.clock(block);
    SweepClock clock = held.written(block);
    for (Rank writer = 0; writer < shape().capacity; ++writer) {
      const FrontierEntry& entry = held.frontier(block)[writer];
      if (writer != rank && held.is_writer(block, writer) && entry.sequence != kRetired)
        clock = std::min(clock, entry.clock);
    }
    return clock;
  }

  void check_reads(Rank rank, const BlockStep& step, bool may_read_newer) {
    const Side table = node(rank).reads(step);
    const SweepClock need = node(rank).need(step);
    const TableLevel level = promised(step.clock, table);
    for (BlockId b = 0; b < blocks().size(); ++b) {
      if (shape().node.is_adding ? std::ranges::count(step.blocks, b) == 0 : blocks()[b].table != table) continue;
      const SweepClock clock = clock_read(node(rank).replicator(), rank, b);
      const bool is_kept =
          level.level == Level::kStrong && !may_read_newer ? clock == need : allows(level, need, clock);
      if (is_kept && lag_of(need, clock) <= blocks()[b].max_lag.value_or(need)) continue;
      violate(fmt::format("rank {} reads {}block {} of sweep {} for {} under {}", rank,
                          blocks()[b].is_hot ? "hot " : "", b, clock, need,
                          describe(changes_[change_of(step.clock)].wish.setting)));
    }
  }

  void check_no_replay(Rank rank, const BlockStep& step) {
    const std::size_t change = change_of(step.clock);
    if (change >= members_.at(rank).changes || !counts_updates() || blocks()[0].is_hot || shape().node.is_leased)
      return;
    const bool is_between = step.clock > changes_[change].sweep && step.clock + 2 < changes_[change + 1].sweep;
    if (is_between && describe(changes_[change].wish.setting) == "eventual") {
      violate(
          fmt::format("rank {} replays sweep {} before a change at {}", rank, step.clock, changes_[change + 1].sweep));
    }
  }

  [[nodiscard]] std::optional<std::string> judge_end() const {
    const AsynchronousNode& last = node(rosters().back().members.front().rank);
    bool is_proposing = false;
    bool has_open_wish = false;
    for (const auto& [request, wish] : open_wishes_) {
      has_open_wish |= wish.heard_by == &last;
      is_proposing |= wish.heard_by == &last && wish.is_with_store;
    }
    if (has_open_wish && !is_proposing) return "a wish is not answered";
    if (highest_ < to_be_reached_) return fmt::format("the run ends before a change at sweep {}", to_be_reached_);
    const std::size_t of_epoch = updates_of_epoch();
    if (counts_updates() && updates_ < of_epoch * shape().node.epochs) {
      return fmt::format("the run ends after {} of {} updates", updates_, of_epoch * shape().node.epochs);
    }
    if (to_be_reached_ != changes_.back().sweep || promised(highest_, Side::kItems).level != Level::kStrong)
      return std::nullopt;
    for (BlockId b = 0; b < blocks().size(); ++b) {
      if (blocks()[b].is_read_by_all && last.replicator().clock(b) != last.last_sweep()) {
        return fmt::format("strong ends with block {} at sweep {} of {}", b, last.replicator().clock(b),
                           last.last_sweep());
      }
    }
    return std::nullopt;
  }

  struct OpenWish {
    const AsynchronousNode* heard_by = nullptr;
    bool is_with_store = false;
  };

  std::map<Rank, Member> members_;
  std::vector<DialSetting> unheard_;
  std::map<std::string, OpenWish> open_wishes_;
  std::vector<DialChange> changes_;  ///< the start, then the rosters'
  std::set<std::pair<BlockId, SweepClock>> solved_;
  std::size_t wishes_ = 0;
  std::size_t updates_ = 0;
  SweepClock highest_ = 0;
  SweepClock to_be_reached_ = 0;
};

const RegisteredTrial dial_trial({"dial",
                                  [](std::uint64_t seed) { return DialedCluster(seed).judge(); },
                                  {{LevelChangeBug::kProposeOwnHold, "propose own hold"},
                                   {LevelChangeBug::kProposeBeforeAll, "propose before all"},
                                   {LevelChangeBug::kCountOldAnswer, "count old answer"},
                                   {LevelChangeBug::kHoldPastRoster, "hold past roster"},
                                   {LevelChangeBug::kForgetLostHold, "forget lost hold"},
                                   {LevelChangeBug::kAcceptLateRequest, "accept late wish"},
                                   {LevelChangeBug::kReplayLaggards, "replay laggards"},
                                   {LevelChangeBug::kCountSkippedSweeps, "count skipped sweeps"},
                                   {LevelChangeBug::kCountWhileHeld, "count while held"},
                                   {LevelChangeBug::kLeaveStrongAtOnce, "leave strong at once"},
                                   {LevelChangeBug::kHotAsAnyBlock, "hot as any block"}}});

}  // namespace
}  // namespace concerto::sim
