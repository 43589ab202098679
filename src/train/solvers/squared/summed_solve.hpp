// Solving rows from their summed systems, to which a prior can be added on any backend.
#pragma once

#include <span>

#include "train/solvers/row_solver.hpp"

namespace concerto {

/// Adds penalty * m to `right`, and bias_penalty * m_b to `bias_right` if there are biases, where m is a row of
/// `prior`.
void add_prior(const FactorTable& prior, RowIndex row, double penalty, double bias_penalty, std::span<float> right,
               float& bias_right);

/// Does what Backend::solve_rows would do with the step and its prior, if it has one, but takes the Gram matrix as an
/// upper triangle in host memory. `entries` are those of `step.ratings`, and the penalties count `fixed_rows` rows.
void solve_from_sums(Backend& backend, const SolveStep& step, const CompressedRows& entries, std::uint32_t rank,
                     std::span<const float> gram, RowIndex fixed_rows, const AbsentSums* absent = nullptr);

}  // namespace concerto
