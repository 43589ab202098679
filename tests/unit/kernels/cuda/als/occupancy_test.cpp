// Holds the resident warps of the row solvers against tests/cuda/ptxas_budgets.toml. The shapes of the thread blocks
// are those that the backend launches, and the registers are the budgets that the compiler is held to.
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <regex>
#include <string>

#include <gtest/gtest.h>
#include <toml++/toml.h>

#include "als/rows/row_solver.cuh"

namespace concerto::cuda {
namespace {

std::int64_t rounded_up(std::int64_t value, std::int64_t unit) {
  return (value + unit - 1) / unit * unit;
}

std::int64_t resident_warps(const toml::table& gpu, const LaunchShape& shape, std::int64_t registers) {
  const auto limit = [&gpu](const char* name) { return gpu[name].value<std::int64_t>().value(); };
  const std::int64_t warps = shape.block / 32;
  const std::int64_t shared = rounded_up(static_cast<std::int64_t>(shape.shared_bytes), 256) + limit("reserved");
  const std::int64_t by_registers = 4 * (16384 / (32 * rounded_up(registers, 8)));  // Each quarter has its own.
  return warps * std::min({limit("blocks"), std::min(limit("warps"), by_registers) / warps, limit("shared") / shared});
}

std::map<std::string, LaunchShape> shapes_at_64_factors() {
  const auto of = [](const RowKernels& kernels) { return LaunchShape{1, 1, kernels.threads, kernels.shared_bytes}; };
  return {{"solve_medium_rows<64u, float, Weights>", of(row_kernels_of_width<64>(false, false))},
          {"solve_medium_rows<64u, unsigned short, Weights>", of(row_kernels_of_width<64>(true, false))},
          {"solve_giant_rows<64u>", of(row_kernels_of_width<64>(false, true))},
          {"descend_light_rows<64u, float>", {1, 1, 32, kDescentBytes}},
          {"solve_light_rows<float>", {1, 1, kLightThreads, light_bytes(64, 64 / 3)}}};
}

TEST(Occupancy, RowSolversKeepTheirResidentWarps) {
  const char* const source = std::getenv("CONCERTO_SOURCE");
  ASSERT_NE(source, nullptr) << "set CONCERTO_SOURCE to the root of the sources";
  const toml::table file = toml::parse_file((std::filesystem::path(source) / "tests/cuda/ptxas_budgets.toml").string());
  const toml::array& budgets = *file["budget"].as_array();
  for (const auto& [name, shape] : shapes_at_64_factors()) {
    const auto budget = std::ranges::find_if(budgets, [&kernel = name](const toml::node& one) {
      return std::regex_match(kernel, std::regex((*one.as_table())["kernel"].value_or("")));
    });
    ASSERT_NE(budget, budgets.end()) << name;
    const auto registers = (*budget->as_table())["registers"];
    ASSERT_TRUE(file["resident_warps"][name].is_table()) << name;
    for (const auto& [gpu, least] : *file["resident_warps"][name].as_table()) {
      const toml::table& limits = *file["multiprocessor"][gpu].as_table();
      const std::int64_t allowed = registers[limits["code"].value_or("")].value_or(registers["sm_80"].value_or(255));
      const std::int64_t warps = resident_warps(limits, shape, allowed);
      EXPECT_EQ(warps, least.value_or(0)) << name << " on " << gpu;
      EXPECT_GE(warps, 8) << name << " on " << gpu;
    }
  }
}

}  // namespace
}  // namespace concerto::cuda
