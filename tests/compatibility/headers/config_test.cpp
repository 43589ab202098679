// The headers of config, used as release 0.1.0 declared them.
#include "concerto/config/config.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "config/toml/sweep.hpp"
#include "user_data.hpp"

namespace {

constexpr const char* kRun = R"([data]
train = "ratings.txt"
[data.split]
test = 0.1
by = "user"
[model]
rank = 16
biases = true
[solver]
kind = "sgd"
stop_after = 2
[evaluate]
metrics = ["mae", "recall@10"]
[output]
model = "a.model"
)";

TEST(Configurations, AreReadFromFileAndText) {
  const user::Scratch scratch;
  const std::vector<std::string> overrides{"data.validation=0.2", "solver.epochs=7"};
  const concerto::Config read = concerto::load_config(scratch.write("run.toml", kRun), overrides);
  const concerto::Config config = concerto::parse_config(kRun, "run.toml", overrides, concerto::ConfigUse::kTraining);
  EXPECT_EQ(concerto::config_to_json(read), concerto::config_to_json(config));
  EXPECT_EQ(config.data.train, "ratings.txt");
  ASSERT_TRUE(config.data.split.has_value());
  EXPECT_EQ(config.data.split->test, 0.1);
  EXPECT_EQ(config.data.split->by, "user");
  EXPECT_EQ(config.data.split->seed, 1U);
  EXPECT_EQ(config.data.validation_share, 0.2);
  EXPECT_EQ(config.data.duplicates, "last");
  EXPECT_EQ(config.model.rank, 16U);
  EXPECT_EQ(config.model.bias_regularization, config.model.regularization);
  EXPECT_EQ(config.solver.epochs, 7U);
  EXPECT_EQ(config.solver.stop_metric, "mae");
  EXPECT_EQ(config.evaluate.metrics, (std::vector<std::string>{"mae", "recall@10"}));
  EXPECT_EQ(config.output.model, "a.model");

  const std::vector<std::string> levels{"solver.stop_after=", "replication.level=eventual",
                                        "replication.items.level=bounded"};
  const concerto::ReplicationConfig replication = concerto::parse_config(kRun, "run.toml", levels).replication;
  EXPECT_EQ(replication.level, "eventual");
  EXPECT_EQ(replication.items.level, "bounded");
}

TEST(Configurations, ErrorsNameThePlace) {
  try {
    (void)concerto::parse_config("[model]\nrang = 3\n", "run.toml", {}, concerto::ConfigUse::kAny);
    FAIL() << "an unknown key was taken";
  } catch (const concerto::Error& error) {
    EXPECT_EQ(error.code(), concerto::ErrorCode::kBadInput);
    EXPECT_NE(std::string(error.what()).find("run.toml:2"), std::string::npos);
  }
}

TEST(Configurations, HaveAStructForEachTable) {
  concerto::Config config;
  concerto::DataConfig& data = config.data;
  data.train = "a";
  data.test = "b";
  data.validation_file = "c";
  data.format = "text";
  data.min_value = 1.0;
  data.users = 3;
  data.items = 4;
  data.split = concerto::SplitConfig{};
  data.split.reset();
  concerto::ModelConfig& model = config.model;
  model.objective = "implicit";
  model.regularization_exponent = 0.5;
  model.values = "weight";
  model.alpha = 2.0;
  model.unobserved_weight.reset();
  model.confidence = "product";
  model.nonnegative = false;
  model.seed = 2;
  model.init_stddev = 0.2;
  model.warm_start = "d";
  concerto::SolverConfig& solver = config.solver;
  solver.kind = "als";
  solver.inner = "cg";
  solver.cg_steps = 4;
  solver.slice = 8;
  solver.momentum = 0.1;
  solver.learning_rate = 0.1;
  solver.decay = 0.1;
  concerto::ComputeConfig& compute = config.compute;
  compute.backend = "cpu";
  compute.threads = 2;
  compute.deterministic = true;
  compute.gather = "fp32";
  compute.memory_limit_bytes = 1 << 30;
  concerto::ReplicationConfig& replication = config.replication;
  replication.max_lag = 1;
  replication.collective = "grams";
  replication.rounds = 4;
  replication.digest_every = 1;
  replication.window_kib = 64;
  replication.precision = "fp32";
  replication.sample_seconds = 0.5;
  concerto::TableReplicationConfig& users = replication.users;
  users.level = "same";
  users.max_lag = 3;
  concerto::ClusterConfig& cluster = config.cluster;
  cluster.store = "embedded";
  cluster.collectives = "gloo";
  cluster.network_interface = "lo";
  cluster.channel_port = 0;
  cluster.channel_reached_at = "";
  cluster.meet_limit_ms = cluster.operation_limit_ms = 1000;
  cluster.heartbeat_ms = 100;
  cluster.dead_after_ms = cluster.stalled_after_ms = 2000;
  concerto::SecurityConfig& security = config.security;
  security.trusted_fabric = security.plain_channel = false;
  security.authority = security.certificate = security.private_key = security.credentials = "";
  concerto::EvaluateConfig& evaluate = config.evaluate;
  evaluate.every = 2;
  evaluate.clip = "range";
  concerto::OutputConfig& output = config.output;
  output.report = "e";
  output.versions = "f";
  concerto::EmulationConfig& emulation = config.emulation;
  emulation.pace = emulation.slow_factor = emulation.slow_share = 1.0;
  emulation.slow_ranks = 0;
  emulation.seed = 1;

  const concerto::Config whole = concerto::resolve_defaults(config);
  EXPECT_EQ(whole.data.duplicates, "sum");
  EXPECT_TRUE(whole.model.regularization.has_value());
  EXPECT_FALSE(whole.evaluate.metrics.empty());
}

