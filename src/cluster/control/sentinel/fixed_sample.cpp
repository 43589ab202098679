// Draws the fixed sample and compares replicas on it (see fixed_sample.hpp).
#include "cluster/control/sentinel/fixed_sample.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <numeric>
#include <utility>

#include "base/check.hpp"
#include "cluster/metrics/consistency_index.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kFixedSampleStream = 0x73656e74;
constexpr std::uint32_t kFixedSampleChunks = 8;
constexpr std::size_t kFixedSampleUsers = 16;
constexpr std::size_t kFixedSampleItems = 32;

/// Returns up to `most` rows with the highest counts, sorted by row index.
std::vector<RowIndex> rows_with_highest_counts(const std::map<RowIndex, EntryIndex>& counts, std::size_t most) {
  std::vector<std::pair<RowIndex, EntryIndex>> ranked(counts.begin(), counts.end());
  std::ranges::stable_sort(ranked, std::greater{}, [](const auto& counted) { return counted.second; });
  std::vector<RowIndex> rows(std::min(most, ranked.size()));
  for (std::size_t i = 0; i < rows.size(); ++i) rows[i] = ranked[i].first;
  std::ranges::sort(rows);
  return rows;
}

}  // namespace

double FixedSample::loss(std::span<const float> values) const {
  CONCERTO_CHECK(values.size() == rows() * row_values(), "the values of the sample's rows");
  double squares = 0.0;
  for (const Entry& entry : entries) {
    const float* const item = &values[entry.item * row_values()];
    const float* const user = &values[(items.size() + entry.user) * row_values()];
    double error = std::inner_product(user, user + factors, item, -entry.target);
    if (has_biases) error += user[factors] + item[factors];
    squares += error * error;
  }
  return entries.empty() ? 0.0 : squares / static_cast<double>(entries.size());
}

FixedSample draw_fixed_sample(const Dataset& data, const TrainOptions& options) {
  const RowLengths lengths = data.lengths(Side::kUsers);
  std::vector<RowRange> chunks;
  std::map<RowIndex, EntryIndex> counts;
  for (const RowIndex c : draw_rows(chunk_count(lengths.rows), kFixedSampleChunks, options.seed, kFixedSampleStream)) {
    const RowRange chunk = chunks.emplace_back(chunk_range(lengths.rows, c));
    for (RowIndex user = chunk.begin; user < chunk.end; ++user) counts[user] = lengths.count(user);
  }
  FixedSample sample;
  sample.factors = options.rank;
  sample.has_biases = options.objective.biases;
  sample.users = rows_with_highest_counts(counts, kFixedSampleUsers);

  const CompressedMatrix read = data.rows(Side::kUsers, chunks);
  const CompressedRows rows = read.view();
  counts.clear();
  for (const RowIndex user : sample.users) {
    for (const RowIndex item : rows.row_columns(user)) ++counts[item];
  }
  sample.items = rows_with_highest_counts(counts, kFixedSampleItems);

  for (std::size_t u = 0; u < sample.users.size(); ++u) {
    for (EntryIndex e = rows.offsets[sample.users[u]]; e < rows.offsets[sample.users[u] + 1]; ++e) {
      const auto item = std::ranges::lower_bound(sample.items, rows.columns[e]);
      if (item == sample.items.end() || *item != rows.columns[e]) continue;
      const double target = options.objective.is_implicit() ? 1.0 : rows.value(e) - options.objective.mean;
      sample.entries.push_back({u, static_cast<std::size_t>(item - sample.items.begin()), target});
    }
  }
  return sample;
}

Divergence compare_copies(const FixedSample& sample, std::span<const std::vector<float>> copies,
                          std::span<const Rank> owners, std::size_t shared_rows) {
  const std::size_t width = sample.row_values();
  std::vector<float> owned(sample.rows() * width);
  for (std::size_t i = 0; i < owned.size(); ++i) owned[i] = copies[owners[i / width]][i];
  Divergence divergence{.loss = sample.loss(owned)};
  std::vector<double> agreements;
  double least = 1.0;
  std::vector<float> read = owned;
  for (Rank r = 0; r < copies.size(); ++r) {
    if (copies[r].empty()) continue;
    const auto shared = std::span(copies[r]).first(shared_rows * width);
    agreements.push_back(agreement(shared, std::span(owned).first(shared.size())));
    if (agreements.back() < least) {
      least = agreements.back();
      divergence.least_consistent_rank = r;
    }
    std::ranges::copy(shared, read.begin());
    const double gap = divergence.loss > 0.0 ? sample.loss(read) / divergence.loss - 1.0 : 0.0;
    if (std::isfinite(gap) && gap > divergence.loss_gap) {
      divergence.loss_gap = gap;
      divergence.highest_loss_rank = r;
    }
  }
  divergence.index =
      std::accumulate(agreements.begin(), agreements.end(), 0.0) / static_cast<double>(agreements.size());
  return divergence;
}

bool is_overdue(double late_seconds, const SentinelConfig& limits) noexcept {
  return late_seconds * 1000.0 >= limits.within_ms / 4.0;
}

DriftAlarm check_divergence(const Divergence& divergence, double late_seconds, const SentinelConfig& limits) {
  if (!is_overdue(late_seconds, limits)) return {};
  if (divergence.index < 1.0 - limits.max_drift)
    return {AlarmCause::kIndex, divergence.least_consistent_rank, divergence.index};
  if (divergence.loss_gap > limits.max_loss_gap)
    return {AlarmCause::kLoss, divergence.highest_loss_rank, divergence.loss_gap};
  return {};
}

}  // namespace concerto
