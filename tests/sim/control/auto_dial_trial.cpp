// The automatic choice over real nodes and the real protocol of a change. From the chain of rosters it is checked that
// ranks which are alike keep their level, that a lasting straggler ends the waiting whoever is lost, that changes keep
// their distance however conditions swing, and that the run ends.
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "cluster/control/auto/auto_dial.hpp"
#include "cluster/control/auto/auto_dial_bugs.hpp"
#include "cluster/control/auto/rank_figures.hpp"
#include "cluster/control/level_change/dial_protocol.hpp"
#include "sim/control/protocol_trial.hpp"
#include "sim/control/small_cluster.hpp"

namespace concerto::sim {
namespace {

enum class AutoPlot : std::uint8_t { kCalm, kStraggler, kRestless };

class AutoDialRun final : public SmallCluster {
 public:
  explicit AutoDialRun(std::uint64_t seed)
      : SmallCluster(shape_of(seed), seed), plot_(static_cast<AutoPlot>(seed % 3)), tries_steps_(draw(2) == 0) {
    if (plot_ == AutoPlot::kStraggler) {
      at(draw(200), [this] { slow_down(2, 8.0); });
      if (draw(2) == 0) at(draw(200), [this] { lose(static_cast<Rank>(draw(2)), 50); });
    }
    for (int i = 0; plot_ == AutoPlot::kRestless && i < 12; ++i) at(draw(3'000), [this] { disturb(); });
  }

  std::optional<std::string> judge() {
    if (auto violation = run()) return violation;
    if (plot_ == AutoPlot::kStraggler && !has_loosened_) return "all waited for a slow rank to the end";
    return std::nullopt;
  }

 private:
  static constexpr SweepClock kEpochs = 18;
  static constexpr DialSetting kStart{{{{Level::kBounded, 2}, {Level::kBounded, 2}}}, {16, 16}};

  struct Parts {
    DialProtocol protocol;
    AutoDial dial;
    RankMeter meter{};
    StepSample step{};
    std::optional<Side> awaited{};
    double polled_at = 0.0;
    std::uint64_t due_at = 0;
  };

  static ClusterShape shape_of(std::uint64_t seed) {
    ClusterShape shape;
    shape.items = shape.users = 3;
    shape.block_time = 40;
    shape.poll_every = 80;
    shape.node.is_adding = seed % 2 == 0;
    shape.node.epochs = kEpochs;
    shape.node.levels = kStart.levels;
    shape.node.steps = kStart.steps;
    return shape;
  }

  void disturb() {
    const auto rank = static_cast<Rank>(draw(3));
    switch (draw(10)) {
      case 0:
        return lose(rank, draw(200));
      case 1:
        return join(static_cast<Rank>(draw(4)));
      case 2:
        return freeze(rank, draw(500));
      case 3:
        return cut(rank, (rank + 1) % 3, draw(500));
      case 4:
      case 5:
        return stall(rank, (rank + 1) % 3, draw(3'000));
      default:
        return slow_down(rank, draw(2) == 0 ? 1.0 : 4.0);
    }
  }

  void perform_dial(Rank rank, const DialEffects& effects) {
    for (const DialEffects::Send& each : effects.sends) {
      send(rank, each.peer, [this, rank, each] {
        on_protocol(each.peer, [rank, each](DialProtocol& protocol, const DialContext& context) {
          protocol.received(rank, each.message, context);
        });
      });
    }
    if (const auto& proposal = effects.proposal) {
      propose(proposal->after, RosterChange::kDialed, "auto", encode_dial_change(proposal->change));
    }
  }

  void on_protocol(Rank rank, const std::function<void(DialProtocol&, const DialContext&)>& event) {
    act(rank, [this, rank, event](AsynchronousNode& its, AsynchronousEffects& out) {
      DialEffects effects;
      event(parts_.at(rank).protocol, {its, out, effects, seconds()});
      perform_dial(rank, effects);
    });
  }

  void born(Rank rank) override {
    const AutoDial dial(
        {.start = kStart, .epochs = kEpochs, .is_adding = shape().node.is_adding, .has_step_overhead = tries_steps_});
    parts_.insert_or_assign(rank, Parts{DialProtocol(rank), dial});
  }

  void reachable(Rank rank, Rank peer) override {
    DialEffects effects;
    parts_.at(rank).protocol.reachable(peer, effects);
    perform_dial(rank, effects);
  }

  void follow(Rank rank, const Roster& roster) override {
    if (roster.change != RosterChange::kDialed) parts_.at(rank).dial.set_members(roster.ranks());
    on_protocol(rank, [this, rank, roster](DialProtocol& protocol, const DialContext& context) {
      if (const auto change = protocol.follow(roster, context)) parts_.at(rank).dial.follow(*change);
    });
  }

  void step_begins(Rank rank, const BlockStep& step) override {
    parts_.at(rank).step = sample_step(node(rank), options(rank), blocks(), step);
  }

  void step_done(Rank rank, const BlockStep& /*step*/, double took) override {
    // The cluster's steps scatter by a quarter, and here one is a whole half-sweep. Calm ranks differ by 7 %.
    parts_.at(rank).meter.stepped(parts_.at(rank).step, plot_ == AutoPlot::kCalm ? 0.045 + 0.003 * rank : took);
    const Rank peer = (rank + 1) % 3;
    send(rank, peer, [this, peer, sent = seconds()] { parts_.at(peer).meter.acknowledged(2 * (seconds() - sent), 1); });
  }

  void performed(Rank rank, const ReplicaEffect& effect) override {
    if (plot_ == AutoPlot::kRestless && effect.kind == ReplicaEffectKind::kMergeReceived) {
      parts_.at(rank).meter.merged(effect.unseen);
    }
  }

  void poll(Rank rank) override {
    Parts& parts = parts_.at(rank);
    const AsynchronousNode& its = node(rank);
    if (parts.awaited) parts.meter.waited(*parts.awaited, seconds() - parts.polled_at);
    parts.polled_at = seconds();
    parts.awaited = its.waits_for() ? std::optional(blocks()[*its.waits_for()].table) : std::nullopt;
    if (now() < parts.due_at || its.coordinator() == kNoRank) return;
    parts.due_at = now() + 30;
    const auto hear = [this, rank, to = its.coordinator(), figures = parts.meter.figures()] {
      parts_.at(to).dial.heard(rank, figures, seconds());
    };
    if (!its.is_coordinator()) return static_cast<void>(send(rank, its.coordinator(), hear));
    hear();
    const auto wish = parts.dial.decide({seconds(), its.progress()});
    if (!wish && !parts.protocol.has_wish()) return;
    on_protocol(rank, [wish](DialProtocol& protocol, const DialContext& context) {
      if (wish && !protocol.has_wish()) protocol.wish(*wish, context);
      protocol.poll(context);
    });
  }

  void recorded(const Roster& roster) override {
    if (roster.change != RosterChange::kDialed) return;
    const DialChange change = parse_dial_change(roster.order).value();
    const DialWish& wish = change.wish;
    const bool loosens = wish.setting.levels[1].level > last_.wish.setting.levels[1].level;
    const bool finishes = wish.reason.contains("epochs remain");
    if (wish.setting == last_.wish.setting || wish.reason.empty()) violate("a change for nothing");
    if (plot_ == AutoPlot::kCalm && !finishes && wish.setting.levels != kStart.levels) {
      violate("ranks that are alike changed their level: " + wish.reason);
    }
    if (!loosens && !finishes && change.sweep < last_.sweep + 2) violate("a change without a rest: " + wish.reason);
    has_loosened_ |= loosens;
    last_ = change;
  }

  AutoPlot plot_;
  bool tries_steps_;
  std::map<Rank, Parts> parts_;
  DialChange last_{{kStart, DialCause::kAuto, ""}, 1};
  bool has_loosened_ = false;
};

// NOLINTNEXTLINE(cert-err58-cpp)
const RegisteredTrial auto_dial_trial({"auto",
                                       [](std::uint64_t seed) { return AutoDialRun(seed).judge(); },
                                       {{AutoDialBug::kNoMargin, "auto changes the level for any gain"},
                                        {AutoDialBug::kNoMinInterval, "auto does not rest between changes"},
                                        {AutoDialBug::kWaitsForLostWorkers,
                                         "auto waits for the figures of a lost rank"}}});

}  // namespace
}  // namespace concerto::sim
