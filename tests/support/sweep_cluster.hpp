// Runs the real nodes of a synchronous job in one thread, without arithmetic. Their compute effects and exchanges
// finish in an order that is drawn from a seed. Every stage of every round must give the value that it gives in a
// serial run, and must find its buffer in the right state.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/sync/node.hpp"
#include "support/sweep_contents.hpp"

namespace concerto::test {

/// Computes, for each worker, the values of its steps, its installations and its epochs if the rounds are taken one
/// after another. It throws std::logic_error if a rotation is not the serial execution of its strata.
class SerialSweeps {
 public:
  struct Values {
    std::deque<SweepContents::Value> steps;
    std::deque<SweepContents::Value> installations;
    std::deque<SweepContents::Value> epochs;
  };

  explicit SerialSweeps(const SweepPlot& plot) : plot_(plot), values_(plot.workers) {
    for (Rank rank = 0; rank < plot.workers; ++rank) contents_.emplace_back(plot, rank);
  }

  std::vector<Values> run() && {
    for (std::uint32_t epoch = 1; epoch <= plot_.epochs; ++epoch) {
      visits_.clear();
      for (const Side side : plot_.sides()) {
        StepId step{epoch, side, 0};
        for (const SweepRound& round : plot_.rounds(side)) {
          take_round(step, round);
          ++step.round;
        }
      }
      for (Rank rank = 0; rank < plot_.workers; ++rank) {
        values_[rank].epochs.push_back(contents_[rank].digest());
        for (const auto& [part, value] : newest_parts_)
          require_of_sweeps(contents_[rank].part(part) == value, "a worker ends an epoch with an old part");
      }
    }
    return std::move(values_);
  }

 private:
  void take_round(const StepId& step, const SweepRound& round) {
    std::vector<SweepContents::Value> pieces;
    for (Rank rank = 0; rank < plot_.workers; ++rank) {
      pieces.push_back(plot_.rotates() ? train_part(rank, step, round) : contents_[rank].run_step(step, round));
      values_[rank].steps.push_back(pieces.back());
    }
    if (!round.exchanges || plot_.workers == 1) pieces.clear();
    for (Rank rank = 0; rank < plot_.workers; ++rank)
      values_[rank].installations.push_back(contents_[rank].install(step, round, pieces));
  }

  SweepContents::Value train_part(Rank rank, const StepId& step, const SweepRound& round) {
    const std::uint32_t part = plot_.rotation().part(rank, step.epoch, step.round);
    require_of_sweeps(part < plot_.rotation().parts() && visits_.emplace(rank, part).second,
                      "a worker does not train each part once in an epoch");
    require_of_sweeps(contents_[rank].part(part) == newest_parts_[part], "a worker trains an old version of a part");
    return newest_parts_[part] = contents_[rank].run_step(step, round);
  }

  const SweepPlot& plot_;
  std::vector<SweepContents> contents_;
  std::vector<Values> values_;
  std::map<std::uint32_t, SweepContents::Value> newest_parts_;
  std::set<std::pair<Rank, std::uint32_t>> visits_;
};

class SweepCluster {
 public:
  /// `plot` must outlive the cluster.
  explicit SweepCluster(const SweepPlot& plot) : plot_(plot), random_(plot.seed, 0x5357'4550) {
    for (SerialSweeps::Values& values : SerialSweeps(plot).run()) {
      const auto rank = static_cast<Rank>(workers_.size());
      workers_.emplace_back(plot, rank, std::move(values), 1 + 15 * random_.below(2), 1 + 15 * random_.below(2));
      workers_.back().node.start();
    }
  }

  /// Runs the job to its end, and returns the number of its exchanges. Throws std::logic_error for a violation.
  std::size_t run() {
    for (auto possible = possible_events(); !possible.empty(); possible = possible_events()) {
      Queue& queue = *possible[random_.below(possible.size())];
      const std::function<void()> event = std::move(queue.front());
      queue.pop_front();
      event();
    }
    for (const Worker& worker : workers_) {
      require_of_sweeps(worker.node.is_over(), "workers wait for each other");
      require_of_sweeps(worker.finished_epochs == plot_.epochs && worker.expected.epochs.empty() &&
                            worker.expected.installations.empty(),
                        "a worker leaves out a round or an epoch");
    }
    return workers_.front().begun.size();
  }

 private:
  using Queue = std::deque<std::function<void()>>;
  using Value = SweepContents::Value;
  /// The buffer of a round, from its step until it is installed.
  struct Buffer {
    std::optional<StepId> step;
    Value outgoing = 0;
    std::vector<Value> incoming{};
  };
  struct Exchange {
    std::size_t kind = 0;
    StepId step;
    Value piece = 0;
  };
  struct Worker {
    Worker(const SweepPlot& plot, Rank rank, SerialSweeps::Values values, std::size_t of_lane, std::size_t of_link)
        : node({rank, plot.workers, plot.epochs, !plot.rotates()}, 1),
          contents(plot, rank),
          expected(std::move(values)),
          lane_speed(of_lane),
          link_speed(of_link) {}
    Node node;
    SweepContents contents;
    SerialSweeps::Values expected;
    std::size_t lane_speed;  ///< How much likelier than others its next compute effect is to finish.
    std::size_t link_speed;
    std::vector<SweepRound> rounds;
    std::array<Buffer, kRoundsInFlight> buffers;
    Queue lane;
    Queue exchanges;
    std::vector<Exchange> begun;
    std::uint32_t finished_epochs = 0;
  };

