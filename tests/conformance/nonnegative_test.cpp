// Non-negative ALS: every backend against the reference, in one step and from summed systems, and the optimality
// conditions themselves.
#include <numeric>

#include "training.hpp"

namespace concerto::test {
namespace {

class Nonnegative : public ::testing::TestWithParam<ObjectiveCase> {
 protected:
  static const BackendCase& backend() { return std::get<0>(GetParam()); }
  static const NamedObjective& named() { return std::get<1>(GetParam()); }
  static Objective objective() {
    Objective constrained = named().objective;
    constrained.nonnegative = true;
    return constrained;
  }

  /// Items without negative factors, as in training. Their systems are much worse conditioned than those of signed
  /// ones.
  static FactorTable positive_items(const Problem& problem, std::uint32_t rank) {
    FactorTable items = random_table({problem.by_item.rows, rank, objective().biases}, 12);
    for (RowIndex r = 0; r < items.rows(); ++r) {
      for (float& value : items.row(r)) value = std::fabs(value);
    }
    return as_gathered(backend(), items);
  }

  /// The upper triangle of Y^T Y.
  static std::vector<float> packed_gram(const FactorTable& items) {
    std::vector<float> gram;
    for (std::uint32_t i = 0; i < items.rank(); ++i) {
      for (std::uint32_t j = i; j < items.rank(); ++j) {
        double sum = 0.0;
        for (RowIndex r = 0; r < items.rows(); ++r) sum += double{items.row(r)[i]} * items.row(r)[j];
        gram.push_back(static_cast<float>(sum));
      }
    }
    return gram;
  }

  /// The users twice: from one step, and from summed systems. Both steps name an inner solver that must be ignored.
  static Outcome solved_users(Backend& on, const CompressedMatrix& by_user, const FactorTable& items) {
    const TableShape shape{by_user.rows, items.rank(), objective().biases};
    const RowRange rows{0, shape.rows};
    const auto fixed = upload(on, items);
    const auto ratings = on.load_ratings(by_user.view());
    const auto direct = upload(on, random_table(shape, 11));
    const auto gram = on.gram(*fixed);
    for (const RowRange part : {RowRange{0, 3}, RowRange{3, shape.rows}}) {
      on.solve_rows({ratings.get(), fixed.get(), gram.get(), direct.get(), part, objective(), InnerSolver::kCg});
    }
    std::vector<float> systems(shape.rows * SystemLayout{shape.rank, shape.biases}.floats());
    on.sum_systems({ratings.get(), fixed.get(), rows, objective()}, systems);
    std::vector<EntryIndex> counts(shape.rows);
    for (RowIndex r = 0; r < shape.rows; ++r) {
      for (EntryIndex e = by_user.offsets[r]; e < by_user.offsets[r + 1]; ++e) {
        counts[r] += objective().counts(by_user.view().value(e)) ? 1 : 0;
      }
    }
    const auto summed = on.create_table(shape);
    on.solve_systems({summed.get(), rows, systems, counts, packed_gram(items), items.rows(), objective()});
    return {{download(on, *direct, shape), download(on, *summed, shape)}, {}};
  }

  /// Half the gradient of a user's loss, by the definition of the objective.
  static std::vector<double> gradient_of(const CompressedRows& by_user, const FactorTable& users, RowIndex user,
                                         const FactorTable& items) {
    const Objective rules = objective();
    std::vector<double> gradient(users.rank());
    const auto score = [&](RowIndex item) {
      return std::inner_product(users.row(user).begin(), users.row(user).end(), items.row(item).begin(),
                                double{users.bias(user)});
    };
    const auto add = [&](double weight, std::span<const float> row) {
      for (std::size_t c = 0; c < row.size(); ++c) gradient[c] += weight * row[c];
    };
    double count = 0.0;
    for (EntryIndex e = by_user.offsets[user]; e < by_user.offsets[user + 1]; ++e) {
      const RowIndex item = by_user.columns[e];
      const auto weights = rules.entry_weights(by_user.value(e), items.bias(item));
      add(weights.gram * score(item) - weights.right, items.row(item));
      count += rules.counts(by_user.value(e)) ? 1.0 : 0.0;
    }
    for (RowIndex item = 0; item < items.rows(); ++item) add(rules.base_weight() * score(item), items.row(item));
    add(rules.penalty(count, items.rows()), users.row(user));
    return gradient;
  }
};

TEST_P(Nonnegative, RowsAreOptimalAndAgree) {
  for (const std::uint32_t rank : {1U, 7U, 16U, 67U, 128U, 260U}) {
    if (!is_run(backend(), named().name, rank) || (rank > 128 && named().name != "BiasedNu1")) continue;
    SCOPED_TRACE("rank " + std::to_string(rank));
    const Problem problem = rank <= 16 ? awkward_problem(31, 37, 300, named().values, rank)
                                       : awkward_problem(7, 40, 90, named().values, rank);
    const FactorTable items = positive_items(problem, rank);
    const Computation compute = [&](Backend& on) { return solved_users(on, problem.by_user, items); };
    const Outcome& expected =
        reference_outcome(backend(), "nonnegative/" + named().name + "/" + std::to_string(rank), compute);
    const Outcome actual = run_on(backend(), compute);
    for (const FactorTable& users : actual.tables) {
      expect_rows_near(users, expected.tables[0], 5e-4);
      for (RowIndex user = 0; user < users.rows(); ++user) {
        const std::vector<double> gradient = gradient_of(problem.by_user.view(), users, user, items);
        for (std::uint32_t c = 0; c < rank; ++c) {
          ASSERT_GE(users.row(user)[c], 0.0F);
          ASSERT_LE(users.row(user)[c] > 0.0F ? std::fabs(gradient[c]) : -gradient[c], 2e-4) << user << ", " << c;
        }
      }
    }
  }
}

TEST_P(Nonnegative, TrainingLowersTheLossInEverySweep) {
  if (!is_run_at_length(backend(), named().name)) return;
  const Problem problem = awkward_problem(31, 37, 300, named().values, 5);
  run_on(backend(), [&](Backend& on) {
    Training training(on, problem, objective(), 6, 11);
    training.epoch({});
    for (const Side side : {Side::kItems, Side::kUsers, Side::kItems, Side::kUsers}) {
      const double before = training.loss();
      training.solve(side, {});
      EXPECT_LE(training.loss(), before * (1.0 + run_tolerance(backend())));
    }
    return Outcome{{training.table(Side::kUsers)}, {}};
  });
}

INSTANTIATE_TEST_SUITE_P(Backends, Nonnegative,
                         ::testing::Combine(::testing::ValuesIn(all_backends()), ::testing::ValuesIn(all_objectives())),
                         objective_case_name);

}  // namespace
}  // namespace concerto::test
