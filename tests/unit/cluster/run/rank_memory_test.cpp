// What a rank is told that has no room for what surviving a loss takes.
#include "cluster/run/rank_memory.hpp"

#include <cstdint>
#include <string>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "setup/machine.hpp"
#include "setup/train_options.hpp"
#include "setup/training_memory.hpp"
#include "unit/train/small_data.hpp"

namespace concerto::test {
namespace {

TEST(RankMemory, NamesTheOptionThatDoesWithoutReplicasWhereThatHelps) {
  const Dataset data = dataset_of(100'000, 10, {{0, 0, 1.0F}});
  TrainOptions options;
  options.solver = SolverKind::kSgd;
  options.rank = 1024;
  Config config;
  config.compute.backend = "cpu";
  config.compute.threads = 1;
  const Log log;
  Engine engine(config.compute, log);
  const auto refusal = [&](std::uint64_t room, bool is_elastic) -> std::string {
    config.compute.memory_limit_bytes = resident_bytes() + room;
    try {
      require_rank_memory(config, options, data, engine, 2, 1, is_elastic);
    } catch (const Error& error) {
      return error.what();
    }
    return "";
  };
  const MemoryShape shape = memory_shape(options, data, 1);
  const std::uint64_t plain = predict_host_bytes(config, shape, "cpu") + predict_rank_bytes(config, shape, 2);
  const std::uint64_t more = predict_elastic_bytes(config, shape, 2);
  EXPECT_EQ(refusal(plain + 2 * more, true), "");
  EXPECT_EQ(refusal(plain + more / 2, false), "");
  EXPECT_NE(refusal(plain + more / 2, true).find("--max-restarts 0"), std::string::npos);
  EXPECT_NE(refusal(plain / 2, true).find("model.rank"), std::string::npos);
  EXPECT_EQ(refusal(plain / 2, true).find("--max-restarts"), std::string::npos);
}

}  // namespace
}  // namespace concerto::test