  std::vector<Queue*> possible_events() {
    for (Worker& worker : workers_) {
      for (const Effect& effect : worker.node.take_effects())
        std::visit([&](const auto& one) { this->perform(worker, one); }, effect);
    }
    std::vector<Queue*> possible;
    for (Worker& worker : workers_) {
      if (!worker.lane.empty()) possible.insert(possible.end(), worker.lane_speed, &worker.lane);
      const std::size_t next = worker.begun.size() - worker.exchanges.size();
      const auto has_begun = [&](const Worker& other) {
        if (other.begun.size() <= next) return false;
        require_of_sweeps(
            other.begun[next].kind == worker.begun[next].kind && other.begun[next].step == worker.begun[next].step,
            "workers meet in different exchanges");
        return true;
      };
      if (!worker.exchanges.empty() && std::ranges::all_of(workers_, has_begun))
        possible.insert(possible.end(), worker.link_speed, &worker.exchanges);
    }
    return possible;
  }

  static void expect_next(std::deque<Value>& expected, Value value, const char* otherwise) {
    require_of_sweeps(!expected.empty() && expected.front() == value, otherwise);
    expected.pop_front();
  }
  static Buffer& buffer_of(Worker& worker, const StepId& step) {
    Buffer& buffer = worker.buffers.at(step.round % kRoundsInFlight);
    require_of_sweeps(buffer.step == step, "a round finds the buffer of another");
    return buffer;
  }
  static void begin(Worker& worker, const auto& effect, std::function<void()> done, StepId step = {}, Value piece = 0) {
    require_of_sweeps(effect.operation == worker.begun.size(), "exchanges are not numbered in their order");
    worker.begun.push_back({Effect(effect).index(), step, piece});
    worker.exchanges.push_back(std::move(done));
  }

  void perform(Worker& worker, const BeginSweep& sweep) const {
    worker.lane.emplace_back(
        [this, &worker, sweep] { worker.node.sweep_begun(worker.rounds = plot_.rounds(sweep.side)); });
  }
  static void perform(Worker& worker, const RunStep& run) {
    worker.lane.emplace_back([&worker, step = run.step] {
      Buffer& buffer = worker.buffers.at(step.round % kRoundsInFlight);
      require_of_sweeps(!buffer.step, "a step takes a buffer that is still in use");
      buffer = {step, worker.contents.run_step(step, worker.rounds.at(step.round))};
      expect_next(worker.expected.steps, buffer.outgoing, "a step reads what it would not read in a serial run");
      worker.node.step_finished(step);
    });
  }
  void perform(Worker& worker, const ExchangeRows& exchange) {
    const auto arrive = [this, &worker, exchange] {
      for (const Worker& peer : workers_)
        buffer_of(worker, exchange.step).incoming.push_back(peer.begun[exchange.operation].piece);
      worker.node.rows_exchanged(exchange.step);
    };
    begin(worker, exchange, arrive, exchange.step, buffer_of(worker, exchange.step).outgoing);
  }
  static void perform(Worker& worker, const InstallRows& install) {
    worker.lane.emplace_back([&worker, step = install.step] {
      const Buffer buffer = std::exchange(buffer_of(worker, step), {});
      expect_next(worker.expected.installations,
                  worker.contents.install(step, worker.rounds.at(step.round), buffer.incoming),
                  "an installation reads what it would not read in a serial run");
      worker.node.rows_installed(step);
    });
  }
  static void perform(Worker& worker, const MeasureEpoch&) {
    worker.lane.emplace_back([&worker] {
      expect_next(worker.expected.epochs, worker.contents.digest(), "an epoch ends with other rows than a serial run");
      worker.node.epoch_measured();
    });
  }

  // These effects surround the sweeps.
  static void perform(Worker& w, const ExchangeFacts& e) {
    begin(w, e, [&w] { w.node.facts_exchanged(); });
  }
  static void perform(Worker& w, const ExchangeSums& e) {
    begin(w, e, [&w] { w.node.sums_exchanged(); });
  }
  static void perform(Worker& w, const ExchangeResult& e) {
    begin(w, e, [&w] { w.node.result_exchanged(); });
  }
  static void perform(Worker& w, const MeetAtEnd& e) {
    begin(w, e, [&w] { w.node.met_at_end(); });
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
  static void perform(Worker&, const SendMessage&) { require_of_sweeps(false, "the level strong sends a message"); }
  static void perform(Worker& w, const FinishRun& e) { w.finished_epochs = e.epochs; }

  const SweepPlot& plot_;
  Random random_;
  std::deque<Worker> workers_;
};

}  // namespace concerto::test
