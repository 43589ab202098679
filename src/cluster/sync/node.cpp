// A rank's life between sweeps.
#include "cluster/sync/node.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"

namespace concerto {
Node::Node(const NodeOptions& options, Incarnation incarnation) : options_(options), incarnation_(incarnation) {
  CONCERTO_CHECK(options.epochs > 0, "a run of no epochs");
  epoch_ = std::min(options.first_epoch, options.epochs);
  if (!options.deadlines || options.first_epoch > options.epochs) return;
  decided_ = epoch_ - 1;
  deadlines_.emplace(*options.deadlines,
                     Deadlines::Job{options.rank, options.ranks, options.has_two_sweeps, decided_, options.epochs});
}

std::vector<Effect> Node::take_effects() {
  if (deadlines_ && phase_ == Phase::kTraining) apply_deadlines();
  if (deadlines_ && phase_ > Phase::kExchangingFacts && phase_ < Phase::kPreparingResult) deadlines_->release(out_);
  return std::exchange(out_.effects, {});
}

template <class Exchange>
void Node::exchange(Phase phase, Exchange effect, void (Node::*done)()) {
  phase_ = phase;
  if (options_.ranks == 1) return (this->*done)();
  effect.operation = out_.next_operation();
  out_.push(effect);
}

void Node::start() {
  CONCERTO_CHECK(phase_ == Phase::kIdle, "a node is started once");
  exchange(Phase::kExchangingFacts, ExchangeFacts{}, &Node::facts_exchanged);
}

void Node::facts_exchanged() {
  if (phase_ != Phase::kExchangingFacts) return;
  if (deadlines_) return continue_relaxed();
  if (options_.first_epoch <= options_.epochs) return begin_sweep(Side::kItems);
  phase_ = Phase::kPreparingResult;
  out_.push(PrepareResult{});
}

void Node::begin_sweep(Side side) {
  phase_ = Phase::kBeginningSweep;
  side_ = side;
  sweep_ = {};
  out_.push(BeginSweep{epoch_, side, std::exchange(iteration_, std::nullopt)});
}

void Node::continue_relaxed() {
  Deadlines& deadlines = deadlines_.value();
  if (!is_at_barrier_ && !iteration_ && decided_ == deadlines.epochs().completed()) {
    const bool is_new = deadlines.enter_sweep();
    iteration_ = {options_.first_epoch + deadlines.iteration(), is_new, deadlines.epochs().is_last()};
  }
  epoch_ = decided_ + 1;
  if (is_at_barrier_ && epoch_ == deadlines.epochs().completed()) {
    phase_ = Phase::kMeasuring;
    out_.push(MeasureEpoch{epoch_, deadlines.epochs().is_last()});
  } else if (decided_ < deadlines.epochs().completed()) {
    phase_ = Phase::kDecidingTallied;
    out_.push(DecideEpoch{epoch_, true});
  } else {
    begin_sweep(deadlines.side());
  }
}

void Node::apply_deadlines() {
  Deadlines& deadlines = deadlines_.value();
  const auto pass_on = [this](std::vector<Piece> pieces) {
    for (Effect& effect : std::exchange(scheduled_.effects, {})) {
      if (const auto* run = std::get_if<RunStep>(&effect)) next_step_ = run->step;
      if (const auto* install = std::get_if<InstallRows>(&effect))
        out_.push(InstallRows{install->step, std::exchange(pieces, {})});
    }
  };
  pass_on({});
  while (auto complete = deadlines.complete_round()) {
    sweep_.rows_exchanged({epoch_, side_, complete->first}, scheduled_);
    pass_on(std::move(complete->second));
  }
  if (next_step_ && next_step_->round < deadlines.begun_steps()) next_step_.reset();  // It began with an earlier one.
  if (!next_step_) return;
  StepId step = *next_step_;
  do {
    std::optional<StepOrder> order = deadlines.begin_step(step.round);
    if (!order) return;
    next_step_.reset();
    out_.push(RunStep{step, std::move(order)});
    ++step.round;
  } while (deadlines.can_batch_next());
}

bool Node::is_between_barriers() const noexcept {
  return deadlines_ && !is_at_barrier_ && phase_ > Phase::kExchangingFacts && phase_ < Phase::kPreparingResult;
}

void Node::sweep_begun(std::vector<SweepRound> rounds) {
  if (phase_ != Phase::kBeginningSweep) return;
  CONCERTO_CHECK(!rounds.empty(), "a sweep of no rounds");
  phase_ = Phase::kTraining;
  if (deadlines_) deadlines_->set_rounds(rounds);
  sweep_ = {epoch_, side_, std::move(rounds), options_.ranks, effects_of_sweep(), deadlines_.has_value()};
}

void Node::step_finished(const StepId& step, std::vector<Piece> pieces) {
  if (phase_ != Phase::kTraining) return;
  if (deadlines_) deadlines_->end_step(std::move(pieces));
  sweep_.step_finished(step, effects_of_sweep());
}

void Node::rows_exchanged(const StepId& step) {
  if (phase_ == Phase::kTraining) sweep_.rows_exchanged(step, out_);
}

void Node::rows_installed(const StepId& step) {
  if (phase_ != Phase::kTraining) return;
  sweep_.rows_installed(step, effects_of_sweep());
  if (!sweep_.is_complete()) return;
  if (deadlines_) {
    is_at_barrier_ = deadlines_->end_sweep();
    return continue_relaxed();
  }
  if (side_ == Side::kItems && options_.has_two_sweeps) return begin_sweep(Side::kUsers);
  phase_ = Phase::kMeasuring;
  out_.push(MeasureEpoch{epoch_});
}

void Node::epoch_measured() {
  if (phase_ == Phase::kMeasuring) exchange(Phase::kExchangingSums, ExchangeSums{}, &Node::sums_exchanged);
}

void Node::sums_exchanged() {
  if (phase_ == Phase::kExchangingSums) {
    phase_ = Phase::kDeciding;
    out_.push(DecideEpoch{epoch_});
  } else if (phase_ == Phase::kExchangingResultSums) {
    phase_ = Phase::kTakingResult;
    out_.push(TakeResult{});
  }
}

void Node::epoch_decided(bool goes_on) {
  if (phase_ != Phase::kDeciding && phase_ != Phase::kDecidingTallied) return;
  decided_ = epoch_;
  if (phase_ == Phase::kDecidingTallied) return continue_relaxed();
  if (goes_on && epoch_ < options_.epochs && !(deadlines_ && deadlines_->epochs().is_last())) {
    is_at_barrier_ = false;
    if (deadlines_) return continue_relaxed();
    ++epoch_;
    begin_sweep(Side::kItems);
  } else {
    phase_ = Phase::kPreparingResult;
    out_.push(PrepareResult{});
  }
}

void Node::adjourn() {
  if (phase_ == Phase::kDeciding) exchange(Phase::kMeeting, MeetAtEnd{}, &Node::met_at_end);
}

void Node::result_prepared() {
  if (phase_ == Phase::kPreparingResult) {
    exchange(Phase::kExchangingResult, ExchangeResult{}, &Node::result_exchanged);
  }
}

void Node::result_exchanged() {
  if (phase_ != Phase::kExchangingResult) return;
  phase_ = Phase::kMeasuringResult;
  out_.push(MeasureResult{});
}

void Node::result_measured() {
  if (phase_ == Phase::kMeasuringResult) {
    exchange(Phase::kExchangingResultSums, ExchangeSums{}, &Node::sums_exchanged);
  }
}

void Node::result_taken() {
  if (phase_ == Phase::kTakingResult) exchange(Phase::kMeeting, MeetAtEnd{}, &Node::met_at_end);
}

void Node::met_at_end() {
  if (phase_ != Phase::kMeeting) return;
  phase_ = Phase::kOver;
  out_.push(FinishRun{epoch_});
}

Heartbeat Node::heartbeat() const {
  return {incarnation_, epoch_, out_.operations, progress_, owes()};
}

/// Whether others may be waiting for this rank: it has work of its own, rather than waiting in exchanges for theirs.
bool Node::owes() const {
  switch (phase_) {
    case Phase::kTraining:
      return sweep_.owes() && !(deadlines_ && deadlines_->is_holding());
    case Phase::kBeginningSweep:
    case Phase::kMeasuring:
    case Phase::kDeciding:
    case Phase::kDecidingTallied:
    case Phase::kPreparingResult:
    case Phase::kMeasuringResult:
    case Phase::kTakingResult:
      return true;
    default:
      return false;
  }
}

std::string Node::place() const {
  switch (phase_) {
    case Phase::kIdle:
    case Phase::kExchangingFacts:
      return "the setup phase";
    case Phase::kMeasuring:
    case Phase::kExchangingSums:
    case Phase::kDeciding:
    case Phase::kDecidingTallied:
      return fmt::format("epoch {}, evaluation", epoch_);
    case Phase::kPreparingResult:
    case Phase::kExchangingResult:
    case Phase::kMeasuringResult:
    case Phase::kExchangingResultSums:
    case Phase::kTakingResult:
      return "the result phase";
    case Phase::kMeeting:
      return "the final barrier";
    default:
      if (!options_.has_two_sweeps) return fmt::format("epoch {}, round {}", epoch_, sweep_.round());
      return fmt::format("epoch {}, {}, round {}", epoch_, side_ == Side::kItems ? "items" : "users", sweep_.round());
  }
}

}  // namespace concerto
