// The methods of conjugate gradient that only shapes larger than those of the conformance suite reach.
#include "als/als_cg.hpp"

#include <numeric>

#include "als/row_work.hpp"
#include "conformance/sweep_case.hpp"
#include "support/same_bytes.hpp"

namespace concerto::test::of_cg_methods {
namespace {

void expect_the_reference_in_any_company(const SweepCase& sweep, RowIndex calls) {
  const FactorTable expected = sweep.solve(*make_reference_backend());
  on_each_instruction_set([&] {
    const FactorTable together = sweep.solve_on_cpu(1);
    EXPECT_LT(largest_row_error(together, expected), 2e-4);
    EXPECT_TRUE(same_bytes(together, sweep.solve_on_cpu(3, calls)));
    EXPECT_TRUE(same_bytes(together, sweep.solve_on_cpu(20)));
  });
}

TEST(AlsCg, ManyShortRowsInATurnedBasisEqualTheReference) {
  constexpr RowIndex kRows = 18'000, kColumns = 4'500;
  ASSERT_TRUE(cpu::should_rotate_for_cg(kRows, kColumns, 32, 3, false));
  for (const NamedObjective& named : main_objectives()) {
    SCOPED_TRACE(named.name);
    const auto length = [](RowIndex row) { return row == 77 ? kColumns : row % 100 == 0 ? row % 130 : row % 13; };
    SweepCase sweep(rows_of_lengths(kRows, kColumns, named.values, length), named.objective, 20);
    expect_the_reference_in_any_company(sweep, 7);
    sweep.cg_steps = 2;
    sweep.variant = {named.objective.needs_gram() ? 0.5 : 0.0, named.values == Values::kNone ? 9U : 100U};
    expect_the_reference_in_any_company(sweep, 7);
  }
}

TEST(AlsCg, LongRowsEqualTheReferenceAloneAndTogether) {
  constexpr RowIndex kRows = 20, kColumns = 36'000;
  for (const NamedObjective& named : main_objectives()) {
    SCOPED_TRACE(named.name);
    const auto length = [](RowIndex row) { return row == 3 ? kColumns : row % 5 == 0 ? 10 * row : 2'049 + 600 * row; };
    SweepCase sweep(rows_of_lengths(kRows, kColumns, named.values, length), named.objective, 64);
    expect_the_reference_in_any_company(sweep, kRows);
    sweep.variant = {named.objective.needs_gram() ? 0.5 : 0.0, 7'000};
    expect_the_reference_in_any_company(sweep, kRows);
    sweep.cg_steps = 8;  // The rows now stop after different numbers of steps.
    sweep.cg_tolerance = 0.01;
    EXPECT_TRUE(same_bytes(sweep.solve_on_cpu(1, kRows), sweep.solve_on_cpu(3)));
  }
}

// A row that has every column has a multiple of the preconditioner as its matrix.
TEST(AlsCg, OneStepWithAnExactPreconditionerSolvesTheSystem) {
  const Objective objective{
      .kind = ObjectiveKind::kImplicitUnobserved, .regularization = 0.5, .regularization_exponent = 0.0};
  SweepCase sweep(rows_of_lengths(5, 30, Values::kNone, [](RowIndex) { return 30; }), objective, 20);
  sweep.inner = InnerSolver::kCholesky;
  const FactorTable exact = sweep.solve(*make_reference_backend());
  sweep.inner = InnerSolver::kCg;
  sweep.variant.single_step_entries = 30;
  EXPECT_GT(largest_row_error(sweep.solve_on_cpu(1), exact), 0.05);
  sweep.variant.gram_weight = (1.0 + objective.unobserved_weight) / objective.regularization;
  EXPECT_LT(largest_row_error(sweep.solve_on_cpu(1), exact), 1e-5);
  EXPECT_LT(largest_row_error(sweep.solve(*make_reference_backend()), exact), 1e-5);
}

TEST(AlsCg, ASingularGramMatrixHasAnEigenbasisAndAPreconditioner) {
  const Objective objective{.kind = ObjectiveKind::kImplicitUnobserved};
  for (const RowIndex rows : {50U, 9'000U}) {
    SweepCase sweep(rows_of_lengths(rows, 6, Values::kNone, [](RowIndex row) { return row % 7; }), objective, 32);
    sweep.cg_steps = 2;
    sweep.variant.gram_weight = 20.0;
    expect_the_reference_in_any_company(sweep, 2);
    sweep.fixed = FactorTable(sweep.fixed.shape());
    sweep.variant.gram_weight = 1e12;
    expect_the_reference_in_any_company(sweep, 2);
  }
}

double loss_of_row(const SweepCase& sweep, const FactorTable& solved, RowIndex row) {
  const auto times = [&](std::span<const float> y) {
    return std::inner_product(y.begin(), y.end(), solved.row(row).begin(), 0.0);
  };
  const CompressedRows entries = sweep.matrix.view();
  double loss = 0.0, counted = 0.0;
  for (EntryIndex e = entries.offsets[row]; e < entries.offsets[row + 1]; ++e) {
    loss += sweep.objective.entry_loss(entries.value(e), times(sweep.fixed.row(entries.columns[e])));
    counted += sweep.objective.counts(entries.value(e)) ? 1 : 0;
  }
  for (RowIndex column = 0; column < sweep.fixed.rows(); ++column)
    loss += sweep.objective.base_weight() * std::pow(times(sweep.fixed.row(column)), 2);
  return loss + sweep.objective.penalty(counted, sweep.fixed.rows()) * times(solved.row(row));
}

TEST(AlsCg, PreconditionedStepsReportTheLossOfEachNewRow) {
  constexpr RowIndex kColumns = 4'500, kChecked = 80;
  ThreadPool one(1), three(3);
  for (const NamedObjective& named : main_objectives()) {
    if (!named.objective.needs_gram()) continue;
    for (const RowIndex rows : {kChecked, 18'000U}) {  // Only the larger matrix is solved in the eigenbasis.
      const auto length = [](RowIndex row) { return row == 77 ? kColumns : row % 10 == 0 ? row % 130 : row % 13; };
      SweepCase sweep(rows_of_lengths(rows, kColumns, named.values, length), named.objective, 20);
      sweep.cg_steps = 2;
      sweep.variant = {0.5, 50};
      sweep.momentum = 0.55;
      on_each_instruction_set([&] {
        std::vector<float> losses(rows, -1.0F), again = losses;
        const FactorTable solved = sweep.solve(*make_cpu_backend(one), 1, losses);
        sweep.solve(*make_cpu_backend(three), 7, again);
        EXPECT_EQ(losses, again);
        for (RowIndex row = 0; row < kChecked; ++row) {
          const double expected = loss_of_row(sweep, solved, row);
          ASSERT_NEAR(losses[row], expected, 1e-5 * expected) << named.name << ", row " << row << " of " << rows;
        }
      });
    }
  }
}

TEST(AlsCg, AGiantRowHasMoreSegments) {
  const NamedObjective named = main_objectives()[1];
  const auto length = [](RowIndex row) { return row == 1 ? 300'000 : 9'000; };
  expect_the_reference_in_any_company({rows_of_lengths(3, 300'000, named.values, length), named.objective, 4}, 3);
}

TEST(RowWork, RunsCoverEveryRowThatIsNotLeftOutOnce) {
  for (std::uint64_t seed = 0; seed < 50; ++seed) {
    Random random(seed);
    const auto rows = RowIndex(1 + random.below(3000));
    const CompressedMatrix matrix = rows_of_lengths(
        rows, 500, Values::kNone, [&](RowIndex) { return RowIndex(random.below(random.below(20) == 0 ? 500 : 4)); });
    const RowRange range{RowIndex(random.below(rows)), rows};
    const EntryIndex most = seed % 2 == 0 ? 500 : 100;
    std::vector<int> visits(rows);
    for (const RowRange run : cpu::schedule_rows(matrix.view(), range, {1.0, 2.0}, unsigned(1 + seed), most)) {
      for (RowIndex row = run.begin; row < run.end; ++row) ++visits[row];
    }
    for (RowIndex row = 0; row < rows; ++row) {
      ASSERT_EQ(visits[row], row >= range.begin && matrix.view().count(row) <= most ? 1 : 0) << seed << " " << row;
    }
  }
}

}  // namespace
}  // namespace concerto::test::of_cg_methods
