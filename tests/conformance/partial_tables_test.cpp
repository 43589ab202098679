// What the worker of a job asks of its backend: steps against a table that has only some rows of the fixed matrix, and
// copies and sums of listed rows.
#include <bit>
#include <numeric>

#include <gmock/gmock.h>

#include "sweep_case.hpp"
#include "train/features/row_priors.hpp"
#include "train/row_set.hpp"
#include "train/row_store.hpp"
#include "training.hpp"

namespace concerto::test {
namespace {

/// A sweep whose interactions name only some rows of the fixed matrix. The factors of that matrix are exact in bf16.
class PartialTable : public ::testing::TestWithParam<ObjectiveCase> {
 protected:
  static constexpr RowIndex kFixedRows = 60;

  static const BackendCase& backend() { return std::get<0>(GetParam()); }
  static const NamedObjective& objective() { return std::get<1>(GetParam()); }

  static std::vector<float> packed_gram(const FactorTable& table) {
    std::vector<float> packed;
    for (std::uint32_t a = 0; a < table.rank(); ++a) {
      for (std::uint32_t b = a; b < table.rank(); ++b) {
        double sum = 0.0;
        for (RowIndex row = 0; row < table.rows(); ++row) sum += double{table.row(row)[a]} * table.row(row)[b];
        packed.push_back(static_cast<float>(sum));
      }
    }
    return packed;
  }

  /// Solves against the whole matrix, or with `is_part` against the rows that the interactions name.
  static FactorTable solve(Backend& on, SweepCase sweep, const SolverSettings& settings, bool is_part) {
    BackendFloats packed(on, "a Gram matrix");
    if (is_part) {
      const std::vector<float> gram = sweep.objective.needs_gram() ? packed_gram(sweep.fixed) : std::vector<float>();
      copy_from_host(on, gram, packed.resize(gram.size()));
      RowSet named(kFixedRows);
      named.add(sweep.matrix.columns);
      const std::vector<RowIndex> rows = named.number();
      EXPECT_LT(rows.size(), 3 * kFixedRows / 4);
      FactorTable part({static_cast<RowIndex>(rows.size()), sweep.fixed.rank(), sweep.objective.biases});
      for (const RowIndex row : rows) part.copy_rows(sweep.fixed, {row, row + 1}, named.index(row));
      for (RowIndex& column : sweep.matrix.columns) column = named.index(column);
      sweep.matrix.column_count = part.rows();
      sweep.fixed = std::move(part);
    }
    const auto fixed = upload(on, sweep.fixed);
    const auto target = upload(on, sweep.start);
    const auto ratings = on.load_ratings(sweep.matrix.view());
    const auto gram = packed.floats().empty() ? on.prepare_fixed(*fixed, sweep.objective)
                                              : on.prepare_part(*fixed, sweep.fixed.rank(), packed.floats());
    const RowRange all{0, sweep.start.rows()};
    const RowIndex fixed_rows = is_part ? kFixedRows : 0;
    SolveStep step{ratings.get(),   fixed.get(),    gram.get(),        target.get(),     all,
                   sweep.objective, settings.inner, settings.cg_steps, settings.momentum};
    step.variant = settings.variant;
    step.short_rows = sweep.short_rows;
    step.fixed_rows = fixed_rows;
    settings.slice > 0 ? on.solve_slices({ratings.get(), fixed.get(), gram.get(), target.get(), all, sweep.objective,
                                          settings.slice, fixed_rows})
                       : on.solve_rows(step);
    return download(on, *target, sweep.start.shape());
  }

  static SweepCase sweep_of(std::uint32_t rank, RowIndex rows = 4) {
    const std::vector<RowIndex> lengths{0, 1, 7, 20};
    CompressedMatrix matrix =
        rows_of_lengths(rows, kFixedRows / 2, objective().values, [&](RowIndex row) { return lengths[row % 4]; });
    for (RowIndex& column : matrix.columns) column = 2 * column + 1;
    matrix.column_count = kFixedRows;
    SweepCase sweep(std::move(matrix), objective().objective, rank);
    sweep.fixed = rounded_to_bf16(sweep.fixed);
    return sweep;
  }

