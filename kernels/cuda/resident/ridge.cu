// The regression on side features (compute/device_ridge.hpp), one slice of 16 columns at a time.
//
// With the features G and the weights W, a product G^T W G v takes a pass over the rows and then a pass over the
// features. Four lanes share each nonzero of G. The columns are independent problems, so one thread block takes the
// conjugate gradient step for each, and the host never reads a norm. All sums have a fixed order.
#include "als/rows/row_system.cuh"
#include "als/systems.hpp"
#include "compute/device_ridge.hpp"
#include "core/row_terms.hpp"
#include "resident/row_runs.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kSlice = RidgeProblem::kSliceWidth;
constexpr std::uint32_t kFeatureSegment = 512;
constexpr const char* kRegression = "the regression on features";
static_assert(kSlice == 16 && kRowsPerWarp == 8, "four lanes take a row of a slice");

struct FeatureMatrix {
  explicit FeatureMatrix(const RatingsBuffer& matrix)
      : offsets(matrix.offsets.data()), columns(matrix.columns.data()), values(matrix.values.data()) {}

  /// Adds value * vectors[column] to `sums` for every `step`-th nonzero in [begin, end). Each lane handles four columns
  /// of the slice.
  __device__ void multiply(EntryIndex begin, EntryIndex end, unsigned step, const float* vectors,
                           float (&sums)[4]) const {
    for (EntryIndex e = begin; e < end; e += step) {
      const float4 four =
          reinterpret_cast<const float4*>(vectors + std::uint64_t{columns[e]} * kSlice)[threadIdx.x % 4];
      sums[0] += values[e] * four.x;
      sums[1] += values[e] * four.y;
      sums[2] += values[e] * four.z;
      sums[3] += values[e] * four.w;
    }
  }

  const EntryIndex* offsets;
  const RowIndex* columns;
  const float* values;
};

/// A view of 16 columns of a factor matrix, with the bias as the column after the factors. A default-constructed view
/// has no columns.
template <class Float>
struct ColumnSliceView {
  /// Calls visit(k, value, scale) for each of this lane's four columns that exists in row `place`.
  template <class Visit>
  __device__ __forceinline__ void for_each(std::uint64_t place, const Visit& visit) const {
#pragma unroll
    for (unsigned k = 0; k < 4; ++k) {
      const unsigned column = first_column + threadIdx.x % 4 * 4 + k;
      if (column < rank) visit(k, factors[place * pitch + column], scale);
      if (column == rank && biases != nullptr) visit(k, biases[place * bias_pitch], bias_scale);
    }
  }

  Float* factors = nullptr;
  Float* biases = nullptr;
  std::uint64_t pitch = 0;
  std::uint64_t bias_pitch = 1;
  std::uint32_t rank = 0;
  std::uint32_t first_column = 0;
  float scale = 1.0F;
  float bias_scale = 1.0F;
};

/// Calls visit(row, place, sums) for this lane's row. `sums` holds the product of the row's features with `vectors`, or
/// zeros if `vectors` is null.
template <class Visit>
__device__ __forceinline__ void multiply_row(const RowRun& run, const FeatureMatrix& features, const float* vectors,
                                             const Visit& visit) {
  const std::uint64_t k = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 4;
  if (k >= run.rows.size()) return;
  const std::uint64_t row = run.rows.begin + k;
  float sums[4] = {};
  if (vectors != nullptr) features.multiply(features.offsets[row], features.offsets[row + 1], 1, vectors, sums);
  visit(row, run.offset + k, sums);
}

/// Computes out = W (G vectors + table), where G holds the features and the diagonal W the rows' weights.
__global__ void weigh_feature_rows(RunList list, FeatureMatrix features, const float* weights, const float* vectors,
                                   ColumnSliceView<const float> table, float* out) {
  multiply_row(list.runs[blockIdx.y], features, vectors, [&](std::uint64_t row, std::uint64_t place, float(&sums)[4]) {
    if (table.rank > 0) table.for_each(place, [&](unsigned k, float value, float scale) { sums[k] += scale * value; });
    const float w = weights[row];
    reinterpret_cast<float4*>(out + row * kSlice)[threadIdx.x % 4] = {w * sums[0], w * sums[1], w * sums[2],
                                                                      w * sums[3]};
  });
}

/// Sets `table` to the prediction `features` * `map`, times the table's scale.
__global__ void predict_feature_rows(RunList list, FeatureMatrix features, const float* map,
                                     ColumnSliceView<float> table) {
  multiply_row(list.runs[blockIdx.y], features, map, [&](std::uint64_t, std::uint64_t place, float(&sums)[4]) {
    table.for_each(place, [&](unsigned k, float& value, float scale) { value = scale * sums[k]; });
  });
}

