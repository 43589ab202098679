// Alternating least squares for implicit feedback with confidence weights (Hu, Koren and Volinsky 2008). This is the
// backend of `concerto_mf.als`.
#pragma once

#include <cstdint>

#include "arrays.hpp"

namespace concerto::python {

/// The ALS settings. An interaction with the value v has the confidence alpha * |v|, and is a dislike if v < 0.
/// Unobserved pairs have the confidence 1.
struct Settings {
  double regularization = 0.01;
  double alpha = 1.0;
  std::uint32_t cg_steps = 3;  ///< Conjugate gradient steps per row, or 0 to solve exactly.
  unsigned threads = 0;        ///< The number of threads, or 0 to use all processors.
  bool use_gpu = false;        ///< Whether `train_als` uses the GPU. The other functions always use the CPU.
};

/// Trains from the given initial factors and returns the tuple (users, items). The caller must hold the GIL.
///
/// Calls `on_iteration(loss, factors)` after each iteration. `loss` is the training loss divided by the sum of the
/// confidences of all user-item pairs, or None if `with_loss` is false. `factors` is (users, items), or None if
/// `with_factors` is false.
[[nodiscard]] nb::tuple train_als(const SparseRows& by_user, const FactorArray& users, const FactorArray& items,
                                  const Settings& settings, std::uint32_t iterations, bool with_loss, bool with_factors,
                                  const nb::callable& on_iteration);

/// Returns the training loss of the given factors, divided by the sum of the confidences of all user-item pairs.
[[nodiscard]] double mean_loss(const SparseRows& by_user, const FactorArray& users, const FactorArray& items,
                               const Settings& settings);

/// Returns the least-squares factors of each row of `rows`, with the factors of the columns held at `fixed`. Ignores
/// `settings.cg_steps`.
[[nodiscard]] Output<float, 2> solve_rows(const SparseRows& rows, const FactorArray& fixed, const Settings& settings);

}  // namespace concerto::python
