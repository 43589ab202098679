// What one process does beyond deciding: its factors are those of the plain steps of the solver, over the data's own
// arrays and with no more reading back than an epoch needs.
#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "recording_backend.hpp"
#include "small_data.hpp"
#include "support/same_bytes.hpp"
#include "train/trainer.hpp"

namespace concerto {
namespace {

using test::planted_data;
using test::same_bytes;

struct Work {
  std::string name;
  SolverKind solver = SolverKind::kAls;
  ObjectiveKind kind = ObjectiveKind::kExplicit;
  bool biases = false;
  InnerSolver inner = InnerSolver::kCholesky;
  double momentum = 0.0;
};

const std::array<Work, 11> kWork = {{
    {"AlsCg", SolverKind::kAls, ObjectiveKind::kExplicit, false, InnerSolver::kCg},
    {"AlsCgBiases", SolverKind::kAls, ObjectiveKind::kExplicit, true, InnerSolver::kCg},
    {"AlsCgImplicit", SolverKind::kAls, ObjectiveKind::kImplicitUnobserved, false, InnerSolver::kCg},
    {"AlsCholesky", SolverKind::kAls, ObjectiveKind::kExplicit, false},
    {"AlsCholeskyBiases", SolverKind::kAls, ObjectiveKind::kExplicit, true},
    {"AlsCholeskyAlpha", SolverKind::kAls, ObjectiveKind::kImplicitAlpha},
    {"AlsMomentum", SolverKind::kAls, ObjectiveKind::kExplicit, true, InnerSolver::kCholesky, 0.3},
    {"Subspace", SolverKind::kSubspace, ObjectiveKind::kExplicit, true},
    {"SubspaceImplicit", SolverKind::kSubspace, ObjectiveKind::kImplicitUnobserved},
    {"Sgd", SolverKind::kSgd},
    {"SgdBiases", SolverKind::kSgd, ObjectiveKind::kExplicit, true},
}};

TrainOptions options_of(const Work& work) {
  TrainOptions options;
  options.solver = work.solver;
  options.objective.kind = work.kind;
  options.objective.biases = work.biases;
  options.objective.regularization = 0.03;
  options.objective.bias_regularization = 0.02;
  options.inner = work.inner;
  options.momentum = work.momentum;
  options.rank = 10;
  options.slice = 4;
  options.epochs = 4;
  return options;
}

Dataset data_of(const Work& work) {
  return planted_data(700, 300, 0.15, work.kind == ObjectiveKind::kExplicit);
}

/// Epochs as the solvers define them: a call for each half-sweep, or a pass, and nothing else.
class PlainEpochs {
 public:
  PlainEpochs(Backend& backend, const Dataset& data, const TrainOptions& options, const Objective& objective)
      : backend_(backend), options_(options), objective_(objective), data_(data) {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      Table& mine = table(side);
      mine.ratings = backend.load_ratings(side == Side::kUsers ? data.by_user() : data.by_item());
      mine.host = FactorTable({data.lengths(side).rows, options.rank, options.objective.biases});
      initialize(mine.host, side, options.seed, options.init_stddev);
      for (RowIndex r = 0; r < mine.host.rows(); ++r) {
        if (data.lengths(side).count(r) == 0) std::ranges::fill(mine.host.row(r), 0.0F);
      }
      mine.buffer = backend.create_table(mine.host.shape());
      backend.write_rows(*mine.buffer, {0, mine.host.rows()}, mine.host);
    }
    if (options.solver == SolverKind::kSgd) grid_ = backend.load_grid(data.by_user(), data.by_item());
  }

  void run() {
    for (std::uint32_t epoch = 1; epoch <= options_.epochs; ++epoch) {
      if (grid_ != nullptr) {
        SgdStep step;
        step.grid = grid_.get();
        step.users = users_.buffer.get();
        step.items = items_.buffer.get();
        step.objective = objective_;
        step.rate = options_.learning_rate;
        step.seed = options_.seed;
        step.epoch = epoch - 1;
        backend_.sgd_epoch(step);
        continue;
      }
      solve(Side::kItems, epoch);
      solve(Side::kUsers, epoch);
    }
  }

  const FactorTable& factors(Side side) {
    Table& mine = table(side);
    backend_.read_rows(*mine.buffer, {0, mine.host.rows()}, mine.host);
    return mine.host;
  }

  double loss() {
    if (grid_ != nullptr) return backend_.grid_loss(*grid_, *users_.buffer, *items_.buffer, objective_);
    const RowRange users{0, users_.host.rows()};
    const RowRange items{0, items_.host.rows()};
    double sum = backend_.entry_loss(*users_.ratings, users, *users_.buffer, *items_.buffer, objective_);
    if (objective_.is_implicit()) {
      sum += objective_.base_weight() *
             backend_.inner_product(*backend_.gram(*users_.buffer), *backend_.gram(*items_.buffer));
    }
    sum += backend_.penalty(*users_.ratings, users, *users_.buffer, objective_);
    return sum + backend_.penalty(*items_.ratings, items, *items_.buffer, objective_);
  }

