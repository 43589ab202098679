// The workers, compute lanes and links of a relaxed job, in simulated time (see relaxed_run.hpp).
#include "sim/relaxed/relaxed_run.hpp"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <utility>
#include <variant>
#include <vector>

#include <fmt/format.h>

#include "base/random/rng.hpp"
#include "sim/relaxed/relaxed_copies.hpp"
#include "sim/relaxed/relaxed_oracle.hpp"

namespace concerto::sim {
namespace {

class RelaxedRun {
 public:
  RelaxedRun(std::uint64_t seed, bool trace)
      : plot_(draw_relaxed_plot(seed)), random_(seed, 0x524c'5832), trace_(trace) {}
  std::optional<std::string> run();

 private:
  using Action = std::function<void()>;
  using Kind = Disturbance::Kind;
  static constexpr double kTickSeconds = 0.02;
  /// The time of work that solves nothing, relative to a step.
  static constexpr double kLightWork = 0.05;

  struct Worker {
    Node node;
    double clock_offset = 0.0;
    WorkerSweep sweep;
    double lane_free_at = 0.0;
    std::deque<Action> events{};  ///< They wait while the worker is frozen.
    bool wants_to_adjourn = false;
    Action after_collective{};
    std::size_t collective = 0;  ///< The type of the effect with which it has joined.
  };
  struct Link {
    double free_at = 0.0;
    double last_arrival = 0.0;
    std::size_t bytes = 0;  ///< Of the payloads that are under way.
  };

  void at(double time, Action action) { events_.emplace(time, std::move(action)); }
  [[nodiscard]] double vary(double seconds) { return seconds * (1.0 + plot_.jitter * (2.0 * random_.uniform() - 1.0)); }
  [[nodiscard]] Deadlines& deadlines(Rank r) { return *workers_[r].node.deadlines(); }
  [[nodiscard]] std::uint32_t entered_sweep(Rank r);
  [[nodiscard]] double end_of_stop(double time, const std::function<bool(const Disturbance&)>& stops) const;
  template <class... Values>
  void note(Rank r, fmt::format_string<Values...> format, Values&&... values) const {
    if (trace_)
      fmt::print(stderr, "{:9.4f} rank {}: {}\n", now_, r, fmt::format(format, std::forward<Values>(values)...));
  }

  void tick(Rank r);
  void turn(Rank r, Action event);
  void compute(Rank r, double work, Action finished);
  void compute(Rank r, void (Node::*finished)());
  void join_collective(Rank r, const Effect& effect, void (Node::*done)());
  void disturb(const Disturbance& disturbance);
  void begin_standstill();

  void perform(Rank r, const Effect& effect);
  void begin_sweep(Rank r, const BeginSweep& effect);
  void run_step(Rank r, const RunStep& effect);
  void install(Rank r, const InstallRows& effect);
  void decide(Rank r, const DecideEpoch& effect);
  void send(Rank from, const SendMessage& effect);

  RelaxedPlot plot_;
  Random random_;
  bool trace_;
  RelaxedCopies copies_{plot_};
  RelaxedOracle oracle_{plot_};
  /// The changes that were in transit on a stalled link arrive all at once, and none replaces another.
  std::size_t longest_queue_ =
      2 * plot_.rounds_of_iteration() + (plot_.sends_changes ? plot_.deadlines().window_bytes / plot_.piece_bytes : 0);
  std::deque<Worker> workers_;
  std::map<std::pair<Rank, Rank>, Link> links_;
  std::multimap<double, Action> events_;
  double now_ = 0.0;
  double last_decision_ = 0.0;
  Rank finished_ = 0;
  bool is_closed_ = false;
  bool is_adjourned_ = false;  ///< Whether some worker has asked for it in the sums of a barrier.
};

// ---- Workers ----

std::uint32_t RelaxedRun::entered_sweep(Rank r) {
  if (plot_.rotation) return deadlines(r).iteration();
  return 2 * deadlines(r).iteration() + (deadlines(r).side() == Side::kUsers ? 1 : 0);
}

/// Returns the first moment from `time` on at which none of the chosen disturbances lasts.
double RelaxedRun::end_of_stop(double time, const std::function<bool(const Disturbance&)>& stops) const {
  for (const Disturbance& one : plot_.disturbances) {
    if (one.at <= time && time < one.at + one.length && stops(one)) return end_of_stop(one.at + one.length, stops);
  }
  return time;
}

void RelaxedRun::tick(Rank r) {
  if (workers_[r].node.is_over()) return;
  turn(r, nullptr);
  at(now_ + kTickSeconds, [this, r] { tick(r); });
}

/// Runs the driver's loop with `event`, which may be null.
void RelaxedRun::turn(Rank r, Action event) {
  Worker& worker = workers_[r];
  if (event) worker.events.push_back(std::move(event));
  if (end_of_stop(now_, [r](const Disturbance& one) { return one.kind == Kind::kFreeze && one.rank == r; }) > now_)
    return;
  deadlines(r).time_passed(now_ + worker.clock_offset);
  for (; !worker.events.empty(); worker.events.pop_front()) worker.events.front()();
  for (auto effects = worker.node.take_effects(); !effects.empty(); effects = worker.node.take_effects()) {
    for (const Effect& effect : effects) perform(r, effect);
  }
  for (Rank peer = 0; peer < plot_.node.ranks; ++peer)
    promise(deadlines(r).link(peer).longest_queue() <= longest_queue_, "a queue grows without a bound");
}

/// Occupies the compute lane for `work` times the length of a step.
void RelaxedRun::compute(Rank r, double work, Action finished) {
  double seconds = vary(work * plot_.step_seconds);
  const double begin = std::max(now_, workers_[r].lane_free_at);
  double factor = 1.0;
  for (const Disturbance& one : plot_.disturbances) {
    if (one.kind == Kind::kSlowness && one.rank == r && one.at <= begin && begin < one.at + one.length)
      factor = std::max(factor, one.factor);
  }
  seconds *= factor;
  workers_[r].lane_free_at = end_of_stop(begin + seconds, [r](const Disturbance& one) {
    return one.rank == r && (one.kind == Kind::kPause || one.kind == Kind::kFreeze);
  });
  at(workers_[r].lane_free_at, [this, r, seconds, finished = std::move(finished)] {
    turn(r, [this, r, seconds, finished] {
      deadlines(r).add_busy_time(seconds);
      finished();
    });
  });
}

void RelaxedRun::compute(Rank r, void (Node::*finished)()) {
  compute(r, kLightWork, [this, r, finished] { (workers_[r].node.*finished)(); });
}

void RelaxedRun::join_collective(Rank r, const Effect& effect, void (Node::*done)()) {
  workers_[r].collective = effect.index();
  workers_[r].after_collective = [this, r, done] { (workers_[r].node.*done)(); };
  if (!std::ranges::all_of(workers_, [](const Worker& worker) { return worker.after_collective != nullptr; })) return;
  copies_.check_all_equal();
  for (Rank each = 0; each < plot_.node.ranks; ++each) {
    promise(workers_[each].collective == effect.index(), "the workers are in different collective operations");
    at(now_ + vary(plot_.latency),
       [this, each, next = std::exchange(workers_[each].after_collective, nullptr)] { turn(each, next); });
  }
}

// ---- Effects ----

void RelaxedRun::perform(Rank r, const Effect& effect) {
  if (const auto* message = std::get_if<SendMessage>(&effect)) return send(r, *message);
  if (const auto* begin = std::get_if<BeginSweep>(&effect)) return begin_sweep(r, *begin);
  if (const auto* step = std::get_if<RunStep>(&effect)) return run_step(r, *step);
  if (const auto* rows = std::get_if<InstallRows>(&effect)) return install(r, *rows);
  if (const auto* decision = std::get_if<DecideEpoch>(&effect)) return decide(r, *decision);
  if (const auto* measure = std::get_if<MeasureEpoch>(&effect)) {
    note(r, "is at the barrier of epoch {}", measure->epoch);
    oracle_.barrier_reached(workers_[r].sweep, *measure);
    is_adjourned_ = is_adjourned_ || workers_[r].wants_to_adjourn;
    return compute(r, &Node::epoch_measured);
  }
  if (std::holds_alternative<PrepareResult>(effect)) {
    oracle_.training_ends(r, is_closed_);
    return compute(r, &Node::result_prepared);
  }
  if (std::holds_alternative<MeasureResult>(effect)) return compute(r, &Node::result_measured);
  if (std::holds_alternative<TakeResult>(effect)) return compute(r, &Node::result_taken);
  if (std::holds_alternative<ExchangeFacts>(effect)) return join_collective(r, effect, &Node::facts_exchanged);
  if (std::holds_alternative<ExchangeSums>(effect)) return join_collective(r, effect, &Node::sums_exchanged);
  if (std::holds_alternative<ExchangeResult>(effect)) return join_collective(r, effect, &Node::result_exchanged);
  if (std::holds_alternative<MeetAtEnd>(effect)) return join_collective(r, effect, &Node::met_at_end);
  promise(std::holds_alternative<FinishRun>(effect), "a round of a relaxed job is exchanged as a collective operation");
  ++finished_;
}

void RelaxedRun::begin_sweep(Rank r, const BeginSweep& effect) {
  Worker& worker = workers_[r];
  const Iteration iteration = effect.iteration.value();
  worker.sweep = {r,           entered_sweep(r),  iteration.number - plot_.node.first_epoch,     effect.epoch,
                  effect.side, iteration.is_last, plot_.rounds(r, iteration.number, effect.side)};
  note(r, "begins sweep {} at {:.3f} epochs{}", worker.sweep.number, deadlines(r).epochs().progress(),
       iteration.is_last ? ", to end training" : "");
  if (plot_.theme == RelaxedPlot::Theme::kStandstill && plot_.disturbances.empty() && worker.sweep.iteration == 2)
    begin_standstill();
  compute(r, kLightWork, [this, r, &worker] {
    const bool is_evaluated = plot_.evaluates_every > 0 && worker.sweep.epoch % plot_.evaluates_every == 0;
    if (is_evaluated || worker.wants_to_adjourn) deadlines(r).epochs().call_barrier();
    worker.node.sweep_begun(worker.sweep.rounds);
  });
}

void RelaxedRun::run_step(Rank r, const RunStep& effect) {
  WorkerSweep& sweep = workers_[r].sweep;
  const StepOrder& order = effect.order.value();
  RelaxedOracle::check_last_iteration(sweep, effect);
  sweep.is_last = order.is_last;
  const SweepRound& round = sweep.rounds[effect.step.round];
  note(r, "{} round {} (kind {}, block {}), {} absent{}", order.skips ? "skips" : "does", effect.step.round,
       std::to_underlying(round.kind), order.block, std::ranges::count(order.absent, true),
       order.votes ? ", votes" : "");
  oracle_.step_begins(sweep, effect);
  std::vector<Piece> pieces = copies_.run_step(sweep, effect, now_, oracle_.is_on_time());
  const double work = order.skips ? kLightWork : std::max(kLightWork, round.work);
  compute(r, work, [this, r, &sweep, effect, pieces = std::move(pieces)] {
    oracle_.step_finished(sweep, effect);
    copies_.step_finished(sweep, effect, now_);
    workers_[r].node.step_finished(effect.step, pieces);
  });
}

void RelaxedRun::install(Rank r, const InstallRows& effect) {
  note(r, "ends round {} with {} pieces", effect.step.round, effect.pieces.value().size());
  std::uint32_t furthest = 0;
  for (Rank each = 0; each < plot_.node.ranks; ++each) furthest = std::max(furthest, entered_sweep(each));
  oracle_.round_ends(workers_[r].sweep, effect.step.round, furthest);
  copies_.install(workers_[r].sweep, effect);
  compute(r, kLightWork, [this, r, step = effect.step] { workers_[r].node.rows_installed(step); });
}

void RelaxedRun::decide(Rank r, const DecideEpoch& effect) {
  note(r, "decides epoch {}", effect.epoch);
  oracle_.epoch_decided(r, effect);
  last_decision_ = now_;
  compute(r, kLightWork, [&node = workers_[r].node, adjourns = is_adjourned_ && !effect.is_tallied] {
    adjourns ? node.adjourn() : node.epoch_decided(true);
  });
}

void RelaxedRun::send(Rank from, const SendMessage& effect) {
  const Rank to = effect.to;
  const Payload body = effect.message.piece ? effect.message.piece->payload : nullptr;
  const std::size_t body_bytes = body ? body->size() : 0;
  const std::vector<std::byte> head = encode_head(effect.message, 1);
  Link& link = links_[{from, to}];
  promise(!body || link.bytes < plot_.deadlines().window_bytes, "more than a window of bytes is in transit");
  link.bytes += body_bytes;
  link.free_at = std::max(link.free_at, now_) + static_cast<double>(head.size() + body_bytes) / plot_.bytes_per_second;
  const auto stops_link = [=](const Disturbance& one) {
    if (one.kind == Kind::kCut) return std::minmax(one.rank, one.other) == std::minmax(from, to);
    return one.kind == Kind::kStall && one.rank == from && one.other == to;
  };
  link.last_arrival = end_of_stop(std::max(link.last_arrival, link.free_at + vary(plot_.latency)), stops_link);
  const auto receive = [this, from, to, head, body, body_bytes, &link] {
    link.bytes -= body_bytes;
    auto parsed = parse_message(head, body);
    promise(parsed.has_value(), "a message cannot be parsed");
    PeerMessage& message = parsed.value().first;
    if (message.piece) {
      oracle_.piece_arrived(from, to, message.piece->at);
      copies_.piece_arrived(from, to, *message.piece);
    }
    deadlines(to).receive(from, std::move(message));
  };
  at(link.last_arrival, [this, to, receive] { turn(to, receive); });
}

// ---- The plot ----

/// The other kinds take effect wherever a time is computed.
void RelaxedRun::disturb(const Disturbance& disturbance) {
  const Rank r = disturbance.rank;
  if (disturbance.kind == Kind::kBarrier) deadlines(r).epochs().call_barrier();
  if (disturbance.kind == Kind::kAdjourn) workers_[r].wants_to_adjourn = true;
  if (disturbance.kind != Kind::kClose) return;
  is_closed_ = true;
  deadlines(r).epochs().close();
}

void RelaxedRun::begin_standstill() {
  const double iteration = plot_.iteration_seconds();
  const Disturbance standstill{.kind = random_.below(2) == 0 ? Kind::kFreeze : Kind::kPause,
                               .at = now_ + iteration * random_.uniform(),
                               .length = 0.2 + 15 * iteration,
                               .rank = static_cast<Rank>(random_.below(plot_.node.ranks))};
  plot_.disturbances.push_back(standstill);
  const Rank other = (standstill.rank + 1) % plot_.node.ranks;
  at(standstill.at, [this, other, length = standstill.length] {
    const std::uint32_t iterations = deadlines(other).iteration();
    const double progress = deadlines(other).epochs().progress();
    at(now_ + length, [this, other, iterations, progress] {
      const std::uint32_t least = plot_.node.has_two_sweeps ? 8 : 2;  // SGD waits after two epochs.
      promise(deadlines(other).iteration() >= iterations + least, "eventual waits for a worker that stands still");
      promise(deadlines(other).epochs().progress() <= progress + 5, "the epochs run out while a worker stands still");
    });
  });
}

std::optional<std::string> RelaxedRun::run() {
  if (trace_) fmt::print(stderr, "{}\n", describe(plot_));
  for (Rank r = 0; r < plot_.node.ranks; ++r) {
    NodeOptions options = plot_.node;
    options.rank = r;
    workers_.push_back({Node(options, 1), random_.below(2) == 0 ? 0.0 : 100 * random_.uniform(), {}});
    workers_.back().node.start();
    at(kTickSeconds * random_.uniform(), [this, r] { tick(r); });
  }
  for (const Disturbance& one : plot_.disturbances)
    at(one.at, [this, one] { turn(one.rank, [this, one] { disturb(one); }); });
  const double patience = 10.0 + 400 * plot_.iteration_seconds();
  try {
    while (finished_ < plot_.node.ranks) {
      auto next = events_.extract(events_.begin());
      now_ = next.key();
      promise(now_ < last_decision_ + patience, "no epoch ends any more");
      next.mapped()();
    }
  } catch (const std::logic_error& violation) {
    return fmt::format("a relaxed job at {:.4f} s: {}", now_, violation.what());
  }
  return std::nullopt;
}

}  // namespace

std::optional<std::string> simulate_relaxed(std::uint64_t seed, bool trace) {
  return RelaxedRun(seed, trace).run();
}

}  // namespace concerto::sim
