// Implements the GPU copy of the factors at the start of an epoch (see epoch_start_copy.hpp).
#include "train/epoch_start_copy.hpp"

#include <algorithm>

#include "train/features/row_priors.hpp"

namespace concerto {

EpochStartCopy::EpochStartCopy(TrainingRun& run) : run_(&run), copied_(run.device->make_event()) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const TrainedTable& mine = run.table(side);
    Table& saved = tables_[static_cast<std::size_t>(side)];
    saved.clocks = mine.clocks;
    saved.kept_clocks = mine.kept_clocks;
    saved.restore_map = run.priors(side).save_coefficients();
    if (run.has_mirrors() && side == run.sharding.home) continue;  // These rows can be solved again.
    const std::size_t floats =
        mine.store.add_runs(run.is_apart(side) ? mine.own : std::vector{mine.all_rows()}, 0, saved.runs);
    saved.rows = run.device->allocate(floats, "the last epoch's factors");
    mine.store.pack(saved.runs, saved.rows->floats().data());
  }
  run.device->record(*copied_);
}

bool EpochStartCopy::fits(const TrainingRun& run) {
  const std::uint64_t rows = std::uint64_t{run.plan.users.rows} + run.plan.items.rows;
  return 2 * rows * run.users.store.row_floats() * sizeof(float) <= run.device->spare_bytes();
}

void EpochStartCopy::roll_back() {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_->table(side);
    const Table& saved = saved_table(side);
    saved.restore_map();
    if (saved.rows != nullptr) mine.store.unpack(saved.rows->floats().data(), saved.runs);
    for (std::size_t b = 0; b < mine.clocks.size(); ++b) {
      const bool is_as_it_was = saved.rows != nullptr || mine.clocks[b] == saved.clocks[b];
      mine.clocks[b] = is_as_it_was ? saved.clocks[b] : kNoClock;
    }
  }
}

TableState EpochStartCopy::read(Side side) const {
  constexpr RowIndex kRowsAtATime = 1U << 15U;
  const RowStore& store = run_->table(side).store;
  const bool is_whole = !run_->is_apart(side);
  TableState state{is_whole ? run_->blank_table(side) : store.factors(), {}, {}};
  if (store.has_rates()) state.rates.resize(store.shape().rows);
  if (!is_whole) std::ranges::copy(store.rates(), state.rates.begin());
  std::vector<float> packed;
  for (const RowRun& run : saved_table(side).runs) {
    const float* from = saved_table(side).rows->floats().data() + run.offset;
    for (RowRange rows{run.rows.begin, run.rows.begin}; rows.end < run.rows.end; from += packed.size()) {
      rows = {rows.end, rows.end + std::min(kRowsAtATime, run.rows.end - rows.end)};
      packed.resize(rows.size() * store.row_floats());
      run_->device->download_beside_work(*copied_, from, packed);
      unpack_rows(packed.data(), rows, state.factors, state.rates);
    }
  }
  return state;
}

}  // namespace concerto
