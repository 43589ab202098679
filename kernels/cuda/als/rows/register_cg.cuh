// Conjugate gradient for one row with its vectors in registers. All sizes are known at compile time, so a product is
// straight-line code.
//
// The row's system has one of two forms. `GramSystem` keeps the Gram matrix in the registers in which it was summed.
// `EntrySystem` has no Gram matrix, and passes over the interactions for each product. `light_entries` chooses between
// them.
#pragma once

#include "als/rows/accumulate.cuh"
#include "als/rows/entry_products.cuh"

namespace concerto::cuda {

/// A vector of `Width` floats with zero padding, spread over a thread block of `kWarps` warps.
template <unsigned Width, unsigned kWarps>
struct RowVector {
  static constexpr unsigned kElementsPerThread = (Width / 32 + kWarps - 1) / kWarps;

  /// Calls visit(k, column) for each column of this thread.
  template <class Visit>
  __device__ __forceinline__ static void for_each(const Visit& visit) {
#pragma unroll
    for (unsigned k = 0; k < kElementsPerThread; ++k) {
      const unsigned column = k * 32 * kWarps + (kWarps == 1 ? threadIdx.x % 32 : threadIdx.x);
      if (column < Width) visit(k, column);
    }
  }
  template <class Value>
  __device__ __forceinline__ static RowVector generate(const Value& value_at) {
    RowVector vector;
    for_each([&](unsigned k, unsigned column) { vector.at[k] = value_at(column); });
    return vector;
  }
  __device__ static RowVector read(const float* from, unsigned size) {
    return generate([&](unsigned column) { return column < size ? from[column] : 0.0F; });
  }
  /// Multiplies a vector in shared memory by a matrix in the layout of interleaved_place().
  __device__ static RowVector product(const float* matrix, const float* vector) {
    RowVector sums;
    const auto* fours = reinterpret_cast<const float4*>(matrix);
#pragma unroll(kElementsPerThread > 2 || kWarps > 1 ? 2 : 4)
    for (unsigned j = 0; j < Width / 4; ++j, fours += Width) {
      const float4 v = reinterpret_cast<const float4*>(vector)[j];
      for_each([&](unsigned k, unsigned column) {
        const float4 m = fours[column];
        sums.at[k] = sums.at[k] + m.x * v.x + m.y * v.y + m.z * v.z + m.w * v.w;
      });
    }
    return sums;
  }

  /// Copies the vector to shared memory, where the whole block can read it.
  __device__ const float* copy_to_shared(float* shared) const {
    __syncthreads();
    for_each([&](unsigned k, unsigned column) { shared[column] = at[k]; });
    __syncthreads();
    return shared;
  }
  __device__ RowVector& add(float scale, const RowVector& other) {
#pragma unroll
    for (unsigned k = 0; k < kElementsPerThread; ++k) at[k] += scale * other.at[k];
    return *this;
  }
  [[nodiscard]] __device__ float dot(const RowVector& other, float* scratch) const {
    float sum = 0.0F;
#pragma unroll
    for (unsigned k = 0; k < kElementsPerThread; ++k) sum += at[k] * other.at[k];
    return kWarps == 1 ? warp_total(sum) : block_sum(sum, scratch);
  }

  float at[kElementsPerThread] = {};
};

/// The initial residual and the sums that conjugate gradient starts from. The symbols are those of row_system.cuh.
template <class Vector>
struct InitialSums {
  Vector residual;
  Vector sum;                 ///< The sum of the fixed rows (s in row_system.cuh).
  float residual_sum = 0.0F;  ///< The sum of the interactions' right-side coefficients (q in row_system.cuh).
  float right_norm = 0.0F;    ///< The squared norm of the right side, or 0 if only the residual was computed.
};

template <unsigned Width, class Element>
class GramSystem {
 public:
  using Shape = TileShape<Width, Element>;
  using Vector = RowVector<Width, Shape::kWarps>;

  /// Scales `sums` by `a.scale`, adds the dense term base * Y^T Y, and prepares them in place for the products.
  /// `store_vectors` must have filled `view`, whose matrix is used as scratch space.
  __device__ GramSystem(const SystemArguments& a, Accumulators<Shape>& sums, const RowSystemView& view)
      : sums_(sums), view_(view), width_(a.width) {
    // Explicit ratings have no dense term, and their `a.scale` is 1, so `sums` needs no change.
    if (a.dense_part != nullptr) add_dense_part(a);
    if constexpr (!kHasStaticSquares) halve_diagonal();
  }

  [[nodiscard]] __device__ InitialSums<Vector> initial_sums(const float* x) const {
    Vector right = Vector::read(view_.right, width_);
    const float right_norm = right.dot(right, view_.scalars + 1);
    return {right.add(-1.0F, product(x)), Vector::read(view_.sum, width_), view_.scalars[0], right_norm};
  }

  [[nodiscard]] __device__ static Vector multiply_dense(const float* matrix, const float* p) {
    return Vector::product(matrix, p);
  }

