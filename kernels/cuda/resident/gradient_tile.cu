// Distributed conjugate gradient for a tile of items, with all its vectors on the device. The recurrence and the
// layouts of sums and results are those of train/solvers/squared/gradient_tiles.cpp, so that GPUs and CPUs can share a
// job.
#include "als/systems.cuh"
#include "core/cuda_backend.hpp"
#include "core/preconditioner.hpp"
#include "core/row_terms.hpp"
#include "core/shadow.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kTileBlock = 128;
constexpr const char* kTileVectors = "conjugate gradient vectors";

struct ItemCgState {
  double norm;  ///< The squared residual norm, or 0 once the item has finished its steps.
  double convergence_threshold;
  double ratings;  ///< The sum of the interactions' right-side coefficients, for the bias.
};

/// The kernel arguments for a slice, the part of a tile that this worker solves. `offsets`, `penalties` and `divisors`
/// are indexed by item. The other per-item arrays begin at the slice's first item.
struct SliceArguments {
  const EntryIndex* offsets = nullptr;  ///< The prefix sums of the items' interaction counts.
  const float* penalties = nullptr;
  const float* divisors = nullptr;  ///< Each item's interaction count plus its bias penalty. Null without biases.
  const float* gram = nullptr;      ///< The Gram matrix, or null for explicit ratings.
  const float* inverse = nullptr;   ///< The inverse preconditioner M^-1, or null.
  std::uint64_t gram_stride = 0;    ///< The row length of both.
  CgVariant variant;
  RowRange slice;
  std::uint32_t rank = 0;
  ProductForm form = ProductForm::kResidual;
  float base = 0.0F;
  double tolerance = 0.0;  ///< The tolerance for the squared residual norm, relative to its initial value.
  const float* totals = nullptr;
  const float* solutions = nullptr;
  const float* directions = nullptr;
  ItemCgState* recurrences = nullptr;
  float* residuals = nullptr;
  float* user_sums = nullptr;
  float* images = nullptr;
  float* results = nullptr;
};

/// One item's vectors, which the lanes of a warp share. Lane l writes only the columns c with c % 32 == l.
struct ItemVectors {
  std::uint32_t rank;
  bool has_entries;
  double divisor;  ///< The item's interaction count plus its bias penalty, or 0 if it has no bias to solve for.
  const float* total;
  const float* vector;
  float* residual;
  float* user_sum;
  float* image;
  float* result;

  [[nodiscard]] __device__ static unsigned lane() { return threadIdx.x % 32; }
  [[nodiscard]] __device__ double dot(const float* a, const float* b) const {
    double sum = 0.0;
    for (std::uint32_t c = lane(); c < rank; c += 32) sum += static_cast<double>(a[c]) * static_cast<double>(b[c]);
    for (unsigned step = 16; step > 0; step /= 2) sum += __shfl_xor_sync(0xffffffffU, sum, step);
    return sum;
  }
  __device__ void add(float* to, double scale, const float* values) const {
    for (std::uint32_t c = lane(); c < rank; c += 32) to[c] += static_cast<float>(scale) * values[c];
  }
  /// Sets `image` to M^-1 r, and returns its dot product with r.
  [[nodiscard]] __device__ double precondition(const SliceArguments& a) const {
    const float* const inverse = a.inverse;
    __syncwarp();
    for (std::uint32_t c = lane(); c < rank; c += 32) {
      float sum = inverse == nullptr ? residual[c] : 0.0F;
      for (std::uint32_t k = 0; inverse != nullptr && k < rank; ++k)
        sum += residual[k] * inverse[k * a.gram_stride + c];
      image[c] = sum;
    }
    return dot(residual, image);
  }
  /// Writes the step length and the next direction, `image` + `beta` * `vector`, to `result`. The direction is zero
  /// unless `goes_on` is true.
  __device__ void write_direction(float length, bool goes_on, float beta) const {
    if (lane() == 0) result[0] = length;
    for (std::uint32_t c = lane(); c < rank; c += 32) result[1 + c] = goes_on ? image[c] + beta * vector[c] : 0.0F;
  }
};

