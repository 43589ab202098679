// See tile_run.hpp.
#include "sim/membership/tile_run.hpp"

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <stdexcept>
#include <utility>
#include <variant>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/sync/node.hpp"

namespace concerto::sim {
namespace {

class TileRun {
 public:
  explicit TileRun(std::uint64_t seed) : random_(seed, 0x5449'4c45) {
    options_.schedule = ScheduleKind::kSumming;
    options_.ranks = 1 + draw(4);
    options_.epochs = 2;
    options_.first_side = draw(2) == 0 ? Side::kItems : Side::kUsers;
    options_.rounds = 1 + draw(3);
    options_.item_rounds = 1 + kRoundsInFlight * (1 + draw(2)) * (1 + draw(3));
    workers_.reserve(options_.ranks);
    for (options_.rank = 0; options_.rank < options_.ranks; ++options_.rank) {
      workers_.emplace_back(options_).node.start();
    }
  }

  void run() {
    for (auto possible = possible_events(); !possible.empty(); possible = possible_events()) {
      std::deque<std::function<void()>>& queue = *possible[draw(possible.size())];
      const std::function<void()> event = std::move(queue.front());
      queue.pop_front();
      event();
    }
    require(std::ranges::all_of(workers_, [](const Worker& one) { return one.node.is_over(); }),
            "workers wait for each other");
  }

 private:
  enum class Stage : std::uint8_t { kFree, kSummed, kReceived, kSolved, kExchanged };
  struct Worker {
    explicit Worker(const NodeOptions& options) : node(options, 1) {}
    Node node;
    std::deque<std::function<void()>> lane;
    std::deque<std::function<void()>> exchanges;
    std::vector<std::pair<std::size_t, std::uint32_t>> begun;  ///< the kind and round of each exchange
    std::array<Stage, kRoundsInFlight> slots{};
    std::uint32_t installed = 0;  ///< rounds of the items in this epoch
    std::uint32_t solved = 0;     ///< rounds of the users in all epochs
  };

  static void require(bool holds, const char* otherwise) {
    if (!holds) throw std::logic_error(otherwise);
  }
  std::uint32_t draw(std::size_t below) { return static_cast<std::uint32_t>(random_.below(below)); }

  std::vector<std::deque<std::function<void()>>*> possible_events() {
    for (Worker& worker : workers_) {
      for (const Effect& effect : worker.node.take_effects()) {
        std::visit([&](const auto& one) { this->perform(worker, one); }, effect);
      }
    }
    std::vector<std::deque<std::function<void()>>*> possible;
    for (Worker& worker : workers_) {
      if (!worker.lane.empty()) possible.push_back(&worker.lane);
      const std::size_t next = worker.begun.size() - worker.exchanges.size();
      const auto has_begun = [&](const Worker& other) {
        if (other.begun.size() <= next) return false;
        require(other.begun[next] == worker.begun[next], "workers meet in different exchanges");
        return true;
      };
      if (!worker.exchanges.empty() && std::ranges::all_of(workers_, has_begun)) possible.push_back(&worker.exchanges);
    }
    return possible;
  }

  static void advance(Worker& worker, const StepId& step, Stage from, Stage to) {
    require(std::exchange(worker.slots[step.round % kRoundsInFlight], to) == from,
            "a round uses the buffer of another");
  }
  template <class Exchange>
  static void begin(Worker& worker, const Exchange& effect, std::uint32_t round, std::function<void()> done) {
    worker.begun.emplace_back(Effect(effect).index(), round);
    worker.exchanges.push_back(std::move(done));
  }