  // NOLINTBEGIN(bugprone-implicit-widening-of-multiplication-result): shared memory has 32-bit addresses
  /// Multiplies `p` by the matrix. Only the 32 x 32 squares of the lower triangle are stored, so each square is applied
  /// both as it is and transposed.
  [[nodiscard]] __device__ Vector product(const float* p) const {
    for_each_square([&](unsigned slot, unsigned number, Square square) {
      float of_rows[4] = {};
      float2 of_columns[4] = {};
      for_each_pair(slot, square, [&](unsigned r, unsigned c, float first, float second) {
        const float2 pair = *reinterpret_cast<const float2*>(p + square.column * 32 + 2 * lane_in_group() + 8 * c);
        of_rows[r] = of_rows[r] + first * pair.x + second * pair.y;
        // A 16 x 16 block on the diagonal holds both triangles, so it is not applied transposed.
        if (kHasStaticSquares && square.row == square.column && r / 2 == c / 2) return;
        const float value = (p + square.row * 32 + lane_group())[8 * r];
        of_columns[c] = {of_columns[c].x + first * value, of_columns[c].y + second * value};
      });
      float* const terms = view_.matrix + number * 32 * kTerms;
#pragma unroll
      for (unsigned k = 0; k < 4; ++k) {
        (terms + lane_group() * kTerms + lane_in_group())[8 * k * kTerms] = of_rows[k];
        (terms + 2 * lane_in_group() * kTerms + 4 + lane_group())[8 * k * kTerms] = of_columns[k].x;
        (terms + 2 * lane_in_group() * kTerms + 4 + lane_group())[(8 * k + 1) * kTerms] = of_columns[k].y;
      }
    });
    __syncthreads();
    return Vector::generate([&](unsigned column) {
      const unsigned band = column / 32;
      float sum = 0.0F;
#pragma unroll
      for (unsigned other = 0; other < Shape::kBands; ++other) {
        const unsigned number = max(band, other) * (max(band, other) + 1) / 2 + min(band, other);
        const auto* terms = reinterpret_cast<const float4*>(view_.matrix + (number * 32 + column % 32) * kTerms);
        if (other <= band) sum += total(terms[0]);
        if (other >= band) sum += total(terms[1]) + total(terms[2]);
      }
      return sum;
    });
  }
  // NOLINTEND(bugprone-implicit-widening-of-multiplication-result)

 private:
  /// The number of partial sums per index of a 32 x 32 square: four for that row and eight for that column. This stride
  /// causes no bank conflicts.
  static constexpr unsigned kTerms = 12;
  static_assert(Shape::kSquares * 32 * kTerms <= packed_floats(Width));
  /// True if it is known at compile time which 32 x 32 squares of the matrix lie on the diagonal, as it is for a single
  /// warp.
  static constexpr bool kHasStaticSquares = Shape::kWarps == 1;

  __device__ static unsigned lane_group() {
    return threadIdx.x % 32 / 4;
  }
  __device__ static unsigned lane_in_group() {
    return threadIdx.x % 4;
  }
  __device__ static float total(const float4& four) {
    return four.x + four.y + (four.z + four.w);
  }

  template <class Visit>
  __device__ __forceinline__ static void for_each_square(const Visit& visit) {
#pragma unroll
    for (unsigned slot = 0; slot < Shape::kSlots; ++slot) {
      const unsigned number = Shape::warp() + slot * Shape::kWarps;
      if (number < Shape::kSquares) visit(slot, number, square_at<Shape::kBands>(number));
    }
  }

  /// Calls visit(r, c, first, second) for each pair of adjacent elements that this thread holds of a 32 x 32 square of
  /// the matrix. `first` is in row 8 * r + `lane_group()` and column 8 * c + 2 * `lane_in_group()`.
  template <class Visit>
  __device__ __forceinline__ void for_each_pair(unsigned slot, Square square, const Visit& visit) const {
#pragma unroll
    for (unsigned block = 0; block < 4; ++block) {
      if (kHasStaticSquares && block == 1 && square.row == square.column)
        continue;  // This block is above the diagonal.
#pragma unroll
      for (unsigned k = 0; k < 4; ++k) {
        float* const pair = sums_.squares[slot][block / 2][block % 2][k / 2] + k % 2 * 2;
        visit(block / 2 * 2 + k % 2, block % 2 * 2 + k / 2, pair[0], pair[1]);
      }
    }
  }

  __device__ void add_dense_part(const SystemArguments& a) const {
    for_each_square([&](unsigned slot, unsigned, Square square) {
      const float* dense = a.dense_part + interleaved_place(Width, square.row * 32 + lane_group(),
                                                            square.column * 32 + 2 * lane_in_group());
      for_each_pair(slot, square, [&](unsigned r, unsigned c, float& first, float& second) {
        const float2 pair = *reinterpret_cast<const float2*>(dense + interleaved_place(Width, 8 * r, 8 * c));
        first = a.scale * first + pair.x;
        second = a.scale * second + pair.y;
      });
    });
  }

