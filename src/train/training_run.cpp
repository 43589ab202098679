// The beginning of a run (see training_run.hpp).
#include "train/training_run.hpp"

#include <algorithm>
#include <future>
#include <utility>

namespace concerto {

TrainingRun::TrainingRun(Backend& its_backend, const Dataset& its_data, const SharedHeldOut& test_part,
                         const SharedHeldOut& validation_part, const TrainOptions& its_options,
                         ShardedOptions its_sharding)
    : backend(its_backend),
      data(its_data),
      options(its_options),
      sharding(std::move(its_sharding)),
      objective(its_options.objective),
      test{test_part.facts(), nullptr, {}},
      validation{validation_part.facts(), nullptr, {}} {
  check_options(options);
  if (options.solver != SolverKind::kAls) options.momentum = 0.0;
  if (test_part.is_there()) require_measurable(test.whole, options.metrics, "data.test");
  if (validation_part.is_there()) {
    require_measurable(validation.whole, options.metrics, "data.validation");
    if (options.stop_after > 0) require_measurable(validation.whole, stop_metrics(options), "data.validation");
  }
}

void TrainingRun::take_plan(ShardPlan its_plan) {
  plan = std::move(its_plan);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    table(side).shards = &plan.of(side);
    table(side).own = owned_rows(plan.of(side), sharding.rank);
    table(side).clocks.assign(plan.of(side).blocks.size(), 0);
  }
}

void TrainingRun::create_tables(const std::optional<WarmStart>& warm_start) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const FactorTable* warm = nullptr;
    if (warm_start) warm = side == Side::kUsers ? warm_start->users : warm_start->items;
    TrainedTable& mine = table(side);
    const RowLengths lengths = data.lengths(side);
    // Beside the backend, which waits for fresh memory meanwhile. Where no thread can be had, afterwards.
    auto values = std::async(std::launch::async | std::launch::deferred,
                             [&] { return start_values(options, side, lengths, warm); });
    mine.table = backend.create_table({lengths.rows, options.rank, options.objective.biases});
    mine.host.factors = values.get();
    mine.write(backend, mine.all_rows());
  }
}

void TrainedTable::stamp(RowRange rows, std::uint32_t clock) {
  const std::vector<RowRange>& blocks = shards->blocks;
  auto b =
      static_cast<std::size_t>(std::ranges::lower_bound(blocks, rows.begin, {}, &RowRange::begin) - blocks.begin());
  for (; b < blocks.size() && blocks[b].end <= rows.end; ++b) clocks[b] = clock;
}

std::vector<float> TrainingRun::rates(Side side) {
  if (options.solver != SolverKind::kSgd) return {};
  std::vector<float> all(plan.of(side).rows);
  backend.read_state(*table(side).table, table(side).all_rows(), all);
  return all;
}

}  // namespace concerto
