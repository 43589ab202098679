// Training in one process: the steps of each epoch, until training is over or somebody asks it to stop. What is decided
// after an epoch, and what is kept, is in training.hpp.
#include "concerto/train/trainer.hpp"

#include <utility>

#include "concerto/train/state.hpp"

#include "train/local_way.hpp"
#include "train/table_cut.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

ShardPlan plan_of_one_process(const Dataset& data, const TrainOptions& options) {
  ShardPlan plan;
  plan.users = cut_table(data.lengths(Side::kUsers), make_row_solver(options)->work());
  plan.items = cut_table(data.lengths(Side::kItems), make_row_solver(options)->work());
  deal_rounds(plan.users, plan.ranks, plan.rounds);
  deal_rounds(plan.items, plan.ranks, plan.rounds);
  return plan;
}

/// False where a stop request was met between two steps. A GPU has no copy of the last epoch to return to, so it
/// finishes an epoch that it has begun.
bool run_epoch(Training& training, LocalWay& way, std::uint32_t epoch, const TrainObserver& observer,
               const std::stop_token& stop, bool is_on_device) {
  const double total = way.steps(Side::kItems) + way.steps(Side::kUsers);
  double done = 0.0;
  for (const Side side : {Side::kItems, Side::kUsers}) {
    training.begin_sweep(epoch, side);
    for (std::uint32_t round = 0; round < way.steps(side); ++round) {
      if (stop.stop_requested() && !(is_on_device && done > 0.0)) return false;
      way.run_step({epoch, side, round});
      ++done;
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
  const std::unique_ptr<LocalWay> way = make_local_way(run);
  // A stop within an epoch returns the epoch before, so steps must leave the rows of the host alone.
  run.create_tables(warm_start, RowStore::HostRows::kSeparate);
  Training training(run, *way);
  (void)training.facts();
  training.take_facts();
  training.tie(std::move(continuity));

  for (bool goes_on = true; goes_on && training.next_epoch() <= options.epochs;) {
    const std::uint32_t epoch = training.next_epoch();
    if (!run_epoch(training, *way, epoch, observer, stop, run.device != nullptr)) {
      training.stop_within_epoch();
      break;
    }
    training.measure(epoch, false);
    goes_on = training.decide(epoch);
    if (observer.on_epoch) observer.on_epoch(training.last_epoch());
  }
  (void)training.restore_kept();
  training.measure_result();
  training.take_result();
  return training.finish();
}

}  // namespace concerto
