// Connects the asynchronous driver to the level change protocol (see level_change_service.hpp).
#include "cluster/control/level_change/level_change_service.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <variant>
#include <vector>

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/control/level_change/dial_protocol.hpp"
#include "cluster/exchange/rank_steps.hpp"

namespace concerto {
namespace {

class LevelChangeServiceImpl final : public LevelChangeService {
 public:
  LevelChangeServiceImpl(const ServiceSetup& setup, const LevelState& start, LevelRequests requests,
                         LevelChangeMeter& meter)
      : self_(setup.node.replicator.self),
        epochs_before_(setup.epochs_before),
        is_automatic_(setup.config.replication.control == "auto"),
        level_state_(start),
        requests_(std::move(requests)),
        meter_(meter),
        protocol_(self_) {
    if (setup.node.has_deadlines) automatic_ = automatic_setting(setup.config);
    meter_.restart();
  }

  [[nodiscard]] const LevelState& level_state() const override { return level_state_; }
  [[nodiscard]] std::uint16_t message_type() const override { return mesh_type::kDial; }

  [[nodiscard]] bool request_change(ServiceHost& host, DialWish wish) override {
    if (!is_coordinator_ || protocol_.has_wish() || level_state_.is_set_by_operator || requests_.oldest_pending())
      return false;
    begin_change(host, std::move(wish));
    return true;
  }

  [[nodiscard]] bool on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) override {
    const std::optional<DialMessage> parsed = parse_dial_message(payload);
    if (!parsed) return false;
    dispatch_event(host, [this, peer, message = *parsed](const DialContext& context) {
      protocol_.received(peer, message, context);
    });
    return true;
  }

  void on_peer_reachable(ServiceHost& host, Rank peer) override {
    DialEffects out;
    protocol_.reachable(peer, out);
    perform_effects(host, out);
  }

  void on_roster(ServiceHost& host, const Roster& roster) override {
    is_coordinator_ = roster.members.front().rank == self_;
    if (const auto change = level_state_.apply_roster(roster)) meter_.record_change(roster.epoch, change->sweep);
    dispatch_event(host, [this, roster](const DialContext& context) { protocol_.follow(roster, context); });
  }

  void step_begins(ServiceHost& host, const BlockStep& step) override {
    meter_.step_begins(step.clock, meter_reading(host));
  }
  void step_done(ServiceHost& host, const BlockStep& step, double) override {
    meter_.step_ends(step.ends_sweep, meter_reading(host));
  }

  void poll(ServiceHost& host) override {
    if (host.node().is_held_up()) meter_.record_hold();
    if (protocol_.has_wish())
      return dispatch_event(host, [this](const DialContext& context) { protocol_.poll(context); });
    // Serve one request at a time, because a request for one matrix must keep the level that the previous change gave
    // the other matrix.
    const std::optional<OperatorRequest>& request = requests_.oldest_pending();
    if (is_coordinator_ && request && request->name != last_request_) serve_request(host, *request);
  }

 private:
  static LevelChangeMeter::MeterReading meter_reading(const ServiceHost& host) {
    return {host.seconds(), host.counters().blocked_seconds};
  }

  void serve_request(ServiceHost& host, const OperatorRequest& request) {
    last_request_ = request.name;
    auto verdict = interpret_level_request(request.level, level_state_, is_automatic_, automatic_);
    if (auto* const wish = std::get_if<DialWish>(&verdict)) {
      wish->request = request.name;
      begin_change(host, std::move(*wish));
    } else {
      requests_.answer(request.name, std::get<std::string>(verdict));
    }
  }

  void begin_change(ServiceHost& host, DialWish wish) {
    dispatch_event(host, [this, wish = std::move(wish)](const DialContext& context) { protocol_.wish(wish, context); });
  }

  void dispatch_event(ServiceHost& host, std::function<void(const DialContext&)> event) {
    host.submit_event([this, &host, event = std::move(event)](AsynchronousNode& node, AsynchronousEffects& of_node) {
      DialEffects out;
      event({node, of_node, out, host.seconds(), epochs_before_});
      perform_effects(host, out);
    });
  }

  void perform_effects(ServiceHost& host, const DialEffects& out) {
    for (const auto& [peer, message] : out.sends) host.send(peer, mesh_type::kDial, encode_dial_message(message));
    if (const auto& proposal = out.proposal) {
      host.propose_roster(proposal->after, RosterChange::kDialed, proposal->change.wish.reason,
                          encode_dial_change(proposal->change));
    }
    for (const DialEffects::Refusal& refusal : out.refusals) {
      if (refusal.wish.request.empty()) continue;
      if (refusal.is_too_late) {
        requests_.answer(refusal.wish.request, "training will end before a new level can take effect");
      } else {
        last_request_.clear();  // The request stays in the store for the current coordinator to serve.
      }
    }
  }

  Rank self_;
  std::uint32_t epochs_before_;
  bool is_automatic_;
  std::optional<DialSetting> automatic_;
  bool is_coordinator_ = false;
  LevelState level_state_;
  LevelRequests requests_;
  std::string last_request_;  ///< The name of the last request that this worker began to serve.
  LevelChangeMeter& meter_;
  DialProtocol protocol_;
};

}  // namespace

std::unique_ptr<LevelChangeService> make_level_change_service(const ServiceSetup& setup, const LevelState& start,
                                                              LevelRequests requests, LevelChangeMeter& meter) {
  return std::make_unique<LevelChangeServiceImpl>(setup, start, std::move(requests), meter);
}

LevelControlFacts gather_level_change_facts(RankSteps& steps, const LevelControlOrigin& origin,
                                            std::span<const Roster> history, const LevelChangeMeter& meter) {
  LevelControlFacts facts{origin.control, origin.placement};
  LevelState position{origin.setting};
  std::vector<LevelChangeMeasurement> mine;
  for (const Roster& roster : history) {
    const DialSetting from = position.setting;
    if (std::optional<DialChange> change = position.apply_roster(roster)) {
      facts.changes.push_back({from, *std::move(change)});
      mine.push_back(meter.measurement(roster.epoch));
    }
  }
  if (mine.empty()) return facts;

  const std::size_t bytes = std::span(mine).size_bytes();
  std::vector<LevelChangeMeasurement> all;
  std::vector<GatherBlock> blocks;
  for (Rank r = 0; r < steps.ranks(); ++r) {
    all.insert(all.end(), mine.begin(), mine.end());
    blocks.push_back({r, r * bytes, bytes});
  }
  steps.all_gather(std::as_writable_bytes(std::span(all)), blocks);
  std::vector<LevelChangeMeasurement> by_rank(steps.ranks());
  for (std::size_t c = 0; c < mine.size(); ++c) {
    for (Rank r = 0; r < steps.ranks(); ++r) by_rank[r] = all[r * mine.size() + c];
    combine_level_measurements(by_rank, facts.changes[c]);
  }
  return facts;
}

}  // namespace concerto
