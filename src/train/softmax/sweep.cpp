// See sweep.hpp.
#include "train/softmax/sweep.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <vector>

#include "train/softmax/schedule.hpp"

namespace concerto {

SoftmaxSweep::SoftmaxSweep(Backend& backend, const TrainOptions& options, const FixedSide& fixed, std::uint32_t epoch)
    : terms_(softmax_terms(options, fixed.side == Side::kUsers ? Side::kItems : Side::kUsers, epoch)) {
  constexpr std::uint32_t kFewestOfPart = 64;
  const std::uint32_t all = negatives_of_epoch(options, epoch);
  const std::uint32_t negatives = std::max(all / fixed.parts, std::min(all, kFewestOfPart));
  const std::uint64_t stream =
      (std::uint64_t{epoch} << 16U | fixed.part) << 1U | static_cast<std::uint64_t>(fixed.side);
  const DrawPlan plan = plan_draw(fixed.lengths, fixed.side, fixed.moved_rows, negatives, options.seed, stream);
  negatives_ = backend.draw_negatives(plan.draw(*fixed.table, fixed.side, negatives, terms_.temperature));
}

void step_from_zero(Backend& backend, SoftmaxStep step) {
  for (const float rate : rates_from_zero()) {
    step.terms.rate = rate;
    backend.softmax_step(step);
  }
}

void constrain_softmax_row(Side side, bool is_warm, std::span<float> row) {
  const std::span<float> direction = row.first(row.size() - 1);
  const double length = std::sqrt(std::inner_product(direction.begin(), direction.end(), direction.begin(), 0.0));
  const bool is_of_softmax = is_warm && std::fabs(length - 1.0) < 1e-3;
  for (float& value : direction) value = length > 0.0 ? static_cast<float>(value / length) : 0.0F;
  if (!is_of_softmax) row.back() = side == Side::kUsers ? 1.0F : 0.0F;
}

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

}  // namespace concerto
