// Sets up a training run, and runs its solver steps (see training_run.hpp).
#include "train/training_run.hpp"

#include <algorithm>
#include <future>
#include <utility>

#include "base/progress/activity.hpp"
#include "train/features/row_priors.hpp"
#include "train/solvers/support.hpp"

namespace concerto {

TrainingRun::TrainingRun(Backend& its_backend, const Dataset& its_data, const SharedHeldOut& test_part,
                         const SharedHeldOut& validation_part, const TrainOptions& its_options,
                         ShardedOptions its_sharding)
    : backend(its_backend),
      device(device_of(its_backend)),
      data(its_data),
      options(its_options),
      sharding(std::move(its_sharding)),
      objective(its_options.objective),
      test{test_part.facts(), nullptr, {}},
      validation{validation_part.facts(), nullptr, {}} {
  check_options(options);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const auto rows = [this, side]() -> const FactorTable& { return table(side).store.factors(); };
    // A worker with mirrors names its rows later, in RowPriors::share.
    const std::array lacking{RowRange{0, has_mirrors() ? lengths(side).rows : 0}};
    table(side).priors = std::make_shared<RowPriors>(data, side, options, rows, lacking, [this] { advance(1); });
    priors(side).use_backend(backend, [&store = table(side).store] {
      return RowPriors::BackendRows{store.buffer(), store.local_indices()};
    });
  }
  if (!supports(options.solver, "solver.momentum")) options.momentum = 0.0;
  if (!supports(options.solver, "solver.tolerance")) options.tolerance = 0.0;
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

void TrainingRun::create_store(Side side, RowStore::HostCopyMode host) {
  table(side).store = RowStore(backend, shape(side), options.traits().has_row_rates, host, table(side).numbers);
}

void TrainingRun::create_tables(const std::optional<WarmStart>& warm_start,
                                std::array<RowStore::HostCopyMode, 2> host) {
  starts_warm = warm_start.has_value();
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = table(side);
    // A matrix that every worker reads in the first step is initialized on the host, because the CPUs and GPUs of a job
    // must start with bit-identical copies of it.
    if (device != nullptr && (side == sharding.home || has_mirrors()) && !starts_warm && can_start_on_device(options)) {
      create_store(side, RowStore::HostCopyMode::kSeparate);
      mine.store.assign(is_partitioned(side) ? FactorTable::partial(shape(side)) : FactorTable(shape(side)));
      for (const RowRange rows : mine.own) mine.store.factors().hold(rows);
      start_on_device(backend, options, side, lengths(side), mine.store);
    } else {
      // Generate the values on another thread while the backend allocates its memory. If no thread can be started, they
      // are generated afterwards.
      auto values = std::async(std::launch::async | std::launch::deferred, [&] {
        const WorkingThread working;
        return start_values(options, side, lengths(side), warm_start,
                            is_partitioned(side) ? std::optional(mine.own) : std::nullopt);
      });
      create_store(side, host[static_cast<std::size_t>(side)]);
      mine.store.assign(values.get());
      mine.store.upload();
    }
    mine.stamp(mine.all_rows(), 0);
    // This loads the kernels that cuBLAS chooses for this matrix. Loading one during an exchange could block an abort
    // of the exchange.
    if (device != nullptr && sharding.ranks > 1 && objective.needs_gram()) (void)backend.gram(mine.store.buffer());
  }
}

FactorTable TrainingRun::blank_table(Side side) const {
  if (is_partitioned(side)) return FactorTable::partial(shape(side));
  FactorTable blank = FactorTable::for_overwrite(shape(side));
  blank.release({0, blank.rows()});
  return blank;
}

TrainOptions TrainingRun::settled_options() const {
  TrainOptions settled = options;
  settled.objective.mean = objective.mean;
  return settled;
}

MirrorCopy TrainingRun::best_mirrors(std::optional<std::uint32_t> wanted) const {
  const bool is_exact = kept_mirrors.rows != nullptr && kept_mirrors.epoch == wanted;
  MirrorCopy best = is_exact || last_mirrors.rows == nullptr ? kept_mirrors : last_mirrors;
  best.is_exact = is_exact;
  return best;
}

bool TrainingRun::fits_priors() const noexcept {
  return epoch > 1 || starts_warm || options.is_warm;
}

void TrainingRun::refit_priors(Side side) {
  if (fits_priors()) priors(side).fit(epoch);
}

std::unique_ptr<RowSweep> TrainingRun::begin_sweep(Side side) {
  refit_priors(side);
  const Side fixed = other_side(side);
  return solver()->begin_sweep(backend, whole_fixed_side(data, fixed, table(fixed).store.buffer(), &table(fixed).ahead),
                               epoch);
}

bool TrainingRun::forgets_start(Side side) const {
  return side == Side::kUsers && !fits_priors() && solver()->starts_positive();
}

void TrainingRun::solve(RowSweep& sweep, Side side, std::span<const RowRange> ranges, double step_momentum) {
  TrainedTable& mine = table(side);
  if (forgets_start(side)) std::ranges::for_each(ranges, [&](RowRange rows) { mine.store.reset_to_near_zero(rows); });
  MovedSide moved{&mine.store.buffer(), mine.ratings.get(), mine.entries, nullptr, step_momentum, true};
  priors(side).attach_to(moved, mine.own, mine.numbers);
  // Only preconditioned user sweeps on the CPU record the rows' losses while solving. The last epoch's loss is always
  // measured directly on the model.
  if (side == Side::kItems || side != loss_side() || device != nullptr || !options.preconditions ||
      epoch >= options.epochs)
    return sweep.solve(moved, mine.local(ranges));
  for (const RowRange& rows : ranges) {
    std::vector<float> losses(rows.size(), SweptLoss::kUnknown);
    moved.losses = losses;
    sweep.solve(moved, mine.local({&rows, 1}));
    swept_loss.record(plan.users.rows, rows, losses);
  }
}

void TrainingRun::pace(double work) {
  queued_work += work;
  if (device != nullptr && queued_work >= backend.work_per_second()) wait_for_device();
}

void TrainingRun::end_on_device() {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = table(side);
    const bool checks_own = side == sharding.home || has_mirrors();
    device->measure_finiteness(mine.store.buffer(), checks_own ? mine.local(mine.own) : std::vector{mine.all_rows()},
                               mine.is_finite);
  }
  wait_for_device();
}

void TrainingRun::wait_for_device() {
  queued_work = 0.0;
  device->finish();
  if (is_in_place() && has_link_failed()) throw Error(ErrorCode::kIo, "an exchange between the GPUs failed");
}

std::vector<RowRange> TrainedTable::local(std::span<const RowRange> ranges) const {
  std::vector<RowRange> all(ranges.size());
  std::ranges::transform(ranges, all.begin(), [this](RowRange rows) { return numbers.local(rows); });
  return all;
}

void TrainedTable::stamp(RowRange rows, std::uint32_t clock) {
  const std::vector<RowRange>& blocks = shards->blocks;
  auto b =
      static_cast<std::size_t>(std::ranges::lower_bound(blocks, rows.begin, {}, &RowRange::begin) - blocks.begin());
  for (; b < blocks.size() && blocks[b].end <= rows.end; ++b) {
    clocks[b] = store.holds(blocks[b]) ? clock : kNoClock;
  }
}

std::vector<std::uint32_t> TrainedTable::clocks_of(const FactorTable& table, std::uint32_t clock) const {
  std::vector<std::uint32_t> all;
  all.reserve(shards->blocks.size());
  for (const RowRange rows : shards->blocks) all.push_back(table.holds(rows) ? clock : kNoClock);
  return all;
}

}  // namespace concerto
