// Room for a run: memory within control groups and among ranks, and the disk against models that are really written.
#include <filesystem>
#include <fstream>
#include <string>

#include <gmock/gmock.h>

#include "config/train_options.hpp"
#include "load/training_data.hpp"
#include "machine/machine.hpp"
#include "machine/memory.hpp"
#include "run/disk_space.hpp"
#include "run/run.hpp"
#include "support/planted_system.hpp"
#include "unit/model/model_support.hpp"

namespace concerto::test {
namespace {

constexpr const char* kPlantedMemory = "MemTotal:  100 kB\nMemAvailable:  50 kB";

TEST(MemoryRoom, TheTightestGroupCountsAndCachedFilesAreFree) {
  const PlantedSystem system("0::/pod/box", "30 24 0:26 / /cg rw - cgroup2 cgroup2 rw");
  system.plant("proc/meminfo", kPlantedMemory);
  system.plant("cg/pod/box/memory.max", "max");
  system.plant("cg/pod/box/memory.current", "5000");
  EXPECT_EQ(memory_capacity_bytes(system.root()), 102400U);
  EXPECT_EQ(available_memory_bytes(system.root()), 51200U);
  system.plant("cg/pod/memory.max", "9000");
  system.plant("cg/pod/memory.current", "8000");
  system.plant("cg/pod/memory.stat", "anon 7670\ninactive_file 300\nactive_file 30");
  EXPECT_EQ(memory_capacity_bytes(system.root()), 9000U);
  EXPECT_EQ(available_memory_bytes(system.root()), 1330U);
}

TEST(MemoryRoom, VersionOneTellsOfALimitAboveTheContainer) {
  const PlantedSystem system("4:memory:/pod/box", "30 24 0:26 /pod/box /cg rw - cgroup cgroup rw,memory");
  system.plant("proc/meminfo", kPlantedMemory);
  system.plant("cg/memory.limit_in_bytes", "9223372036854771712");
  system.plant("cg/memory.usage_in_bytes", "8000");
  system.plant("cg/memory.stat", "inactive_file 1\nhierarchical_memory_limit 9000\ntotal_inactive_file 300");
  EXPECT_EQ(memory_capacity_bytes(system.root()), 9000U);
  EXPECT_EQ(available_memory_bytes(system.root()), 1300U);
}

TEST(MemoryRoom, RanksOfAMachineAreJudgedTogether) {
  const std::uint64_t need = memory_capacity_bytes() / 1000;
  EXPECT_NO_THROW(require_memory(need, {}, "training", ""));
  EXPECT_THAT(message_of([&] { require_memory(need, {.ranks = 1001}, "training", ""); }),
              testing::HasSubstr("is available to each of the 1001 workers that share the "));
}

/// Trains on ids that begin so, and compares the files of the model with what was predicted.
void expect_predicted_size(const std::string& objective, const std::string& id_prefix) {
  const TemporaryFolder folder;
  Config config = make_config({{"model.objective", objective}});
  config.model.rank = 5;
  config.output.keep_seen = false;
  config.solver.epochs = 1;
  config.compute.backend = "cpu";
  config.data.train = folder / "ratings.txt";
  {
    std::ofstream file(config.data.train);
    for (int k = 0; k < 1500; ++k) file << id_prefix << k % 301 * 2 << ' ' << k % 47 << ' ' << 1 + k % 5 << '\n';
  }
  const Log log;
  Engine engine(config.compute, log);
  Run run{TrainingSetup(config), {}, engine, log};
  ModelSize size;
  run.observe = [&](auto...) {
    size = predict_model_size(run.data->train, run.options, config);
    return TrainObserver();
  };
  RunDriver driver(run);
  run_training(run, driver);
  ModelTarget target(folder / "m");
  target.keeps_seen = false;
  save_model(run.model, target);
  EXPECT_EQ(size.bytes(), predict_model_bytes(folder / "m") - std::filesystem::file_size(folder / "m/manifest.json"))
      << objective << ' ' << id_prefix;
  EXPECT_TRUE(disk_of_model(folder / "m").has_old_model);
}

TEST(DiskRoom, ThePredictionIsTheModelWithoutItsManifest) {
  for (const char* id_prefix : {"", "7000000000", "customer-"}) {
    for (const char* objective : {"explicit", "implicit"}) expect_predicted_size(objective, id_prefix);
  }
}

TEST(DiskRoom, IsThatOfTheFolderToWhichALinkLeads) {
  const TemporaryFolder folder;
  std::filesystem::create_directories(folder / "large/model");
  std::filesystem::create_directory_symlink(folder / "large/model", folder / "link");
  for (const char* model : {"link", "link/", "large/new", "large/new/"}) {
    EXPECT_EQ(disk_of_model(folder / model).folder, std::filesystem::canonical(folder / "large").string()) << model;
  }
  EXPECT_FALSE(disk_of_model(folder / "absent/model").is_known);
}

TEST(DiskRoom, OnlyWhatCannotFitIsRefused) {
  constexpr std::uint64_t kColumn = 1U << 20U;
  std::string warned;
  const Log log([&](LogLevel, const std::string& line) { warned += line; });
  const auto answer = [&](const ModelDisk& disk) {
    return message_of([&] { require_disk_space({9, kColumn, kColumn}, disk, log); });
  };
  EXPECT_EQ(answer({"/data", true, 10 * kColumn}), "no error");
  EXPECT_EQ(answer({"/data", false, 0}), "no error");
  EXPECT_EQ(answer({"/data", true, 5 * kColumn}),
            "output.model: the model needs 10.0 MiB, and 5.0 MiB is free in /data; free up 5.1 MiB, lower "
            "model.rank to 3, or put output.model on another disk");
  EXPECT_THAT(answer({"/data", true, 0}), testing::HasSubstr("free up 10.1 MiB, or put"));
  EXPECT_EQ(warned, "");
  EXPECT_EQ(answer({"/data", true, kColumn, true}), "no error");
  EXPECT_THAT(warned, testing::HasSubstr("unless the file system compresses the model"));
}

}  // namespace
}  // namespace concerto::test