/// Adds the prediction for `rows[place]`, times its weight and the table's scale, to row `place` of `table`.
__global__ void add_weighted_priors(const RowIndex* rows, std::uint64_t count, FeatureMatrix features,
                                    const float* weights, const float* map, ColumnSliceView<float> table) {
  const std::uint64_t place = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 4;
  if (place >= count) return;
  const std::uint64_t row = rows[place];
  float sums[4] = {};
  features.multiply(features.offsets[row], features.offsets[row + 1], 1, map, sums);
  table.for_each(place, [&](unsigned k, float& value, float scale) { value += weights[row] * scale * sums[k]; });
}

/// Computes partial sums of the product of the transposed feature matrix with `of_rows`. Each warp sums one segment of
/// a feature's nonzeros.
__global__ void sum_feature_segments(const WorkItem* segments, FeatureMatrix features, const float* of_rows,
                                     float* partials) {
  const WorkItem segment = segments[blockIdx.x];
  float sums[4] = {};
  features.multiply(segment.begin + threadIdx.x / 4, segment.begin + segment.length, 8, of_rows, sums);
#pragma unroll
  for (unsigned k = 0; k < 4; ++k) {
    for (unsigned step = 16; step >= 4; step /= 2) sums[k] += __shfl_xor_sync(0xffffffffU, sums[k], step);
    if (threadIdx.x < 4) partials[std::uint64_t{blockIdx.x} * kSlice + std::uint64_t{threadIdx.x} * 4 + k] = sums[k];
  }
}

/// The vectors of conjugate gradient for one slice of 16 columns.
struct SliceVectors {
  /// Returns the sum of term(at, feature) over all features, where `at` indexes this thread block's column.
  template <class Term>
  [[nodiscard]] __device__ __forceinline__ float sum(const Term& term) const {
    float total = 0.0F;
    for (std::uint64_t feature = threadIdx.x; feature < features; feature += blockDim.x)
      total += term(feature * kSlice + blockIdx.x, feature);
    return block_sum(total, reinterpret_cast<float*>(dynamic_shared()));
  }

  RowIndex features;
  float ridge;
  const float* inverse_diagonal;
  /// G^T W (G map - X) for the factors X in step 0, and G^T W G direction in later steps.
  float* image;
  float* map;
  float* residual;
  float* direction;
};

/// Takes a conjugate gradient step, with one thread block per column. Step 0 only computes the initial residual and
/// direction. `norms` holds the squared residual norm for each step and column.
__global__ void __launch_bounds__(1024) advance_map(SliceVectors v, std::uint32_t step, float* norms) {
  constexpr auto kEnough = static_cast<float>(RidgeProblem::kTolerance * RidgeProblem::kTolerance);
  const auto ratio = [](float above, float below) { return below > 1e-30F ? above / below : 0.0F; };
  float* const now = norms + std::size_t{step} * kSlice;
  float norm = 0.0F;
  float length = 0.0F;
  if (step > 0) {
    const float* const before = now - kSlice;
    bool has_converged = true;
    for (unsigned c = 0; c < kSlice; ++c) has_converged = has_converged && before[c] <= kEnough * norms[c];
    norm = before[blockIdx.x];
    if (has_converged) return;  // This step's norms stay zero, so later steps also return here.
    length = ratio(norm, v.sum([&](std::uint64_t at, std::uint64_t) {
      return v.direction[at] * (v.image[at] + v.ridge * v.direction[at]);
    }));
  }
  const float next = v.sum([&](std::uint64_t at, std::uint64_t feature) {
    if (step == 0) {
      v.residual[at] = -v.image[at] - v.ridge * v.map[at];
      v.direction[at] = 0.0F;
    } else {
      v.map[at] += length * v.direction[at];
      v.residual[at] -= length * (v.image[at] + v.ridge * v.direction[at]);
    }
    return v.inverse_diagonal[feature] * v.residual[at] * v.residual[at];
  });
  const float kept = ratio(next, norm);
  (void)v.sum([&](std::uint64_t at, std::uint64_t feature) {
    return v.direction[at] = v.inverse_diagonal[feature] * v.residual[at] + kept * v.direction[at];
  });
  if (threadIdx.x == 0) now[blockIdx.x] = next;
}

