// Side features in a job. Every worker reads them, and the first one adds the cold users and items to the model.
#pragma once

#include <memory>
#include <optional>

#include "app/commands/train/train_run.hpp"
#include "pipeline/feature_fitting.hpp"
#include "setup/data/training_data.hpp"

namespace concerto {

/// Fills `data.features`, and sets aside the held-out sets that training cannot measure.
void load_job_features(TrainRun& run, SharedData& data, const Log& log);

/// The model of a job with its maps and cold rows, which only the first worker has.
class ModelWithFeatures {
 public:
  /// `trained` has its ids. `all_users` reads its users if they are partitioned, and is empty otherwise.
  ModelWithFeatures(Model trained, const RowReader& all_users, const SharedData& data, TrainRun& run);

  /// Measures the held-out sets again with the cold rows, and puts the metrics into `result`.
  void measure(TrainResult& result);
  [[nodiscard]] const std::optional<FeatureMeasures>& test() const noexcept { return test_; }
  /// The model, which reads partitioned users with `all_users` until the next call.
  [[nodiscard]] Model& reading_with(const RowReader& all_users);

 private:
  const SharedData& data_;
  TrainRun& run_;
  std::shared_ptr<RowReader> reader_;
  Model model_;
  std::optional<FeatureMeasures> test_;
};

}  // namespace concerto
