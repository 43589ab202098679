// Implements the recomputation of lost rows (see lost_rows.hpp).
#include "train/lost_rows.hpp"

#include <cstddef>
#include <numeric>
#include <optional>
#include <utility>
#include <vector>

#include "compute/row_copies.hpp"
#include "data/partition.hpp"

namespace concerto {

LostRowSolver::LostRowSolver(Backend& backend, const Dataset& data, const TrainOptions& options, Side side,
                             const RowStore& fixed, RowPriors& priors)
    : backend_(&backend),
      data_(&data),
      solver_(make_row_solver(options)),
      is_nonnegative_(options.nonnegative),
      side_(side),
      fixed_(&fixed),
      priors_(&priors),
      sweep_(solver_->begin_sweep(backend, whole_fixed_side(data, other_side(side), fixed.buffer()), options.epochs)) {}

RowIndex LostRowSolver::solve(std::span<const RowRange> rows, FactorTable& into, RowIndex first) const {
  const RowIndex count = data_->lengths(side_).rows;
  const std::vector<RowRange> chunks = whole_chunks(rows, count);
  RowIndex solved = 0;
  for (const RowRange bounds : cut_batches(count, FactorTable::bytes({1, into.rank(), false}))) {
    for (const RowRange batch : rows_within(chunks, bounds)) {
      solved += solve_batch(batch, rows_within(rows, batch), into, first);
    }
  }
  return solved;
}

RowIndex LostRowSolver::solve_batch(RowRange batch, std::span<const RowRange> rows, FactorTable& into,
                                    RowIndex first) const {
  const CompressedMatrix taken = data_->local_rows(side_, std::span(&batch, 1));
  const CompressedRows entries = taken.view();
  const auto ratings = backend_->load_ratings(entries);
  RowStore store(*backend_, FactorTable({batch.size(), into.rank(), into.shape().biases}));
  FactorTable& table = store.factors();
  MovedSide moved{&store.buffer(), ratings.get(), entries, priors_->priors_for({batch}, LocalRows(std::vector{batch}))};
  moved.effort = SolveMode::kFromScratch;
  RowIndex solved = 0;
  for (const RowRange range : rows) {
    const RowRange local{range.begin - batch.begin, range.end - batch.begin};
    sweep_->solve(moved, {&local, 1});
    store.download(local);
    for (RowIndex r = local.begin; r < local.end; ++r) {
      // The non-negative kernel is not used above 1,024 factors, so negative factors are clipped here.
      if (is_nonnegative_) solver_->constrain(side_, true, table.row(r));
      copy_factors(table, r, into, batch.begin + r - first);
      solved += entries.count(r) > 0 ? 1 : 0;
    }
  }
  return solved;
}

void LostRowSolver::estimate_rates(std::span<const RowRange> rows, std::span<float> rates) const {
  const std::span<const float> others = fixed_->rates();
  if (others.empty()) return;
  const double growth = std::accumulate(others.begin(), others.end(), -static_cast<double>(others.size()));
  const double of_entry = growth / static_cast<double>(data_->entries());
  const RowLengths lengths = data_->lengths(side_);
  for (const RowRange range : rows) {
    for (RowIndex r = range.begin; r < range.end; ++r) {
      rates[r] = static_cast<float>(1.0 + of_entry * static_cast<double>(lengths.count(r)));
    }
  }
}

RowReader make_completing_reader(Backend& backend, const Dataset& data, const TrainOptions& options, Side side,
                                 const FactorTable& held, FactorTable fixed) {
  struct ReaderState {
    FactorTable other;  ///< The fixed matrix. It moves to `fixed` when the first missing row is requested.
    RowStore fixed{};
    std::optional<RowPriors> priors{};
    std::optional<LostRowSolver> solver{};
  };
  const auto sources = std::make_shared<ReaderState>(ReaderState{std::move(fixed)});
  return [&backend, &data, &own = held, options, side, sources](RowRange rows) {
    FactorTable batch = copy_held_rows(own, rows);
    const std::vector<RowRange> missing = rows_without(std::span(&rows, 1), own.held());
    if (missing.empty()) return batch;
    if (!sources->solver) {
      sources->fixed = RowStore(backend, std::move(sources->other));
      const RowRange all{0, own.rows()};
      const auto known = [&own]() -> const FactorTable& { return own; };
      RowPriors& priors = sources->priors.emplace(data, side, options, known, rows_without({&all, 1}, own.held()));
      priors.fit();
      sources->solver.emplace(backend, data, options, side, sources->fixed, priors);
    }
    sources->solver->solve(missing, batch, rows.begin);
    return batch;
  };
}

}  // namespace concerto
