// See sweep.hpp.
#include "train/softmax/sweep.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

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

}  // namespace concerto
