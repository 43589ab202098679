// Implements the ridge regression on side features (see ridge.hpp). The passes are limited by random memory reads, so
// they are plain loops with prefetching.
#include "train/features/ridge.hpp"

#include <algorithm>
#include <cstring>
#include <numeric>
#include <utility>

#include "base/system/large_array.hpp"

namespace concerto {
namespace {

using Slice = Ridge::Slice;
constexpr std::size_t kSliceWidth = Ridge::kWidth;
constexpr double kRidgeTolerance = RidgeProblem::kTolerance;
constexpr std::size_t kRidgeGrain = 4096;

Slice read_slice(const FactorTable& table, RowIndex row, std::size_t slice) {
  Slice values;
  const std::size_t first = slice * kSliceWidth;
  if (first < table.rank()) std::copy_n(table.row(row).data() + first, kSliceWidth, values.at.begin());
  if (table.rank() / kSliceWidth == slice) values.at[table.rank() - first] = table.bias(row);
  return values;
}

void write_slice(const Slice& values, FactorTable& table, RowIndex row, std::size_t slice) {
  const std::size_t first = slice * kSliceWidth;
  std::copy_n(values.at.begin(), std::min(kSliceWidth, table.rank() - first), table.row(row).data() + first);
  if (table.shape().biases && table.rank() / kSliceWidth == slice)
    table.biases()[row] = values.at[table.rank() - first];
}

/// Returns one row of `matrix * vectors`. Uses vector types, because the compiler does not vectorize this loop by
/// itself.
Slice row_product(const CompressedRows& matrix, RowIndex row, const Slice* vectors) {
  using FourFloats = float __attribute__((vector_size(16)));
  constexpr EntryIndex kAhead = 24;
  const EntryIndex last = matrix.columns.size() - 1;
  std::array<FourFloats, kSliceWidth / 4> sums{};
  for (EntryIndex e = matrix.offsets[row]; e < matrix.offsets[row + 1]; ++e) {
    __builtin_prefetch(&vectors[matrix.columns[std::min(e + kAhead, last)]]);
    const float* const vector = vectors[matrix.columns[e]].at.data();
#pragma GCC unroll 4
    for (std::size_t k = 0; k < sums.size(); ++k) {
      FourFloats four;
      std::memcpy(&four, vector + 4 * k, sizeof four);
      sums[k] += matrix.values[e] * four;
    }
  }
  Slice product;
  std::memcpy(product.at.data(), sums.data(), sizeof sums);
  return product;
}

Slice divide_columns(const std::array<double, kSliceWidth>& above, const std::array<double, kSliceWidth>& below) {
  Slice all;
  for (std::size_t c = 0; c < kSliceWidth; ++c)
    all.at[c] = below[c] > 1e-30 ? static_cast<float>(above[c] / below[c]) : 0.0F;
  return all;
}

}  // namespace

Ridge::Ridge(std::shared_ptr<const RowFeatures> features, std::vector<float> weights, const TableShape& shape,
             double regularization, unsigned threads, std::function<void()> on_pass)
    : features_(std::move(features)),
      weights_(std::move(weights)),
      shape_(shape),
      pool_(threads),
      on_pass_(std::move(on_pass)) {
  const auto counted = std::ranges::count_if(weights_, [](float weight) { return weight > 0.0F; });
  const double mean =
      counted == 0 ? 1.0 : std::accumulate(weights_.begin(), weights_.end(), 0.0) / static_cast<double>(counted);
  ridge_ = static_cast<float>(regularization * mean);
  const CompressedRows columns = features_->by_feature.view();
  for (RowIndex feature = 0; feature < columns.rows; ++feature) {
    double diagonal = ridge_;
    for (EntryIndex e = columns.offsets[feature]; e < columns.offsets[feature + 1]; ++e)
      diagonal += weights_[columns.columns[e]] * columns.values[e] * columns.values[e];
    inverse_diagonal_.push_back(static_cast<float>(1.0 / diagonal));
  }
  map_.resize((shape.rank + (shape.biases ? 1 : 0) + kWidth - 1) / kWidth);
  for (Slices& slice : map_) slice = large_array<Slice>(columns.rows);
}

template <class Visit>
Ridge::Sums Ridge::sum_over(RowRange rows, std::size_t grain, const Visit& visit) {
  std::vector<Slice> parts((rows.size() + grain - 1) / grain);
  pool_.parallel_for(parts.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    Slice sums;
    const std::size_t end = std::min<std::size_t>(rows.end, rows.begin + (part + 1) * grain);
    for (std::size_t row = rows.begin + part * grain; row < end; ++row) visit(static_cast<RowIndex>(row), sums);
    parts[part] = sums;
  });
  Sums total{};
  for (const Slice& part : parts) std::ranges::transform(total, part.at, total.begin(), std::plus());
  return total;
}

