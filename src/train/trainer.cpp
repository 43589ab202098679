// Training in one process: the steps of each epoch, until training is over or somebody asks it to stop. What is decided
// after an epoch, and what is kept, is in training.hpp.
#include "train/trainer.hpp"

#include <array>
#include <utility>

#include "train/local_strategy.hpp"
#include "train/state.hpp"
#include "train/table_blocks.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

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
