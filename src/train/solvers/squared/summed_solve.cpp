// Solves rows from explicitly summed linear systems (see summed_solve.hpp).
#include "train/solvers/squared/summed_solve.hpp"

#include <algorithm>
#include <vector>

namespace concerto {

void add_prior(const FactorTable& prior, RowIndex row, double penalty, double bias_penalty, std::span<float> right,
               float& bias_right) {
  for (std::uint32_t c = 0; c < prior.rank(); ++c) right[c] += static_cast<float>(penalty) * prior.row(row)[c];
  if (prior.shape().biases) bias_right += static_cast<float>(bias_penalty) * prior.bias(row);
}

void solve_from_sums(Backend& backend, const SolveStep& step, const CompressedRows& entries, std::uint32_t rank,
                     std::span<const float> gram, RowIndex fixed_rows, const UnloadedRowSums* absent) {
  constexpr std::size_t kFloatsOfBatch = std::size_t{4} << 20U;
  const Objective& objective = step.objective;
  const SystemLayout layout{rank, objective.biases};
  const auto batch_rows = static_cast<RowIndex>(std::max<std::size_t>(kFloatsOfBatch / layout.floats(), 1));
  std::vector<float> systems;
  std::vector<EntryIndex> counts;
  for (RowRange rows{step.rows.begin, step.rows.begin}; rows.end < step.rows.end;) {
    rows = {rows.end, rows.end + std::min(batch_rows, step.rows.end - rows.end)};
    systems.resize(rows.size() * layout.floats());
    backend.sum_systems({step.ratings, step.fixed, rows, objective}, systems);
    counts.assign(rows.size(), 0);
    for (RowIndex k = 0; k < rows.size(); ++k) {
      const RowIndex row = rows.begin + k;
      const std::span<float> system = std::span(systems).subspan(k * layout.floats(), layout.floats());
      counts[k] = penalty_entry_count(objective, entries, row) + (absent != nullptr ? absent->counts[row] : 0);
      for (std::size_t c = 0; absent != nullptr && c < system.size(); ++c)
        system[c] += absent->sums[row * system.size() + c];
      if (step.prior == nullptr) continue;
      const auto count = static_cast<double>(counts[k]);
      add_prior(*step.prior, row, objective.penalty(count, fixed_rows), objective.bias_penalty(count),
                system.subspan(layout.right()), system.back());
    }
    backend.solve_systems({step.target, rows, systems, counts, gram, fixed_rows, objective, step.inner, step.cg_steps,
                           step.momentum, step.cg_tolerance, step.variant});
  }
}

}  // namespace concerto
