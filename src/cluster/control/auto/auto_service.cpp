// Each worker measures itself and reports to the coordinator, which makes the decisions (see auto_service.hpp).
#include "cluster/control/auto/auto_service.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/control/auto/auto_dial.hpp"
#include "cluster/control/auto/rank_figures.hpp"

namespace concerto {
namespace {

constexpr double kReportsPerSweep = 4.0;
constexpr double kMaxReportsPerSecond = 400.0;  ///< The limit on the reports that the coordinator receives.

AutoDialOptions auto_dial_options(const ServiceSetup& setup) {
  return {.start = {setup.node.levels, setup.node.steps},
          .epochs = setup.node.epochs,
          .is_adding = setup.node.is_adding,
          .always_takes_turns = setup.node.is_adding && setup.node.is_leased,
          // An SGD step visits all of the worker's users, and a step of an implicit objective computes a Gram matrix.
          .has_step_overhead = setup.node.is_adding || setup.options.objective.is_implicit(),
          .may_change_steps = setup.config.replication.rounds == 0,
          .window_bytes = static_cast<double>(setup.node.replicator.window_bytes)};
}

class AutoLevelService final : public RunService {
 public:
  AutoLevelService(const ServiceSetup& setup, AutoServiceCallbacks links)
      : setup_(setup), links_(std::move(links)), dial_(auto_dial_options(setup)) {}

  [[nodiscard]] std::uint16_t message_type() const override { return mesh_type::kAuto; }

  [[nodiscard]] bool on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) override {
    const auto figures = parse_rank_figures(payload);
    if (figures) dial_.heard(peer, *figures, host.seconds());
    return figures.has_value();
  }

  void on_roster(ServiceHost& /*host*/, const Roster& roster) override {
    if (roster.change == RosterChange::kDialed) {
      if (const auto change = parse_dial_change(roster.order)) dial_.follow(*change);
      return;
    }
    std::vector<Rank> working;
    for (const RosterMember& member : roster.members) {
      if (!member.is_leaving) working.push_back(member.rank);
    }
    dial_.set_members(working);
    ranks_ = static_cast<double>(working.size());
  }

  void step_begins(ServiceHost& host, const BlockStep& step) override {
    step_ = step.is_recovery ? StepSample{} : sample_step(host.node(), setup_.node, setup_.plan.blocks, step);
  }

  void step_done(ServiceHost& /*host*/, const BlockStep& /*step*/, double seconds) override {
    meter_.stepped(step_, seconds);
  }

  void on_effect_performed(ServiceHost& /*host*/, const ReplicaEffect& effect) override {
    if (effect.kind == ReplicaEffectKind::kMergeReceived || effect.kind == ReplicaEffectKind::kMergeWritten) {
      meter_.merged(effect.unseen);
    }
  }

  void poll(ServiceHost& host) override {
    if (host.node().phase() != RunPhase::kTraining || host.node().coordinator() == kNoRank) return;
    update_meter(host);
    if (host.seconds() < due_at_) return;
    report(host);
    if (!host.node().is_coordinator() || links_.is_fixed_by_operator()) return;
    auto wish = dial_.decide({host.seconds(), host.node().progress(), links_.loss ? links_.loss() : std::nullopt});
    if (wish) links_.request_change(host, *std::move(wish));
  }

 private:
  void update_meter(const ServiceHost& host) {
    const RunCounters before = std::exchange(counters_, host.counters());
    meter_.waited(awaited_, counters_.blocked_seconds - before.blocked_seconds);
    meter_.acknowledged(counters_.propagation_seconds - before.propagation_seconds,
                        counters_.propagations - before.propagations);
    meter_.sent(counters_.bytes_sent - before.bytes_sent);
    if (const auto block = host.node().waits_for()) awaited_ = setup_.plan.blocks[*block].table;
  }

  void report(ServiceHost& host) {
    RankFigures figures = meter_.figures();
    for (const Side side : {Side::kUsers, Side::kItems}) {
      if (links_.drift) figures.drift[static_cast<std::size_t>(side)] = links_.drift(side).value_or(0.0);
    }
    const double pause = std::max(figures.sweep_seconds() / kReportsPerSweep, ranks_ / kMaxReportsPerSecond);
    due_at_ = host.seconds() + std::min(pause, 1.0);
    host.send(host.node().coordinator(), mesh_type::kAuto, encode_rank_figures(figures));
  }

  ServiceSetup setup_;
  AutoServiceCallbacks links_;
  AutoDial dial_;
  RankMeter meter_;
  StepSample step_;
  RunCounters counters_;
  Side awaited_ = Side::kItems;
  double ranks_ = 1.0;
  double due_at_ = 0.0;
};

}  // namespace

std::unique_ptr<RunService> make_auto_service(const ServiceSetup& setup, AutoServiceCallbacks links) {
  return std::make_unique<AutoLevelService>(setup, std::move(links));
}

}  // namespace concerto
