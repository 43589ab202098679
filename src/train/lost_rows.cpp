// See lost_rows.hpp.
#include "train/lost_rows.hpp"

#include <algorithm>
#include <cstddef>
#include <numeric>
#include <optional>
#include <utility>
#include <vector>

#include "concerto/base/processors.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/partition.hpp"

#include "train/solver_steps.hpp"

namespace concerto {

LostRows::LostRows(Backend& backend, const Dataset& data, const TrainOptions& options, Side side, const RowStore& fixed)
    : backend_(&backend),
      data_(&data),
      options_(exact_solver(options)),
      side_(side),
      fixed_(&fixed),
      gram_(prepare_sweep(backend, options,
                          whole_side(data, side == Side::kUsers ? Side::kItems : Side::kUsers, fixed.buffer()),
                          options.epochs)) {}

RowIndex LostRows::solve(std::span<const RowRange> rows, FactorTable& into, RowIndex first) const {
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

RowIndex LostRows::solve_batch(RowRange batch, std::span<const RowRange> rows, FactorTable& into,
                               RowIndex first) const {
  const CompressedMatrix taken = data_->local_rows(side_, std::span(&batch, 1));
  const CompressedRows entries = taken.view();
  const auto ratings = backend_->load_ratings(entries);
  RowStore store(*backend_, FactorTable({batch.size(), into.rank(), into.shape().biases}));
  FactorTable& table = store.factors();
  std::optional<ThreadPool> pool;
  const bool needs_descent = options_.nonnegative && !options_.objective.nonnegative;  // after SGD
  if (needs_descent) pool.emplace(options_.threads > 0 ? options_.threads : default_threads());
  RowIndex solved = 0;
  for (const RowRange range : rows) {
    const RowRange local{range.begin - batch.begin, range.end - batch.begin};
    const HalfSweep sweep{ratings.get(), &fixed_->buffer(), gram_.get(), &store.buffer(), false};
    if (options_.solver == SolverKind::kSoftmax) {
      step_from_zero(*backend_, softmax_step(sweep, local));
    } else {
      solve_rows(*backend_, options_, options_.objective, sweep, local, 0.0);
    }
    store.download(local);
    const auto descend = [&](std::size_t begin, std::size_t end, unsigned) {
      for (auto r = static_cast<RowIndex>(begin); r < end; ++r) descend_to_nonnegative(entries, local.begin + r, table);
    };
    if (pool) pool->parallel_for(local.size(), 16, descend);
    for (RowIndex r = local.begin; r < local.end; ++r) {
      std::ranges::copy(table.row(r), into.row(batch.begin + r - first).begin());
      if (into.shape().biases) into.biases()[batch.begin + r - first] = table.bias(r);
      solved += entries.count(r) > 0 ? 1 : 0;
    }
  }
  return solved;
}

/// From a user's free solution to one without negative factors, by coordinate descent on the explicit objective.
/// Cutting them off alone would raise every score.
void LostRows::descend_to_nonnegative(const CompressedRows& entries, RowIndex user, FactorTable& users) const {
  constexpr int kPasses = 10;
  const FactorTable& items = fixed_->factors();
  const Objective& objective = options_.objective;
  const auto columns = entries.row_columns(user);
  const auto row = users.row(user);
  for (float& factor : row) factor = std::max(factor, 0.0F);
  std::vector<double> errors(columns.size());
  for (std::size_t k = 0; k < columns.size(); ++k) {
    const double biases = objective.mean + users.bias(user) + items.bias(columns[k]);
    errors[k] = entries.value(entries.offsets[user] + k) -
                std::inner_product(row.begin(), row.end(), items.row(columns[k]).begin(), biases);
  }
  const auto descend = [&](float& value, double penalty, bool is_bounded, const auto& weight_of) {
    double slope = -penalty * value;
    double curvature = penalty;
    for (std::size_t k = 0; k < errors.size(); ++k) {
      slope += errors[k] * weight_of(k);
      curvature += weight_of(k) * weight_of(k);
    }
    if (curvature <= 0.0) return;
    const double step = is_bounded ? std::max<double>(slope / curvature, -value) : slope / curvature;
    value += static_cast<float>(step);
    for (std::size_t k = 0; k < errors.size(); ++k) errors[k] -= step * weight_of(k);
  };
  const auto count = static_cast<double>(columns.size());
  const double penalty = objective.penalty(count, items.rows());
  for (int pass = 0; pass < kPasses; ++pass) {
    for (std::size_t c = 0; c < row.size(); ++c) {
      descend(row[c], penalty, true, [&](std::size_t k) { return items.row(columns[k])[c]; });
    }
    if (!objective.biases) continue;
    descend(users.biases()[user], objective.bias_penalty(count), false, [](std::size_t) { return 1.0F; });
  }
}

void LostRows::estimate_rates(std::span<const RowRange> rows, std::span<float> rates) const {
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

RowReader complete_users(Backend& backend, const Dataset& data, const TrainOptions& options, FactorTable held,
                         FactorTable items) {
  struct Sources {
    FactorTable held;
    FactorTable items;  ///< until the first row is missing
    RowStore fixed{};
    std::optional<LostRows> solver{};
  };
  const auto sources = std::make_shared<Sources>(Sources{std::move(held), std::move(items)});
  return [&backend, &data, options, sources](RowRange rows) {
    const FactorTable& users = sources->held;
    FactorTable batch({rows.size(), users.rank(), users.shape().biases});
    for (const RowRange part : rows_within(users.held(), rows)) batch.copy_rows(users, part, part.begin - rows.begin);
    const std::vector<RowRange> missing = rows_without(std::span(&rows, 1), users.held());
    if (missing.empty()) return batch;
    if (!sources->solver) {
      sources->fixed = RowStore(backend, std::move(sources->items));
      sources->solver.emplace(backend, data, options, Side::kUsers, sources->fixed);
    }
    sources->solver->solve(missing, batch, rows.begin);
    return batch;
  };
}

}  // namespace concerto
