// Lost rows are computed with the objective that training uses.
#include "train/lost_rows.hpp"

#include <cmath>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "small_data.hpp"
#include "train/features/ridge.hpp"

namespace concerto::test {
namespace {

TEST(LostRowSolver, AreRegularizedTowardsTheirFeatures) {
  constexpr RowIndex kUsers = 256;
  constexpr RowRange kHeld{0, 192};
  std::vector<Entry> clicks;
  std::vector<Entry> groups;
  for (RowIndex user = 0; user < kUsers; ++user) {
    groups.push_back({user, user % 4, 1.0F});
    for (const RowIndex k : {user % 5, 5 + user % 7}) clicks.push_back({user, 4 * k + user % 4, 1.0F});
  }
  const Dataset data = dataset_of(kUsers, 48, clicks, false);
  ThreadPool pool(1);
  const CompressedMatrix by_user = matrix_of(kUsers, 4, groups);
  TrainOptions options;
  options.objective.kind = ObjectiveKind::kImplicitUnobserved;
  options.objective.regularization = 2.0;
  options.objective.regularization_exponent = 0.0;
  options.rank = 4;
  options.epochs = 60;
  options.features[0] = std::make_shared<RowFeatures>(by_user);
  const auto backend = make_cpu_backend(pool);
  const TrainResult trained = train(*backend, data, nullptr, nullptr, options, std::nullopt, {}, {});

  const auto largest_error = [&] {
    FactorTable held = FactorTable::partial(trained.users.shape());
    held.hold(kHeld);
    held.copy_rows(trained.users, kHeld, 0);
    const FactorTable solved =
        make_completing_reader(*backend, data, options, Side::kUsers, held, trained.items)({0, kUsers});
    float error = 0.0F;
    for (RowIndex user = kHeld.end; user < kUsers; ++user) {
      for (std::size_t k = 0; k < options.rank; ++k)
        error = std::max(error, std::fabs(solved.row(user)[k] - trained.users.row(user)[k]));
    }
    return error;
  };
  const float with_features = largest_error();
  options.features = {};
  EXPECT_LT(10.0F * with_features, largest_error());
}

}  // namespace
}  // namespace concerto::test
