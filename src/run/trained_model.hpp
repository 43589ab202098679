// Turns the result of training into a `Model` that can be saved.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "data/dataset.hpp"
#include "load/provenance.hpp"
#include "run/evaluation/evaluation.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// If a model's training values are unknown, its value range is plus or minus this bound, so that nothing is clipped.
inline constexpr float kUnknownValueBound = 1e30F;

/// The history of the refit, the second training run that solver.refit requests.
struct RefitFacts {
  std::vector<EpochRecord> epochs;
  std::uint64_t train_entries = 0;
};

/// The history and the metrics of the training that produced a model.
struct TrainingOutcome {
  TrainResult result;  ///< Its factors have been moved into the model.
  std::optional<HeldOut> test;
  Baselines baselines;
  std::optional<RefitFacts> refit;
  std::vector<PartMetrics> parts;  ///< The metrics of the test set's parts, if it has cold or new users, or cold items.

  [[nodiscard]] const std::vector<EpochRecord>& last_epochs() const { return refit ? refit->epochs : result.epochs; }
  /// Marks this as the outcome of a refit on `entries` interactions, and takes over the history of the `first`
  /// training.
  void mark_as_refit(const TrainResult& first, EntryIndex entries);
};

/// Returns those of `keys` that describe the model, as opposed to the files and machines of one run.
[[nodiscard]] std::vector<std::string> model_keys(std::vector<std::string> keys);

/// Returns the value for `Model::metrics`. Values are rounded to nine digits, so that they do not depend on the
/// number of workers that summed them.
[[nodiscard]] NamedMetrics rounded_metrics(const std::optional<MetricValues>& measured);

/// Builds a model by moving the factor matrices out of `result`. The caller, which may be one of several workers, adds
/// the id maps. The metrics are rounded by `rounded_metrics`. `config` is the configuration that the model
/// records.
[[nodiscard]] Model trained_model(TrainResult& result, const TrainOptions& options, const Dataset& train,
                                  const Config& config);

/// Adds the facts about the training data to `model`: the ids, each item's interaction count, and when and from which
/// source it was trained. Most workers of a job do not need the user ids.
void add_training_facts(const DataSource& source, const Dataset& train, std::uint32_t epochs, Model& model,
                        bool with_user_ids = true);

}  // namespace concerto
