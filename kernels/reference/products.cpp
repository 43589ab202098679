// The reference implementation of the sums over a row's interactions that conjugate gradient needs (see `ProductForm`).
#include <algorithm>
#include <numeric>

#include "compute/system_checks.hpp"
#include "reference_backend.hpp"

namespace concerto::reference {

void ReferenceBackend::sum_products(const ProductStep& step, std::span<float> sums) {
  const CompressedRows& matrix = as<Ratings>(step.ratings).view;
  const FactorTable& fixed = as<Table>(step.fixed).values;
  const std::size_t rank = fixed.rank();
  check_products(step, matrix.rows, fixed.rank(), sums);
  const std::size_t floats = product_floats(step.form, fixed.rank(), step.objective.biases);
  for (RowIndex r = step.rows.begin; r < step.rows.end; ++r) {
    const std::span<const float> given = step.vectors.subspan((r - step.rows.begin) * rank, rank);
    const std::vector<double> v(given.begin(), given.end());
    std::vector<double> row(floats, 0.0);
    for (EntryIndex e = matrix.offsets[r]; e < matrix.offsets[r + 1]; ++e) {
      const auto weights = step.objective.entry_weights(matrix.value(e), fixed.bias(matrix.columns[e]));
      const auto y = fixed.row(matrix.columns[e]);
      const double score = std::inner_product(v.begin(), v.end(), y.begin(), 0.0);
      const double weighted = weights.gram * score;
      if (step.form == ProductForm::kCurvature) {
        row[0] += weighted * score;
        continue;
      }
      const double coefficient = step.form == ProductForm::kResidual ? weights.right - weighted : weighted;
      for (std::size_t c = 0; c < rank; ++c) row[c] += coefficient * y[c];
      if (floats == rank) continue;
      for (std::size_t c = 0; c < rank; ++c) row[rank + c] += y[c];
      row.back() += weights.right;
    }
    std::ranges::transform(row, &sums[(r - step.rows.begin) * floats],
                           [](double sum) { return static_cast<float>(sum); });
  }
}

}  // namespace concerto::reference
