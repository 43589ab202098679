// Alternating least squares over clicks with confidences (Hu, Koren and Volinsky 2008), for concerto_mf.als.
#pragma once

#include <cstdint>

#include "arrays.hpp"

namespace concerto::python {

/// An entry of value v has the confidence alpha * |v|, and is a dislike where v < 0; other pairs have 1.
struct Settings {
  double regularization = 0.01;
  double alpha = 1.0;
  std::uint32_t cg_steps = 3;  ///< 0: exact solutions
  unsigned threads = 0;        ///< 0: all processors
  bool use_gpu = false;        ///< for training
};

/// Trains from the given factors with the engine's training loop, and returns (users, items). Needs the GIL.
///
/// After each iteration it calls `on_iteration(loss, factors)`. The loss is a mean over the confidences of all pairs,
/// or None unless `with_loss`. The factors are (users, items), or None unless `with_factors`.
[[nodiscard]] nb::tuple alternate(const SparseRows& by_user, const FactorArray& users, const FactorArray& items,
                                  const Settings& settings, std::uint32_t iterations, bool with_loss, bool with_factors,
                                  const nb::callable& on_iteration);

/// The same loss for any factors.
[[nodiscard]] double mean_loss(const SparseRows& by_user, const FactorArray& users, const FactorArray& items,
                               const Settings& settings);

/// Exact factors of new rows against `fixed`.
[[nodiscard]] Output<float, 2> solve_rows(const SparseRows& rows, const FactorArray& fixed, const Settings& settings);

}  // namespace concerto::python