/// Sets `item.image` to the product of `item.vector` with the Gram, penalty and bias terms of the system, which need no
/// pass over the interactions.
__device__ void apply_dense_terms(const SliceArguments& a, const ItemVectors& item, float penalty) {
  for (std::uint32_t c = ItemVectors::lane(); c < a.rank; c += 32) {
    float sum = 0.0F;
    if (a.gram != nullptr) {
      for (std::uint32_t k = 0; k < a.rank; ++k) sum += item.vector[k] * a.gram[k * a.gram_stride + c];
    }
    item.image[c] = a.base * sum + penalty * item.vector[c];
  }
  if (item.divisor > 0.0) item.add(item.image, -item.dot(item.user_sum, item.vector) / item.divisor, item.user_sum);
}

__device__ ItemCgState first_direction(const ItemVectors& item, const SliceArguments& a) {
  const double tolerance = a.tolerance;
  const double ratings = item.divisor > 0.0 ? item.total[std::size_t{2} * item.rank] : 0.0;
  for (std::uint32_t c = ItemVectors::lane(); c < item.rank; c += 32) item.residual[c] = item.total[c] - item.image[c];
  if (item.divisor > 0.0) item.add(item.residual, -ratings / item.divisor, item.user_sum);
  const double norm = item.precondition(a);
  const bool goes_on = item.has_entries && norm > tolerance * norm;
  item.write_direction(0.0F, goes_on, 0.0F);
  return {goes_on ? norm : 0.0, tolerance * norm, ratings};
}

/// Takes one step and writes the next direction. Returns the new squared residual norm, or 0 if the item has finished.
__device__ double next_direction(const ItemVectors& item, const ItemCgState& state, const SliceArguments& a,
                                 bool is_only_step) {
  item.add(item.image, 1.0, item.total);
  const double curvature = item.dot(item.vector, item.image);
  const bool steps = state.norm > 0.0 && curvature > 0.0;
  const float length = steps ? static_cast<float>(state.norm / curvature) : 0.0F;
  item.add(item.residual, -length, item.image);
  const double next = item.precondition(a);
  const bool goes_on = steps && !is_only_step && next > state.convergence_threshold;
  item.write_direction(length, goes_on, goes_on ? static_cast<float>(next / state.norm) : 0.0F);
  return goes_on ? next : 0.0;
}

__device__ void take_last_cg_step(const ItemVectors& item, const ItemCgState& state, const float* solution,
                                  bool has_biases) {
  const double curvature = item.total[0] + item.dot(item.vector, item.image);
  const double length = state.norm > 0.0 && curvature > 0.0 ? state.norm / curvature : 0.0;
  double bias = 0.0;
  if (item.divisor > 0.0) {
    bias = (state.ratings - item.dot(item.user_sum, solution) - length * item.dot(item.user_sum, item.vector)) /
           item.divisor;
  }
  if (ItemVectors::lane() != 0) return;
  item.result[0] = static_cast<float>(length);
  item.result[1] = item.has_entries ? 1.0F : 0.0F;
  if (has_biases) item.result[2] = static_cast<float>(bias);
}

__host__ __device__ constexpr std::uint64_t result_floats(ProductForm form, std::uint32_t rank, bool has_biases) {
  if (form != ProductForm::kCurvature) return rank + 1;
  return has_biases ? 3 : 2;
}

