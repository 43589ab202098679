// See train_features.hpp.
#include "app/commands/train/train_features.hpp"

#include <utility>
#include <vector>

#include <fmt/format.h>

#include "pipeline/cold_calibration.hpp"
#include "pipeline/trained_model.hpp"

namespace concerto {

void load_job_features(TrainRun& run, SharedData& data, const Log& log) {
  const Config& config = run.config;
  data.features = load_features(config, data.train, run.engine.pool(), log);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const std::optional<LoadedFeatures>& loaded = data.features.of(side);
    if (!loaded) continue;
    data.parts.push_back(
        {side == Side::kUsers ? "data.user_features" : "data.item_features", data.features.digest(side),
         fmt::format("{} values of {} features", loaded->trained->by_row.columns.size(), loaded->encoding.features())});
  }
  require_warm_validation(data.validation, data.train, config);
  if (!is_measured_in_training(data.test, data.train, config.data)) std::swap(data.test, data.cold_test);
  if (!is_measured_in_training(data.validation, data.train, config.data)) {
    log.warn("the validation set is not measured, because it has only cold users or items; use it as the test set");
    data.validation = {};
  }
}

ModelWithFeatures::ModelWithFeatures(Model trained, const RowReader& all_users, const SharedData& data, TrainRun& run)
    : data_(data), run_(run), reader_(std::make_shared<RowReader>(all_users)), model_(std::move(trained)) {
  if (all_users) model_.read_users = [reader = reader_](RowRange rows) { return (*reader)(rows); };
  add_features(model_, data.features, data.train, run.options, run.config.model, run.engine.pool());
  log_share_of_cold_items(model_, data.train, run.console.log);
}

void ModelWithFeatures::measure(TrainResult& result) {
  const SharedHeldOut& test = data_.test.is_there() ? data_.test : data_.cold_test;
  if (!test.is_there()) return;
  HeldOut whole = test.of_users(std::vector<RowRange>{{0, data_.train.lengths(Side::kUsers).rows}}, true);
  whole.named_unknown = data_.named_test;
  warn_of_unnamed_entries(whole, run_.console.log);
  whole.unknown_users = test.facts().unknown_users;
  if (result.was_stopped) {  // Nobody is kept waiting for metrics.
    test_ = {with_cold_entries(whole, model_), result.final_test};
    return;
  }
  test_ = measure_with_features(model_, data_.features, whole, data_.train.all_by_user(), run_.options,
                                run_.engine.backend(), run_.engine.pool());
  result.final_test = test_->all;
  model_.metrics_json = settled_metrics(result.final_test);
}

Model& ModelWithFeatures::reading_with(const RowReader& all_users) {
  *reader_ = all_users;
  return model_;
}

}  // namespace concerto
