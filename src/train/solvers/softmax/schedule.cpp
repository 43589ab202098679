// The schedule of the softmax loss (see schedule.hpp). The constants were chosen on validation sets of Gowalla,
// CiteULike and Amazon Beauty.
#include "train/solvers/softmax/schedule.hpp"

#include <algorithm>
#include <array>
#include <cmath>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

constexpr double kFirstRate = 2.5;
constexpr double kLastRate = 0.05;
constexpr double kExtraRateWhileRandom = 6.0;
constexpr double kFirstExtraTemperature = 1.5;
constexpr double kGrowthOfSamples = 3.0;
constexpr std::size_t kClusteredPerAnchor = 32;

/// Returns the fraction of training that remains, from 1 in the first epoch to 0 in the last.
double remaining_epoch_fraction(const TrainOptions& options, std::uint32_t epoch) {
  if (epoch >= options.epochs) return 0.0;
  return static_cast<double>(options.epochs - std::max(epoch, 1U)) / (options.epochs - 1);
}

/// Estimates how close the rows still are to their random start. The value falls quickly from 1. While it is high, rows
/// take long steps and items are hardly repelled by negatives, which resembles a power iteration and finds the coarse
/// structure in a few epochs.
double closeness_to_init(const TrainOptions& options, std::uint32_t epoch) {
  return options.is_warm
             ? 0.0
             : std::pow(remaining_epoch_fraction(options, epoch), 1.5) * std::pow(0.75, std::max(epoch, 2U) - 2);
}

double softmax_learning_rate(const TrainOptions& options, std::uint32_t epoch) {
  // A short warm-started run must not perturb the model more than the remaining epochs can repair.
  const double first = options.is_warm ? std::clamp(0.25 * options.epochs, 0.8, kFirstRate) : kFirstRate;
  const double last = std::max(kLastRate, first / 2.0 / options.epochs);
  return last + (first - last) * remaining_epoch_fraction(options, epoch) +
         kExtraRateWhileRandom * closeness_to_init(options, epoch);
}

void choose_pool(const RowLengths& fixed, Side side, RowIndex size, Random& random, SamplingPlan& plan) {
  const auto prior = [&](RowIndex row) {
    const auto count = static_cast<double>(fixed.count(row));
    return side == Side::kUsers ? count : std::sqrt(count);
  };
  double total = 0.0;
  RowIndex used = 0;
  for (RowIndex row = 0; row < fixed.rows; ++row) {
    total += prior(row);
    used += fixed.count(row) > 0 ? 1 : 0;
  }
  const double scale = used <= size ? 1.0 : size / total;
  double carry = random.uniform();
  for (RowIndex row = 0; row < fixed.rows; ++row) {
    const double probability = std::min(1.0, scale * prior(row));
    carry += probability;
    if (carry < 1.0) continue;
    carry -= 1.0;
    plan.pool.push_back(row);
    plan.pool_weights.push_back(static_cast<float>(1.0 / probability));
  }
}

}  // namespace

SoftmaxTerms softmax_terms(const TrainOptions& options, Side side, std::uint32_t epoch) {
  const bool lacks_normalizers = side == Side::kItems && epoch <= 1 && options.epochs > 1;
  const double damping = side == Side::kItems ? std::exp2(-5.0 * closeness_to_init(options, epoch)) : 1.0;
  return {side, static_cast<float>(temperature_of(options, epoch)),
          static_cast<float>(damping * options.objective.balance), static_cast<float>(options.objective.popularity),
          lacks_normalizers ? 0.0F : static_cast<float>(softmax_learning_rate(options, epoch))};
}

double temperature_of(const TrainOptions& options, std::uint32_t epoch) {
  // A short run has too few epochs to anneal from a much higher temperature.
  const double first = options.is_warm ? 0.0 : std::min(kFirstExtraTemperature, 0.06 * options.epochs);
  return options.objective.temperature * (1.0 + first * std::pow(remaining_epoch_fraction(options, epoch), 3.0));
}

std::uint32_t negatives_of_epoch(const TrainOptions& options, std::uint32_t epoch) {
  return static_cast<std::uint32_t>(
      std::ceil(options.negatives / std::pow(kGrowthOfSamples, remaining_epoch_fraction(options, epoch))));
}

std::span<const float> new_row_rates() noexcept {
  static constexpr std::array kRates{1.0F, 2.0F, 2.0F, 1.5F, 1.5F, 1.0F, 1.0F, 0.5F};
  return kRates;
}

RowIndex most_clustered_rows() noexcept {
  return anchors_for(kNoRow) * (1 + kAnchorRounds * kClusteredPerAnchor);
}

SamplingPlan plan_sampling(const RowLengths& fixed, Side fixed_side, RowIndex moved_rows, std::uint32_t negatives,
                           std::uint64_t seed, std::uint64_t stream) {
  constexpr std::uint64_t kStreamsOfNegatives = std::uint64_t{0x736d} << 48U;
  Random random(seed, kStreamsOfNegatives + stream);
  SamplingPlan plan;
  choose_pool(fixed, fixed_side, pool_size_for(fixed.rows, negatives), random, plan);
  plan.offsets.resize(plan.pool.size() <= negatives ? 1 : anchors_for(moved_rows));
  for (float& offset : plan.offsets) offset = static_cast<float>(random() >> 8U) * 0x1p-24F;
  plan.clustered.resize(plan.offsets.size() * (1 + kAnchorRounds * kClusteredPerAnchor));
  if (plan.pool.empty()) return plan;
  for (RowIndex& row : plan.clustered) {
    const EntryIndex entry = random.below(fixed.entries());
    row = static_cast<RowIndex>(std::ranges::upper_bound(fixed.offsets, entry) - fixed.offsets.begin() - 1);
  }
  return plan;
}

}  // namespace concerto
