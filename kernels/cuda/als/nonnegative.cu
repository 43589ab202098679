// Non-negative least squares for the systems of rows: minimizes x.A x / 2 - b.x subject to x >= 0, with one warp per
// row.
//
// Each round is a sweep of coordinate descent, which frees the factors that should be positive, followed by conjugate
// gradient on the positive factors, which drops those that reach zero (after Polyak 1969). No step raises the loss. The
// method needs only products with A, so A is read directly from the summed system in device memory, and need not fit in
// shared memory.
#include "als/nonnegative.hpp"
#include "als/systems.cuh"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kNonnegativeBlock = 32;
constexpr unsigned kNonnegativeVectors = 5;
constexpr unsigned kMostNonnegativeRounds = 100;
/// A squared residual below this fraction of the right side's squared norm is treated as rounding error.
constexpr float kNegligibleResidual = 4e-14F;

/// Solves one row. The vectors are in shared memory, and each thread writes only its own elements.
class NonnegativeRow {
 public:
  __device__ NonnegativeRow(const SystemArguments& a, RowIndex row, const float* system)
      : system_(system),
        gram_(a.gram),
        gram_stride_(static_cast<unsigned>(a.gram_stride)),
        rank_(a.width),
        base_(a.base),
        penalty_(a.penalties[row]),
        x_(reinterpret_cast<float*>(dynamic_shared())) {
    const SystemLayout layout{rank_, a.bias_divisors != nullptr};
    const bool has_prior = a.prior.factors != nullptr && a.cg.counts[row] > 0.0F;
    if (layout.biases && a.bias_divisors[row] > 0.0F) {
      sum_ = system + layout.bias_sum();
      inverse_ = 1.0F / a.bias_divisors[row];
      residual_sum_ = system[layout.residual()] + (has_prior ? a.prior.bias_term(row) : 0.0F);
    }
    float squares = 0.0F;
    float positive = 0.0F;
    for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
      float value = system[layout.right() + c] - (sum_ != nullptr ? sum_[c] * residual_sum_ * inverse_ : 0.0F);
      if (has_prior) value += penalty_ * a.prior.factors[row * a.target_stride + c];
      right_side()[c] = value;
      squares += value * value;
      positive += value > 0.0F ? 1.0F : 0.0F;
    }
    negligible_ = kNegligibleResidual * sum_over_threads(squares);
    const bool is_zero = sum_over_threads(positive) == 0.0F;
    for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
      x_[c] = is_zero ? 0.0F : fmaxf(a.target[row * a.target_stride + c], 0.0F);
    }
  }

  __device__ void solve() {
    // Rounding can keep the residual above the threshold, so the search also ends after two rounds in which the set of
    // positive factors did not change.
    unsigned unchanged = 0;
    for (unsigned round = 0; round < kMostNonnegativeRounds && unchanged < 2 && !is_optimal(); ++round) {
      const bool has_changed = sweep_coordinates();
      const bool has_dropped = minimize_positive();
      unchanged = has_changed || has_dropped ? 0 : unchanged + 1;
    }
  }

  __device__ void write(const SystemArguments& a, RowIndex row) const {
    float product = 0.0F;
    for (unsigned c = threadIdx.x; sum_ != nullptr && c < rank_; c += kNonnegativeBlock) product += sum_[c] * x_[c];
    product = sum_over_threads(product);
    if (a.bias_divisors == nullptr || sum_ != nullptr) return write_row(a, row, x_, residual_sum_, product);
    SystemArguments without_bias = a;  // The row has no interactions, so solving for its bias would divide by 0.
    without_bias.bias_divisors = nullptr;
    write_row(without_bias, row, x_, 0.0F, 0.0F);
    if (threadIdx.x == 0) a.target_biases[row] = 0.0F;
  }

 private:
  [[nodiscard]] __device__ float* right_side() const { return x_ + rank_; }
  [[nodiscard]] __device__ float* residual() const { return right_side() + rank_; }
  [[nodiscard]] __device__ float* direction() const { return residual() + rank_; }
  [[nodiscard]] __device__ float* matrix_product() const { return direction() + rank_; }

  __device__ static float sum_over_threads(float value) { return block_sum(value, nullptr); }
  __device__ static float min_over_threads(float value) {
    for (unsigned step = 16; step > 0; step /= 2) value = fminf(value, __shfl_xor_sync(0xffffffffU, value, step));
    return value;
  }

  [[nodiscard]] __device__ float element(unsigned r, unsigned c) const {
    float value = system_[upper_place(rank_, min(r, c), max(r, c))];
    if (gram_ != nullptr) value += base_ * gram_[r * gram_stride_ + c];
    if (sum_ != nullptr) value -= sum_[r] * sum_[c] * inverse_;
    return r == c ? value + penalty_ : value;
  }

  /// Computes `matrix_product()` = A p.
  __device__ void multiply(const float* p) const {
    __syncthreads();
    for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
      float sum = 0.0F;
      for (unsigned r = 0; r < rank_; ++r) {
        if (p[r] != 0.0F) sum += element(r, c) * p[r];
      }
      matrix_product()[c] = sum;
    }
    __syncthreads();
  }

  /// Recomputes the residual b - A x, and returns true if the optimality conditions hold.
  [[nodiscard]] __device__ bool is_optimal() const {
    multiply(x_);
    float violation = 0.0F;
    for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
      const float value = right_side()[c] - matrix_product()[c];
      residual()[c] = value;
      if (x_[c] > 0.0F || value > 0.0F) violation += value * value;
    }
    return !(sum_over_threads(violation) > negligible_);
  }

  /// Runs one sweep of coordinate descent. Returns true if a factor became positive or became zero.
  [[nodiscard]] __device__ bool sweep_coordinates() const {
    bool has_changed = false;
    for (unsigned k = 0; k < rank_; ++k) {
      __syncthreads();
      const float before = x_[k];
      const float curvature = element(k, k);
      const float after = curvature > 0.0F ? fmaxf(before + residual()[k] / curvature, 0.0F) : 0.0F;
      __syncthreads();
      if (after == before) continue;
      has_changed = has_changed || (after > 0.0F) != (before > 0.0F);
      for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
        residual()[c] -= (after - before) * element(k, c);
        if (c == k) x_[c] = after;
      }
    }
    return has_changed;
  }

  /// Runs conjugate gradient on the positive factors, restarting whenever one reaches zero. Returns true if any did.
  [[nodiscard]] __device__ bool minimize_positive() const {
    bool has_dropped = false;
    float previous_norm = 0.0F;  // 0 means that there is no previous direction.
    for (unsigned step = 0; step < 4 * rank_ + 16; ++step) {
      float norm = 0.0F;
      for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
        if (x_[c] > 0.0F) norm += residual()[c] * residual()[c];
      }
      norm = sum_over_threads(norm);
      if (!(norm > 0.25F * negligible_)) break;
      for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
        const float kept = previous_norm > 0.0F ? norm / previous_norm * direction()[c] : 0.0F;
        direction()[c] = x_[c] > 0.0F ? residual()[c] + kept : 0.0F;
      }
      multiply(direction());
      float curvature = 0.0F;
      for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock)
        curvature += direction()[c] * matrix_product()[c];
      curvature = sum_over_threads(curvature);
      if (!(curvature > 0.0F)) break;
      const bool is_blocked = advance(norm / curvature);
      has_dropped = has_dropped || is_blocked;
      previous_norm = is_blocked ? 0.0F : norm;
    }
    return has_dropped;
  }

  /// Moves x along the direction by the step length `wanted`, or until a factor reaches zero. Returns true if the step
  /// was cut short.
  [[nodiscard]] __device__ bool advance(float wanted) const {
    float length = wanted;
    for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
      if (direction()[c] < 0.0F) length = fminf(length, -x_[c] / direction()[c]);
    }
    length = min_over_threads(length);
    for (unsigned c = threadIdx.x; c < rank_; c += kNonnegativeBlock) {
      const bool reaches_zero = direction()[c] < 0.0F && -x_[c] / direction()[c] <= length;
      x_[c] = reaches_zero ? 0.0F : fmaxf(x_[c] + length * direction()[c], 0.0F);
      residual()[c] -= length * matrix_product()[c];
    }
    return length < wanted;
  }

  const float* system_;
  const float* gram_;  ///< Y^T Y, or null for explicit objectives.
  /// The sum of the fixed rows (s in row_system.cuh), or null if there is no bias to solve for.
  const float* sum_ = nullptr;
  unsigned gram_stride_;
  unsigned rank_;
  float base_;
  float penalty_;
  float inverse_ = 0.0F;  ///< 1 / (interaction count + bias penalty), which is 1 / d in row_system.cuh.
  /// The sum of the interactions' right-side coefficients (q in row_system.cuh), plus the prior's bias term.
  float residual_sum_ = 0.0F;
  float negligible_ = 0.0F;
  float* x_;  ///< The solution. The other vectors follow it in shared memory.
};

__global__ void __launch_bounds__(kNonnegativeBlock)
    solve_nonnegative(SystemArguments a, RowIndex first_row, const float* systems) {
  const SystemLayout layout{a.width, a.bias_divisors != nullptr};
  NonnegativeRow row(a, first_row + blockIdx.x, systems + blockIdx.x * layout.floats());
  row.solve();
  row.write(a, first_row + blockIdx.x);
}

}  // namespace

void solve_nonnegative_rows(const Stream& stream, const SystemArguments& arguments, RowRange rows,
                            const float* systems) {
  CONCERTO_CHECK(arguments.momentum == 0.0F, "momentum would make factors negative");
  launch(stream, "solve_nonnegative", solve_nonnegative,
         {.grid_x = rows.size(),
          .block = kNonnegativeBlock,
          .shared_bytes = std::size_t{kNonnegativeVectors} * arguments.width * sizeof(float)},
         arguments, rows.begin, systems);
}

}  // namespace concerto::cuda