TEST(Configurations, KeysAreListed) {
  const std::vector<concerto::ConfigKey>& keys = concerto::config_keys();
  const auto rank = std::ranges::find(keys, "model.rank", &concerto::ConfigKey::name);
  ASSERT_NE(rank, keys.end());
  EXPECT_EQ(rank->default_text, "64");
  EXPECT_FALSE(rank->help.empty());
}

TEST(Sweeps, AreReadFromFileAndText) {
  const std::string text = R"(name = "small"
about = "a try"
repeats = 2
target_within = 0.01
train = "run.toml"
settings = ["compute.threads=1"]
[[level]]
name = "strong"
[[level]]
name = "eventual"
settings = ["replication.level=eventual"]
[[case]]
name = "slow"
title = "One slow"
about = "of two"
ranks = 2
settings = ["emulation.slow_ranks=1"]
baseline = "strong"
limits = [{level = "eventual", at_most = 0.6, aim = 0.5}]
[case.network]
delay_ms = 1.0
jitter_ms = 0.5
rate_mbit = 100.0
compute_to_bytes = 2.0
)";
  const user::Scratch scratch;
  EXPECT_EQ(concerto::load_sweep(scratch.write("sweep.toml", text)).name, "small");
  const concerto::Sweep sweep = concerto::parse_sweep(text, "sweep.toml");
  EXPECT_EQ(sweep.about, "a try");
  EXPECT_EQ(sweep.repeats, 2U);
  EXPECT_EQ(sweep.target_within, 0.01);
  EXPECT_EQ(sweep.train, "run.toml");
  EXPECT_EQ(sweep.settings.size(), 1U);
  ASSERT_EQ(sweep.cases.size(), 1U);
  const concerto::SweepCase& slow = sweep.cases[0];
  EXPECT_EQ(slow.name + slow.title + slow.about, "slowOne slowof two");
  EXPECT_EQ(slow.ranks, 2U);
  EXPECT_EQ(slow.settings.size(), 1U);
  EXPECT_EQ(slow.baseline, "strong");
  ASSERT_EQ(slow.limits.size(), 1U);
  const concerto::SweepLimit& limit = slow.limits[0];
  EXPECT_EQ(limit.level, "eventual");
  EXPECT_EQ(limit.at_most, 0.6);
  EXPECT_EQ(limit.aim, 0.5);
  ASSERT_TRUE(slow.network.has_value());
  const concerto::SweepNetwork& network = *slow.network;
  EXPECT_EQ(network.delay_ms + network.jitter_ms + network.rate_mbit + network.compute_to_bytes, 103.5);
  ASSERT_EQ(slow.levels.size(), 2U);
  const concerto::SweepLevel& level = slow.levels[1];
  EXPECT_EQ(level.name, "eventual");
  EXPECT_EQ(level.settings.size(), 1U);
  EXPECT_TRUE(concerto::is_decided_by_runner("output.model=x", false));
  EXPECT_FALSE(concerto::is_decided_by_runner("model.rank=4", true));
}

}  // namespace
