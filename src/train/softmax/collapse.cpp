// See collapse.hpp.
#include "train/softmax/collapse.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <vector>

#include <fmt/format.h>

namespace concerto {
namespace {

/// The length of the mean direction of the rows that are not zero, or 0 for so few rows that it would mean nothing.
double concentration_of(const FactorTable& table) {
  constexpr RowIndex kFewestRows = 200;
  constexpr RowIndex kEnoughRows = 20'000;  // Rows are in random order.
  std::vector<double> sum(table.rank() - 1);
  RowIndex count = 0;
  for (RowIndex r = 0; r < table.rows() && count < kEnoughRows; ++r) {
    const std::span<const float> row = table.row(r);
    if (std::ranges::all_of(row, [](float value) { return value == 0.0F; })) continue;
    for (std::size_t c = 0; c < sum.size(); ++c) sum[c] += row[c];
    ++count;
  }
  return count < kFewestRows ? 0.0 : std::sqrt(std::inner_product(sum.begin(), sum.end(), sum.begin(), 0.0)) / count;
}

}  // namespace

Collapse collapse_of(const FactorTable& items, const Objective& objective) {
  const double concentration = concentration_of(items);
  const double drift = (objective.balance - 1.0) * concentration;
  if (drift < 0.17) return {};
  return {
      drift < 0.5 || concentration < 0.5 ? Collapse::Degree::kPartial : Collapse::Degree::kComplete,
      fmt::format("the items point in similar directions (their mean has length {:.2f}); lower model.balance ({:g})",
                  concentration, objective.balance)};
}

}  // namespace concerto
