// Each class of rows, and what a GPU does without the host: copies, metrics, features and tiles.
#include "machine/resident.hpp"

#include "sweep_case.hpp"
#include "training.hpp"

namespace concerto::test {
namespace {

class Resident : public ::testing::TestWithParam<BackendCase> {
 protected:
  static std::vector<NamedObjective> objectives() {
    return {explicit_objective("Biased", 0.1, 1.0, true), unobserved_objective("Ignored", 0.1, 1.0, Values::kNone),
            alpha_objective("Alpha", 5.0, 0.5, Confidence::kOnePlus)};
  }

  /// The lengths lie on both sides of every limit for rows without a Gram matrix.
  static SweepCase sweep_of(const NamedObjective& named, std::uint32_t rank) {
    const std::vector<RowIndex> lengths{0, 1, 7, 33, 259};
    SweepCase sweep(rows_of_lengths(5, 270, named.values, [&](RowIndex row) { return lengths[row]; }), named.objective,
                    rank);
    sweep.fixed = rounded_to_bf16(sweep.fixed);
    sweep.cg_steps = 2;
    sweep.variant.gram_weight = 0.1 * named.objective.base_weight();
    return sweep;
  }

  static void compare(const std::function<void(Backend&, self_check::Recorder&)>& problem) {
    const Computation compute = [&](Backend& backend) {
      self_check::Recorder recorder;
      problem(backend, recorder);
      Outcome outcome;
      for (const auto& output : recorder.outputs())
        std::ranges::copy(output.numbers, std::back_inserter(outcome.numbers));
      return outcome;
    };
    const std::vector<double> expected = compute(*make_reference_backend()).numbers;
    const std::vector<double> actual = run_on(GetParam(), compute).numbers;
    ASSERT_EQ(actual.size(), expected.size());
    for (std::size_t k = 0; k < actual.size(); ++k)
      ASSERT_NEAR(actual[k], expected[k], 1e-4 * (1.0 + std::abs(expected[k]))) << k;
  }
};

TEST_P(Resident, RowsOfEveryClassAgree) {
  for (const NamedObjective& named : objectives()) {
    for (const std::uint32_t rank : {5U, 40U, 64U, 70U, 128U, 150U, 250U}) {
      const SweepCase sweep = sweep_of(named, rank);
      const Outcome actual = run_on(GetParam(), [&](Backend& on) { return Outcome{{sweep.solve(on)}, {}}; });
      EXPECT_LT(largest_row_error(actual.tables[0], sweep.solve(*make_reference_backend())), 1e-4)
          << named << ", rank " << rank;
    }
  }
}

TEST_P(Resident, RowsInTheEigenbasisAgree) {
  for (const NamedObjective& named : objectives()) {
    for (const std::uint32_t rank : {40U, 64U, 70U, 250U}) {
      if (!named.objective.needs_gram()) continue;
      SweepCase sweep = sweep_of(named, rank);
      sweep.short_rows.are_many = true;
      sweep.momentum = 0.25;
      if (rank == 70) sweep.variant = {};
      const Outcome actual = run_on(GetParam(), [&](Backend& on) { return Outcome{{sweep.solve(on, 2)}, {}}; });
      EXPECT_LT(largest_row_error(actual.tables[0], sweep.solve(*make_reference_backend())), 1e-4)
          << named << ", rank " << rank;
    }
  }
}

TEST_P(Resident, CopiesAndMetricsAgree) {
  for (const TableShape shape : {TableShape{70, 7, true}, TableShape{9, 67, false}}) {
    compare([&](Backend& on, self_check::Recorder& recorder) {
      self_check::check_row_copies(on, self_check::random_table(shape, 7, 1.0F, 1), recorder);
      self_check::check_test_set(on, shape, recorder);
    });
  }
}

TEST_P(Resident, FeaturesAndTilesAgree) {
  for (const NamedObjective& named : objectives()) {
    for (const auto& [rank, inner, nonnegative] : {std::tuple(16U, InnerSolver::kCg, false),
                                                   {70U, InnerSolver::kCg, false},
                                                   {520U, InnerSolver::kCg, false},
                                                   {21U, InnerSolver::kCholesky, false},
                                                   {257U, InnerSolver::kCholesky, false},
                                                   {9U, InnerSolver::kCholesky, true}}) {
      if (rank > 256 && !named.objective.biases) continue;
      SCOPED_TRACE(named.name + ", rank " + std::to_string(rank));
      const SweepCase given = sweep_of(named, rank);
      self_check::SmallSweep sweep{given.matrix.view(), given.start, given.fixed, {}};
      sweep.options.objective = named.objective;
      sweep.options.objective.nonnegative = nonnegative;
      sweep.options.rank = rank;
      sweep.options.inner = inner;
      sweep.options.cg_steps = 2;
      compare([&](Backend& on, self_check::Recorder& recorder) {
        self_check::check_features(on, sweep, recorder);
        self_check::check_partition_kernels(on, sweep, sweep.options.inner == InnerSolver::kCg, {}, recorder);
      });
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Backends, Resident, ::testing::ValuesIn(optimized_backends()), case_name);

}  // namespace
}  // namespace concerto::test
