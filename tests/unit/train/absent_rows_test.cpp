// A sweep against some users and the sums of the others moves the items as a sweep against all users does.
#include <numeric>
#include <vector>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "compute/row_copies.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {
namespace {

constexpr RowIndex kUsersOfSweep = 40'000;  // Softmax samples from only some of so many.
constexpr RowIndex kItemsOfSweep = 6;

void expect_same_items_without_most_users(const Objective& objective, SolverKind kind, SolveMode effort) {
  const TrainOptions options{.objective = objective, .rank = 12, .solver = kind, .metrics = {}, .stop_metric = {}};
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  ThreadPool pool(2);
  const std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  const auto random_rows = [&](Side side, RowIndex rows) {
    FactorTable table({rows, options.rank, objective.biases});
    initialize(table, side, 1, 1.0);
    for (RowIndex row = 0; row < rows; ++row) solver->constrain(side, false, table.row(row));
    for (RowIndex row = 0; row < table.biases().size(); ++row) table.biases()[row] = table.row(row)[0];
    return table;
  };
  const FactorTable users = random_rows(Side::kUsers, kUsersOfSweep);
  CompressedMatrix entries{kItemsOfSweep, kUsersOfSweep, {0}, {}, {}};
  for (RowIndex item = 0; item < kItemsOfSweep; ++item) {
    for (RowIndex user = item; user < kUsersOfSweep; user += 1 + 97 * item * item) {
      entries.columns.push_back(user);
      entries.values.push_back(objective.is_softmax() ? 1.0F + static_cast<float>(user % 3)
                                                      : static_cast<float>(user % 3));
    }
    entries.offsets.push_back(entries.columns.size());
  }
  std::vector<EntryIndex> offsets(kUsersOfSweep + 1);
  std::iota(offsets.begin(), offsets.end(), 0);
  FixedSide fixed{nullptr, Side::kUsers, {kUsersOfSweep, offsets}, kItemsOfSweep};
  const auto solve = [&](const FactorTable& table, const CompressedMatrix& held, const UnloadedRowSums* absent) {
    FactorTable items = random_rows(Side::kItems, kItemsOfSweep);
    const auto target = upload_table(items, *backend);
    const auto source = upload_table(table, *backend);
    const auto ratings = backend->load_ratings(held.view());
    const RowRange all{0, kItemsOfSweep};
    fixed.table = source.get();
    solver->begin_sweep(*backend, fixed, 2)
        ->solve({.table = target.get(),
                 .ratings = ratings.get(),
                 .entries = held.view(),
                 .effort = effort,
                 .absent = absent},
                {&all, 1});
    backend->read_rows(*target, all, items);
    return items;
  };
  const FactorTable expected = solve(users, entries, nullptr);

  std::vector<RowIndex> places(kUsersOfSweep, kNoRow);
  for (const RowIndex user : solver->sampled_rows(fixed, 2).rows) places[user] = 0;
  std::vector<RowIndex> held;
  for (RowIndex user = 0; user < kUsersOfSweep; ++user) {
    if (places[user] == kNoRow && user % 10 != 0) continue;
    places[user] = static_cast<RowIndex>(held.size());
    held.push_back(user);
  }
  ASSERT_LT(held.size(), kUsersOfSweep / 2);
  UnloadedRowSums absent;
  for (const RowRange rows : cut_batches(kUsersOfSweep, 1, 10'000)) {
    std::vector<RowIndex> sources(rows.size(), kNoRow);
    std::vector<RowIndex> columns(kUsersOfSweep, kNoRow);
    for (RowIndex user = rows.begin; user < rows.end; ++user) {
      if (places[user] == kNoRow) sources[columns[user] = user - rows.begin] = user;
    }
    HostTable batch({0, options.rank});
    batch.factors = gather_factors(users, sources);
    solver->add_unloaded_rows(*backend, batch, batch.factors.shape(),
                              select_columns(entries.view(), columns, rows.size()).view(), absent);
  }
  fixed.row_slots = places;
  const FactorTable found = solve(gather_factors(users, held),
                                  select_columns(entries.view(), places, static_cast<RowIndex>(held.size())), &absent);
  for (RowIndex item = 0; item < kItemsOfSweep; ++item) {
    const float largest = std::fabs(std::ranges::max(expected.row(item), {}, [](float x) { return std::fabs(x); }));
    ASSERT_GT(largest, 0.0F);
    for (std::uint32_t c = 0; c < options.rank; ++c)
      EXPECT_NEAR(found.row(item)[c], expected.row(item)[c], 2e-3 * largest) << "item " << item;
    EXPECT_NEAR(found.bias(item), expected.bias(item), 1e-4);
  }
}

TEST(AbsentRows, GiveTheSameItemsWithEveryLoss) {
  for (const SolveMode effort : {SolveMode::kFromScratch, SolveMode::kRefine}) {
    for (const Objective& objective :
         {Objective{.biases = true, .mean = 1.5}, Objective{.kind = ObjectiveKind::kImplicitUnobserved},
          Objective{.kind = ObjectiveKind::kImplicitAlpha},
          Objective{.kind = ObjectiveKind::kImplicitAlpha, .nonnegative = true},
          Objective{.kind = ObjectiveKind::kImplicitSoftmax, .popularity = 0.5}}) {
      SCOPED_TRACE(testing::Message() << "loss " << int(objective.kind) << ", effort " << int(effort));
      expect_same_items_without_most_users(objective, objective.is_softmax() ? SolverKind::kSoftmax : SolverKind::kAls,
                                           effort);
    }
  }
}

}  // namespace
}  // namespace concerto
