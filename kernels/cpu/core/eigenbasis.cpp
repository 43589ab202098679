// Computes the eigenvectors of a symmetric matrix by Householder reflections and QR steps in double precision.
#include "compute/eigenbasis.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "concerto/base/aligned.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "core/eigenbasis.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Computes out = v^T M for the first `n` rows and columns of M.
HWY_INLINE void combine_rows(const double* v, const double* m, std::size_t step, std::size_t n,
                             double* HWY_RESTRICT out) {
  std::fill_n(out, n, 0.0);
  for (std::size_t i = 0; i < n; ++i) {
    for (std::size_t j = 0; j < n; ++j) out[j] += v[i] * m[i * step + j];
  }
}

/// Computes A = Q T Q^T with a tridiagonal T. The matrices are `rank` x `rank`, with a row stride of `step`. `below`
/// and `q` must be zero on entry. On return, the diagonal of `a` is the diagonal of T, below[j] is T(j, j - 1), and `q`
/// is Q. Row n of `a` stores the vector v of the reflection I - v v^T that eliminated this row.
void tridiagonalize(double* a, std::size_t rank, std::size_t step, double* below, double* q) {
  std::vector<double> room(rank);
  double* w = room.data();
  for (std::size_t n = rank - 1; n != 0; --n) {
    double* v = a + n * step;
    const double square = std::inner_product(v, v + n, v, 0.0);
    if (square < 1e-200) continue;  // Negligible in single precision, so the reflection is the identity.
    below[n] = -std::copysign(std::sqrt(square), v[n - 1]);
    const double scale = 1.0 / std::sqrt(square - below[n] * v[n - 1]);
    v[n - 1] -= below[n];
    for (std::size_t j = 0; j < n; ++j) v[j] *= scale;
    combine_rows(v, a, step, n, w);
    const double half = 0.5 * std::inner_product(v, v + n, w, 0.0);
    for (std::size_t j = 0; j < n; ++j) w[j] -= half * v[j];
    for (std::size_t i = 0; i < n; ++i) {
      const double vi = v[i];
      const double wi = w[i];
      for (std::size_t j = 0; j < n; ++j) a[i * step + j] -= vi * w[j] + wi * v[j];
    }
  }
  for (std::size_t n = 0; n < rank; ++n) {
    const double* v = a + n * step;
    combine_rows(v, q, step, n, w);
    for (std::size_t i = 0; i < n; ++i) {
      const double vi = v[i];
      for (std::size_t j = 0; j < n; ++j) q[i * step + j] -= vi * w[j];
    }
    q[n * step + n] = 1.0;
  }
}

/// One QR step with Wilkinson's shift on rows [first, last] of a tridiagonal matrix (Golub and Van Loan, section 8.3).
/// Its rotations are also applied to the rows of `vectors`.
HWY_INLINE void take_qr_step(double* diagonal, double* below, std::size_t first, std::size_t last, double* vectors,
                             std::size_t width) {
  const double half = 0.5 * (diagonal[last - 1] - diagonal[last]);
  const double shift =
      diagonal[last] - below[last] * below[last] / (half + std::copysign(std::hypot(half, below[last]), half));
  double kept = diagonal[first] - shift;
  double bulge = below[first + 1];
  for (std::size_t k = first; k < last; ++k) {
    const double length = std::sqrt(kept * kept + bulge * bulge);
    const double c = length > 0.0 ? kept / length : 1.0;
    const double s = length > 0.0 ? bulge / length : 0.0;
    if (k > first) below[k] = length;
    const double mixed = s * (diagonal[k + 1] - diagonal[k]) + 2.0 * c * below[k + 1];
    diagonal[k] += s * mixed;
    diagonal[k + 1] -= s * mixed;
    kept = below[k + 1] = c * mixed - below[k + 1];
    if (k + 1 < last) {
      bulge = s * below[k + 2];
      below[k + 2] *= c;
    }
    double* HWY_RESTRICT const upper = vectors + k * width;
    double* HWY_RESTRICT const lower = vectors + (k + 1) * width;
    for (std::size_t j = 0; j < width; ++j) {
      const double above = upper[j];
      upper[j] = c * above + s * lower[j];
      lower[j] = c * lower[j] - s * above;
    }
  }
}

/// Computes the eigenvalues of the symmetric matrix `a`, which is overwritten. The eigenvectors are written to the rows
/// of `vectors`, which must be zero on entry.
void diagonalize(double* a, std::size_t rank, std::size_t width, double* values, double* vectors) {
  std::vector<double> below(rank);
  tridiagonalize(a, rank, width, below.data(), vectors);
  for (std::size_t i = 0; i < rank; ++i) {
    values[i] = a[i * width + i];
    for (std::size_t j = 0; j < i; ++j) std::swap(vectors[i * width + j], vectors[j * width + i]);
  }
  const double negligible = 1e-10 * std::accumulate(values, values + rank, 0.0);
  // An eigenvalue takes about two steps, so the limit only guards against an infinite loop.
  for (std::size_t last = rank - 1, steps = 0; last > 0 && steps < 64 * rank; ++steps) {
    std::size_t first = last;
    while (first > 0 && std::fabs(below[first]) > negligible) --first;
    if (first == last) {
      --last;
    } else {
      take_qr_step(values, below.data(), first, last, vectors, width);
    }
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(diagonalize);

Eigenbasis compute_eigenbasis(const float* matrix, std::size_t rank, std::size_t width) {
  AlignedVector<double> reduced(matrix, matrix + width * width);
  AlignedVector<double> vectors(reduced.size());
  std::vector<double> values(width);
  HWY_DYNAMIC_DISPATCH(diagonalize)(reduced.data(), rank, width, values.data(), vectors.data());
  return {std::move(values), {vectors.begin(), vectors.end()}};
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
