// Explains a score under a squared loss. It builds and solves one user's linear system in double precision.

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <numeric>

#include "train/solvers/squared/solver.hpp"

namespace concerto {
namespace {

/// A symmetric matrix in row-major order, of which only the lower triangle is used.
class SymmetricMatrix {
 public:
  explicit SymmetricMatrix(std::size_t size) : size_(size), values_(size * size) {}
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  double& at(std::size_t row, std::size_t column) noexcept { return values_[row * size_ + column]; }
  [[nodiscard]] double at(std::size_t row, std::size_t column) const noexcept { return values_[row * size_ + column]; }

  void add_outer(double weight, std::span<const double> vector) {
    for (std::size_t r = 0; r < size_; ++r) {
      for (std::size_t c = 0; c <= r; ++c) at(r, c) += weight * vector[r] * vector[c];
    }
  }

  /// Replaces `right` by the solution of the linear system. The Cholesky factor overwrites this matrix.
  void solve(std::vector<double>& right) {
    for (std::size_t r = 0; r < size_; ++r) {
      for (std::size_t c = 0; c <= r; ++c) {
        double rest = at(r, c);
        for (std::size_t k = 0; k < c; ++k) rest -= at(r, k) * at(c, k);
        at(r, c) = r == c ? std::sqrt(std::max(rest, kLeastPivot)) : rest / at(c, c);
      }
      for (std::size_t k = 0; k < r; ++k) right[r] -= at(r, k) * right[k];
      right[r] /= at(r, r);
    }
    for (std::size_t r = size_; r-- > 0;) {
      for (std::size_t k = r + 1; k < size_; ++k) right[r] -= at(k, r) * right[k];
      right[r] /= at(r, r);
    }
  }

 private:
  static constexpr double kLeastPivot = 1e-30;
  std::size_t size_;
  std::vector<double> values_;
};

/// Returns an item's vector in a user's linear system: its factors, followed by a 1 for the user's bias if there are
/// biases.
std::vector<double> augmented_item_vector(const FactorTable& items, RowIndex item) {
  const std::span<const float> factors = items.row(item);
  std::vector<double> vector(factors.begin(), factors.end());
  if (items.shape().biases) vector.push_back(1.0);
  return vector;
}

/// Adds weight * Y^T Y to `system`, skipping the items in `left_out`. Each row of the result is summed by one thread,
/// so the result does not depend on the number of threads.
void add_gram(const FactorTable& items, std::span<const RowIndex> left_out, double weight, SymmetricMatrix& system,
              ThreadPool& pool) {
  constexpr std::size_t kRowsAtATime = 8;
  pool.parallel_for(items.rank(), kRowsAtATime, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
    for (RowIndex item = 0; item < items.rows(); ++item) {
      if (std::ranges::binary_search(left_out, item)) continue;
      const std::span<const float> factors = items.row(item);
      for (std::size_t r = begin; r < end; ++r) {
        const double scaled = weight * factors[r];
        for (std::size_t c = 0; c <= r; ++c) system.at(r, c) += scaled * factors[c];
      }
    }
  });
}

double dot(std::span<const double> a, std::span<const double> b) {
  return std::inner_product(a.begin(), a.end(), b.begin(), 0.0);
}

}  // namespace

Explanation SquaredSolver::explain(const FixedItems& items, const CompressedRows& history, std::span<const float> user,
                                   RowIndex item, ThreadPool& pool) const {
  const Objective objective = constrained_objective();
  const FactorTable& table = *items.table;
  const std::vector<double> wanted = augmented_item_vector(items.scored != nullptr ? *items.scored : table, item);
  SymmetricMatrix system(wanted.size());
  if (objective.base_weight() > 0.0 && items.gram) {
    const std::vector<double> gram = items.gram();
    for (std::size_t c = 0, next = 0; c < table.rank(); ++c) {
      for (std::size_t r = c; r < table.rank(); ++r) system.at(r, c) = objective.base_weight() * gram[next++];
    }
  } else if (objective.base_weight() > 0.0) {
    add_gram(table, items.cold_rows, objective.base_weight(), system, pool);
  }
  double count = 0.0;
  for (std::size_t k = 0; k < history.entries(); ++k) {
    count += objective.counts(history.value(k)) ? 1.0 : 0.0;
    system.add_outer(objective.entry_weights(history.value(k), 0.0F).gram,
                     augmented_item_vector(table, history.columns[k]));
  }
  const double penalty = objective.penalty(count, items.trained_rows);
  for (std::size_t c = 0; c < table.rank(); ++c) system.at(c, c) += penalty;
  if (table.shape().biases) system.at(table.rank(), table.rank()) += objective.bias_penalty(count);
  std::vector<double> solved = wanted;
  // With the non-negativity constraint, remove the user's zero factors from the system. The positive factors are the
  // unconstrained solution of what remains.
  for (std::size_t c = 0; objective.nonnegative && c < user.size(); ++c) {
    if (user[c] > 0.0F) continue;
    for (std::size_t other = 0; other < system.size(); ++other) system.at(c, other) = system.at(other, c) = 0.0;
    solved[c] = 0.0;
  }
  system.solve(solved);

  Explanation explanation;
  if (!objective.is_implicit()) explanation.base = objective.mean + table.bias(item);
  explanation.parts.reserve(history.entries());
  for (std::size_t k = 0; k < history.entries(); ++k) {
    const double right = objective.entry_weights(history.value(k), table.bias(history.columns[k])).right;
    explanation.parts.push_back(right * dot(solved, augmented_item_vector(table, history.columns[k])));
  }
  return explanation;
}

}  // namespace concerto
