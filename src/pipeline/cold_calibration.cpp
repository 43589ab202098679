// See cold_calibration.hpp.
#include "pipeline/cold_calibration.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <span>
#include <vector>

#include "concerto/base/checksum.hpp"

namespace concerto {
namespace {

/// Users have yet to meet any cold item, while they have met the warm items that suit them best. On validation sets,
/// the best factor was about 1.5 for informative features and 1.2 for weak ones.
constexpr double kColdLengthFactor = 1.35;

/// 1 if there are many features and no two items have the same ones, and 0 if there are only a few.
double resolution_of(const CompressedRows& features) {
  std::vector<std::uint64_t> rows;
  for (RowIndex row = 0; row < features.rows; ++row) {
    if (features.count(row) > 0)
      rows.push_back(checksum(std::as_bytes(features.row_columns(row))) ^
                     checksum(std::as_bytes(features.row_values(row))));
  }
  std::ranges::sort(rows);
  const auto all = static_cast<double>(rows.size());
  const auto distinct = static_cast<double>(std::ranges::unique(rows).begin() - rows.begin());
  return distinct / std::max(all, 1.0) * std::clamp(std::log2(features.column_count / 16.0) / 2.0, 0.0, 1.0);
}

}  // namespace

void calibrate_items(const Model& model, const CompressedRows& features, const RowLengths& counts,
                     const ModelConfig& config, FeatureMap& map) {
  const bool is_softmax = model.objective.is_softmax();
  double items = 0.0;
  double lengths = 0.0;
  double popularities = 0.0;
  for (RowIndex item = 0; item < counts.rows; ++item) {
    if (counts.count(item) == 0) continue;
    const std::span<const float> row = model.items.row(item);
    items += 1.0;
    lengths += std::sqrt(std::inner_product(row.begin(), row.end() - (is_softmax ? 1 : 0), row.begin(), 0.0));
    popularities += row.back();
  }
  if (is_softmax) map.last_factor = static_cast<float>(popularities / items);
  map.scale = static_cast<float>(config.cold_scale);
  if (!config.calibrate) return;
  map.length = static_cast<float>(kColdLengthFactor * lengths / items);
  map.pull = static_cast<float>(resolution_of(features));
}

}  // namespace concerto
