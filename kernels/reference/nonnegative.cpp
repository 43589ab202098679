// Non-negative least squares by the active-set method of Lawson and Hanson 1974, on the normal equations.
#include <algorithm>
#include <numeric>

#include "row_system.hpp"

namespace concerto::reference {
namespace {

/// Returns the minimizer if all factors outside `free` are fixed at zero. The result has one element for each index in
/// `free`.
std::vector<double> solve_free_factors(std::span<const double> a, std::span<const double> b,
                                       const std::vector<std::size_t>& free) {
  std::vector<double> reduced;
  std::vector<double> solution;
  for (const std::size_t i : free) {
    for (const std::size_t j : free) reduced.push_back(a[i * b.size() + j]);
    solution.push_back(b[i]);
  }
  solve_symmetric(reduced, solution);
  return solution;
}

/// Moves x toward the minimizer over `free`, and drops each factor that reaches zero on the way.
void minimize_free_factors(std::span<const double> a, std::span<const double> b, std::vector<std::size_t>& free,
                           std::vector<double>& x) {
  for (bool is_blocked = true; is_blocked;) {
    const std::vector<double> goal = solve_free_factors(a, b, free);
    double length = 1.0;
    std::size_t blocking = free.size();
    for (std::size_t k = 0; k < free.size(); ++k) {
      if (goal[k] >= 0.0) continue;
      const double reach = x[free[k]] / (x[free[k]] - goal[k]);
      if (reach > length) continue;
      length = reach;
      blocking = k;
    }
    for (std::size_t k = 0; k < free.size(); ++k) {
      x[free[k]] = k == blocking ? 0.0 : std::max(0.0, x[free[k]] + length * (goal[k] - x[free[k]]));
    }
    is_blocked = blocking < free.size();
    std::erase_if(free, [&x](std::size_t c) { return x[c] == 0.0; });
  }
}

}  // namespace

std::vector<double> solve_nonnegative(std::span<const double> a, std::span<const double> b) {
  const std::size_t size = b.size();
  const double negligible = 1e-12 * std::max(0.0, *std::ranges::max_element(b));
  std::vector<double> x(size, 0.0);
  std::vector<std::size_t> free;
  for (std::size_t round = 0; round < 10 * size; ++round) {  // Rounding errors could cause endless cycling.
    std::size_t steepest = size;
    double slope = negligible;
    for (std::size_t c = 0; c < size; ++c) {
      const double residual = b[c] - std::inner_product(x.begin(), x.end(), &a[c * size], 0.0);
      if (x[c] > 0.0 || residual <= slope) continue;
      steepest = c;
      slope = residual;
    }
    if (steepest == size) break;
    free.push_back(steepest);
    minimize_free_factors(a, b, free, x);
  }
  return x;
}

}  // namespace concerto::reference
