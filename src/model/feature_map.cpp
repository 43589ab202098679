// Applies and serializes feature maps. In the file, numbers are little-endian, and each string or array is preceded by
// its 64-bit length.
#include "model/feature_map.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <memory>
#include <numeric>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "base/codec/record.hpp"
#include "model/losses.hpp"
#include "model/model_files.hpp"

namespace concerto {
namespace {

/// Version 2 adds the style and the example of each column.
constexpr std::uint32_t kFeatureImageVersion = 2;
constexpr std::array kStyleFlags{&NumberStyle::has_dates, &NumberStyle::is_day_first, &NumberStyle::is_order_known,
                                 &NumberStyle::has_decimal_comma, &NumberStyle::has_grouping_point};

std::string_view take_text(LittleEndianReader& in) {
  return in.text(in.number<std::uint64_t>());
}

std::vector<float> take_floats(LittleEndianReader& in) {
  std::vector<float> values = in.array<float>(in.number<std::uint64_t>());
  if (!model::all_finite(values)) in.fail();
  return values;
}

ColumnEncoding take_column(LittleEndianReader& in, bool is_first_version) {
  ColumnEncoding column{std::string(take_text(in))};
  in.read(column.role, column.separator);
  column.has_counts = in.number<std::uint8_t>() != 0;
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.ok(); --left) column.tokens.add(take_text(in));
  column.knots = take_floats(in);
  column.centers = take_floats(in);
  column.weights = take_floats(in);
  if (!is_first_version) {
    for (const auto flag : kStyleFlags) column.style.*flag = in.number<std::uint8_t>() != 0;
    column.style.unit = take_text(in);
    column.example = take_text(in);
  }
  const std::size_t features = column.weights.size();
  const auto fits = [features](std::size_t size) { return size == 0 || size == features; };
  if (column.role > FeatureRole::kText || column.role == FeatureRole::kId ||
      (column.role == FeatureRole::kIgnore) != (features == 0) || !fits(column.tokens.size() + column.knots.size()) ||
      !fits(column.centers.size()) || !std::ranges::is_sorted(column.knots)) {
    in.fail();
  }
  return column;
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
  std::vector<std::byte> out;
  append_fields(out, encoding.is_first_version ? 1U : kFeatureImageVersion, features.trained_rows);
  append_fields(out, map.length, map.pull, map.scale, map.strength, map.last_factor, encoding.scale);
  append_fields(out, encoding.has_header, encoding.is_weighted, encoding.has_intercept);
  append_fields(out, features.cold_rows, encoding.id_column, static_cast<std::uint32_t>(encoding.columns.size()));
  for (const ColumnEncoding& column : encoding.columns) {
    append_fields(out, column.name, column.role, column.separator, column.has_counts, column.tokens.size());
    for (std::uint32_t k = 0; k < column.tokens.size(); ++k) append_fields(out, column.tokens[k]);
    append_fields(out, column.knots, column.centers, column.weights);
    if (encoding.is_first_version) continue;
    for (const auto flag : kStyleFlags) append_fields(out, column.style.*flag);
    append_fields(out, column.style.unit, column.example);
  }
  constexpr std::size_t kPieceBytes = std::size_t{1} << 20U;
  for (RowIndex feature = 0; feature < map.weights.rows(); ++feature) {
    append_array(out, map.weights.row(feature));
    if (out.size() < kPieceBytes) continue;
    write(out);
    out.clear();
  }
  append_array(out, map.weights.biases());
  write(out);
}

SideFeatures model::read_feature_image(std::span<const std::byte> image, const TableShape& shape,
                                       const std::string& where) {
  LittleEndianReader in(image);
  const auto version = in.number<std::uint32_t>();
  if (version == 0 || version > kFeatureImageVersion)
    throw Error(ErrorCode::kUnsupported, "the features were written by a later version of Concerto; upgrade it", where);
  const auto map = std::make_shared<FeatureMap>();
  FeatureEncoding& encoding = map->encoding;
  encoding.is_first_version = version == 1;
  SideFeatures features{map};
  in.read(features.trained_rows, map->length, map->pull, map->scale, map->strength, map->last_factor, encoding.scale);
  for (bool* flag : {&encoding.has_header, &encoding.is_weighted, &encoding.has_intercept})
    *flag = in.number<std::uint8_t>() != 0;
  features.cold_rows = in.array<RowIndex>(in.number<std::uint64_t>());
  encoding.id_column = take_text(in);
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.ok(); --left)
    encoding.columns.push_back(take_column(in, encoding.is_first_version));
  const std::vector<RowIndex>& cold = features.cold_rows;
  const std::uint64_t row_bytes = (std::uint64_t{shape.rank} + (shape.biases ? 1 : 0)) * sizeof(float);
  bool is_valid =
      in.ok() && !encoding.columns.empty() && in.rest().size() == encoding.features() * row_bytes &&
      features.trained_rows <= shape.rows && std::ranges::adjacent_find(cold, std::greater_equal()) == cold.end() &&
      (cold.empty() || cold.back() < shape.rows) &&
      std::isfinite(map->length + map->pull + map->scale + map->strength + map->last_factor + encoding.scale);
  const auto take = [&](std::span<float> values) {
    std::ranges::copy(in.bytes(values.size_bytes()), std::as_writable_bytes(values).begin());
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
