// Solves rows by first summing their linear systems explicitly, which allows a prior to be added on any backend.
#pragma once

#include <span>

#include "train/solvers/row_solver.hpp"

namespace concerto {

/// Adds penalty * m to `right`, where m is the given `row` of `prior`. If there are biases, also adds `bias_penalty`
/// times the row's bias to `bias_right`.
void add_prior(const FactorTable& prior, RowIndex row, double penalty, double bias_penalty, std::span<float> right,
               float& bias_right);

/// Solves the rows of `step` like `Backend::solve_rows`, including the step's prior if it has one, but takes the Gram
/// matrix as an upper triangle in host memory. `entries` is the content of `step.ratings`. `fixed_rows` is the number
/// of fixed rows that the penalties use.
void solve_from_sums(Backend& backend, const SolveStep& step, const CompressedRows& entries, std::uint32_t rank,
                     std::span<const float> gram, RowIndex fixed_rows, const UnloadedRowSums* absent = nullptr);

}  // namespace concerto
