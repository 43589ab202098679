// Detects outliers by testing for a gap among the largest numbers.
#include "data/outliers/extremes.hpp"

#include <algorithm>
#include <cmath>

namespace concerto::data {
namespace {

/// Returns the maximum number of outliers, which is 1% of `total` but at most 10,000. A small data set may have up to
/// three.
std::size_t max_outlier_count(std::uint64_t total) {
  constexpr std::uint64_t kMostOutliers = 10'000;
  return std::min(std::max(total / 100, std::min<std::uint64_t>(total / 10, 3)), kMostOutliers);
}

/// Returns how many of the values below a gap are examined to decide whether the gap separates outliers from ordinary
/// values.
std::size_t gap_comparison_count(std::uint64_t total) {
  return std::min<std::uint64_t>(total / 4, 100);
}

/// Returns Hill's estimate of how heavy a tail is. In a Pareto tail, the logarithm of the ratio between the two largest
/// values is exponentially distributed with this mean.
double hill_estimate(std::span<const double> descending) {
  while (descending.back() <= 0.0) descending = descending.first(descending.size() - 1);
  double sum = 0.0;
  for (const double distance : descending) sum += std::log(distance / descending.back());
  return descending.size() > 1 ? sum / static_cast<double>(descending.size() - 1) : 0.0;
}

/// Returns the ratio by which the smallest of `count` outliers must exceed the largest ordinary value. The ratio is
/// lower if that value is the top of a rating scale (`is_scale_end`), which is a clear limit. It is higher for many
/// large weights, which probably belong to a rare event type such as a purchase.
double min_outlier_ratio(bool are_ratings, bool is_scale_end, std::size_t count) {
  if (are_ratings) return is_scale_end ? 2.0 : 5.0;
  return count < 10 ? 50.0 : 1000.0;
}

/// Counts the outliers among the largest of `total` values, by their distances from `origin`.
std::size_t count_upper_outliers(std::vector<double> descending, double origin, std::uint64_t total, bool are_ratings) {
  // The factor by which the logarithm of a gap must exceed the Hill estimate. A Pareto tail has such a gap in about 1
  // of 1,000 data sets.
  constexpr double kUnlikelyGap = 7.0;
  for (double& value : descending) value -= origin;
  for (std::size_t count = max_outlier_count(total); count > 0; --count) {
    const double ordinary = std::max(descending[count], std::fabs(origin));
    const bool is_scale_end = descending[count] == descending[count + gap_comparison_count(total)];
    const double ratio = min_outlier_ratio(are_ratings, is_scale_end, count);
    if (descending[count] <= 0.0 || descending[count - 1] <= ratio * ordinary) continue;
    const double weight = hill_estimate(std::span(descending).subspan(count, gap_comparison_count(total) + 1));
    if (std::log(descending[count - 1] / ordinary) > kUnlikelyGap * weight) return count;
  }
  return 0;
}

/// Returns the value beyond which one more would be an outlier, given that the first `count` values are outliers.
float next_outlier_bound(std::span<const double> descending, std::size_t count, double origin, std::uint64_t total,
                         bool are_ratings) {
  constexpr double kLargest = std::numeric_limits<float>::max();
  const bool is_scale_end = descending[count] == descending[count + gap_comparison_count(total)];
  const double ordinary = std::max(descending[count] - origin, std::fabs(origin));
  const double bound = origin + min_outlier_ratio(are_ratings, is_scale_end, 1) * ordinary;
  return static_cast<float>(ordinary > 0.0 ? std::min(bound, kLargest) : kLargest);
}

}  // namespace

LargestNumbers::LargestNumbers(std::uint64_t total)
    : capacity_(max_outlier_count(total) + gap_comparison_count(total) + 1) {}

void LargestNumbers::insert(double number) {
  kept_.push_back(number);
  if (kept_.size() < 2 * capacity_) return;
  std::ranges::nth_element(kept_, kept_.begin() + static_cast<std::ptrdiff_t>(capacity_) - 1, std::ranges::greater());
  kept_.resize(capacity_);
  floor_ = kept_.back();
}

void LargestNumbers::merge_across_team(const Team& team) {
  if (team.size() == 1) return;
  // Send fewer numbers by agreeing on a threshold, `least`. Every worker has at least `share` numbers at or above it,
  // which together fill `capacity_`. Further numbers at or below the threshold therefore cannot affect the result.
  std::vector<double> own = descending();
  const std::size_t share = capacity_ / team.size() + 1;
  const double least = team.min(own.size() >= share ? own[share - 1] : -std::numeric_limits<double>::infinity());
  while (own.size() > share && own.back() <= least) own.pop_back();
  std::vector<std::vector<double>> others = team.gather(own);
  others[team.index()].clear();
  for (const std::vector<double>& numbers : others) {
    for (const double number : numbers) add(number);
  }
}

std::vector<double> LargestNumbers::descending() const {
  std::vector<double> sorted = kept_;
  std::ranges::sort(sorted, std::ranges::greater());
  sorted.resize(std::min(sorted.size(), capacity_));
  return sorted;
}

double OrdinaryRange::excess(float value) const noexcept {
  return std::max({0.0, static_cast<double>(value) - high, static_cast<double>(low) - value});
}

OrdinaryRange ValueSurvey::range() const {
  const std::vector<double> highest = highest_.descending();
  const std::vector<double> lowest = lowest_.descending();
  const std::size_t most = max_outlier_count(count_);
  if (std::min(highest.size(), lowest.size()) <= most + gap_comparison_count(count_)) return {};
  const double origin_of_highest = std::min(-lowest[most], 0.0);
  const double origin_of_lowest = std::min(-highest[most], 0.0);
  const std::size_t above = count_upper_outliers(highest, origin_of_highest, count_, are_ratings_);
  std::size_t below = count_upper_outliers(lowest, origin_of_lowest, count_, are_ratings_);
  // Do not cap low weights if that would turn a negative weight into a positive one.
  const bool caps_low = are_ratings_ || lowest[below] > 0.0;
  if (!caps_low) below = 0;
  OrdinaryRange range{static_cast<float>(-lowest[below]), static_cast<float>(highest[above]), above + below > 0};
  range.ceiling = next_outlier_bound(highest, above, origin_of_highest, count_, are_ratings_);
  if (caps_low) range.floor = -next_outlier_bound(lowest, below, origin_of_lowest, count_, are_ratings_);
  return range;
}

OrdinaryRange ordinary_range(std::span<const float> values, bool are_ratings) {
  ValueSurvey survey(values.size(), are_ratings);
  for (const float value : values) survey.add(value);
  return survey.range();
}

}  // namespace concerto::data