  static void compare(const SweepCase& sweep, const SolverSettings& settings) {
    SCOPED_TRACE("rank " + std::to_string(sweep.start.rank()) + ", " + settings.name());
    const FactorTable expected = solve(*make_reference_backend(), sweep, settings, false);
    const Outcome actual = run_on(backend(), [&](Backend& on) {
      return Outcome{{solve(on, sweep, settings, true)}, {}};
    });
    expect_rows_near(actual.tables[0], expected, 1e-4, kStartRounding);
  }
};

TEST_P(PartialTable, RowsOfEveryInnerSolverAreThoseOfTheWholeMatrix) {
  for (const std::uint32_t rank : {7U, 67U}) {
    for (const SolverSettings& settings :
         {SolverSettings{.inner = InnerSolver::kCholesky}, SolverSettings{}, preconditioned(objective().objective),
          SolverSettings{.slice = rank / 2}, SolverSettings{.slice = rank}})
      compare(sweep_of(rank), settings);
  }
  SweepCase constrained = sweep_of(9);
  constrained.objective.nonnegative = true;
  compare(constrained, {.inner = InnerSolver::kCholesky});
}

// A backend may solve many short rows together, or in the eigenbasis of the Gram matrix.
TEST_P(PartialTable, ManyShortRowsAreThoseOfTheWholeMatrix) {
  SweepCase sweep = sweep_of(40, backend().is_slow || backend().backend == "reference" ? 4 : 1024);
  sweep.short_rows.are_many = true;
  for (const SolverSettings& settings :
       {SolverSettings{.inner = InnerSolver::kCholesky}, SolverSettings{}, preconditioned(objective().objective)})
    compare(sweep, settings);
}

TEST_P(PartialTable, RowsOfALargeRankAreThoseOfTheWholeMatrix) {
  for (const SolverSettings& settings : {SolverSettings{.inner = InnerSolver::kCholesky}, SolverSettings{.slice = 128}})
    compare(sweep_of(257), settings);
  compare(sweep_of(256), {.slice = 256});
  for (const std::uint32_t rank : {257U, 520U}) compare(sweep_of(rank), {});
}

// Only the penalty of the objective with an unobserved weight depends on the size of the fixed matrix.
INSTANTIATE_TEST_SUITE_P(Backends, PartialTable,
                         ::testing::Combine(::testing::ValuesIn(all_backends()),
                                            ::testing::Values(unobserved_objective("Sized", 0.02, 1.0, Values::kNone),
                                                              explicit_objective("BiasedNu1", 0.05, 1.0, true),
                                                              alpha_objective("AlphaProductNu1", 0.1, 1.0,
                                                                              Confidence::kProduct))),
                         objective_case_name);

class ListedRows : public ::testing::TestWithParam<BackendCase> {
 protected:
  static constexpr RowIndex kRows = 300;