  static void perform(Worker& worker, const BeginSweep& sweep) {
    worker.lane.emplace_back([&worker, sweep] {
      if (sweep.side == Side::kItems) worker.installed = 0;
      worker.node.sweep_begun();
    });
  }
  void perform(Worker& worker, const RunStep& run) {
    worker.lane.emplace_back([this, &worker, step = run.step] {
      if (step.side == Side::kItems) advance(worker, step, Stage::kFree, Stage::kSummed);
      const bool is_first_sweep = step.epoch == 1 && step.side == options_.first_side;
      worker.solved += step.side == Side::kUsers ? 1 : 0;
      const std::uint32_t sweeps = step.epoch - (options_.first_side == Side::kItems ? 1 : 0);
      require(step.side == Side::kUsers || worker.solved == sweeps * options_.rounds,
              "items are summed over unfinished users");
      require(step.side == Side::kItems || is_first_sweep || worker.installed == options_.item_rounds,
              "users are solved from unfinished items");
      worker.node.step_finished(step);
    });
  }
  static void perform(Worker& worker, const ExchangePartials& exchange) {
    advance(worker, exchange.step, Stage::kSummed, Stage::kSummed);
    begin(worker, exchange, exchange.step.round, [&worker, step = exchange.step] {
      advance(worker, step, Stage::kSummed, Stage::kReceived);
      worker.node.partials_exchanged(step);
    });
  }
  void perform(Worker& worker, const SolveSystems& solve) const {
    worker.lane.emplace_back([is_alone = options_.ranks == 1, &worker, step = solve.step] {
      advance(worker, step, is_alone ? Stage::kSummed : Stage::kReceived, is_alone ? Stage::kFree : Stage::kSolved);
      worker.installed += is_alone ? 1 : 0;
      worker.node.systems_solved(step);
    });
  }
  static void perform(Worker& worker, const ExchangeRows& exchange) {
    advance(worker, exchange.step, Stage::kSolved, Stage::kSolved);
    begin(worker, exchange, exchange.step.round, [&worker, step = exchange.step] {
      advance(worker, step, Stage::kSolved, Stage::kExchanged);
      worker.node.rows_exchanged(step);
    });
  }
  static void perform(Worker& worker, const InstallRows& install) {
    worker.lane.emplace_back([&worker, step = install.step] {
      advance(worker, step, Stage::kExchanged, Stage::kFree);
      require(step.round == worker.installed++, "tiles are finished out of order");
      worker.node.rows_installed(step);
    });
  }

  // What surrounds the sweeps.
  static void perform(Worker& w, const ExchangeFacts& e) {
    begin(w, e, 0, [&w] { w.node.facts_exchanged(); });
  }
  static void perform(Worker& w, const ExchangeSums& e) {
    begin(w, e, 0, [&w] { w.node.sums_exchanged(); });
  }
  static void perform(Worker& w, const ExchangeResult& e) {
    begin(w, e, 0, [&w] { w.node.result_exchanged(); });
  }
  static void perform(Worker& w, const MeetAtEnd& e) {
    begin(w, e, 0, [&w] { w.node.met_at_end(); });
  }
  static void perform(Worker& w, const MeasureEpoch&) {
    w.lane.emplace_back([&w] { w.node.epoch_measured(); });
  }
  static void perform(Worker& w, const DecideEpoch&) {
    w.lane.emplace_back([&w] { w.node.epoch_decided(true); });
  }
  static void perform(Worker& w, const PrepareResult&) {
    w.lane.emplace_back([&w] { w.node.result_prepared(); });
  }
  static void perform(Worker& w, const MeasureResult&) {
    w.lane.emplace_back([&w] { w.node.result_measured(); });
  }
  static void perform(Worker& w, const TakeResult&) {
    w.lane.emplace_back([&w] { w.node.result_taken(); });
  }
  static void perform(Worker&, const auto&) {}

  Random random_;
  NodeOptions options_;
  std::vector<Worker> workers_;
};

}  // namespace

std::optional<std::string> simulate_tiles(std::uint64_t seed) {
  try {
    TileRun(seed).run();
  } catch (const std::logic_error& violation) {
    return violation.what();
  }
  return std::nullopt;
}

}  // namespace concerto::sim
