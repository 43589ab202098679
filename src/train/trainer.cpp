// Training in one process: the steps of each epoch, until training is over or somebody asks it to stop. What is decided
// after an epoch, and what is kept, is in training.hpp.
#include "train/trainer.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "data/partition.hpp"
#include "data/read_ahead.hpp"
#include "train/solvers/sgd_step.hpp"
#include "train/state.hpp"
#include "train/table_blocks.hpp"
#include "train/training.hpp"
#include "train/training_strategy.hpp"

namespace concerto {
namespace {

/// A single process owns all rows and exchanges nothing. If the host has a separate copy of a factor matrix, that copy
/// holds the last complete epoch, even while the next one is running.
class LocalStrategy : public TrainingStrategy {
 public:
  /// Returns the number of steps in a sweep over `side`. `StepId::round` numbers them from 0.
  [[nodiscard]] virtual std::uint32_t steps(Side side) const = 0;
  void end_epoch() override;

 protected:
  using TrainingStrategy::TrainingStrategy;
};

/// Returns the number of steps for a sweep. Each step costs a synchronization of the threads, but a stop request must
/// wait for the current step. Steps are therefore at least as long as the acceptable wait.
std::uint32_t choose_step_count(const TrainingRun& run, const CompressedRows& entries) {
  // ALS gets a larger minimum because it runs about five times faster than the backend's conservative
  // `work_per_second`. Longer steps also let its long rows share more memory reads.
  const double shortest_seconds = run.options.solver == SolverKind::kAls ? 1.25 : 0.25;
  if (run.options.steps_per_half_sweep > 0) return run.options.steps_per_half_sweep;
  const WorkModel model = run.solver()->work_model();
  const double work = model.per_entry * static_cast<double>(entries.entries()) + model.per_row * entries.rows;
  const double most = std::max(1.0, work / (shortest_seconds * run.backend.work_per_second()));
  return static_cast<std::uint32_t>(std::min<double>(most, run.backend.steps_per_half_sweep()));
}

/// The strategy for ALS, iALS++ and softmax. A sweep is split into steps of equal work, so that a stop request can be
/// handled between them.
class LocalSweepStrategy final : public LocalStrategy {
 public:
  explicit LocalSweepStrategy(TrainingRun& run) : LocalStrategy(run) {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      TrainedTable& mine = run.table(side);
      mine.ratings = run.backend.load_ratings(mine.entries);
      const std::size_t batches = run.data.is_streamed() ? streamed_batches(mine.entries) : 1;
      steps_[index(side)] =
          cut_blocks(mine.entries, std::max<std::size_t>(batches, choose_step_count(run, mine.entries)),
                     run.solver()->work_model());
    }
  }

  [[nodiscard]] std::uint32_t steps(Side side) const override {
    return static_cast<std::uint32_t>(steps_[index(side)].size());
  }

  void begin_sweep(Side side) override {
    sweep_.reset();
    sweep_ = run_.begin_sweep(side);
  }

  void run_step(const StepId& step) override {
    if (run_.data.is_streamed()) read_ahead(step);
    run_.solve(*sweep_, step.side, {&steps_[index(step.side)][step.round], 1}, run_.momentum);
  }

  void end_epoch() override {
    sweep_.reset();
    LocalStrategy::end_epoch();
  }

  void solve_final_users() override {
    begin_sweep(Side::kUsers);
    run_.solve(*sweep_, Side::kUsers, std::vector{run_.users.all_rows()}, 0.0);
    if (run_.device != nullptr) run_.wait_for_device();
    sweep_.reset();
    run_.users.read_solved(run_.users.all_rows());
  }

 private:
  [[nodiscard]] static std::size_t index(Side side) noexcept { return static_cast<std::size_t>(side); }

  void read_ahead(const StepId& step) {
    const bool is_last = step.round + 1 == steps(step.side);
    const Side next = is_last ? other_side(step.side) : step.side;
    disk_.advance(run_.table(step.side).entries, steps_[index(step.side)][step.round], run_.table(next).entries,
                  steps_[index(next)][is_last ? 0 : step.round + 1]);
  }

  ReadAhead disk_;
  std::array<std::vector<RowRange>, 2> steps_;  ///< The rows of each step, indexed by `Side`.
  std::unique_ptr<RowSweep> sweep_;
};

/// The strategy for SGD. An epoch is a single step, which visits all interactions in the order of the backend's grid.
class LocalSgdStrategy final : public LocalStrategy {
 public:
  explicit LocalSgdStrategy(TrainingRun& run) : LocalStrategy(run) {
    run.grid = run.backend.load_grid_of_rank(run.users.entries, run.items.entries, {}, run.options.rank);
  }

