// Explanations against the scores of users who are folded in.
#include "train/solvers/explain.hpp"

#include <numeric>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "small_data.hpp"
#include "train/solvers/fold_in.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {
namespace {

TEST(Explain, PartsAddUpToTheScoreAfterFoldingIn) {
  ThreadPool pool(2);
  const auto backend = make_reference_backend();
  std::vector<test::Entry> entries = test::planted_entries(8, 30, 0.4, 5);
  entries.front().value = -2.0F;  // a dislike
  const CompressedMatrix histories = test::matrix_of(8, 30, entries);
  for (const ObjectiveKind kind :
       {ObjectiveKind::kExplicit, ObjectiveKind::kImplicitUnobserved, ObjectiveKind::kImplicitAlpha}) {
    Objective objective;
    objective.kind = kind;
    objective.biases = kind == ObjectiveKind::kExplicit;
    objective.regularization = 0.1;
    objective.regularization_exponent = 0.6;
    objective.mean = objective.biases ? 3.0 : 0.0;
    FactorTable items({30, 5, objective.biases});
    initialize(items, Side::kItems, 3, 2.0);
    if (objective.biases) std::iota(items.biases().begin(), items.biases().end(), -10.0F);
    const FactorTable users = fold_in_users(*backend, items, histories.view(), objective);
    for (RowIndex user = 0; user < users.rows(); ++user) {
      const auto history = histories.view().row_columns(user);
      if (history.empty()) continue;
      const RowIndex item = 29 - user;
      const std::array<EntryIndex, 2> offsets{0, history.size()};
      const CompressedRows row{1, items.rows(), offsets, history, histories.view().row_values(user)};
      TrainOptions options;
      options.objective = objective;
      options.rank = items.rank();
      const Explanation explanation = make_row_solver(options)->explain({&items, items.rows()}, row, {}, item, pool);
      ASSERT_EQ(explanation.parts.size(), history.size());
      double score = objective.mean + users.bias(user) + items.bias(item);
      for (std::uint32_t c = 0; c < items.rank(); ++c) score += double{users.row(user)[c]} * items.row(item)[c];
      EXPECT_NEAR(explanation.score(), score, 2e-4 * (1.0 + std::abs(score))) << static_cast<int>(kind) << " " << user;
    }
  }
}

}  // namespace
}  // namespace concerto