 private:
  struct Table {
    FactorTable host;
    std::unique_ptr<Buffer> ratings;
    std::unique_ptr<Buffer> buffer;
  };
  Table& table(Side side) { return side == Side::kUsers ? users_ : items_; }

  void solve(Side side, std::uint32_t epoch) {
    const Table& mine = table(side);
    const Buffer& fixed = *table(side == Side::kUsers ? Side::kItems : Side::kUsers).buffer;
    const auto gram = objective_.is_implicit() ? backend_.gram(fixed) : nullptr;
    const RowRange rows{0, mine.host.rows()};
    if (options_.solver == SolverKind::kSubspace) {
      backend_.solve_slices({.ratings = mine.ratings.get(),
                             .fixed = &fixed,
                             .gram = gram.get(),
                             .target = mine.buffer.get(),
                             .rows = rows,
                             .objective = objective_,
                             .slice = options_.slice});
      return;
    }
    backend_.solve_rows({.ratings = mine.ratings.get(),
                         .fixed = &fixed,
                         .gram = gram.get(),
                         .target = mine.buffer.get(),
                         .rows = rows,
                         .objective = objective_,
                         .inner = options_.inner,
                         .cg_steps = options_.cg_steps,
                         .momentum = epoch < options_.epochs ? options_.momentum : 0.0});
  }

  Backend& backend_;
  const TrainOptions& options_;
  Objective objective_;
  const Dataset& data_;
  Table users_;
  Table items_;
  std::unique_ptr<Buffer> grid_;
};

class OneProcess : public testing::TestWithParam<Work> {};

TEST_P(OneProcess, TrainsByTheSolversPlainSteps) {
  const TrainOptions options = options_of(GetParam());
  const Dataset data = data_of(GetParam());
  for (const unsigned threads : {1U, 3U}) {
    ThreadPool pool(threads);
    const auto backend = make_cpu_backend(pool);
    const TrainResult result = train(*backend, data, nullptr, nullptr, options, std::nullopt, {}, {});
    Objective objective = options.objective;
    objective.mean = result.mean;
    PlainEpochs plain(*backend, data, options, objective);
    plain.run();
    EXPECT_TRUE(same_bytes(result.users, plain.factors(Side::kUsers))) << threads << " threads";
    EXPECT_TRUE(same_bytes(result.items, plain.factors(Side::kItems))) << threads << " threads";
    EXPECT_EQ(result.epochs.back().loss, plain.loss()) << threads << " threads";
  }
}

TEST_P(OneProcess, UsesTheDataWhereItLiesAndReadsFactorsOnceAnEpoch) {
  const TrainOptions options = options_of(GetParam());
  const Dataset data = data_of(GetParam());
  test::RecordingBackend backend;
  (void)train(backend, data, nullptr, nullptr, options, std::nullopt, {}, {});
  EXPECT_THAT(backend.entries_loaded,
              testing::ElementsAre(data.by_user().columns.data(), data.by_item().columns.data()));
  EXPECT_EQ(backend.rows_read, options.epochs * (700U + 300U));
}

INSTANTIATE_TEST_SUITE_P(All, OneProcess, testing::ValuesIn(kWork), [](const auto& work) { return work.param.name; });

TEST(OneProcessMeasures, HeldOutEntriesWhereTheyLie) {
  const Dataset data = planted_data();
  const HeldOut held_out = test::held_out_of(150, 90, {{0, 1, 3.0F}, {1, 2, 2.0F}});
  TrainOptions options = options_of(kWork[0]);
  options.metrics = {parse_metric("rmse")};
  test::RecordingBackend backend;
  (void)train(backend, data, &held_out, &held_out, options, std::nullopt, {}, {});
  EXPECT_THAT(backend.entries_measured, testing::SizeIs(2 * options.epochs));
  EXPECT_THAT(backend.entries_measured, testing::Each(held_out.known.columns.data()));
}

TEST(OneProcessStops, BeforeTheNextStep) {
  std::stop_source source;
  test::RecordingBackend backend;
  std::size_t steps = 0;
  TrainObserver observer;
  observer.on_step = [&](std::uint32_t epoch, double) {
    ++steps;
    if (epoch == 2) source.request_stop();
  };
  const TrainResult result = train(backend, planted_data(), nullptr, nullptr, options_of(kWork[0]), std::nullopt,
                                   observer, source.get_token());
  EXPECT_TRUE(result.was_stopped);
  EXPECT_EQ(result.kept_epoch, 1U);
  EXPECT_EQ(steps, backend.steps.size());
  EXPECT_EQ(backend.steps.back().rows.begin, 0U) << "the first step of the second epoch is the last";
}

}  // namespace
}  // namespace concerto
