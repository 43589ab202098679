// Two sweeps an epoch. A round of the items: every rank sums partial systems over its own users' entries,
// partials go to the items' owners, owners solve, and the rows go to all. Users are solved by their owners and stay
// there.
//
// Exchanges begin in one order on all ranks, whatever is ready first: the partials of a round go before the rows of the
// round kPartialsAhead before it, so that there is a round to sum while one is solved and travels.
#include <algorithm>

#include <fmt/format.h>

#include "base/check.hpp"
#include "cluster/sync/epoch_schedule.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kPartialsAhead = 1;

class SummingSchedule final : public EpochSchedule {
 public:
  explicit SummingSchedule(const NodeOptions& options)
      : ranks_(options.ranks),
        first_side_(options.first_side),
        user_rounds_(options.rounds),
        item_rounds_(options.item_rounds > 0 ? options.item_rounds : options.rounds) {}

  void begin(std::uint32_t epoch, EffectList& out) override {
    epoch_ = epoch;
    is_complete_ = false;
    begin_sweep(first_side_, out);
  }

  void sweep_begun(EffectList& out) override {
    is_beginning_ = false;
    run_next_steps(out);
  }

  void step_finished(const StepId& step, EffectList& out) override {
    CONCERTO_CHECK(step == (StepId{epoch_, side_, finished_}), "a step finished that was not the next");
    ++finished_;
    run_next_steps(out);
    if (side_ == Side::kUsers) {
      if (finished_ == rounds_) end_sweep(out);
    } else if (ranks_ == 1) {
      out.push(SolveSystems{step});
    } else {
      begin_exchanges(out);
    }
  }

  void partials_exchanged(const StepId& step, EffectList& out) override {
    CONCERTO_CHECK(step.epoch == epoch_ && step.side == side_ && step.round < partials_begun_,
                   "partials that were not exchanged");
    ++arrived_;
    out.push(SolveSystems{step});
  }

  void systems_solved(const StepId& step, EffectList& out) override {
    CONCERTO_CHECK(step == (StepId{epoch_, Side::kItems, solved_}), "a round was solved that was not the next");
    ++solved_;
    if (ranks_ > 1) {
      begin_exchanges(out);
    } else {
      end_items_round(out);
    }
  }

  void rows_exchanged(const StepId& step, EffectList& out) override {
    CONCERTO_CHECK(step.epoch == epoch_ && step.side == side_ && step.round < rows_begun_,
                   "an exchange that was not begun");
    out.push(InstallRows{step});
  }

  void rows_installed(const StepId& step, EffectList& out) override {
    CONCERTO_CHECK(step.epoch == epoch_ && step.side == Side::kItems, "rows of another sweep were installed");
    end_items_round(out);
  }

  [[nodiscard]] bool is_complete() const noexcept override { return is_complete_; }
  [[nodiscard]] bool owes() const noexcept override {
    return is_beginning_ || finished_ < started_ || solved_ < arrived_;
  }
  [[nodiscard]] std::string place() const override {
    return fmt::format("{}, round {}", side_ == first_side_ ? "items" : "users", std::min(finished_, rounds_ - 1));
  }

 private:
  void begin_sweep(Side side, EffectList& out) {
    side_ = side;
    rounds_ = side == Side::kItems ? item_rounds_ : user_rounds_;
    is_beginning_ = true;
    started_ = finished_ = partials_begun_ = arrived_ = solved_ = rows_begun_ = installed_ = 0;
    out.push(BeginSweep{epoch_, side});
  }

  void run_next_steps(EffectList& out) {
    const std::uint32_t window = planted(NodeBug::kIgnoreRoundsInFlight) ? rounds_ : kRoundsInFlight;
    const std::uint32_t end = side_ == Side::kItems ? std::min(rounds_, installed_ + window) : rounds_;
    while (started_ < std::min(end, finished_ + kStepsAhead)) out.push(RunStep{{epoch_, side_, started_++}});
  }

  /// The exchanges that are next and ready.
  void begin_exchanges(EffectList& out) {
    while (rows_begun_ < rounds_) {
      const bool partials_are_next = partials_begun_ < std::min(rounds_, rows_begun_ + 1 + kPartialsAhead);
      if (partials_are_next) {
        if (partials_begun_ == finished_) return;
        out.push(ExchangePartials{{epoch_, side_, partials_begun_++}, out.next_operation()});
      } else {
        if (rows_begun_ == solved_) return;
        out.push(ExchangeRows{{epoch_, side_, rows_begun_++}, out.next_operation()});
      }
    }
  }

  void end_items_round(EffectList& out) { ++installed_ == rounds_ ? end_sweep(out) : run_next_steps(out); }

  void end_sweep(EffectList& out) {
    is_complete_ = side_ != first_side_;
    if (!is_complete_) begin_sweep(other_side(side_), out);
  }

  Rank ranks_;
  Side first_side_;  ///< It has the model's items.
  std::uint32_t user_rounds_;
  std::uint32_t item_rounds_;
  std::uint32_t rounds_ = 1;  ///< of the present sweep
  std::uint32_t epoch_ = 1;
  Side side_ = Side::kItems;
  bool is_beginning_ = true;
  bool is_complete_ = false;
  std::uint32_t started_ = 0;  ///< steps of the sweep
  std::uint32_t finished_ = 0;
  std::uint32_t partials_begun_ = 0;  ///< rounds of the items, and so on
  std::uint32_t arrived_ = 0;         ///< of which all ranks' partials are here
  std::uint32_t solved_ = 0;
  std::uint32_t rows_begun_ = 0;
  std::uint32_t installed_ = 0;
};

}  // namespace

std::unique_ptr<EpochSchedule> make_summing_schedule(const NodeOptions& options) {
  return std::make_unique<SummingSchedule>(options);
}

}  // namespace concerto
