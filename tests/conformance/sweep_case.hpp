// One ALS sweep over a matrix with chosen row lengths, for tests that need particular shapes.
#pragma once

#include <cmath>
#include <functional>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "problems.hpp"

namespace concerto::test {

/// A row's columns are spread over the whole fixed matrix.
inline CompressedMatrix rows_of_lengths(RowIndex rows, RowIndex columns, Values values,
                                        const std::function<RowIndex(RowIndex)>& length_of) {
  CompressedMatrix matrix{rows, columns, {0}, {}, {}};
  Random random(5);
  for (RowIndex row = 0; row < rows; ++row) {
    const std::uint64_t length = length_of(row);
    for (std::uint64_t k = 0; k < length; ++k) {
      const std::uint64_t begin = k * columns / length;
      matrix.columns.push_back(RowIndex(begin + random.below((k + 1) * columns / length - begin)));
      if (values != Values::kNone) matrix.values.push_back(draw_value(values, random));
    }
    matrix.offsets.push_back(matrix.columns.size());
  }
  return matrix;
}

struct SweepCase {
  SweepCase(CompressedMatrix its_matrix, const Objective& its_objective, std::uint32_t rank)
      : matrix(std::move(its_matrix)),
        objective(its_objective),
        start(random_table({matrix.rows, rank, objective.biases}, 1)),
        fixed(random_table({matrix.column_count, rank, objective.biases}, 2)) {}

  FactorTable solve(Backend& backend, RowIndex calls = 1, std::span<float> losses = {}) const {
    const auto target = backend.create_table(start.shape());
    const auto other = backend.create_table(fixed.shape());
    backend.write_rows(*target, {0, start.rows()}, start);
    backend.write_rows(*other, {0, fixed.rows()}, fixed);
    const auto ratings = backend.load_ratings(matrix.view());
    const auto prepared = backend.prepare_fixed(*other, objective);
    SolveStep step{ratings.get(), other.get(), prepared.get(), target.get(), {}, objective, inner};
    step.cg_steps = cg_steps;
    step.cg_tolerance = cg_tolerance;
    step.variant = variant;
    step.momentum = momentum;
    step.short_rows = short_rows;
    for (RowIndex call = 0; call < calls; ++call) {
      step.rows = {start.rows() * call / calls, start.rows() * (call + 1) / calls};
      if (!losses.empty()) step.losses = losses.subspan(step.rows.begin, step.rows.size());
      backend.solve_rows(step);
    }
    FactorTable solved(start.shape());
    backend.read_rows(*target, {0, solved.rows()}, solved);
    return solved;
  }

  [[nodiscard]] FactorTable solve_on_cpu(unsigned threads, RowIndex calls = 1, Gather gather = Gather::kFp32) const {
    ThreadPool pool(threads);
    return solve(*make_cpu_backend(pool, gather), calls);
  }

  CompressedMatrix matrix;
  Objective objective;
  FactorTable start;
  FactorTable fixed;
  InnerSolver inner = InnerSolver::kCg;
  std::uint32_t cg_steps = 3;
  double cg_tolerance = 0.0;
  CgVariant variant;
  double momentum = 0.0;
  ShortRows short_rows;
};

/// The largest distance between two rows with their biases and padding, relative to 1 plus the length of the second.
inline double largest_row_error(const FactorTable& actual, const FactorTable& expected) {
  double largest = 0.0;
  for (RowIndex row = 0; row < actual.rows(); ++row) {
    double squares = std::pow(actual.bias(row) - expected.bias(row), 2);
    double length = 0.0;
    for (std::size_t c = row * actual.stride(); c < (row + 1) * actual.stride(); ++c) {
      squares += std::pow(actual.data()[c] - expected.data()[c], 2);
      length += std::pow(expected.data()[c], 2);
    }
    const double error = std::sqrt(squares) / (1.0 + std::sqrt(length));
    if (std::isnan(error)) return error;
    largest = std::max(largest, error);
  }
  return largest;
}

inline void on_each_instruction_set(const std::function<void()>& check) {
  for (const std::string& set : cpu_instruction_sets()) {
    SCOPED_TRACE(set);
    select_cpu_instruction_set(set);
    check();
  }
  select_cpu_instruction_set("");
}

}  // namespace concerto::test
