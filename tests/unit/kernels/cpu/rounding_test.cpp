// The cpu backend with bf16 gathers, against the same backend on factors that were rounded beforehand.
#include "conformance/rounded_gathers.hpp"
#include "conformance/sweep_case.hpp"
#include "core/cpu_backend.hpp"
#include "support/same_bytes.hpp"

namespace concerto::test::of_cpu_rounding {
namespace {

/// Runs `check` with the products that this processor has, and with imitated products of pairs.
void on_rounding_backends(const std::function<void(Backend&)>& check) {
  ThreadPool pool(2);
  on_each_instruction_set([&] {
    for (const bool imitates : {false, true}) {
      cpu::CpuBackend backend(pool, Gather::kBf16, imitates);
      SCOPED_TRACE(backend.description());
      check(backend);
    }
  });
}

TEST(CpuRounding, SweepsReadTheRoundedFixedMatrix) {
  for (const NamedObjective& named : main_objectives()) {
    for (const std::uint32_t rank : {5U, 32U, 40U, 64U, 128U, 272U}) {
      for (const InnerSolver inner : {InnerSolver::kCg, InnerSolver::kCholesky}) {
        SCOPED_TRACE(named.name + " " + std::to_string(rank) + (inner == InnerSolver::kCg ? " cg" : " exact"));
        // The exact solver reads short rows in fp32.
        const RowIndex least = inner == InnerSolver::kCg ? 0 : rank;
        const auto length = [&](RowIndex row) { return row == 4 && rank < 200 ? 2'100 : least + row * row; };
        SweepCase sweep(rows_of_lengths(11, 2'101, named.values, length), named.objective, rank);
        sweep.inner = inner;
        SweepCase rounded = sweep;
        rounded.fixed = rounded_to_bf16(sweep.fixed);
        const FactorTable expected = rounded.solve_on_cpu(1);
        const double of_rounding = largest_row_error(sweep.solve_on_cpu(1), expected);
        on_rounding_backends([&](Backend& backend) {
          const FactorTable solved = sweep.solve(backend);
          EXPECT_LT(largest_row_error(solved, expected), 0.05 * of_rounding);
          EXPECT_TRUE(same_bytes(solved, sweep.solve(backend, 4)));  // in memory that the first sweep has used
        });
      }
    }
  }
}

TEST(CpuRounding, ATurnedTableIsRoundedToo) {
  const NamedObjective named = main_objectives()[1];
  const SweepCase sweep(rows_of_lengths(13'000, 200, named.values, [](RowIndex row) { return row % 50; }),
                        named.objective, 40);
  const FactorTable exact = sweep.solve_on_cpu(2);
  on_rounding_backends([&](Backend& backend) {
    const double error = largest_row_error(sweep.solve(backend), exact);
    EXPECT_GT(error, 1e-5);
    EXPECT_LT(error, 4e-3);
  });
}

TEST(CpuRounding, TheGramMatrixOfTheLossIsNotRounded) {
  const FactorTable table = random_table({300, 24, false}, 3);
  const auto squares = [&](Backend& backend) {
    const auto buffer = backend.create_table(table.shape());
    backend.write_rows(*buffer, {0, table.rows()}, table);
    return backend.inner_product(*backend.gram(*buffer), *backend.gram(*buffer));
  };
  ThreadPool pool(1);
  on_rounding_backends([&](Backend& backend) { EXPECT_EQ(squares(backend), squares(*make_cpu_backend(pool))); });
}

/// Unit directions, and the last factors of this side.
FactorTable directions(RowIndex rows, std::uint32_t rank, Side side) {
  FactorTable table = random_table({rows, rank, false}, rows);
  for (RowIndex r = 0; r < rows; ++r) {
    const std::span<float> row = table.row(r);
    const float length = std::sqrt(std::inner_product(row.begin(), row.end() - 1, row.begin(), 0.0F));
    for (float& value : row) value /= length;
    row.back() = side == Side::kUsers ? factor_of_normalizer(5.0F + 0.01F * float(r)) : 0.003F * float(r);
  }
  return table;
}

TEST(CpuRounding, SoftmaxSumsWithProductsOfPairsAreNearThoseInFp32) {
  constexpr RowIndex kRows = 37, kFixedRows = 101;
  const CompressedMatrix matrix =
      rows_of_lengths(kRows, kFixedRows, Values::kNone, [](RowIndex row) { return 1 + row % 9; });
  for (const std::uint32_t rank : {3U, 16U, 17U, 33U, 64U, 70U}) {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      const auto sums_on = [&](Backend& backend) {
        const auto upload = [&](const FactorTable& table) {
          auto buffer = backend.create_table(table.shape());
          backend.write_rows(*buffer, {0, table.rows()}, table);
          return buffer;
        };
        const auto target = upload(directions(kRows, rank, side));
        const auto fixed = upload(directions(kFixedRows, rank, side == Side::kUsers ? Side::kItems : Side::kUsers));
        const auto negatives =
            backend.load_negatives({FactorTable({1, rank, false}),
                                    rows_of_lengths(1, kFixedRows, Values::kWeights, [](RowIndex) { return 99; })});
        std::vector<float> sums(kRows * softmax_sum_floats(rank));
        backend.softmax_step({backend.load_ratings(matrix.view()).get(),
                              fixed.get(),
                              negatives.get(),
                              target.get(),
                              {0, kRows},
                              {side, 0.2F, 1.2F, 0.6F, 1.5F},
                              sums});
        return sums;
      };
      const std::vector<float> expected = sums_on(*make_reference_backend());
      on_rounding_backends([&](Backend& backend) {
        const std::vector<float> sums = sums_on(backend);
        double squares = 0.0, errors = 0.0;
        for (std::size_t k = 0; k < sums.size(); ++k) {
          const double scale = k % (rank + 1) == rank ? expected[k] : 1.0;  // A mass is far larger than the rest.
          squares += std::pow(expected[k] / scale, 2);
          errors += std::pow((sums[k] - expected[k]) / scale, 2);
        }
        const bool has_pairs = dynamic_cast<cpu::CpuBackend&>(backend).multiplies_pairs();
        EXPECT_LT(std::sqrt(errors / squares), has_pairs ? 1e-2 : 1e-5) << rank;
        EXPECT_GE(std::sqrt(errors / squares), has_pairs ? 1e-5 : 0.0) << rank;
      });
    }
  }
}

}  // namespace
}  // namespace concerto::test::of_cpu_rounding
