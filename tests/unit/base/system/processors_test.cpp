// Control groups as machines and containers show them, the quota in them, and the threads that follow.
#include "base/system/processors.hpp"

#include <optional>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "base/system/control_groups.hpp"
#include "support/planted_system.hpp"

namespace concerto::test {
namespace {

constexpr const char* kUnifiedMount = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";

void plant_old_quota(const PlantedSystem& system, const std::string& folder, const std::string& quota_us) {
  system.plant(folder + "/cpu.cfs_quota_us", quota_us);
  system.plant(folder + "/cpu.cfs_period_us", "100000");
}

TEST(ProcessorQuota, IsTheLeastOfNestedGroups) {
  const PlantedSystem system("0::/pods/pod:1/box", kUnifiedMount);
  system.plant("cg/pods/pod:1/box/cpu.max", "max 100000");
  system.plant("cg/pods/other/cpu.max", "1000 100000");
  EXPECT_EQ(processor_quota(system.root()), std::nullopt);
  system.plant("cg/pods/cpu.max", "400000 100000");
  system.plant("cg/pods/pod:1/cpu.max", "125000 50000");
  EXPECT_EQ(processor_quota(system.root()), 2.5);
  const std::vector<ControlGroup> groups = control_groups("memory", system.root());
  ASSERT_EQ(groups.size(), 4U);
  EXPECT_EQ(groups.front(), (ControlGroup{system.root() / "cg/pods/pod:1/box", true}));
  EXPECT_EQ(groups.back().folder, system.root() / "cg");
}

TEST(ProcessorQuota, InACgroupNamespace) {
  const PlantedSystem system("0::/", kUnifiedMount);
  system.plant("cg/cpu.max", "150000 100000");
  EXPECT_EQ(processor_quota(system.root()), 1.5);
  system.plant("proc/self/cgroup", "0::/../elsewhere");  // moved out of it
  EXPECT_EQ(processor_quota(system.root()), std::nullopt);
}

TEST(ProcessorQuota, OfVersionOneBesideOtherControllersAndVersionTwo) {
  const PlantedSystem system("0::/job\n5:cpuset:/set\n3:cpuacct,cpu:/job/step",
                             std::string(kUnifiedMount) +
                                 "\n31 24 0:27 / /sets rw - cgroup cgroup rw,cpuset"
                                 "\n32 24 0:28 / /cpu,cpuacct rw - cgroup cgroup rw,cpuacct,cpu");
  plant_old_quota(system, "sets/job/step", "1000");
  plant_old_quota(system, "cpu,cpuacct/job/step", "-1");
  EXPECT_EQ(processor_quota(system.root()), std::nullopt);
  plant_old_quota(system, "cpu,cpuacct/job", "50000");
  EXPECT_EQ(processor_quota(system.root()), 0.5);
}

TEST(ProcessorQuota, InAContainerThatHasTheMachinesNameForItsGroup) {
  const PlantedSystem system(R"(3:cpu:/box\x2d1/inner)",
                             R"(32 24 0:28 /box\134x2d1 /my\040cpu ro - cgroup none rw,cpu)");
  plant_old_quota(system, "my cpu", "300000");
  plant_old_quota(system, "my cpu/inner", "200000");
  EXPECT_EQ(processor_quota(system.root()), 2.0);
  system.plant("proc/self/cgroup", R"(3:cpu:/box\x2d12)");
  EXPECT_EQ(processor_quota(system.root()), std::nullopt);
}

TEST(ProcessorQuota, WhatCannotBeReadIsNone) {
  const PlantedSystem system("0::/", kUnifiedMount);
  EXPECT_EQ(processor_quota(system.root() / "absent"), std::nullopt);
  for (const char* text : {"", "100000", "1 0", "0 1", "-5 -5", "nan 1", "99999999999999999999999 1"}) {
    system.plant("cg/cpu.max", text);
    EXPECT_EQ(processor_quota(system.root()), std::nullopt) << text;
  }
}

TEST(ProcessorQuota, DamagedListsGiveTheQuotaOrNone) {
  const PlantedSystem system("", "");
  system.plant("cg/a/cpu.max", "150000 100000");
  unsigned found = 0;
  for (unsigned seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    const auto damaged = [&](std::string text) {
      const std::string marks = " :/\\,-0\n";
      return text.replace(random() % text.size(), random() % 3, random() % 3, marks[random() % marks.size()]);
    };
    system.plant("proc/self/cgroup", damaged("4:memory:/m\n0::/a/b"));
    system.plant("proc/self/mountinfo", damaged(kUnifiedMount));
    const std::optional<double> quota = processor_quota(system.root());
    EXPECT_EQ(quota.value_or(1.5), 1.5) << seed;
    if (quota) ++found;
  }
  EXPECT_GT(found, 0U);
  EXPECT_LT(found, 300U);
}

TEST(ChosenThreads, SayWhatLimitsThem) {
  const auto chosen = [](const Processors& processors, unsigned ranks) {
    return describe(choose_threads(processors, ranks));
  };
  EXPECT_EQ(chosen({16, 16, {}}, 1), "16 threads: 16 CPU cores");
  EXPECT_EQ(chosen({16, 16, {}}, 4), "4 threads: 16 CPU cores, shared by 4 workers");
  EXPECT_EQ(chosen({16, 4, {}}, 4), "4 threads: 16 CPU cores, shared by 4 workers");
  EXPECT_EQ(chosen({1, 1, {}}, 4), "1 thread: 1 CPU core, shared by 4 workers");
  EXPECT_EQ(chosen({16, 2, 8.0}, 1), "2 threads: bound to 2 of 16 CPU cores");
  EXPECT_EQ(chosen({2, 2, 1.5}, 1), "2 threads: a CPU quota of 1.5 on 2 CPU cores");
  EXPECT_EQ(chosen({64, 64, 0.01}, 1), "1 thread: a CPU quota of 0.01 on 64 CPU cores");
  EXPECT_EQ(chosen({64, 32, 6.0}, 2), "3 threads: a CPU quota of 6 on 64 CPU cores, shared by 2 workers");
}

}  // namespace
}  // namespace concerto::test