__global__ void __launch_bounds__(1024) measure_map(SliceVectors v, float* sums) {
  const float sum =
      v.sum([&](std::uint64_t at, std::uint64_t) { return v.map[at] * (v.image[at] + v.ridge * v.map[at]); });
  if (threadIdx.x == 0) sums[blockIdx.x] = sum;
}

class CudaRidge final : public DeviceRidge {
 public:
  CudaRidge(CudaBackend& backend, const RidgeProblem& problem)
      : backend_(backend),
        shape_(problem.shape),
        features_(problem.by_feature.rows),
        ridge_(problem.ridge),
        strength_(problem.strength),
        penalty_(static_cast<float>(strength_ * problem.objective.regularization)),
        bias_penalty_(static_cast<float>(strength_ * problem.objective.bias_regularization)),
        has_first_row_(problem.has_first_row),
        by_row_(backend.load_ratings(problem.by_row)),
        by_feature_(backend.load_ratings(problem.by_feature)),
        weights_(pool_, stream_, problem.weights, kRegression),
        inverse_diagonal_(pool_, stream_, problem.inverse_diagonal, kRegression) {
    fill_zero(stream_, map_.data(), map_.bytes());
  }

  [[nodiscard]] std::span<float> map() noexcept override { return {map_.data(), map_.size()}; }

  void fit(const Buffer& table, std::span<const RowRun> runs, std::uint32_t steps, const SumOverWorkers& sum) override {
    const std::size_t norms_of_slice = (steps + std::size_t{1}) * kSlice;
    DeviceArray<float> norms(pool_, slices_ * norms_of_slice, kRegression);
    fill_zero(stream_, norms.data(), norms.bytes());
    for (std::uint32_t step = 0; step <= steps; ++step) {
      for (unsigned slice = 0; slice < slices_; ++slice) {
        const SliceVectors v = cg_vectors(slice, ridge_);
        const auto factors = column_slice<const float>(buffer_as<TableBuffer>(&table), slice, -1.0F);
        multiply(runs, step == 0 ? v.map : v.direction, step == 0 ? factors : decltype(factors)(), v.image);
      }
      if (sum) sum({vectors_.data(), map_.size()});
      for (unsigned slice = 0; slice < slices_; ++slice) {
        launch(stream_, "advance_map", advance_map, block_per_column(), cg_vectors(slice, ridge_), step,
               norms.data() + slice * norms_of_slice);
      }
    }
  }

  [[nodiscard]] const Buffer& predict(const Buffer& table, std::span<const RowRun> runs) override {
    const TableShape& shape = buffer_as<TableBuffer>(&table).shape;
    if (priors_ == nullptr || priors_->shape != shape) {
      priors_.reset();
      priors_ = backend_.plain_table(shape, "priors");
    }
    write_predictions(runs, column_slice<float>(*priors_, 0, strength_));
    return *priors_;
  }

  void add_to_sums(std::span<const RowIndex> rows, std::span<float> sums, std::size_t floats,
                   std::size_t right) override {
    ColumnSliceView<float> table{sums.data() + right,
                                 shape_.biases ? sums.data() + floats - 1 : nullptr,
                                 floats,
                                 floats,
                                 shape_.rank,
                                 0,
                                 penalty_,
                                 bias_penalty_};
    for (unsigned slice = 0; slice < slices_; ++slice, table.first_column += kSlice) {
      launch(stream_, "add_weighted_priors", add_weighted_priors,
             {.grid_x = blocks_for(rows.size(), kRunBlock / 4), .block = kRunBlock}, rows.data(),
             std::uint64_t{rows.size()}, rows_, static_cast<const float*>(weights_.data()),
             static_cast<const float*>(map_.data() + slice * floats_), table);
    }
  }

  /// A row x with the weight w and the prior p changes the penalty by w p.(p / s - 2 x), where s is the strength. The
  /// priors are s G B, for the features G and the coefficients B. The sum over all rows X is therefore computed without
  /// forming the priors, as s B.G^T W (G B - 2 X). The ridge penalty of B is added if `runs` has the matrix's row 0.
  void measure_penalty_change(const Buffer& table, std::span<const RowRun> runs, double& change) override {
    auto* const sums =
        backend_.results().reserve<float>(std::size_t{slices_} * kSlice, [this, &change](std::span<const float> all) {
          for (std::size_t c = 0; c < all.size(); ++c)
            change += static_cast<double>(all[c]) * (c < shape_.rank ? penalty_ : bias_penalty_);
        });
    for (unsigned slice = 0; slice < slices_; ++slice) {
      const SliceVectors v =
          cg_vectors(slice, has_first_row_ && !runs.empty() && runs.front().rows.begin == 0 ? ridge_ : 0.0F);
      multiply(runs, v.map, column_slice<const float>(buffer_as<TableBuffer>(&table), slice, -2.0F), v.image);
      launch(stream_, "measure_map", measure_map, block_per_column(), v, sums + std::size_t{slice} * kSlice);
    }
  }

