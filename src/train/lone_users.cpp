// Other ranks' users (see lone_users.hpp).
#include "train/lone_users.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <span>
#include <vector>

#include "concerto/base/processors.hpp"
#include "concerto/base/thread_pool.hpp"

#include "train/solver_steps.hpp"

namespace concerto {
namespace {

void solve_users(TrainingRun& run, const TrainOptions& options, const CompressedRows& entries,
                 std::span<const RowRange> users) {
  const auto ratings = run.backend.load_ratings(entries);
  const auto gram = run.objective.is_implicit() ? run.backend.gram(*run.items.table) : nullptr;
  for (const RowRange rows : users) {
    solve_rows(run.backend, options, run.objective,
               {ratings.get(), run.items.table.get(), gram.get(), run.users.table.get()}, rows, 0.0);
    run.users.read_solved(run.backend, rows);
  }
}

/// From a user's free solution to one without negative factors, by coordinate descent on the explicit objective.
/// Cutting them off alone would raise every score.
void descend_to_nonnegative(TrainingRun& run, const CompressedRows& entries, RowIndex user) {
  constexpr int kPasses = 10;
  const FactorTable& items = run.items.host.factors;
  FactorTable& users = run.users.host.factors;
  const auto columns = entries.row_columns(user);
  const auto row = users.row(user);
  for (float& factor : row) factor = std::max(factor, 0.0F);
  std::vector<double> errors(columns.size());
  for (std::size_t k = 0; k < columns.size(); ++k) {
    const double biases = run.objective.mean + users.bias(user) + items.bias(columns[k]);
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
  const double penalty = run.objective.penalty(count, items.rows());
  for (int pass = 0; pass < kPasses; ++pass) {
    for (std::size_t c = 0; c < row.size(); ++c) {
      descend(row[c], penalty, true, [&](std::size_t k) { return items.row(columns[k])[c]; });
    }
    if (!run.objective.biases) continue;
    descend(users.biases()[user], run.objective.bias_penalty(count), false, [](std::size_t) { return 1.0F; });
  }
}

}  // namespace

void settle_users_of(TrainingRun& run, Rank owner) {
  const std::vector<RowRange> users = owned_rows(run.plan.users, owner);
  const CompressedMatrix entries = run.data.rows(Side::kUsers, users);
  solve_users(run, run.options, entries.view(), users);
}

RowIndex remake_users(TrainingRun& run, std::span<const RowRange> users) {
  const CompressedMatrix taken = run.data.rows(Side::kUsers, users);
  const CompressedRows entries = taken.view();
  solve_users(run, exact_solver(run.options), entries, users);
  if (run.options.nonnegative) {
    ThreadPool pool(run.options.threads > 0 ? run.options.threads : default_threads());
    for (const RowRange rows : users) {
      pool.parallel_for(rows.size(), 16, [&](std::size_t begin, std::size_t end, unsigned) {
        for (std::size_t r = begin; r < end; ++r) {
          descend_to_nonnegative(run, entries, rows.begin + static_cast<RowIndex>(r));
        }
      });
    }
  }
  return RowLengths(entries).rows_with_entries();
}

std::vector<float> estimate_user_rates(TrainingRun& run) {
  const std::vector<float> of_items = run.rates(Side::kItems);
  if (of_items.empty()) return {};
  const double growth = std::accumulate(of_items.begin(), of_items.end(), -static_cast<double>(of_items.size()));
  const double of_entry = growth / static_cast<double>(run.data.entries());
  const RowLengths lengths = run.data.lengths(Side::kUsers);
  std::vector<float> rates(lengths.rows);
  for (RowIndex r = 0; r < lengths.rows; ++r) {
    rates[r] = static_cast<float>(1.0 + of_entry * static_cast<double>(lengths.count(r)));
  }
  return rates;
}

}  // namespace concerto
