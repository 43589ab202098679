// Sends each worker's speed reports to the coordinator, which proposes the balancer's block moves as membership views.
#include "cluster/control/leases/lease_service.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/control/leases/lease_balancer.hpp"
#include "cluster/metrics/lease_facts.hpp"
#include "cluster/metrics/replication_facts.hpp"

namespace concerto {
namespace {

class LeaseService final : public RunService {
 public:
  explicit LeaseService(const ServiceSetup& setup)
      : work_{setup.plan.blocks, setup.plan.weights},
        meter_(work_, setup.node.replicator.self),
        balancer_(work_),
        epochs_before_(setup.epochs_before) {}

  [[nodiscard]] std::uint16_t message_type() const override { return mesh_type::kLeases; }

  [[nodiscard]] bool on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) override {
    const auto report = parse_speed_report(payload);
    if (!report) return false;
    const AsynchronousNode& node = host.node();
    if (!node.is_coordinator() || node.phase() != RunPhase::kTraining) return true;
    if (auto proposal = balancer_.received(host.record(), peer, *report, host.seconds())) {
      const LeaseOrder order{std::move(proposal->moves), epochs_before_ + node.epoch_of(node.sweep()), host.seconds()};
      host.propose_roster(roster_, RosterChange::kLeased, std::move(proposal->reason), encode_lease_order(order));
    }
    return true;
  }

  void on_roster(ServiceHost& /*host*/, const Roster& roster) override {
    roster_ = roster.epoch;
    if (roster.change != RosterChange::kLeased) return;
    if (const auto order = parse_lease_order(roster.order)) {
      balancer_.follow(*order);
      facts_.moves.push_back({order->seconds, order->sweep, order->moves.size(), roster.evidence});
    }
  }

  void step_done(ServiceHost& host, const BlockStep& step, double seconds) override {
    if (step.is_recovery) return;
    meter_.set_deadlines(step.has_deadline && host.node().level(step).level != Level::kStrong);
    if (const auto report = meter_.step_done(host.record(), host.node().sweep(), step.blocks, seconds)) {
      host.send(host.node().coordinator(), mesh_type::kLeases, encode_speed_report(*report));
    }
  }

  void finish(ServiceHost& host) override { facts_.shares = work_shares(work_, host.record()); }

  void gather_report(RankSteps& /*steps*/, const Roster& /*roster*/, ReplicationFacts& facts) const override {
    facts.leases = facts_;
  }

 private:
  WeightedBlocks work_;
  SpeedMeter meter_;
  LeaseBalancer balancer_;
  std::uint32_t epochs_before_;
  std::uint32_t roster_ = 0;  ///< The epoch of the newest membership view.
  LeaseFacts facts_;
};

}  // namespace

std::unique_ptr<RunService> make_lease_service(const ServiceSetup& setup) {
  return std::make_unique<LeaseService>(setup);
}

}  // namespace concerto