template <class Visit>
Ridge::Sums Ridge::multiply(const CompressedRows& matrix, RowRange rows, const Slices& vectors, const Visit& visit) {
  constexpr EntryIndex kEntriesOfTask = 16'384;
  const EntryIndex entries = matrix.entries();
  const std::size_t grain = std::clamp<EntryIndex>(kEntriesOfTask * matrix.rows / (entries + 1), 1, kRidgeGrain);
  const Sums total = sum_over(
      rows, grain, [&](RowIndex row, Slice& sums) { visit(row, row_product(matrix, row, vectors.data()), sums); });
  if (on_pass_) on_pass_();
  return total;
}

void Ridge::fit(const FactorTable* rows, std::span<const float> right_side, std::uint32_t steps) {
  const RowIndex features = features_->by_feature.rows;
  Slices residual = large_array<Slice>(features);
  Slices direction = large_array<Slice>(features);
  Slices of_rows = large_array<Slice>(shape_.rows);
  for (std::size_t slice = 0; slice < map_.size(); ++slice) {
    Slices& map = map_[slice];
    multiply(features_->by_row.view(), {0, shape_.rows}, map, [&](RowIndex row, const Slice& predicted, Slice&) {
      const Slice wanted = rows != nullptr ? read_slice(*rows, row, slice) : Slice();
      for (std::size_t c = 0; c < kWidth; ++c) of_rows[row].at[c] = weights_[row] * (wanted.at[c] - predicted.at[c]);
    });
    multiply(features_->by_feature.view(), {0, features}, of_rows, [&](RowIndex feature, const Slice& product, Slice&) {
      for (std::size_t c = 0; c < kWidth; ++c) {
        const float given = right_side.empty() ? 0.0F : right_side[(slice * features + feature) * kWidth + c];
        residual[feature].at[c] = given + product.at[c] - ridge_ * map[feature].at[c];
      }
    });
    run_conjugate_gradient(map, residual, direction, of_rows, steps);
  }
}

void Ridge::run_conjugate_gradient(Slices& map, Slices& residual, Slices& direction, Slices& of_rows,
                                   std::uint32_t steps) {
  const RowRange features{0, features_->by_feature.rows};
  const auto add_norm = [&](RowIndex feature, Slice& sums) {
    for (std::size_t c = 0; c < kWidth; ++c)
      sums.at[c] += inverse_diagonal_[feature] * residual[feature].at[c] * residual[feature].at[c];
  };
  const Sums first = sum_over(features, kRidgeGrain, add_norm);
  Sums norm = first;
  Slice kept;  // The coefficient of the previous direction (beta).
  for (std::uint32_t step = 0; step < steps; ++step) {
    Sums curvature = sum_over(features, kRidgeGrain, [&](RowIndex feature, Slice& sums) {
      for (std::size_t c = 0; c < kWidth; ++c) {
        float& value = direction[feature].at[c];
        value = inverse_diagonal_[feature] * residual[feature].at[c] + kept.at[c] * value;
        sums.at[c] += ridge_ * value * value;
      }
    });
    const Sums of_data = multiply(features_->by_row.view(), {0, shape_.rows}, direction,
                                  [&](RowIndex row, const Slice& product, Slice& sums) {
                                    for (std::size_t c = 0; c < kWidth; ++c) {
                                      of_rows[row].at[c] = weights_[row] * product.at[c];
                                      sums.at[c] += of_rows[row].at[c] * product.at[c];
                                    }
                                  });
    std::ranges::transform(curvature, of_data, curvature.begin(), std::plus());
    const Slice length = divide_columns(norm, curvature);
    sum_over(features, kRidgeGrain, [&](RowIndex feature, Slice&) {
      for (std::size_t c = 0; c < kWidth; ++c) map[feature].at[c] += length.at[c] * direction[feature].at[c];
    });
    if (step + 1 == steps) return;
    const Sums next = multiply(
        features_->by_feature.view(), features, of_rows, [&](RowIndex feature, const Slice& product, Slice& sums) {
          for (std::size_t c = 0; c < kWidth; ++c)
            residual[feature].at[c] -= length.at[c] * (product.at[c] + ridge_ * direction[feature].at[c]);
          add_norm(feature, sums);
        });
    if (std::ranges::equal(next, first,
                           [](double now, double then) { return now <= kRidgeTolerance * kRidgeTolerance * then; }))
      return;
    kept = divide_columns(next, norm);
    norm = next;
  }
}

