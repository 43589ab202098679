// Applies and serializes feature maps. In the file, numbers are little-endian, and each string or array is preceded by
// its 64-bit length.
#include "model/feature_map.hpp"

#include <algorithm>
#include <cmath>
#include <memory>
#include <numeric>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "base/codec/record.hpp"
#include "model/adjustments.hpp"
#include "model/losses.hpp"
#include "model/model_files.hpp"

namespace concerto {
namespace {

/// Version 2 adds the style and the example of each column.
constexpr std::uint32_t kFeatureImageVersion = 2;

void token_fields(RecordEncoder<>& out, const ColumnEncoding& column) {
  out(column.tokens.size());
  for (std::uint32_t k = 0; k < column.tokens.size(); ++k) out(column.tokens[k]);
}

void token_fields(RecordDecoder<>& in, ColumnEncoding& column) {
  for (auto left = in.next<std::uint32_t>(); left > 0 && in.ok(); --left) column.tokens.add(in.next<std::string>());
}

/// Lists the fields between the version and the number of columns.
void map_fields(auto& fields, auto& features, auto& map) {
  auto& encoding = map.encoding;
  fields(features.trained_rows, map.length, map.pull, map.scale, map.strength, map.last_factor, encoding.scale);
  fields(encoding.has_header, encoding.is_weighted, encoding.has_intercept, features.cold_rows, encoding.id_column);
}

void column_fields(auto& fields, auto& column, bool is_first_version) {
  fields(column.name, column.role, column.separator, column.has_counts);
  token_fields(fields, column);
  fields(column.knots, column.centers, column.weights);
  if (is_first_version) return;
  auto& style = column.style;
  fields(style.has_dates, style.is_day_first, style.is_order_known, style.has_decimal_comma, style.has_grouping_point,
         style.unit, column.example);
}

bool is_valid_column(const ColumnEncoding& column) {
  const std::size_t features = column.weights.size();
  const auto fits = [features](std::size_t size) { return size == 0 || size == features; };
  return column.role <= FeatureRole::kText && column.role != FeatureRole::kId &&
         (column.role == FeatureRole::kIgnore) == (features == 0) && fits(column.tokens.size() + column.knots.size()) &&
         fits(column.centers.size()) && std::ranges::is_sorted(column.knots) && model::all_finite(column.knots) &&
         model::all_finite(column.centers) && model::all_finite(column.weights);
}

}  // namespace

void apply_feature_map(const FeatureMap& map, const CompressedRows& features, RowIndex row, FactorTable& to,
                       RowIndex place) {
  const std::span<float> factors = to.row(place);
  std::ranges::fill(factors, 0.0F);
  float bias = 0.0F;
  for (EntryIndex e = features.offsets[row]; e < features.offsets[row + 1]; ++e) {
    const std::span<const float> weights = map.weights.row(features.columns[e]);
    const float value = features.value(e);
    for (std::size_t c = 0; c < factors.size(); ++c) factors[c] += value * weights[c];
    bias += value * map.weights.bias(features.columns[e]);
  }
  if (to.shape().biases) to.biases()[place] = bias;
}

void calibrate_cold_factors(const FeatureMap& map, const Objective& objective, std::span<float> factors) {
  if (objective.nonnegative) std::ranges::for_each(factors, [](float& value) { value = std::max(value, 0.0F); });
  const std::span<float> direction = factors.first(factors.size() - loss_of(objective).reserved_factors);
  const double length = std::sqrt(std::inner_product(direction.begin(), direction.end(), direction.begin(), 0.0));
  const auto factor = static_cast<float>(map.scale * std::pow(map.length / std::max(length, 1e-20), map.pull));
  std::ranges::for_each(direction, [factor](float& value) { value *= factor; });
  std::ranges::fill(factors.subspan(direction.size()), map.last_factor);
}

void model::write_feature_image(const SideFeatures& features,
                                const std::function<void(std::span<const std::byte>)>& write) {
  const FeatureMap& map = *features.map;
  const FeatureEncoding& encoding = map.encoding;
  RecordEncoder out;
  out(encoding.is_first_version ? 1U : kFeatureImageVersion);
  map_fields(out, features, map);
  out(static_cast<std::uint32_t>(encoding.columns.size()));
  for (const ColumnEncoding& column : encoding.columns) column_fields(out, column, encoding.is_first_version);
  write(std::move(out).bytes());
  write_packed_rows(map.weights, write);
  write(std::as_bytes(map.weights.biases()));
}

SideFeatures model::read_feature_image(std::span<const std::byte> image, const TableShape& shape,
                                       const std::string& where) {
  RecordDecoder in(image);
  const auto version = in.next<std::uint32_t>();
  if (version == 0 || version > kFeatureImageVersion)
    throw Error(ErrorCode::kUnsupported, "the features were written by a later version of Concerto; upgrade it", where);
  const auto map = std::make_shared<FeatureMap>();
  FeatureEncoding& encoding = map->encoding;
  encoding.is_first_version = version == 1;
  SideFeatures features{map};
  map_fields(in, features, *map);
  for (auto left = in.next<std::uint32_t>(); left > 0 && in.ok(); --left) {
    column_fields(in, encoding.columns.emplace_back(), encoding.is_first_version);
    in.require(is_valid_column(encoding.columns.back()));
  }
  const std::vector<RowIndex>& cold = features.cold_rows;
  const std::uint64_t row_bytes = (std::uint64_t{shape.rank} + (shape.biases ? 1 : 0)) * sizeof(float);
  bool is_valid =
      in.ok() && !encoding.columns.empty() && in.rest().size() == encoding.features() * row_bytes &&
      features.trained_rows <= shape.rows && std::ranges::adjacent_find(cold, std::greater_equal()) == cold.end() &&
      (cold.empty() || cold.back() < shape.rows) &&
      std::isfinite(map->length + map->pull + map->scale + map->strength + map->last_factor + encoding.scale);
  LittleEndianReader rest(in.rest());
  const auto take = [&](std::span<float> values) {
    std::ranges::copy(rest.bytes(values.size_bytes()), std::as_writable_bytes(values).begin());
    is_valid = is_valid && all_finite(values);
  };
  if (is_valid) map->weights = FactorTable({encoding.features(), shape.rank, shape.biases});
  for (RowIndex feature = 0; feature < map->weights.rows(); ++feature) take(map->weights.row(feature));
  take(map->weights.biases());
  if (!is_valid) throw Error(ErrorCode::kCorrupt, "the features do not match the model", where);
  return features;
}

CompressedMatrix model::read_row_features(std::span<const std::byte> image, RowIndex rows, RowIndex features,
                                          const std::string& where) {
  LittleEndianReader in(image);
  CompressedMatrix matrix{rows, features, in.array<EntryIndex>(rows + std::uint64_t{1}), {}, {}};
  matrix.columns = in.array<RowIndex>(in.ok() ? matrix.offsets.back() : 0);
  matrix.values = in.array<float>(matrix.columns.size());
  const bool is_valid = in.ok() && in.rest().empty() && matrix.offsets.front() == 0 &&
                        std::ranges::is_sorted(matrix.offsets) && all_finite(matrix.values) &&
                        std::ranges::all_of(matrix.columns, [features](RowIndex column) { return column < features; });
  if (!is_valid) throw Error(ErrorCode::kCorrupt, "the features do not match the model", where);
  return matrix;
}

}  // namespace concerto
