// Connects the asynchronous driver to the level change protocol (see dial_service.hpp).
#include "cluster/control/dial/dial_service.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <variant>
#include <vector>

#include "concerto/node/dial_protocol.hpp"

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/exchange/rank_steps.hpp"

namespace concerto {
namespace {

class DialOverMesh final : public DialService {
 public:
  DialOverMesh(const ServiceSetup& setup, const DialPosition& start, LevelRequests requests, DialMeter& meter)
      : self_(setup.node.replicator.self),
        epochs_before_(setup.epochs_before),
        is_automatic_(setup.config.replication.control == "auto"),
        position_(start),
        requests_(std::move(requests)),
        meter_(meter),
        protocol_(self_) {
    if (setup.node.has_deadlines) automatic_ = automatic_setting(setup.config);
    meter_.restart();
  }

  [[nodiscard]] const DialPosition& position() const override { return position_; }
  [[nodiscard]] std::uint16_t message_type() const override { return mesh_type::kDial; }

  [[nodiscard]] bool wish(ServiceHost& host, DialWish wish) override {
    if (!is_first_ || protocol_.has_wish() || position_.is_held || requests_.waiting()) return false;
    begin_change(host, std::move(wish));
    return true;
  }

  [[nodiscard]] bool on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) override {
    const std::optional<DialMessage> parsed = parse_dial_message(payload);
    if (!parsed) return false;
    act(host,
        [this, peer, message = *parsed](const DialContext& context) { protocol_.received(peer, message, context); });
    return true;
  }

  void on_peer_reachable(ServiceHost& host, Rank peer) override {
    DialEffects out;
    protocol_.reachable(peer, out);
    perform(host, out);
  }

  void on_roster(ServiceHost& host, const Roster& roster) override {
    is_first_ = roster.members.front().rank == self_;
    if (const auto change = position_.follow(roster)) meter_.ordered(roster.epoch, change->sweep);
    act(host, [this, roster](const DialContext& context) { protocol_.follow(roster, context); });
  }

  void step_begins(ServiceHost& host, const BlockStep& step) override { meter_.step_begins(step.clock, moment(host)); }
  void step_done(ServiceHost& host, const BlockStep& step, double) override {
    meter_.step_ends(step.ends_sweep, moment(host));
  }

  void poll(ServiceHost& host) override {
    if (host.node().is_held_up()) meter_.held_up();
    if (protocol_.has_wish()) return act(host, [this](const DialContext& context) { protocol_.poll(context); });
    // Serve one request at a time, because a request for one matrix must keep the level that the previous change gave
    // the other matrix.
    const std::optional<OperatorRequest>& request = requests_.waiting();
    if (is_first_ && request && request->name != served_) serve(host, *request);
  }

 private:
  static DialMeter::Moment moment(const ServiceHost& host) { return {host.seconds(), host.counters().blocked_seconds}; }

  void serve(ServiceHost& host, const OperatorRequest& request) {
    served_ = request.name;
    auto verdict = judge_level_request(request.level, position_, is_automatic_, automatic_);
    if (auto* const wish = std::get_if<DialWish>(&verdict)) {
      wish->request = request.name;
      begin_change(host, std::move(*wish));
    } else {
      requests_.answer(request.name, std::get<std::string>(verdict));
    }
  }

  void begin_change(ServiceHost& host, DialWish wish) {
    act(host, [this, wish = std::move(wish)](const DialContext& context) { protocol_.wish(wish, context); });
  }

  void act(ServiceHost& host, std::function<void(const DialContext&)> event) {
    host.submit_event([this, &host, event = std::move(event)](AsynchronousNode& node, AsynchronousEffects& of_node) {
      DialEffects out;
      event({node, of_node, out, host.seconds(), epochs_before_});
      perform(host, out);
    });
  }

  void perform(ServiceHost& host, const DialEffects& out) {
    for (const auto& [peer, message] : out.sends) host.send(peer, mesh_type::kDial, encode_dial_message(message));
    if (const auto& proposal = out.proposal) {
      host.propose(proposal->after, RosterChange::kDialed, proposal->change.wish.reason,
                   encode_dial_change(proposal->change));
    }
    for (const DialEffects::Refusal& refusal : out.refusals) {
      if (refusal.wish.request.empty()) continue;
      if (refusal.is_too_late) {
        requests_.answer(refusal.wish.request, "training will end before a new level can take effect");
      } else {
        served_.clear();  // The request stays in the store for the current coordinator to serve.
      }
    }
  }

  Rank self_;
  std::uint32_t epochs_before_;
  bool is_automatic_;
  std::optional<DialSetting> automatic_;
  bool is_first_ = false;
  DialPosition position_;
  LevelRequests requests_;
  std::string served_;  ///< The name of the last request that this worker began to serve.
  DialMeter& meter_;
  DialProtocol protocol_;
};

}  // namespace

std::unique_ptr<DialService> make_dial_service(const ServiceSetup& setup, const DialPosition& start,
                                               LevelRequests requests, DialMeter& meter) {
  return std::make_unique<DialOverMesh>(setup, start, std::move(requests), meter);
}

DialFacts gather_dial_facts(RankSteps& steps, const DialOrigin& origin, std::span<const Roster> history,
                            const DialMeter& meter) {
  DialFacts facts{origin.control, origin.placement};
  DialPosition position{origin.setting};
  std::vector<DialMeasure> mine;
  for (const Roster& roster : history) {
    const DialSetting from = position.setting;
    if (std::optional<DialChange> change = position.follow(roster)) {
      facts.changes.push_back({from, *std::move(change)});
      mine.push_back(meter.measure(roster.epoch));
    }
  }
  if (mine.empty()) return facts;

  const std::size_t bytes = std::span(mine).size_bytes();
  std::vector<DialMeasure> all;
  std::vector<GatherBlock> blocks;
  for (Rank r = 0; r < steps.ranks(); ++r) {
    all.insert(all.end(), mine.begin(), mine.end());
    blocks.push_back({r, r * bytes, bytes});
  }
  steps.all_gather(std::as_writable_bytes(std::span(all)), blocks);
  std::vector<DialMeasure> by_rank(steps.ranks());
  for (std::size_t c = 0; c < mine.size(); ++c) {
    for (Rank r = 0; r < steps.ranks(); ++r) by_rank[r] = all[r * mine.size() + c];
    add_measures(by_rank, facts.changes[c]);
  }
  return facts;
}

}  // namespace concerto
