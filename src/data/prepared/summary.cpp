// See summary.hpp.
#include "data/prepared/summary.hpp"

#include <algorithm>
#include <array>

#include "table/text/time_scale.hpp"

namespace concerto::prepared {

void TrainingSummary::add(RowIndex first, const CompressedRows& rows) {
  for (EntryIndex k = 0; k < rows.values.size() && entries + k < kSampledValues && levels.size() <= kMostLevels; ++k) {
    const std::pair<float, EntryIndex> unseen(rows.values[k], 0);
    auto level = std::ranges::lower_bound(levels, unseen);
    if (level == levels.end() || level->first != unseen.first) level = levels.insert(level, unseen);
    ++level->second;
  }
  if (!rows.values.empty()) {
    float low = extremes.empty() ? rows.values.front() : extremes.front();
    float high = extremes.empty() ? low : extremes.back();
    for (const float value : rows.values) {
      low = std::min(low, value);
      high = std::max(high, value);
    }
    extremes = {low, high};
  }
  for (RowIndex row = 0; row < rows.rows; ++row) {
    const EntryIndex count = rows.count(row);
    users += count > 0 ? 1 : 0;
    entries += count;
    second_largest_user_count = std::max(second_largest_user_count, std::min(count, largest_user_count));
    if (count > largest_user_count) busiest_row = first + row;
    largest_user_count = std::max(largest_user_count, count);
    if (!has_repeats && !rows.columns.empty())
      has_repeats = std::ranges::adjacent_find(rows.row_columns(row)) != rows.row_columns(row).end();
  }
}

void TrainingSummary::merge_across_team(std::span<const float> first_values, const data::Team& team) {
  const EntryIndex wanted = kSampledValues - std::min(kSampledValues, team.sum_before(entries));
  const std::span<const float> own = first_values.first(std::min<EntryIndex>(wanted, first_values.size()));
  TrainingSummary sample;
  std::vector<data::Message> messages(team.size());
  append_fields(messages.front(), own);
  for (const data::Message& message : team.exchange(std::move(messages))) {
    std::vector<float> values;
    if (!message.empty()) RecordDecoder(message).read_trusted(values);
    sample.add(0, {0, 0, {}, {}, values});
  }
  levels = team.gather(sample.levels).front();
  TrainingSummary range;
  for (const std::vector<float>& values : team.gather(extremes)) range.add(0, {0, 0, {}, {}, values});
  extremes = std::move(range.extremes);

  std::uint64_t all_users = users;
  std::uint64_t with_repeats = has_repeats ? 1 : 0;
  team.add_up({&all_users, &entries, &with_repeats});
  users = static_cast<RowIndex>(all_users);
  has_repeats = with_repeats > 0;
  const auto busiest =
      team.gather(std::array<EntryIndex, 3>{largest_user_count, second_largest_user_count, busiest_row});
  largest_user_count = second_largest_user_count = 0;
  for (const auto& [count, second, row] : busiest) {
    second_largest_user_count = std::max({second_largest_user_count, second, std::min(count, largest_user_count)});
    if (count > largest_user_count) busiest_row = static_cast<RowIndex>(row);
    largest_user_count = std::max(largest_user_count, count);
  }
}

void TrainingSummary::set_latest_time(std::span<const std::int64_t> sample) try {
  if (sample.empty() || std::ranges::max(sample) <= 0) return;
  const data::TimeScale scale(sample);
  latest_time = "the latest training interaction is from " + scale.text(scale.seconds(std::ranges::max(sample)));
} catch (const Error& error) {
  latest_time = error.message();  // Not fatal, because a split needs only the order of the times.
}

void count_held_out(const CompressedRows& part, const CompressedRows* train, PreparedTestFacts& facts) {
  for (RowIndex row = 0; row < part.rows; ++row) {
    facts.known += part.count(row);
    if (train == nullptr) continue;
    for (const RowIndex item : part.row_columns(row))
      facts.trained += std::ranges::binary_search(train->row_columns(row), item) ? 1 : 0;
  }
}

}  // namespace concerto::prepared