std::size_t Ridge::right_side_floats() const noexcept {
  return map_.size() * features_->by_feature.rows * kWidth;
}

void Ridge::add_right_side(const FactorTable& table, RowIndex place, RowRange rows, std::span<float> right_side) {
  const CompressedRows matrix = features_->by_row.view();
  pool_.parallel_for(map_.size(), 1, [&](std::size_t slice, std::size_t, unsigned) {
    for (RowIndex row = rows.begin; row < rows.end; ++row) {
      const Slice values = read_slice(table, place + (row - rows.begin), slice);
      for (EntryIndex e = matrix.offsets[row]; e < matrix.offsets[row + 1]; ++e) {
        const std::span<float> sums =
            right_side.subspan((slice * matrix.column_count + matrix.columns[e]) * kWidth, kWidth);
        const float weight = weights_[row] * matrix.values[e];
        for (std::size_t c = 0; c < kWidth; ++c) sums[c] += weight * values.at[c];
      }
    }
  });
}

void Ridge::predict(RowRange rows, FactorTable& table, RowIndex place, float scale) {
  for (std::size_t slice = 0; slice < map_.size(); ++slice) {
    multiply(features_->by_row.view(), rows, map_[slice], [&](RowIndex row, Slice product, Slice&) {
      for (float& value : product.at) value *= scale;
      write_slice(product, table, place + (row - rows.begin), slice);
    });
  }
}

std::unique_ptr<DeviceRidge> Ridge::copy_to(Device& device, float strength, const Objective& objective) const {
  return device.make_ridge({features_->by_row.view(), features_->by_feature.view(), weights_, inverse_diagonal_, shape_,
                            ridge_, strength, objective});
}

void Ridge::download_coefficients(Backend& backend, DeviceRidge& from) {
  const std::size_t floats = features_->by_feature.rows * kWidth;
  for (std::size_t slice = 0; slice < map_.size(); ++slice) {
    device_of(backend)->begin_download(from.map().data() + slice * floats,
                                       {reinterpret_cast<float*>(map_[slice].data()), floats});
  }
  backend.finish_reads();
}

FactorTable Ridge::take_coefficients() && {
  FactorTable table({features_->by_feature.rows, shape_.rank, shape_.biases});
  for (std::size_t slice = 0; slice < map_.size(); ++slice) {
    for (RowIndex feature = 0; feature < table.rows(); ++feature)
      write_slice(map_[slice][feature], table, feature, slice);
  }
  map_.clear();
  return table;
}

double Ridge::penalty(double of_factors, double of_biases) const {
  double sum = 0.0;
  for (std::size_t slice = 0; slice < map_.size(); ++slice) {
    Sums squares{};
    for (const Slice& row : map_[slice]) {
      for (std::size_t c = 0; c < kWidth; ++c) squares[c] += row.at[c] * row.at[c];
    }
    for (std::size_t c = 0; c < kWidth; ++c)
      sum += squares[c] * (slice * kWidth + c < shape_.rank ? of_factors : of_biases);
  }
  return ridge_ * sum;
}

}  // namespace concerto
