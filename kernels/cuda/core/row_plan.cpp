// Sorting rows into their classes.
#include "core/row_plan.hpp"

#include <algorithm>
#include <numeric>

namespace concerto::cuda {
namespace {

/// A stable counting sort, since no row is longer than a segment.
void longest_first(std::vector<WorkItem>& items) {
  if (items.empty()) return;
  const std::size_t longest = std::ranges::max(items, {}, &WorkItem::length).length;
  std::vector<std::size_t> places(longest + 2);
  for (const WorkItem& item : items) ++places[longest - item.length + 1];
  std::partial_sum(places.begin(), places.end(), places.begin());
  std::vector<WorkItem> sorted(items.size());
  for (const WorkItem& item : items) sorted[places[longest - item.length]++] = item;
  items = std::move(sorted);
}

/// Segments of nearly equal length, so that none is a short rest.
void cut(RowIndex row, EntryIndex begin, EntryIndex length, std::uint32_t most, RowPlan& plan) {
  const EntryIndex count = std::clamp<EntryIndex>((length + most - 1) / most, 1, kMostSegments);
  plan.giants.push_back({row, static_cast<std::uint32_t>(plan.segments.size()), static_cast<std::uint32_t>(count)});
  for (EntryIndex s = 0; s < count; ++s) {
    const EntryIndex from = length * s / count;
    const EntryIndex to = length * (s + 1) / count;
    plan.segments.push_back({begin + from, row, static_cast<std::uint32_t>(to - from)});
  }
}

void classify(std::span<const EntryIndex> offsets, std::span<const EntryIndex> counted, RowRange rows,
              const PlanLimits& limits, RowPlan& plan) {
  for (RowIndex row = rows.begin; row < rows.end; ++row) {
    const EntryIndex begin = offsets[row];
    const EntryIndex length = offsets[row + 1] - begin;
    if (length == 0 || (!counted.empty() && counted[row] == 0)) {
      plan.empty.push_back(row);
    } else if (length > limits.segment_entries) {
      cut(row, begin, length, limits.segment_entries, plan);
    } else {
      auto& items = length <= limits.light_entries ? plan.light : plan.medium;
      items.push_back({begin, row, static_cast<std::uint32_t>(length)});
    }
  }
}

}  // namespace

RowPlan plan_ranges(std::span<const EntryIndex> offsets, std::span<const EntryIndex> counted,
                    std::span<const RowRange> ranges, const PlanLimits& limits) {
  RowPlan plan;
  for (const RowRange rows : ranges) classify(offsets, counted, rows, limits, plan);
  longest_first(plan.light);
  longest_first(plan.medium);
  return plan;
}

RowPlan plan_sums(std::span<const EntryIndex> offsets, std::span<const RowRange> ranges,
                  std::uint32_t segment_entries) {
  RowPlan plan;
  for (const RowRange rows : ranges) {
    for (RowIndex row = rows.begin; row < rows.end; ++row) {
      cut(row, offsets[row], offsets[row + 1] - offsets[row], segment_entries, plan);
    }
  }
  return plan;
}

std::vector<GiantBatch> batch_giants(std::span<const GiantRow> giants, std::uint32_t most_segments) {
  std::vector<GiantBatch> batches;
  for (std::uint32_t g = 0; g < giants.size(); ++g) {
    const GiantRow& giant = giants[g];
    if (batches.empty() || batches.back().segments + giant.segments > most_segments) {
      batches.push_back({g, 0, giant.first_segment, 0});
    }
    ++batches.back().giants;
    batches.back().segments += giant.segments;
  }
  return batches;
}

std::uint32_t most_segments(std::span<const GiantBatch> batches) noexcept {
  std::uint32_t most = 0;
  for (const GiantBatch& batch : batches) most = std::max(most, batch.segments);
  return most;
}

DeviceRowPlan::DeviceRowPlan(MemoryPool& pool, const Stream& stream, const RowPlan& plan)
    : empty(pool, stream, plan.empty, "the row schedule"),
      light(pool, stream, plan.light, "the row schedule"),
      medium(pool, stream, plan.medium, "the row schedule"),
      segments(pool, stream, plan.segments, "the row schedule"),
      giants(pool, stream, plan.giants, "the row schedule"),
      host_giants(plan.giants) {}

}  // namespace concerto::cuda
