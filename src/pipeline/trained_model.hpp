// What training ends with, as a model that can be kept.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/trainer.hpp"

#include "pipeline/training_setup.hpp"
#include "setup/data/training_data.hpp"
#include "setup/provenance.hpp"

namespace concerto {

/// A model whose training values are unknown has the range from minus this number to this number, which clips nothing.
inline constexpr float kUnknownValueBound = 1e30F;

/// The second training of solver.refit.
struct RefitFacts {
  std::vector<EpochRecord> epochs;
  std::uint64_t train_entries = 0;
};

/// How a model came to be.
struct TrainingOutcome {
  TrainResult result;  ///< Its factors are in the model.
  std::optional<HeldOut> test;
  std::optional<MetricValues> popularity;
  std::optional<RefitFacts> refit;
  /// If a refit did not finish, the sizes that its model would have had. Conditions on sizes apply to these.
  std::string awaited_sizes_json;
  std::vector<PartMetrics> parts;  ///< of the test set, if it has cold users or items
  std::optional<MetricValues> recent_popularity;
  std::optional<MetricValues> own_most_frequent;

  [[nodiscard]] const std::vector<EpochRecord>& last_epochs() const { return refit ? refit->epochs : result.epochs; }
  /// Marks this as the outcome of a refit on `entries` interactions, and takes the history of the `first` training.
  void follow(TrainResult first, EntryIndex entries);
};

/// Returns those of `keys` that describe the model, as opposed to the files and machines of one run.
[[nodiscard]] std::vector<std::string> model_keys(std::vector<std::string> keys);

/// The text of Model::metrics_json.
[[nodiscard]] std::string settled_metrics(const std::optional<MetricValues>& measured);

/// Moves the tables out of `result`. Id maps are for the caller to add, who may be one of several ranks. Metrics have
/// as many digits as do not depend on how many ranks added them up. `config`: what the model remembers of its settings.
[[nodiscard]] Model trained_model(TrainResult& result, const TrainOptions& options, const Dataset& train,
                                  const Config& config);

/// Adds what is known of the training data: ids, how many entries items have, when and from what it was trained.
/// Most workers of a job can do without the ids of the users.
void add_training_facts(const DataSource& source, const Dataset& train, std::uint32_t epochs, Model& model,
                        bool with_user_ids = true);

/// Also adds the lineage, the reference time and the types of the ids.
void add_run_facts(const TrainingSetup& setup, const LoadedData& data, std::uint32_t epochs, Model& model,
                   bool with_user_ids = true);

}  // namespace concerto