  /// Returns distinct rows in no order. They are more than a task of the CPU or a block of the GPU takes.
  static std::vector<RowIndex> some_rows() {
    std::vector<RowIndex> rows = random_permutation(kRows, 1, 2);
    rows.resize(kRows - 21);
    return rows;
  }
  static BackendFloats on_backend(Backend& on, const std::vector<float>& values) {
    BackendFloats floats(on, "a test");
    copy_from_host(on, values, floats.resize(values.size()));
    return floats;
  }
  static std::vector<float> packed_rows(const FactorTable& table, std::span<const RowIndex> rows) {
    std::vector<float> packed(rows.size() * packed_floats(table.shape(), false));
    float* next = packed.data();
    for (const RowIndex row : rows) next = pack_rows(table, {}, {row, row + 1}, next);
    return packed;
  }
};

TEST_P(ListedRows, ArePackedInTheirOrderAndUnpackedWithoutChangingOthers) {
  for (const TableShape shape : {TableShape{kRows, 7, true}, {kRows, 32, true}, {kRows, 67, false}}) {
    const FactorTable source = integer_table(shape, 1);
    std::vector<RowIndex> read = some_rows();
    std::ranges::reverse(read);
    read.back() = read.front();  // A row may be sent twice.
    FactorTable expected = integer_table(shape, 2);
    const std::vector<RowIndex> written = some_rows();
    for (std::size_t k = 0; k < read.size(); ++k) expected.copy_rows(source, {read[k], read[k] + 1}, written[k]);
    run_on(GetParam(), [&](Backend& on) {
      const RowStore from(on, source);
      RowStore to(on, integer_table(shape, 2));
      const BackendFloats packed = from.read_listed(from.list(read).rows());
      EXPECT_EQ(copy_to_host(on, packed.floats()), packed_rows(source, read));
      to.unpack_listed(packed.floats().data(), to.list(written).rows());
      from.pack_listed({}, nullptr);
      EXPECT_TRUE(same_bytes(download(on, to.buffer(), shape), expected));
      EXPECT_TRUE(same_bytes(to.factors(), expected));
      if (shape.rank > 7) return Outcome{};
      // The Gram matrix reads the copy in bf16, if the backend has one.
      const auto gram = on.gram(*upload(on, expected));
      EXPECT_EQ(on.inner_product(*on.gram(to.buffer()), *gram), on.inner_product(*gram, *gram));
      return Outcome{};
    });
  }
}

TEST_P(ListedRows, ArePickedFromAnArrayAndAddedToOne) {
  const std::vector<RowIndex> rows = some_rows();
  for (const std::size_t width : {1U, 32U, 45U}) {
    std::vector<float> all(kRows * width);
    std::iota(all.begin(), all.end(), 1.0F);
    std::vector<float> picked;
    std::vector<float> sums(all.size(), 0.5F);
    for (const RowIndex row : rows) {
      for (std::size_t k = row * width; k < (row + 1) * width; ++k) sums[k] += picked.emplace_back(all[k]);
    }
    run_on(GetParam(), [&](Backend& on) {
      const RowList list(on, rows);
      const BackendFloats from = on_backend(on, all);
      const BackendFloats between = on_backend(on, std::vector<float>(picked.size()));
      const BackendFloats to = on_backend(on, std::vector(all.size(), 0.5F));
      pick_listed(on, from.floats().data(), list.rows(), width, between.floats().data());
      add_to_listed(on, between.floats().data(), list.rows(), width, to.floats().data());
      add_to_listed(on, nullptr, {}, width, to.floats().data());
      EXPECT_EQ(copy_to_host(on, between.floats()), picked);
      EXPECT_EQ(copy_to_host(on, to.floats()), sums);
      return Outcome{};
    });
  }
}

// The piece that a worker sends to itself is copied in this way, and may hold changes of 8 bits.
TEST_P(ListedRows, KeepTheirBitsIfTheyAreTheOnlyPartOfASum) {
  const std::vector bits{-0.0F, std::bit_cast<float>(0x7f80'0001U), std::bit_cast<float>(0xffc1'2345U),
                         std::bit_cast<float>(1U)};
  run_on(GetParam(), [&](Backend& on) {
    const BackendFloats part = on_backend(on, bits);
    const BackendFloats total = on_backend(on, std::vector(bits.size(), 1.0F));
    add_in_order(on, part.floats(), total.floats());
    EXPECT_TRUE(same_bytes<float>(copy_to_host(on, total.floats()), bits));
    return Outcome{};
  });
}

TEST_P(ListedRows, GetTheirWeightedPriorsAddedToTheirSums) {
  const Problem problem = awkward_problem(37, 31, 300, Values::kRatings, 1);
  const Dataset data(problem.by_user.view(), problem.by_item.view());
  const Problem features = awkward_problem(37, 6, 70, Values::kWeights, 2);
  const std::vector<RowIndex> rows{1, 2, 3, 9, 17, 18, 35, 36};
  for (const bool has_biases : {true, false}) {
    TrainOptions options;
    options.objective = explicit_objective("", 0.1, 1.0, has_biases).objective;
    options.rank = has_biases ? 16 : 21;
    options.threads = 1;
    options.features[0] = std::make_shared<RowFeatures>(RowFeatures{features.by_user});
    const SystemLayout layout{options.rank, has_biases};
    run_on(GetParam(), [&](Backend& on) {
      const RowStore users(on, random_table({37, options.rank, has_biases}, 3));
      RowPriors priors(data, Side::kUsers, options, [&]() -> const FactorTable& { return users.factors(); });
      priors.use_backend(on, [&] { return RowPriors::BackendRows{users.buffer(), users.local_indices()}; });
      priors.fit();
      std::vector expected(rows.size() * layout.floats(), 1.0F);
      const BackendFloats sums = on_backend(on, expected);
      priors.add_to_sums(RowList(on, rows).rows(), sums.floats(), layout.floats(), layout.right());
      const FactorTable& all = *priors.priors_for({{0, 37}});
      EXPECT_GT(norm(all.row(1)), 0.01);
      for (std::size_t k = 0; k < rows.size(); ++k) {
        const auto count = static_cast<float>(problem.by_user.view().count(rows[k]));
        const std::span<float> sum = std::span(expected).subspan(k * layout.floats(), layout.floats());
        for (std::size_t c = 0; c < options.rank; ++c) sum[layout.right() + c] += 0.1F * count * all.row(rows[k])[c];
        if (has_biases) sum[layout.residual()] += 0.05F * count * all.bias(rows[k]);
      }
      EXPECT_THAT(copy_to_host(on, sums.floats()), ::testing::Pointwise(::testing::FloatNear(1e-5F), expected));
      return Outcome{};
    });
  }
}

INSTANTIATE_TEST_SUITE_P(Backends, ListedRows, ::testing::ValuesIn(all_backends()), case_name);

}  // namespace
}  // namespace concerto::test
