// Penalties and plans of rows, cached in the ratings they belong to.
#include "core/row_terms.hpp"

#include <array>

namespace concerto::cuda {

std::span<const EntryIndex> counted_entries(const RatingsBuffer& ratings, const Objective& objective) noexcept {
  if (objective.counts(-1.0F)) return {};
  return ratings.positive_counts;
}

bool same_terms(const Objective& a, const Objective& b) noexcept {
  return a.kind == b.kind && a.regularization == b.regularization &&
         a.regularization_exponent == b.regularization_exponent && a.biases == b.biases &&
         a.bias_regularization == b.bias_regularization && a.unobserved_weight == b.unobserved_weight;
}

RowTerms make_row_terms(MemoryPool& pool, const Stream& stream, std::span<const EntryIndex> counts,
                        RowIndex column_count, const Objective& objective) {
  std::vector<float> penalties(counts.size());
  std::vector<float> divisors(objective.biases ? counts.size() : 0);
  std::vector<float> bias_penalties(divisors.size());
  std::array<std::size_t, 1024> earlier{};  // A row whose count was seen before takes no powers.
  for (std::size_t r = 0; r < counts.size(); ++r) {
    if (const std::size_t same = std::exchange(earlier[counts[r] % earlier.size()], r);
        same < r && counts[same] == counts[r]) {
      penalties[r] = penalties[same];
      if (objective.biases) bias_penalties[r] = bias_penalties[same];
      if (objective.biases) divisors[r] = divisors[same];
      continue;
    }
    const auto count = static_cast<double>(counts[r]);
    penalties[r] = static_cast<float>(objective.penalty(count, column_count));
    if (objective.biases) {
      bias_penalties[r] = static_cast<float>(objective.bias_penalty(count));
      divisors[r] = static_cast<float>(count + objective.bias_penalty(count));
    }
  }
  RowTerms terms;
  terms.objective = objective;
  terms.column_count = column_count;
  terms.counts = DeviceArray<float>(pool, stream, std::vector<float>(counts.begin(), counts.end()), "row lengths");
  terms.penalties = DeviceArray<float>(pool, stream, penalties, "regularization weights");
  terms.bias_divisors = DeviceArray<float>(pool, stream, divisors, "regularization weights");
  terms.bias_penalties = DeviceArray<float>(pool, stream, bias_penalties, "regularization weights");
  return terms;
}

const RowTerms& row_terms(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings,
                          const Objective& objective, RowIndex fixed_rows) {
  const RowIndex column_count = fixed_rows > 0 ? fixed_rows : ratings.column_count;
  for (const RowTerms& known : ratings.terms) {
    if (same_terms(known.objective, objective) && known.column_count == column_count) return known;
  }
  const auto counted = counted_entries(ratings, objective);
  std::vector<EntryIndex> counts(counted.begin(), counted.end());
  if (counted.empty()) {
    counts.resize(ratings.rows);
    for (RowIndex r = 0; r < ratings.rows; ++r) counts[r] = ratings.host_offsets[r + 1] - ratings.host_offsets[r];
  }
  return ratings.terms.emplace_back(make_row_terms(pool, stream, counts, column_count, objective));
}

namespace {

/// A caller may keep cutting its rows in new ways, so the cache starts over instead of growing.
const DeviceRowPlan& cache_plan(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings,
                                const RowPlanKey& key, const RowPlan& plan) {
  constexpr std::uint64_t kMostPlansOfRow = 3;
  for (std::size_t k = 0; k < key.borders.size(); k += 2) ratings.planned_rows += key.borders[k + 1] - key.borders[k];
  if (ratings.planned_rows > kMostPlansOfRow * ratings.host_offsets.size()) {
    ratings.plans.clear();
    ratings.planned_rows = 0;
  }
  return ratings.plans.emplace(key, DeviceRowPlan(pool, stream, plan)).first->second;
}

}  // namespace

const DeviceRowPlan& row_plan(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings,
                              const Objective& objective, std::span<const RowRange> ranges, const PlanLimits& limits) {
  const auto counted = counted_entries(ratings, objective);
  RowPlanKey key{{}, !counted.empty(), false, limits};
  for (const RowRange rows : ranges) key.borders.insert(key.borders.end(), {rows.begin, rows.end});
  const auto known = ratings.plans.find(key);
  if (known != ratings.plans.end()) return known->second;
  const RowPlan plan = plan_ranges(ratings.host_offsets, counted, ranges, limits);
  return cache_plan(pool, stream, ratings, key, plan);
}

const DeviceRowPlan& sum_plan(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings,
                              std::span<const RowRange> ranges, std::uint32_t segment_entries) {
  RowPlanKey key{{}, false, true, {0, segment_entries}};
  for (const RowRange rows : ranges) key.borders.insert(key.borders.end(), {rows.begin, rows.end});
  const auto known = ratings.plans.find(key);
  if (known != ratings.plans.end()) return known->second;
  const RowPlan plan = plan_sums(ratings.host_offsets, ranges, segment_entries);
  return cache_plan(pool, stream, ratings, key, plan);
}

}  // namespace concerto::cuda
