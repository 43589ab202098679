// See cold_calibration.hpp.
#include "pipeline/cold_calibration.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <numeric>
#include <span>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/checksum.hpp"

#include "model/losses.hpp"

namespace concerto {
namespace {

/// Users have yet to meet any cold item, while they have met the warm items that suit them best. On validation sets,
/// the best factor was about 1.5 for informative features and 1.2 for weak ones.
constexpr double kColdLengthFactor = 1.35;

constexpr RowIndex kSampledUsers = 1024;  // whole chunks

/// 1 if there are many features and no two items have the same ones, and 0 if there are only a few.
double resolution_of(const CompressedRows& features, const FeatureEncoding& encoding) {
  const bool has_embedding = std::ranges::count(encoding.columns, FeatureRole::kEmbedding, &ColumnEncoding::role) > 0;
  std::vector<std::uint64_t> rows;
  for (RowIndex row = 0; row < features.rows; ++row) {
    if (features.count(row) > 0)
      rows.push_back(checksum(std::as_bytes(features.row_columns(row))) ^
                     checksum(std::as_bytes(features.row_values(row))));
  }
  std::ranges::sort(rows);
  const auto all = static_cast<double>(rows.size());
  const auto distinct = static_cast<double>(std::ranges::unique(rows).begin() - rows.begin());
  return distinct / std::max(all, 1.0) *
         (has_embedding ? 1.0 : std::clamp(std::log2(features.column_count / 16.0) / 2.0, 0.0, 1.0));
}

}  // namespace

void calibrate_items(const Model& model, const CompressedRows& features, const RowLengths& counts,
                     const ModelConfig& config, FeatureMap& map) {
  const std::uint32_t reserved = loss_of(model.objective).reserved_factors;
  double items = 0.0;
  double lengths = 0.0;
  double popularities = 0.0;
  for (RowIndex item = 0; item < counts.rows; ++item) {
    if (counts.count(item) == 0) continue;
    const std::span<const float> row = model.items.row(item);
    items += 1.0;
    lengths += std::sqrt(std::inner_product(row.begin(), row.end() - reserved, row.begin(), 0.0));
    popularities += row.back();
  }
  if (reserved > 0) map.last_factor = static_cast<float>(popularities / items);
  map.scale = static_cast<float>(config.cold_scale);
  if (!config.calibrate) return;
  map.length = static_cast<float>(kColdLengthFactor * lengths / items);
  map.pull = static_cast<float>(resolution_of(features, map.encoding));
}

void log_share_of_cold_items(const Model& model, const Dataset& train, const Log& log) {
  constexpr std::ptrdiff_t kTop = 20;
  constexpr RowIndex kScores = 1'000'000;
  const std::vector<RowIndex>& cold = model.features_of(Side::kItems).cold_rows;
  const RowIndex items = model.items.rows();
  if (cold.empty() || !model.objective.is_implicit() || items < 5 * kTop) return;
  const RowRange chunk{0, std::min(train.users().size(), kSampledUsers)};
  const FactorTable users = user_rows(model, chunk);
  const CompressedMatrix seen = train.local_rows(Side::kUsers, std::span(&chunk, 1));
  const RowIndex sample = std::min(chunk.end, std::clamp<RowIndex>(kScores / items, 8, 100));
  std::vector<std::pair<float, RowIndex>> scores(items);
  double places = 0.0;
  double of_cold = 0.0;
  for (RowIndex user = 0; user < sample; ++user) {
    if (seen.view().count(user) == 0) continue;
    const std::span<const float> own = users.row(user);
    for (RowIndex item = 0; item < items; ++item)
      scores[item] = {std::transform_reduce(own.begin(), own.end(), model.items.row(item).begin(), 0.0F), item};
    for (const RowIndex item : seen.view().row_columns(user)) scores[item].first = std::numeric_limits<float>::lowest();
    std::ranges::nth_element(scores, scores.begin() + kTop, std::greater());
    for (const auto& [score, item] : std::span(scores).first(kTop))
      of_cold += std::ranges::binary_search(cold, item) ? 1.0 : 0.0;
    places += kTop;
  }
  log.info(fmt::format(
      "cold items are {:.0f} % of the items, and {:.0f} % of the top {} of a few users; model.cold_scale changes the "
      "second share",
      100.0 * static_cast<double>(cold.size()) / model.item_ids.used(), 100.0 * of_cold / std::max(places, 1.0), kTop));
}

}  // namespace concerto
