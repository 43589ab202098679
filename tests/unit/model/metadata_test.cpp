// The configuration and the provenance that a model stores, including those written by other versions.
#include "model/metadata.hpp"

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

TEST(StoredConfig, GivesEveryKindOfKeyItsField) {
  const StoredConfig stored(R"({"data": {"split": {"test": "14d", "by": "time", "seed": 7}, "validation": 0.25,
      "columns": {"user": "who"}, "min_value": 2, "outliers": "error"}, "model": {"rank": 8, "repeats": true},
      "output": {"publish_if": ["rmse < 1"]}, "emulation": {"phases": [{"from_seconds": 3.0, "first_slow_rank": 1}]}})");
  EXPECT_EQ(stored->data.split.value().period, "14d");
  EXPECT_EQ(stored->data.split.value().seed, 7U);
  EXPECT_EQ(stored->data.validation_share, 0.25);
  EXPECT_EQ(stored->data.columns.user, "who");
  EXPECT_EQ(stored->data.min_value, 2.0);
  EXPECT_EQ(stored->data.outliers, "error");
  EXPECT_EQ(stored->model.rank, 8U);
  EXPECT_TRUE(stored->model.repeats);
  EXPECT_THAT(stored->output.publish_if, testing::ElementsAre("rmse < 1"));
  EXPECT_EQ(stored->emulation.phases.at(0).first_slow_rank, 1U);
}

TEST(StoredConfig, ConvertsWhatEarlierVersionsWrote) {
  const StoredConfig stored(
      R"({"data": {"split": null}, "output": {"versions": null, "snapshots": "s", "snapshot_every": 5, "snapshot_keep": 2}})");
  EXPECT_EQ(stored->output.snapshots, "s");
  EXPECT_EQ(stored->output.snapshot_every, "5");
  EXPECT_FALSE(stored->data.split);
  EXPECT_EQ(stored->model.defaults, "fixed");
  EXPECT_EQ(stored->data.outliers, "");
}

TEST(StoredConfig, KeepsWhatItDoesNotKnow) {
  const std::string text = R"({"model":{"rank":[4,8],"novelty":1},"output":3,"later":{"key":true}})";
  EXPECT_EQ(StoredConfig(text).json(), text);
  EXPECT_EQ(StoredConfig(text)->model.rank, ModelConfig().rank);
}

TEST(StoredConfig, IsAnObjectOrEmpty) {
  EXPECT_TRUE(StoredConfig("").empty());
  for (const std::string& text : {std::string("{"), std::string("[]"), std::string(100'000, '[')})
    EXPECT_THROW(StoredConfig{text}, Error);
}

TEST(Provenance, KeepsEveryField) {
  const std::string text =
      R"({"at":"b","version":"0.5.0","data":"","data_bytes":0,"data_modified":"m","users":1,"items":2,"entries":3,)"
      R"("epochs":0,"trained_at":"a","updates":4,"merged_until":2.5,"value_caps":[1.0],"removed":["r"],"event_positions":{"s":5},)"
      R"("event_stamps":{"s":[5,6]},"skipped_events":7,"event_value_limit":8.5,)"
      R"("log_end":{"seconds":9.5,"last_week":0,"doubts":1},"failed_run":"f","later":{"field":[1]}})";
  const Provenance provenance = parse_provenance(Json::parse(text));
  EXPECT_EQ(provenance.time_of_training(), "a");
  EXPECT_EQ(provenance.other_fields.size(), 1U);
  EXPECT_EQ(provenance_json(provenance).dump(), text);
  EXPECT_EQ(provenance_json(parse_provenance({{"users", "many"}})).dump(), R"({"users":"many"})");
  EXPECT_EQ(provenance_json({}).dump(), "{}");
}

}  // namespace
}  // namespace concerto