  [[nodiscard]] std::uint32_t steps(Side side) const override { return side == Side::kItems ? 1 : 0; }
  void begin_sweep(Side) override {}
  void run_step(const StepId& step) override {
    run_.backend.sgd_epoch(sgd_step(run_.options, run_.objective, step.epoch, 0, 1,
                                    {run_.grid.get(), &run_.users.store.buffer(), &run_.items.store.buffer()}));
  }
  void solve_final_users() override { CONCERTO_CHECK(false, "sgd has no momentum to settle"); }
};

void LocalStrategy::end_epoch() {
  for (const Side side : {Side::kUsers, Side::kItems}) run_.note_solved(side, run_.table(side).all_rows());
}

/// Creates the strategy for the run's solver, and loads the interactions in the form that it needs: CSR and CSC, or a
/// single block grid for SGD.
std::unique_ptr<LocalStrategy> make_local_strategy(TrainingRun& run) {
  if (!run.options.traits().solves_rows) return std::make_unique<LocalSgdStrategy>(run);
  return std::make_unique<LocalSweepStrategy>(run);
}

ShardPlan plan_of_one_process(const Dataset& data, const TrainOptions& options) {
  ShardPlan plan;
  plan.users = split_into_blocks(data.lengths(Side::kUsers), make_row_solver(options)->work_model());
  plan.items = split_into_blocks(data.lengths(Side::kItems), make_row_solver(options)->work_model());
  deal_rounds(plan.users, plan.ranks, plan.rounds);
  deal_rounds(plan.items, plan.ranks, plan.rounds);
  return plan;
}

/// False where a stop request was met between two steps. The epoch is finished instead once it has changed rows of
/// which there is no copy, as on a GPU.
bool run_epoch(Training& training, LocalStrategy& way, std::uint32_t epoch, const TrainObserver& observer,
               const std::stop_token& stop, TrainingRun& run) {
  bool can_return = true;
  const double total = way.steps(Side::kItems) + way.steps(Side::kUsers);
  double done = 0.0;
  for (const Side side : {Side::kItems, Side::kUsers}) {
    training.begin_sweep(epoch, side);
    for (std::uint32_t round = 0; round < way.steps(side); ++round) {
      if (stop.stop_requested() && can_return) return false;
      way.run_step({epoch, side, round});
      ++done;
      if (run.device != nullptr || (epoch > 1 && run.table(side).store.is_shared())) can_return = false;
      if (observer.on_step) observer.on_step(epoch, done / total);
    }
  }
  return true;
}

}  // namespace

TrainResult train(Backend& backend, const Dataset& data, const HeldOut* test, const HeldOut* validation,
                  const TrainOptions& options, const std::optional<WarmStart>& warm_start,
                  const TrainObserver& observer, const std::stop_token& stop) {
  return train(backend, data, test, validation, options, warm_start, observer, stop, Continuity{});
}

TrainResult train(Backend& backend, const Dataset& data, const HeldOut* test, const HeldOut* validation,
                  const TrainOptions& options, const std::optional<WarmStart>& warm_start,
                  const TrainObserver& observer, const std::stop_token& stop, Continuity continuity) {
  TrainingRun run(backend, data, test, validation, options, {});
  run.take_plan(plan_of_one_process(data, options));
  run.users.entries = data.by_user();
  run.items.entries = data.by_item();
  run.test.own = test;
  run.validation.own = validation;
  const std::unique_ptr<LocalStrategy> way = make_local_strategy(run);
  std::array host{RowStore::HostCopyMode::kSeparate, RowStore::HostCopyMode::kSeparate};
  if (const auto side = side_without_copy(run.plan.users.rows, run.plan.items.rows, options.rank))
    host.at(static_cast<std::size_t>(*side)) = RowStore::HostCopyMode::kShared;
  run.create_tables(warm_start, host);
  Training training(run, *way);
  (void)training.prepare_data_stats();
  training.apply_data_stats();
  training.set_checkpointing(std::move(continuity));

  for (bool goes_on = true; goes_on && training.next_epoch() <= options.epochs;) {
    const std::uint32_t epoch = training.next_epoch();
    if (!run_epoch(training, *way, epoch, observer, stop, run)) {
      training.stop_within_epoch();
      break;
    }
    training.measure(epoch, false);
    goes_on = training.conclude_epoch(epoch);
    if (observer.on_epoch) observer.on_epoch(training.last_epoch());
  }
  (void)training.restore_best_epoch();
  training.evaluate_result();
  training.apply_result_metrics();
  return training.finish();
}

}  // namespace concerto
