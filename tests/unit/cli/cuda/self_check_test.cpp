// The GPU self-check in the emulator: it passes on sound kernels, and catches planted faults before a model is harmed.
#include "machine/self_check.hpp"

#include <map>

#include <gmock/gmock.h>

#include "concerto/base/file.hpp"

#include "faults.hpp"
#include "machine/engine.hpp"
#include "unit/cli/program.hpp"

namespace concerto {
namespace {

using testing::ContainsRegex;
using testing::HasSubstr;
using testing::Not;

class GpuSelfCheck : public test::ProgramTest {
 protected:
  using Solver = MemoryShape::Solver;

  void SetUp() override {
    forget_gpu_checks();
    write_ratings("ratings.txt");
  }
  void TearDown() override {
    simt::plant_fault(simt::Fault::kNone);
    simt::skip_kernel("");
    forget_gpu_checks();
  }

  test::Finished train(const std::vector<std::string>& settings) { return test::run(train_arguments(settings)); }

  /// Returns the files of the model, except for the manifest, which contains the configuration.
  [[nodiscard]] std::map<std::string, std::string> model_files() const {
    std::map<std::string, std::string> files;
    for (const auto& entry : std::filesystem::directory_iterator(path("model"))) {
      if (entry.path().filename() != "manifest.json") files[entry.path().filename()] = read_file(entry.path());
    }
    return files;
  }
};

TEST_F(GpuSelfCheck, SoundKernelsPass) {
  for (const Gather gather : {Gather::kBf16, Gather::kFp32}) {
    const CudaOptions options{.gather = gather, .deterministic = gather == Gather::kFp32};
    EXPECT_EQ(check_gpu_ranking(options), "");
    for (const Solver solver : {Solver::kCg, Solver::kCholesky, Solver::kSubspace, Solver::kSgd}) {
      for (const std::uint32_t rank : {1U, 3U, 40U}) {
        MemoryShape shape{.rank = rank, .biases = true, .solver = solver, .slice = 16, .sums_systems = true};
        EXPECT_EQ(check_gpu_solver(options, shape), "");
        if (solver == Solver::kSgd) continue;
        shape.biases = false;
        shape.is_implicit = true;
        shape.values = rank == 3;
        EXPECT_EQ(check_gpu_solver(options, shape), "");
      }
    }
  }
}

TEST_F(GpuSelfCheck, SoundKernelsOfJobsAndFeaturesPass) {
  for (const Solver solver : {Solver::kCg, Solver::kCholesky, Solver::kSgd, Solver::kSoftmax}) {
    for (const std::uint32_t rank : {2U, 16U}) {
      const bool is_implicit = rank == 2 && solver != Solver::kSgd;
      EXPECT_EQ(
          check_gpu_training({}, {.rank = rank, .biases = !is_implicit, .is_implicit = is_implicit, .solver = solver},
                             {true, true}),
          "");
    }
  }
}

TEST_F(GpuSelfCheck, NoticesAKernelThatDoesNothing) {
  for (const char* kernel :
       {"descend_light_rows", "interleave_matrices", "sum_product_segments", "add_product_segments",
        "advance_items",      "apply_results",       "mirror_triangle",      "pack_systems",
        "sum_groups",         "pack_runs",           "unpack_runs",          "add_parts",
        "subtract_values",    "draw_runs",           "find_not_finite",      "digest_runs",
        "measure_lists",      "score_unknown",       "weigh_feature_rows",   "sum_feature_segments",
        "advance_map",        "measure_map",         "predict_feature_rows"}) {
    simt::skip_kernel(kernel);
    forget_gpu_checks();
    EXPECT_THAT(check_gpu_training({}, {.rank = 4, .is_implicit = true}, {true, true}),
                HasSubstr("failed its self-check"))
        << kernel;
  }
}

TEST_F(GpuSelfCheck, CoversLongRowsAndLargeRanksIfTheRunHasThem) {
  const std::uint64_t giants = simt::blocks_run("solve_giant_rows");
  EXPECT_EQ(check_gpu_solver({}, {.users = 8192, .rank = 16}), "");
  EXPECT_EQ(simt::blocks_run("solve_giant_rows"), giants);
  EXPECT_EQ(check_gpu_solver({}, {.users = 8193, .rank = 16}), "");
  EXPECT_EQ(simt::blocks_run("solve_giant_rows"), giants + 1);
  EXPECT_EQ(check_gpu_solver({}, {.users = 1000000, .rank = 8192, .is_implicit = true}), "");
  EXPECT_EQ(check_gpu_solver({}, {.users = 1000000, .rank = 8192, .solver = Solver::kSgd}), "");
}

TEST_F(GpuSelfCheck, CoversScreeningAndItsFallback) {
  const std::uint64_t rescored = simt::blocks_run("rescore_lists");
  const std::uint64_t selected = simt::blocks_run("select_best");
  EXPECT_EQ(check_gpu_ranking({}), "");
  EXPECT_GT(simt::blocks_run("rescore_lists"), rescored);
  EXPECT_GT(simt::blocks_run("select_best") - selected, simt::blocks_run("rescore_lists") - rescored);
}

TEST_F(GpuSelfCheck, EachProblemIsSolvedOnce) {
  EXPECT_EQ(check_gpu_solver({}, {.users = 10, .rank = 8}), "");
  simt::plant_fault(simt::Fault::kNoKernelImage);
  EXPECT_EQ(check_gpu_solver({}, {.users = 20, .rank = 8}), "");
  EXPECT_THAT(check_gpu_solver({}, {.users = 20, .rank = 9}), HasSubstr("no kernel image"));
  EXPECT_THAT(check_gpu_solver({.gather = Gather::kFp32}, {.users = 20, .rank = 8}), HasSubstr("no kernel image"));
}

TEST_F(GpuSelfCheck, AutoWarnsAndTrainsTheModelOfTheCpu) {
  for (const std::string solver : {"solver.kind=als", "solver.inner=cholesky", "solver.kind=subspace"}) {
    ASSERT_EQ(train({solver, "model.rank=20", "compute.backend=cpu"}).status, 0);
    const auto expected = model_files();
    for (const simt::Fault fault : {simt::Fault::kWrongFragmentLayout, simt::Fault::kNoKernelImage}) {
      simt::plant_fault(fault);
      forget_gpu_checks();
      std::filesystem::remove_all(path("model"));
      const test::Finished finished = train({solver, "model.rank=20"});
      ASSERT_EQ(finished.status, 0) << finished.err;
      EXPECT_THAT(finished.err, ContainsRegex("warning: the GPU failed its self-check in .*using the CPU instead"));
      EXPECT_THAT(finished.err, ContainsRegex("running on cpu: .*not on the GPU: it failed its self-check"));
      EXPECT_TRUE(model_files() == expected) << solver;
    }
  }
}

TEST_F(GpuSelfCheck, CudaFailsWithAReport) {
  const std::pair<simt::Fault, std::string> cases[] = {
      {simt::Fault::kWrongFragmentLayout,
       "solve_rows, row [0-9]+, column [0-9]+: expected [-0-9.e]+, actual .* [(]problem: ALS with cg, 20 factors"},
      {simt::Fault::kNoKernelImage, "CUDA error in kernel [a-z_]+: no kernel image"}};
  for (const auto& [fault, pattern] : cases) {
    simt::plant_fault(fault);
    forget_gpu_checks();
    const test::Finished finished = train({"model.rank=20", "solver.inner=cg", "compute.backend=cuda"});
    EXPECT_EQ(finished.status, 1);
    ASSERT_EQ(finished.errors().size(), 1U) << finished.err;
    EXPECT_THAT(finished.errors()[0], ContainsRegex(pattern));
    EXPECT_THAT(finished.errors()[0], HasSubstr("cuda: host machine, "));
    EXPECT_THAT(finished.errors()[0], HasSubstr("Concerto " CONCERTO_VERSION));
    EXPECT_FALSE(std::filesystem::exists(path("model")));
  }
}

TEST_F(GpuSelfCheck, ListsAreThoseOfTheCpuWithAndWithoutAFault) {
  ASSERT_EQ(train({"model.rank=20", "compute.backend=cpu"}).status, 0);
  write("new.txt", "100 0 5\n100 1 4\n100 7 1\n");
  const auto recommend = [&](const std::string& backend) {
    return test::run({"recommend", path("model"), "--history", path("new.txt"), "--top", "3", "--backend", backend});
  };
  const test::Finished cpu = recommend("cpu");
  ASSERT_EQ(cpu.status, 0) << cpu.err;
  EXPECT_THAT(recommend("auto").err, Not(HasSubstr("self-check")));
  simt::plant_fault(simt::Fault::kNoKernelImage);
  forget_gpu_checks();
  const test::Finished automatic = recommend("auto");
  EXPECT_THAT(automatic.err, HasSubstr("warning: the GPU failed its self-check"));
  EXPECT_EQ(automatic.out, cpu.out);
  EXPECT_EQ(recommend("cuda").status, 1);
}

TEST_F(GpuSelfCheck, OnlyFoldInLeavesTheGpuIfOnlyItsSolverFails) {
  const Log log;
  Engine engine(ComputeConfig{}, log);
  EXPECT_EQ(&engine.fold_in_backend({20, 8, false}, {}), &engine.backend());
  simt::plant_fault(simt::Fault::kNoKernelImage);
  EXPECT_EQ(engine.fold_in_backend({20, 9, false}, {}).name(), "cpu");
  EXPECT_EQ(engine.backend().name(), "cuda");
}

TEST_F(GpuSelfCheck, DoctorRunsIt) {
  EXPECT_THAT(test::run({"doctor"}).out, HasSubstr("the self-check passed"));
  simt::plant_fault(simt::Fault::kWrongFragmentLayout);
  forget_gpu_checks();
  std::vector<std::string> arguments = train_arguments({"model.rank=20", "solver.kind=als"});
  arguments[0] = "doctor";
  const test::Finished automatic = test::run(arguments);
  EXPECT_EQ(automatic.status, 0) << automatic.out << automatic.err;
  EXPECT_THAT(automatic.out, HasSubstr("the GPU failed its self-check in solve_rows"));
  arguments.insert(arguments.end(), {"--set", "compute.backend=cuda"});
  const test::Finished named = test::run(arguments);
  EXPECT_NE(named.status, 0);
  EXPECT_THAT(named.out, HasSubstr("the GPU failed its self-check in solve_rows"));
}

}  // namespace
}  // namespace concerto
