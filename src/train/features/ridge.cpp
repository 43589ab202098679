// Implements the ridge regression on side features (see ridge.hpp). The passes are limited by random memory reads, so
// they are plain loops with prefetching.
#include "train/features/ridge.hpp"

#include <algorithm>
#include <cstring>
#include <numeric>
#include <utility>

#include "base/system/large_array.hpp"
#include "data/dataset.hpp"
#include "data/partition.hpp"
#include "train/spread_rows.hpp"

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

/// The state of conjugate gradient for one slice.
struct Ridge::Search {
  Slices residual;
  Slices direction;
  Sums first{};
  Sums norm{};
  Sums curvature{};  ///< The part of the curvature along `direction` that is not in the image.
  bool has_converged = false;
};

Ridge::Ridge(std::shared_ptr<const RowFeatures> features, std::vector<RowRange> own, std::vector<float> weights,
             const TableShape& shape, double regularization, unsigned threads, data::Team team,
             std::function<void()> on_pass)
    : features_(std::move(features)),
      team_(std::move(team)),
      numbers_(std::move(own)),
      by_row_(features_->by_row.view(), nullptr),
      weights_(std::move(weights)),
      shape_(shape),
      pool_(threads),
      on_pass_(std::move(on_pass)) {
  if (weights_.size() < shape.rows) by_row_ = SharedRows(local_rows(by_row_.rows, numbers_.ranges()));
  by_feature_ = transpose(by_row_.rows, pool_);
  const CompressedRows columns = by_feature_.view();
  std::vector<double> sums(columns.rows);  // The diagonal of G^T W G, and then the sum and the count of the weights.
  for (RowIndex feature = 0; feature < columns.rows; ++feature) {
    for (EntryIndex e = columns.offsets[feature]; e < columns.offsets[feature + 1]; ++e)
      sums[feature] += weights_[columns.columns[e]] * columns.values[e] * columns.values[e];
  }
  sums.push_back(std::accumulate(weights_.begin(), weights_.end(), 0.0));
  sums.push_back(static_cast<double>(std::ranges::count_if(weights_, [](float weight) { return weight > 0.0F; })));
  team_.reduce(std::span(sums));
  ridge_ = static_cast<float>(regularization * (sums.back() == 0.0 ? 1.0 : sums[columns.rows] / sums.back()));
  for (const double diagonal : std::span(sums).first(columns.rows))
    inverse_diagonal_.push_back(static_cast<float>(1.0 / (ridge_ + diagonal)));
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

/// Sets `of_rows` to W (G vectors - targets), and returns the weighted squares of the differences.
Ridge::Sums Ridge::multiply_rows(const Slices& vectors, const FactorTable* targets, std::size_t slice,
                                 Slices& of_rows) {
  return multiply(by_row_.rows, {0, by_row_.rows.rows}, vectors, [&](RowIndex row, const Slice& product, Slice& sums) {
    const Slice wanted = targets != nullptr ? read_slice(*targets, numbers_.global(row), slice) : Slice();
    for (std::size_t c = 0; c < kWidth; ++c) {
      const float difference = product.at[c] - wanted.at[c];
      of_rows[row].at[c] = weights_[row] * difference;
      sums.at[c] += of_rows[row].at[c] * difference;
    }
  });
}

void Ridge::fit(const FactorTable* rows, Slices images, std::uint32_t steps, const SumOverWorkers& sum) {
  const RowIndex features = by_feature_.rows;
  const bool is_shared = sum || team_.size() > 1;
  const std::size_t together = is_shared || rows == nullptr ? map_.size() : 1;
  images.resize(together * features);
  const auto image_of = [&](std::size_t k) { return std::span(images).subspan(k * features, features); };
  Slices of_rows = large_array<Slice>(by_row_.rows.rows);
  for (std::size_t first = 0; first < map_.size(); first += together) {
    std::vector searches(together, Search{Slices(features), Slices(features)});
    for (std::uint32_t step = 0; step <= steps; ++step) {
      for (std::size_t k = 0; k < together; ++k) {
        Search& search = searches[k];
        if (search.has_converged) continue;
        const Sums squares = step == 0 ? multiply_rows(map_[first + k], rows, first + k, of_rows)
                                       : multiply_rows(search.direction, nullptr, 0, of_rows);
        if (step == steps && !is_shared) {  // The last step needs only the curvature.
          search.curvature = squares;
          continue;
        }
        multiply(by_feature_.view(), {0, features}, of_rows,
                 [image = image_of(k)](RowIndex feature, const Slice& product, Slice&) {
                   for (std::size_t c = 0; c < kWidth; ++c) image[feature].at[c] += product.at[c];
                 });
      }
      const std::span floats(reinterpret_cast<float*>(images.data()), images.size() * kWidth);
      sum ? sum(floats) : team_.reduce(floats);
      for (std::size_t k = 0; k < together; ++k) advance(searches[k], image_of(k), map_[first + k], step);
      std::ranges::fill(images, Slice());
      if (!sum && std::ranges::all_of(searches, &Search::has_converged)) break;
    }
  }
}

/// `image` is G^T W (G B - Y) in step 0, which only begins the search, and G^T W G times the direction afterwards.
void Ridge::advance(Search& search, std::span<const Slice> image, Slices& map, std::uint32_t step) {
  if (search.has_converged) return;
  const RowRange features{0, by_feature_.rows};
  Slices& residual = search.residual;
  Slices& direction = search.direction;
  Sums curvature = sum_over(features, kRidgeGrain, [&](RowIndex feature, Slice& sums) {
    for (std::size_t c = 0; c < kWidth; ++c)
      sums.at[c] += direction[feature].at[c] * (image[feature].at[c] + ridge_ * direction[feature].at[c]);
  });
  std::ranges::transform(curvature, search.curvature, curvature.begin(), std::plus());
  const Slice length = divide_columns(search.norm, curvature);
  const Sums next = sum_over(features, kRidgeGrain, [&](RowIndex feature, Slice& sums) {
    const Slice& moved = step == 0 ? map[feature] : direction[feature];
    for (std::size_t c = 0; c < kWidth; ++c) {
      map[feature].at[c] += length.at[c] * direction[feature].at[c];
      residual[feature].at[c] -= (step == 0 ? 1.0F : length.at[c]) * (image[feature].at[c] + ridge_ * moved.at[c]);
      sums.at[c] += inverse_diagonal_[feature] * residual[feature].at[c] * residual[feature].at[c];
    }
  });
  if (step == 0) search.first = next;
  search.has_converged = std::ranges::equal(
      next, search.first, [](double now, double then) { return now <= kRidgeTolerance * kRidgeTolerance * then; });
  const Slice kept = divide_columns(next, std::exchange(search.norm, next));
  sum_over(features, kRidgeGrain, [&](RowIndex feature, Slice&) {
    for (std::size_t c = 0; c < kWidth; ++c) {
      float& value = direction[feature].at[c];
      value = inverse_diagonal_[feature] * residual[feature].at[c] + kept.at[c] * value;
    }
  });
}

void Ridge::fit(const RowReader& read, std::uint32_t steps) {
  const CompressedRows matrix = features_->by_row.view();
  Slices images(map_.size() * matrix.column_count);
  for (const RowRange rows : batches_within(numbers_.ranges(), shape_)) {
    const FactorTable table = read(rows);
    const std::span<const float> weights = std::span(weights_).subspan(numbers_.local(rows.begin));
    pool_.parallel_for(map_.size(), 1, [&](std::size_t slice, std::size_t, unsigned) {
      for (RowIndex k = 0; k < rows.size(); ++k) {
        const Slice values = read_slice(table, k, slice);
        for (EntryIndex e = matrix.offsets[rows.begin + k]; e < matrix.offsets[rows.begin + k + 1]; ++e) {
          Slice& sums = images[slice * matrix.column_count + matrix.columns[e]];
          for (std::size_t c = 0; c < kWidth; ++c) sums.at[c] -= weights[k] * matrix.values[e] * values.at[c];
        }
      }
    });
  }
  fit(nullptr, std::move(images), steps, {});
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
  return device.make_ridge({by_row_.rows,
                            by_feature_.view(),
                            weights_,
                            inverse_diagonal_,
                            {by_row_.rows.rows, shape_.rank, shape_.biases},
                            ridge_,
                            strength,
                            objective,
                            numbers_.local(0) == 0});
}

void Ridge::download_coefficients(Backend& backend, DeviceRidge& from) {
  const std::size_t floats = by_feature_.rows * kWidth;
  for (std::size_t slice = 0; slice < map_.size(); ++slice) {
    device_of(backend)->begin_download(from.map().data() + slice * floats,
                                       {reinterpret_cast<float*>(map_[slice].data()), floats});
  }
  backend.finish_reads();
}

FactorTable Ridge::take_coefficients() && {
  FactorTable table({by_feature_.rows, shape_.rank, shape_.biases});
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