 private:
  template <class Float, class Table>
  [[nodiscard]] ColumnSliceView<Float> column_slice(Table& table, unsigned slice, float scale) const {
    return {table.master.data(), table.biases.data(), table.stride, 1, shape_.rank, slice * kSlice, scale, scale};
  }
  [[nodiscard]] SliceVectors cg_vectors(unsigned slice, float ridge) {
    float* const image = vectors_.data() + slice * floats_;
    return {features_,
            ridge,
            inverse_diagonal_.data(),
            image,
            map_.data() + slice * floats_,
            image + map_.size(),
            image + 2 * map_.size()};
  }
  [[nodiscard]] LaunchShape block_per_column() const {
    return {.grid_x = kSlice,
            .block = 32 * std::clamp(blocks_for(features_, 128), 1U, 32U),
            .shared_bytes = 32 * sizeof(float)};
  }

  /// Computes out = G^T W (G vectors + table) for the features G and the weights W, using only the rows in `runs`.
  void multiply(std::span<const RowRun> runs, const float* vectors, const ColumnSliceView<const float>& table,
                float* out) {
    if (features_ == 0) return;
    const auto& by_feature = buffer_as<RatingsBuffer>(by_feature_.get());
    const RowRange all{0, features_};
    const DeviceRowPlan& plan = sum_plan(pool_, stream_, by_feature, {&all, 1}, kFeatureSegment);
    DeviceArray<float> of_rows(pool_, std::size_t{shape_.rows} * kSlice, kRegression);
    DeviceArray<float> partials(pool_, plan.segments.size() * kSlice, kRegression);
    if (runs.empty() || runs.front().rows.size() < shape_.rows) fill_zero(stream_, of_rows.data(), of_rows.bytes());
    launch_over_runs(stream_, "weigh_feature_rows", weigh_feature_rows, shape_, runs, rows_, weights_.data(), vectors,
                     table, of_rows.data());
    launch(stream_, "sum_feature_segments", sum_feature_segments,
           {.grid_x = static_cast<unsigned>(plan.segments.size())}, plan.segments.data(), FeatureMatrix(by_feature),
           of_rows.data(), partials.data());
    add_segments(stream_, plan, partials.data(), {out, floats_});
  }

  void write_predictions(std::span<const RowRun> runs, ColumnSliceView<float> table) {
    for (unsigned slice = 0; slice < slices_; ++slice, table.first_column += kSlice) {
      launch_over_runs(stream_, "predict_feature_rows", predict_feature_rows, shape_, runs, rows_,
                       map_.data() + slice * floats_, table);
    }
  }

  CudaBackend& backend_;
  MemoryPool& pool_ = backend_.pool();
  const Stream& stream_ = backend_.stream();
  TableShape shape_;
  RowIndex features_;
  unsigned slices_ = blocks_for(shape_.rank + (shape_.biases ? 1 : 0), kSlice);
  /// The number of floats in 16 columns of the coefficient matrix.
  std::size_t floats_ = std::size_t{features_} * kSlice;
  float ridge_;
  float strength_;
  float penalty_;  ///< The regularization coefficient times `strength_`. `bias_penalty_` is scaled in the same way.
  float bias_penalty_;
  bool has_first_row_;
  std::unique_ptr<Buffer> by_row_;
  std::unique_ptr<Buffer> by_feature_;
  FeatureMatrix rows_{buffer_as<RatingsBuffer>(by_row_.get())};
  DeviceArray<float> weights_;
  DeviceArray<float> inverse_diagonal_;
  DeviceArray<float> map_ = DeviceArray<float>(pool_, (slices_ * floats_), kRegression);
  /// The storage for `SliceVectors::image`, `residual` and `direction`, each for all slices.
  DeviceArray<float> vectors_{pool_, 3 * map_.size(), kRegression};
  std::unique_ptr<TableBuffer> priors_;
};

}  // namespace

std::unique_ptr<DeviceRidge> CudaBackend::make_ridge(const RidgeProblem& problem) {
  return std::make_unique<CudaRidge>(*this, problem);
}

}  // namespace concerto::cuda