__global__ void __launch_bounds__(kTileBlock, 4) advance_items(SliceArguments a) {
  const std::uint64_t k = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 32;
  const std::uint64_t row = a.slice.begin + k;
  if (row >= a.slice.end) return;
  const bool has_biases = a.divisors != nullptr;
  const bool has_entries = a.offsets[row + 1] > a.offsets[row];
  const bool is_first = a.form == ProductForm::kResidual;
  const std::uint64_t at = k * a.rank;
  const ItemVectors item{a.rank,
                         has_entries,
                         has_biases && has_entries ? a.divisors[row] : 0.0,
                         a.totals + k * product_floats(a.form, a.rank, has_biases),
                         (is_first ? a.solutions : a.directions) + at,
                         a.residuals + at,
                         a.user_sums + at,
                         a.images + at,
                         a.results + k * result_floats(a.form, a.rank, has_biases)};
  // Lane 0 writes the state back at the end. The warp shuffles in between ensure that all lanes have read it by then.
  ItemCgState state = a.recurrences[k];
  if (is_first && has_biases) {
    for (std::uint32_t c = ItemVectors::lane(); c < a.rank; c += 32) item.user_sum[c] = item.total[a.rank + c];
  }
  apply_dense_terms(a, item, a.penalties[row]);
  if (is_first) {
    state = first_direction(item, a);
  } else if (a.form == ProductForm::kProduct) {
    state.norm = next_direction(item, state, a, a.offsets[row + 1] - a.offsets[row] >= a.variant.single_step_entries);
  } else {
    take_last_cg_step(item, state, a.solutions + at, has_biases);
  }
  if (ItemVectors::lane() == 0) a.recurrences[k] = state;
}

/// The kernel arguments for a whole tile. All arrays begin at the tile's first item.
struct TileArguments {
  std::uint64_t values = 0;
  std::uint32_t rank = 0;
  ProductForm form = ProductForm::kResidual;
  float momentum = 0.0F;
  const float* results = nullptr;
  const float* before = nullptr;
  const float* biases_before = nullptr;  ///< Null without biases.
  std::uint64_t stride = 0;
  float* solutions = nullptr;
  float* directions = nullptr;
  float* finished = nullptr;
};

/// Returns to + a * b. The product is exact in double precision, so the result is bit-identical to the CPU's.
__device__ float add_product(float to, float a, float b) {
  return static_cast<float>(static_cast<double>(to) + static_cast<double>(a) * static_cast<double>(b));
}

__global__ void apply_results(TileArguments a) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at >= a.values) return;
  const std::uint64_t k = at / a.rank;
  const std::uint64_t c = at % a.rank;
  const bool has_biases = a.biases_before != nullptr;
  const float* result = a.results + k * result_floats(a.form, a.rank, has_biases);
  if (a.form != ProductForm::kResidual) a.solutions[at] = add_product(a.solutions[at], result[0], a.directions[at]);
  if (a.form != ProductForm::kCurvature) {
    a.directions[at] = result[1 + c];
    return;
  }
  const auto moved_on = [&](float value, float old) {
    return result[1] == 0.0F ? 0.0F : add_product(value, a.momentum, value - old);
  };
  float* row = a.finished + k * (a.rank + (has_biases ? 1 : 0));
  row[c] = moved_on(a.solutions[at], a.before[k * a.stride + c]);
  if (has_biases && c == 0) row[a.rank] = moved_on(result[2], a.biases_before[k]);
}

class GradientTile final : public DeviceTile {
 public:
  explicit GradientTile(CudaBackend& backend) : backend_(&backend) {}

  void sum(const TileProblem& problem, std::uint32_t pass, RowRange tile, std::span<float> sums) override {
    if (pass == 0) {
      const auto& items = buffer_as<TableBuffer>(problem.moved);
      tile_ = tile;
      rank_ = items.shape.rank;
      pack_factors(backend_->stream(), items, tile, vector_buffer(solutions_, tile));
    }
    const std::span<const float> vectors(vector_buffer(pass == 0 ? solutions_ : directions_, tile), float_count(tile));
    backend_->sum_products_into(
        {problem.ratings, problem.fixed, tile, problem.objective, pass_form(problem, pass), vectors}, sums);
  }

