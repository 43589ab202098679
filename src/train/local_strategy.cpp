// Implements the training strategies for a single process (see local_strategy.hpp).
#include "train/local_strategy.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

#include "base/check.hpp"
#include "data/partition.hpp"
#include "data/read_ahead.hpp"
#include "train/solvers/sgd_step.hpp"

namespace concerto {
namespace {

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

}  // namespace

void LocalStrategy::end_epoch() {
  for (const Side side : {Side::kUsers, Side::kItems}) run_.note_solved(side, run_.table(side).all_rows());
}

std::unique_ptr<LocalStrategy> make_local_strategy(TrainingRun& run) {
  if (!run.options.traits().solves_rows) return std::make_unique<LocalSgdStrategy>(run);
  return std::make_unique<LocalSweepStrategy>(run);
}

}  // namespace concerto
