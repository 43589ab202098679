// The table of keys against everything that is made from it: defaults, JSON, documentation, the committed files.
#include <algorithm>
#include <cstdlib>
#include <set>

#include <gmock/gmock.h>

#include "concerto/base/file.hpp"

#include "config/parsing/snapshot_interval.hpp"
#include "config/toml/sweep.hpp"
#include "config_support.hpp"
#include "table/reader.hpp"

namespace concerto::test {
namespace {

using testing::HasSubstr;
using testing::Not;

/// The repository, or nothing where the test is started by hand without CONCERTO_SOURCE.
std::filesystem::path source_folder() {
  const char* folder = std::getenv("CONCERTO_SOURCE");
  return folder == nullptr ? std::filesystem::path() : std::filesystem::path(folder);
}

const ConfigKey& key(const std::string& name) {
  const auto& keys = config_keys();
  const auto found = std::find_if(keys.begin(), keys.end(), [&](const ConfigKey& one) { return one.name == name; });
  EXPECT_NE(found, keys.end()) << name;
  return *found;
}

TEST(ConfigKeys, AreDistinctAndExplained) {
  std::set<std::string> names;
  for (const ConfigKey& one : config_keys()) {
    EXPECT_TRUE(names.insert(one.name).second) << one.name << " is defined twice";
    EXPECT_FALSE(one.help.empty()) << one.name;
    EXPECT_EQ(one.help.find('\n'), std::string::npos) << one.name;
  }
  EXPECT_TRUE(names.contains("model.rank"));
}

TEST(ConfigKeys, DefaultsShownAreThoseOfADefaultConfig) {
  EXPECT_EQ(key("model.rank").default_text, "64");
  EXPECT_EQ(key("model.regularization").default_text, "");
  EXPECT_EQ(key("model.biases").default_text, "");
  EXPECT_EQ(key("solver.kind").default_text, "");
  EXPECT_EQ(key("solver.momentum").default_text, "0.0");
  EXPECT_EQ(key("data.split.by").default_text, "\"random\"");
  EXPECT_EQ(key("data.train").default_text, "");
  EXPECT_EQ(key("data.split.test").default_text, "");
  EXPECT_EQ(key("data.validation").default_text, "");
  EXPECT_EQ(key("model.alpha").default_text, "");
}

TEST(ConfigKeys, FormatsAreThoseOfTheReaders) {
  for (const std::string& format : file_format_names()) {
    EXPECT_EQ(parse("", {"data.format=" + format}).data.format, format);
  }
  EXPECT_THAT(error_of("", {"data.format=unheard_of"}),
              HasSubstr("is not one of auto, text, adjacency, matrix_market, libmf, npz, json_lines"));
}

TEST(ConfigKeys, WritingEveryDefaultOutChangesNothing) {
  std::string written = "data.train = \"in.txt\"\noutput.model = \"out\"\nmodel.regularization = 0.07\n";
  written += "model.defaults = \"fixed\"\n";
  for (const ConfigKey& one : config_keys()) {
    const bool depends = one.name == "model.values" || one.name == "model.confidence";  // implicit only
    if (one.default_text.empty() || depends || one.name.starts_with("data.split.")) continue;
    written += one.name + " = " + one.default_text + "\n";
  }
  Config plain;
  plain.data.train = "in.txt";
  plain.output.model = "out";
  plain.model.defaults = "fixed";
  EXPECT_EQ(config_to_json(parse_config(written, "run.toml", {})), config_to_json(plain));
}

TEST(ConfigToJson, HasEveryKeyWithDefaultsFilledIn) {
  Config config;
  config.data.train = "in.txt";
  config.output.model = "out";
  EXPECT_EQ(
      config_to_json(config),
      R"({"data":{"train":"in.txt","test":null,"validation":null,"format":"auto","columns":null,"events":null,)"
      R"("event_store":null,"event_position":0,"event_archive":null,)"
      R"("separator":null,)"
      R"("header":"auto","encoding":null,"catalog_encoding":null,"item_separator":"auto","date_order":null,)"
      R"("missing":"error","duplicates":"last",)"
      R"("min_value":null,"max_value":null,"outliers":"cap","min_count":1,"ids":"auto","users":0,"items":0,)"
      R"("item_features":null,"user_features":null,"item_feature_roles":null,"user_feature_roles":null,"split":null},)"
      R"("model":{"objective":"explicit","auto":false,"loss":"squared","rank":64,"defaults":"auto",)"
      R"("feature_regularization":2.0,"feature_strength":0.5,"calibrate":true,"cold_share":null,"cold_scale":1.0,"biases":false,"bias_regularization":null,)"
      R"("regularization":0.07,"regularization_exponent":1.0,"values":"ignore","unobserved_weight":null,)"
      R"("alpha":null,"confidence":"one_plus","temperature":null,"balance":null,"popularity":0.6,)"
      R"("nonnegative":false,"center":true,"seed":1,"init_stddev":0.1,)"
      R"("warm_start":null,"half_life":null,"trend":null,"recency":0.0,"repeats":false,)"
      R"("repeat_weight":0.0,"repeat_half_life":null,"bestseller_weight":0.0},)"
      R"("solver":{"kind":"als","inner":"cg","cg_steps":3,"cg_tolerance":0.0,"slice":128,"negatives":512,)"
      R"("momentum":0.0,"accelerate":false,"epochs":15,"tolerance":0.0,)"
      R"("learning_rate":0.05,"decay":0.0,"value_scale":1.0,"stop_after":0,"stop_metric":null,"refit":false},)"
      R"("compute":{"backend":"auto","threads":0,"deterministic":false,"gather":"auto",)"
      R"("memory_limit_bytes":0},)"
      R"("replication":{"level":"strong","max_lag":2,"layout":"auto","collective":"auto","rounds":0,"digest_every":5,)"
      R"("replicas":2,"window_kib":1024,"precision":"int16","sample_seconds":1.0,)"
      R"("items":{"level":"same","max_lag":2},)"
      R"("users":{"level":"same","max_lag":2},)"
      R"("control":"fixed","placement":"ring",)"
      R"("sentinel":{"max_drift":0.05,"within_ms":2000}},)"
      R"("cluster":{"store":"embedded","collectives":"auto","network_interface":null,"channel_port":0,)"
      R"("channel_reached_at":null,"meet_limit_ms":60000,)"
      R"("operation_limit_ms":120000,"heartbeat_ms":1000,"dead_after_ms":5000,"stalled_after_ms":30000,)"
      R"("store_silence_ms":60000,"ports":null},)"
      R"("security":{"require_encryption":true,"trusted_fabric":false,"plain_channel":false,"authority":null,"certificate":null,)"
      R"("private_key":null,"credentials":null,"at_rest_key":null,"audit_log":null},)"
      R"("evaluate":{"metrics":["rmse","mae"],"every":1,"sampled_users":300,"final_users":0,)"
      R"("clip":"none","item_to_item":false},)"
      R"("output":{"model":"out","keep_seen":true,"report":null,"publish_if":null,"versions":null,"tag":null,)"
      R"("snapshots":null,"snapshot_every":"10m","snapshot_keep":3},)"
      R"("emulation":{"pace":0.0,"slow_ranks":0,"slow_factor":1.0,"slow_share":1.0,"seed":1,"phases":null,)"
      R"("pause_seconds":0.0,"pause_share":0.2}})");
}

TEST(SnapshotKeys, AnIntervalIsEpochsOrATimeAndComesBackAsItWasGiven) {
  for (const std::string literal : {"5", "\"60s\"", "\"1.5 hours\""}) {
    const Config config = parse("checkpoints = \"s\"\ncheckpoint_every = " + literal + "\n");
    const std::string& every = config.output.snapshot_every;
    EXPECT_THAT(config_to_json(config), HasSubstr("\"snapshot_every\":" + literal + ","));
    EXPECT_EQ(parse_config(config_to_toml(config), "again.toml", {}).output.snapshot_every, every);
    EXPECT_EQ(make_config(config_to_settings(config)).output.snapshot_every, every);
    EXPECT_EQ(parse("", {"output.checkpoints=s", "output.checkpoint_every=" + every}).output.snapshot_every, every);
  }
  EXPECT_EQ(parse_snapshot_interval("5").epochs, 5U);
  EXPECT_EQ(parse_snapshot_interval("5").seconds, 0.0);
  EXPECT_EQ(parse_snapshot_interval("2m").epochs, 0U);
  EXPECT_EQ(parse_snapshot_interval("2m").seconds, 120.0);
}

TEST(SnapshotKeys, MessagesNameTheKey) {
  EXPECT_THAT(error_of("checkpoint_keep = 0\n"), HasSubstr("run.toml:5: output.checkpoint_keep must be"));
  EXPECT_THAT(error_of("checkpoint_kep = 1\n"), HasSubstr("did you mean output.checkpoint_keep?"));
}

TEST(SnapshotKeys, WhatCannotBeMeantIsRefused) {
  for (const std::string literal : {"0", "-1", "1.5", "true", "99999999999", "\"\"", "\"0s\"", "\"often\""}) {
    EXPECT_THAT(error_of("checkpoints = \"s\"\ncheckpoint_every = " + literal + "\n"),
                HasSubstr("run.toml:6: output.checkpoint_every "));
  }
  EXPECT_EQ(error_of("checkpoint_every = 2\n"),
            "run.toml:5: output.checkpoint_every needs output.checkpoints, the checkpoint directory");
  EXPECT_EQ(error_of("checkpoint_keep = 2\n"),
            "run.toml:5: output.checkpoint_keep needs output.checkpoints, the checkpoint directory");
  EXPECT_THAT(error_of("checkpoints = \"s\"\ncheckpoint_keep = 0\n"), HasSubstr("must be from 1 to"));
  for (const std::string folder : {"out", "./out/", "out/a/b"}) {
    EXPECT_THAT(error_of("", {"output.checkpoints=" + folder}), HasSubstr("is inside output.model"));
  }
  EXPECT_EQ(parse("", {"output.checkpoints=out.snapshots"}).output.snapshots, "out.snapshots");
}

TEST(VersionKeys, ATagIsTheNameOfAVersion) {
  EXPECT_EQ(parse("", {"output.tag=2026-12-24"}).output.tag, "2026-12-24");
  EXPECT_THAT(error_of("tag = \"../up\"\n"), HasSubstr("run.toml:5: output.tag "));
}

TEST(Columns, AreNamesOrNumbers) {
  const Config config = parse("[data.columns]\nuser = 2\nitem = \"movieId\"\n", {"data.columns.time=4"});
  EXPECT_EQ(config.data.columns.user, "2");
  EXPECT_EQ(config.data.columns.item, "movieId");
  EXPECT_EQ(config.data.columns.time, "4");
  EXPECT_THAT(config_to_json(config),
              HasSubstr(R"("columns":{"user":"2","item":"movieId","value":null,"time":"4","event":null})"));
  EXPECT_THAT(error_of("[data.columns]\nuser = 0\n"), HasSubstr("must be from 1 to"));
  EXPECT_THAT(error_of("[data.columns]\nuser = true\n"), HasSubstr("a column name, or a column number starting at 1"));
}

TEST(Columns, AreGivenOnTheCommandLine) {
  const ColumnsConfig columns = parse_columns("item=3,user=visitor id", "--columns");
  EXPECT_EQ(columns.user, "visitor id");
  EXPECT_EQ(columns.item, "3");
  EXPECT_EQ(columns.value, "");
  for (const char* text : {"", "user", "user=", "users=1", "user=1,", "1,2"}) {
    EXPECT_THROW((void)parse_columns(text, "--columns"), Error) << text;
  }
}

TEST(ConfigToJson, ShowsASplitAndAShare) {
  const std::string json =
      config_to_json(parse("", {"data.split={test = 0.25, by = \"user\"}", "data.validation=0.1"}));
  EXPECT_THAT(json, HasSubstr(R"("split":{"test":0.25,"by":"user","seed":1})"));
  EXPECT_THAT(json, HasSubstr(R"("validation":0.1,)"));
  EXPECT_THAT(config_to_json(parse("", {"data.validation=v.txt"})), HasSubstr(R"("validation":"v.txt",)"));
}

TEST(ConfigToJson, EscapesText) {
  Config config;
  config.data.train = "a\"b\\c\n\x01\x7f d\xc3\xa9 \xff\xed\xa0\x80 \xf0\x9f\x8e\xb5";
  EXPECT_THAT(config_to_json(config),
              HasSubstr("\"train\":\"a\\\"b\\\\c\\n\\u0001\x7f d\xc3\xa9 \uFFFD\uFFFD\uFFFD\uFFFD "
                        "\xf0\x9f\x8e\xb5\""));
  config.data.train = "a\"b\\c\n\x01\x7f d\xc3\xa9";
  EXPECT_EQ(parse_config(config_to_toml(config), "again.toml", {}, ConfigUse::kAny).data.train, config.data.train);
}

TEST(ConfigToJson, NumbersThatJsonLacksAreNull) {
  Config config;
  config.model.regularization = std::numeric_limits<double>::infinity();
  EXPECT_THAT(config_to_json(config), HasSubstr("\"regularization\":null"));
  config.model.regularization = 1e300;
  EXPECT_THAT(config_to_json(config), HasSubstr("\"regularization\":1e+300"));
  config.model.regularization = 0.1 + 0.2;
  EXPECT_THAT(config_to_json(config), HasSubstr("\"regularization\":0.30000000000000004"));
}

/// Every run of a sweep has a configuration that is right.
void check_sweep(const Sweep& sweep) {
  for (const SweepCase& one : sweep.cases) {
    for (const SweepLevel& level : one.levels) {
      std::vector<std::string> settings = sweep.settings;
      settings.insert(settings.end(), one.settings.begin(), one.settings.end());
      settings.insert(settings.end(), level.settings.begin(), level.settings.end());
      const Config config = load_config(sweep.train, settings);
      EXPECT_TRUE(!one.network || config.cluster.collectives == "auto") << one.name << ", " << level.name;
    }
  }
}

TEST(CommittedConfigurations, AreValidAndCommented) {
  if (source_folder().empty()) GTEST_SKIP() << "SKIPPED: CONCERTO_SOURCE does not name the repository";
  std::set<std::string> names;
  for (const auto& file : std::filesystem::directory_iterator(source_folder() / "configs")) {
    if (file.path().extension() != ".toml") continue;
    names.insert(file.path().filename().string());
    EXPECT_EQ(read_file(file.path()).front(), '#') << file.path() << " must say what it is for";
    if (read_file(file.path()).find("[[case]]") != std::string::npos) {
      check_sweep(load_sweep(file.path()));
      continue;
    }
    const Config config = load_config(file.path(), {});
    EXPECT_THAT(config.output.model, Not(testing::IsEmpty())) << file.path();
  }
  for (const char* name : {"quickstart.toml", "movielens-1m-explicit.toml", "movielens-1m-als.toml",
                           "movielens-1m-implicit.toml", "large-rank-subspace.toml", "consistency-sweep.toml"}) {
    EXPECT_TRUE(names.contains(name)) << name;
  }
}

}  // namespace
}  // namespace concerto::test