  void solve(const TileProblem& problem, std::uint32_t pass, RowRange slice, std::span<const float> totals,
             std::span<float> results) override {
    MemoryPool& pool = backend_->pool();
    const Stream& stream = backend_->stream();
    const auto& counts = buffer_as<RatingsBuffer>(problem.counts);
    const RowTerms& terms = row_terms(pool, stream, counts, problem.objective);
    const std::size_t first = float_count({tile_.begin, slice.begin});
    SliceArguments a;
    a.offsets = counts.offsets.data();
    a.penalties = terms.penalties.data();
    a.divisors = terms.bias_divisors.data();
    if (problem.prepared_gram != nullptr) {
      const auto& gram = buffer_as<GramBuffer>(problem.prepared_gram);
      a.gram = gram.values.data();
      a.gram_stride = gram.stride;
      a.inverse =
          cached_preconditioner(pool, stream, {.gram = &gram, .rows = {}, .objective = {}, .variant = problem.variant});
    }
    a.variant = problem.variant;
    a.slice = slice;
    a.rank = rank_;
    a.form = pass_form(problem, pass);
    a.base = static_cast<float>(problem.objective.base_weight());
    a.tolerance = std::max(kCgNegligible, problem.cg_tolerance * problem.cg_tolerance);
    a.totals = totals.data();
    a.solutions = vector_buffer(solutions_, tile_) + first;
    a.directions = vector_buffer(directions_, tile_) + first;
    a.recurrences = recurrences_.at_least(pool, slice.size(), kTileVectors);
    a.residuals = vector_buffer(residuals_, slice);
    a.user_sums = vector_buffer(user_sums_, slice);
    a.images = vector_buffer(images_, slice);
    a.results = results.data();
    launch(stream, "advance_items", advance_items,
           {.grid_x = blocks_for(slice.size(), kTileBlock / 32), .block = kTileBlock}, a);
  }

  std::span<const float> apply(const TileProblem& problem, std::uint32_t pass,
                               std::span<const float> results) override {
    const auto& items = buffer_as<TableBuffer>(problem.moved);
    const std::size_t finished = float_count(tile_) + (items.shape.biases ? tile_.size() : 0);
    TileArguments a;
    a.values = float_count(tile_);
    a.rank = rank_;
    a.form = pass_form(problem, pass);
    a.momentum = static_cast<float>(problem.momentum);
    a.results = results.data();
    a.before = items.master.data() + tile_.begin * items.stride;
    a.biases_before = items.shape.biases ? items.biases.data() + tile_.begin : nullptr;
    a.stride = items.stride;
    a.solutions = vector_buffer(solutions_, tile_);
    a.directions = vector_buffer(directions_, tile_);
    a.finished = finished_.at_least(backend_->pool(), finished, kTileVectors);
    launch(backend_->stream(), "apply_results", apply_results,
           {.grid_x = blocks_for(a.values, kTileBlock), .block = kTileBlock}, a);
    return {a.finished, a.form == ProductForm::kCurvature ? finished : 0};
  }

 private:
  [[nodiscard]] static ProductForm pass_form(const TileProblem& problem, std::uint32_t pass) {
    if (pass == 0) return ProductForm::kResidual;
    return pass < problem.cg_steps ? ProductForm::kProduct : ProductForm::kCurvature;
  }
  [[nodiscard]] std::size_t float_count(RowRange rows) const { return std::size_t{rows.size()} * rank_; }
  /// Returns a buffer with one vector for each of `rows`. The size is the same in all passes over a tile, so the
  /// contents are preserved between them.
  [[nodiscard]] float* vector_buffer(Scratch<float>& vectors, RowRange rows) {
    return vectors.at_least(backend_->pool(), float_count(rows), kTileVectors);
  }

  CudaBackend* backend_;
  RowRange tile_;
  std::uint32_t rank_ = 0;
  Scratch<float> solutions_;
  Scratch<float> directions_;
  Scratch<float> finished_;
  Scratch<ItemCgState> recurrences_;
  Scratch<float> residuals_;
  Scratch<float> user_sums_;
  Scratch<float> images_;
};

}  // namespace

std::unique_ptr<DeviceTile> CudaBackend::make_gradient_tile() {
  return std::make_unique<GradientTile>(*this);
}

}  // namespace concerto::cuda