  /// Rewrites each 32 x 32 square S on the diagonal so that S + S^T equals the original. `product` can then treat all
  /// squares alike.
  __device__ void halve_diagonal() const {
    for_each_square([&](unsigned slot, unsigned, Square square) {
      if (square.row != square.column) return;
      for_each_pair(slot, square, [](unsigned r, unsigned c, float& first, float& second) {
        if (r / 2 > c / 2) return;
        first = r / 2 == c / 2 ? 0.5F * first : 0.0F;
        second = r / 2 == c / 2 ? 0.5F * second : 0.0F;
      });
    });
  }

  Accumulators<Shape>& sums_;
  RowSystemView view_;
  unsigned width_;
};

template <unsigned Width, class Element>
class EntrySystem {
 public:
  using Vector = RowVector<Width, 1>;
  /// Vectors in shared memory must be padded to this size.
  static constexpr unsigned kPadded = std::bit_ceil(Width);

  // NOLINTNEXTLINE(readability-non-const-parameter): entries_ writes to it
  __device__ EntrySystem(const SystemArguments& a, const WorkItem& item, float* shared)
      : a_(a), entries_(a, item, shared) {}

  [[nodiscard]] __device__ InitialSums<Vector> initial_sums(const float* x) const {
    InitialSums<Vector> first;
    if (a_.bias_divisors != nullptr) {
      first.residual_sum = entries_.template run<Pass::kPlainSum>(x);
      first.sum = pass_result();
    }
    entries_.template run<Pass::kResidual>(x);
    first.residual = pass_result().add(-1.0F, apply_dense_term(x));
    return first;
  }
  [[nodiscard]] __device__ Vector product(const float* p) const {
    entries_.template run<Pass::kProduct>(p);
    return pass_result().add(1.0F, apply_dense_term(p));
  }
  /// Multiplies `p` by the dense term or the preconditioner. In the eigenbasis, `matrix` is only the diagonal.
  [[nodiscard]] __device__ Vector multiply_dense(const float* matrix, const float* p) const {
    if (std::is_same_v<Element, float> && a_.is_turned)
      return Vector::generate([&](unsigned column) { return matrix[column] * p[column]; });
    return Vector::product(matrix, p);
  }

 private:
  [[nodiscard]] __device__ Vector pass_result() const {
    return Vector::generate([this](unsigned column) { return entries_.total(column); });
  }
  [[nodiscard]] __device__ Vector apply_dense_term(const float* p) const {
    return a_.dense_part != nullptr ? multiply_dense(a_.dense_part, p) : Vector();
  }

  const SystemArguments& a_;
  EntryProducts<kPadded, Element> entries_;
};

/// Runs conjugate gradient for a row and writes the result. `shared` must have room for one vector, and `scratch` is
/// passed to `block_sum`.
template <class System>
__device__ __forceinline__ void solve_in_registers(const SystemArguments& a, RowIndex row, const System& system,
                                                   float* shared, float* scratch) {
  using Vector = typename System::Vector;  // NOLINT(readability-redundant-typename)
  const bool has_biases = a.bias_divisors != nullptr;
  const float penalty = a.penalties[row];
  const float inverse = has_biases ? 1.0F / a.bias_divisors[row] : 0.0F;
  Vector x = Vector::read(a.target + row * a.target_stride, a.width);
  InitialSums<Vector> first = system.initial_sums(x.copy_to_shared(shared));
  Vector& residual = first.residual.add(-penalty, x);
  if (a.prior.factors != nullptr) {
    residual.add(penalty, Vector::read(a.prior.factors + row * a.target_stride, a.width));
    first.residual_sum += a.prior.bias_term(row);
  }
  if (has_biases) residual.add((first.sum.dot(x, scratch) - first.residual_sum) * inverse, first.sum);
  Vector direction;
  float norm = 0.0F;
  float floor = 0.0F;
  const std::uint32_t steps = a.cg.steps(row);
#pragma unroll 1
  for (std::uint32_t step = 0; step < steps; ++step) {
    Vector z = a.preconditioner != nullptr ? system.multiply_dense(a.preconditioner, residual.copy_to_shared(shared))
                                           : residual;
    const float next = residual.dot(z, scratch);
    if (step == 0) floor = cg_stop_threshold(fmaxf(first.right_norm, next), next, a.cg.tolerance);
    if (!(next > floor)) break;
    direction = z.add(step == 0 ? 0.0F : next / norm, direction);
    norm = next;
    Vector image = system.product(direction.copy_to_shared(shared)).add(penalty, direction);
    if (has_biases) image.add(-first.sum.dot(direction, scratch) * inverse, first.sum);
    const float curvature = direction.dot(image, scratch);
    if (!(curvature > 0.0F)) break;
    x.add(norm / curvature, direction);
    residual.add(-norm / curvature, image);
  }
  const float sum_product = has_biases ? first.sum.dot(x, scratch) : 0.0F;
  write_row(a, row, x.copy_to_shared(shared), first.residual_sum, sum_product);
}

}  // namespace concerto::cuda
