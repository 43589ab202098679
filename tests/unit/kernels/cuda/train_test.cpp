// Whole trainings on the cuda backend's own kernels, run by the host machine of support/simt, beside the reference
// backend: what a user sees of a run, loss and metrics, is the same.
//
// With bf16 gathers the reference rounds the fixed side of each step as well. SGD visits entries in an order of its own
// there, so its quality is compared over seeds.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "conformance/rounded_gathers.hpp"
#include "train/solvers/fold_in.hpp"
#include "train/trainer.hpp"
#include "unit/train/small_data.hpp"

namespace concerto {
namespace {

constexpr RowIndex kUsers = 80;
constexpr RowIndex kItems = 50;

struct Solver {
  std::string name;
  SolverKind kind;
  InnerSolver inner;
};
const std::vector<Solver> kSolvers = {{"Cg", SolverKind::kAls, InnerSolver::kCg},
                                      {"Cholesky", SolverKind::kAls, InnerSolver::kCholesky},
                                      {"Subspace", SolverKind::kSubspace, InnerSolver::kCg}};
const std::vector<std::pair<std::string, ObjectiveKind>> kObjectives = {
    {"Explicit", ObjectiveKind::kExplicit},
    {"Unobserved", ObjectiveKind::kImplicitUnobserved},
    {"Alpha", ObjectiveKind::kImplicitAlpha}};

using Case = std::tuple<Solver, std::pair<std::string, ObjectiveKind>, Gather>;

std::string case_name(const testing::TestParamInfo<Case>& info) {
  const auto& [solver, objective, gather] = info.param;
  return solver.name + objective.first + (gather == Gather::kBf16 ? "Bf16" : "Fp32");
}

/// Planted entries, four fifths of them for training.
struct Parts {
  Dataset train;
  HeldOut test;
};

Parts planted_parts(bool values) {
  std::vector<test::Entry> kept;
  std::vector<test::Entry> out;
  const auto entries = test::planted_entries(kUsers, kItems, 0.35, 5);
  for (std::size_t i = 0; i < entries.size(); ++i) (i % 5 == 0 ? out : kept).push_back(entries[i]);
  return {test::dataset_of(kUsers, kItems, kept, values), test::held_out_of(kUsers, kItems, out)};
}

TrainOptions options_for(ObjectiveKind kind) {
  const bool is_explicit = kind == ObjectiveKind::kExplicit;
  TrainOptions options;
  options.objective.kind = kind;
  options.objective.regularization = is_explicit ? 0.05 : 0.02;
  options.objective.bias_regularization = 0.05;
  options.objective.biases = is_explicit;
  options.rank = 11;
  options.slice = 5;
  options.epochs = 4;
  for (const char* name : {"rmse", "mae", "recall@10", "ndcg@10"}) {
    const Metric metric = parse_metric(name);
    if (is_explicit || metric.is_ranking()) options.metrics.push_back(metric);
  }
  return options;
}

class TrainOnCuda : public testing::TestWithParam<Case> {};

TEST_P(TrainOnCuda, ReachesTheLossAndTheMetricsOfTheReference) {
  const auto& [solver, objective, gather] = GetParam();
  const Parts parts = planted_parts(objective.second != ObjectiveKind::kImplicitUnobserved);
  TrainOptions options = options_for(objective.second);
  options.solver = solver.kind;
  options.inner = solver.inner;

  const auto cuda = make_cuda_backend({.gather = gather});
  const auto reference = make_reference_backend();
  test::RoundedGathers rounded(*reference);
  Backend& specification = gather == Gather::kBf16 ? static_cast<Backend&>(rounded) : *reference;
  std::vector<double> shares;
  TrainObserver observer;
  observer.on_step = [&](std::uint32_t epoch, double share) {
    if (epoch == 1) shares.push_back(share);
  };
  const TrainResult ours = train(*cuda, parts.train, &parts.test, nullptr, options, std::nullopt, observer, {});
  const TrainResult theirs = train(specification, parts.train, &parts.test, nullptr, options, std::nullopt, {}, {});

  EXPECT_THAT(shares, testing::ElementsAre(0.5, 1.0)) << "a half-sweep is one step";
  ASSERT_EQ(ours.epochs.size(), theirs.epochs.size());
  // A factor that differs in its last bits may round to the next bf16: the reference's own losses move by up to 8e-4
  // where its initial values move by 1e-5.
  const double tolerance = gather == Gather::kBf16 ? 1e-3 : 1e-4;
  for (std::size_t e = 0; e < ours.epochs.size(); ++e) {
    EXPECT_NEAR(*ours.epochs[e].loss, *theirs.epochs[e].loss, tolerance * *theirs.epochs[e].loss) << "epoch " << e + 1;
  }
  for (std::size_t m = 0; m < options.metrics.size(); ++m) {
    EXPECT_NEAR(ours.final_test->values[m].second, theirs.final_test->values[m].second, 0.002)
        << options.metrics[m].name;
  }
  EXPECT_GT(cuda->peak_device_bytes(), 0U);
}

INSTANTIATE_TEST_SUITE_P(AllSolvers, TrainOnCuda,
                         testing::Combine(testing::ValuesIn(kSolvers), testing::ValuesIn(kObjectives),
                                          testing::Values(Gather::kFp32, Gather::kBf16)),
                         case_name);

/// Test RMSE after SGD, mean over three seeds.
double sgd_rmse(Backend& backend, const Parts& parts) {
  double sum = 0.0;
  for (const std::uint64_t seed : {1, 2, 3}) {
    TrainOptions options = options_for(ObjectiveKind::kExplicit);
    options.metrics = {parse_metric("rmse")};
    options.solver = SolverKind::kSgd;
    options.epochs = 12;
    options.learning_rate = 0.1;
    options.evaluate_every = 0;
    options.seed = seed;
    sum += train(backend, parts.train, &parts.test, nullptr, options, std::nullopt, {}, {}).final_test->at("rmse");
  }
  return sum / 3.0;
}

/// Warps that update one item at a time do not see each other's updates, unless the order is the serial one. On so few
/// entries that shows; that it costs nothing is what is asked for here, and 0.3 % on more of them in sgd_test.cpp.
TEST(SgdOnCuda, ReachesTheErrorOfTheReference) {
  const Parts parts = planted_parts(true);
  const double expected = sgd_rmse(*make_reference_backend(cuda_sgd_limits()), parts);
  for (const Gather gather : {Gather::kFp32, Gather::kBf16}) {
    const auto serial = make_cuda_backend({.gather = gather, .deterministic = true});
    EXPECT_NEAR(sgd_rmse(*serial, parts), expected, 1e-4 * expected);
    EXPECT_LE(sgd_rmse(*make_cuda_backend({.gather = gather}), parts), 1.003 * expected);
  }
}

/// Early stopping goes back to an earlier epoch's factors and momentum settles them: tables are written again, and
/// measured after.
TEST(TrainOnCudaWithOptions, KeepsTheBestEpochAndMeasuresIt) {
  const Parts parts = planted_parts(true);
  TrainOptions options = options_for(ObjectiveKind::kExplicit);
  options.inner = InnerSolver::kCholesky;
  options.rank = 3;
  options.objective.regularization = 0.003;  // too little: it overfits from the sixth epoch on
  options.objective.bias_regularization = 0.003;
  options.metrics = {parse_metric("rmse")};
  options.epochs = 10;
  options.stop_after = 2;
  options.momentum = 0.2;
  const auto cuda = make_cuda_backend({.gather = Gather::kFp32});
  const TrainResult ours = train(*cuda, parts.train, &parts.test, &parts.test, options, std::nullopt, {}, {});
  const TrainResult theirs =
      train(*make_reference_backend(), parts.train, &parts.test, &parts.test, options, std::nullopt, {}, {});
  EXPECT_EQ(ours.kept_epoch, theirs.kept_epoch);
  EXPECT_EQ(ours.stopped_early, theirs.stopped_early);
  EXPECT_TRUE(ours.stopped_early);
  EXPECT_NEAR(ours.final_test->at("rmse"), theirs.final_test->at("rmse"), 0.002);
}

TEST(FoldInOnCuda, GivesTrainedUsersTheirRows) {
  const Parts parts = planted_parts(true);
  TrainOptions options = options_for(ObjectiveKind::kExplicit);
  options.inner = InnerSolver::kCholesky;
  options.metrics.clear();
  const auto cuda = make_cuda_backend({.gather = Gather::kFp32});
  const TrainResult result = train(*cuda, parts.train, nullptr, nullptr, options, std::nullopt, {}, {});
  Objective objective = options.objective;
  objective.mean = result.mean;
  const FactorTable folded = fold_in_users(*cuda, result.items, parts.train.by_user(), objective);
  for (RowIndex r = 0; r < folded.rows(); ++r) {
    for (std::uint32_t c = 0; c < folded.rank(); ++c) {
      ASSERT_NEAR(folded.row(r)[c], result.users.row(r)[c], 1e-5) << "user " << r;
    }
  }
}

}  // namespace
}  // namespace concerto
