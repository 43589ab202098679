// Decides whether a newly trained model is published, replacing the model at the output path.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "run/evaluation/comparison.hpp"
#include "run/fallback_save.hpp"
#include "run/trained_model.hpp"
#include "train/trainer.hpp"

namespace concerto {

enum class PublicationStatus : std::uint8_t {
  kPublished,
  /// The model failed the checks of output.publish_if. It is discarded, or saved as a version that is not current.
  kRefused,
  /// The run was stopped, or its refit failed. Its last complete epoch is saved as MODEL.partial.
  kPartial,
};

struct JudgedCondition {
  std::string text;
  /// The new model's value. For a comparison with the previous model, it may cover only part of the test set, such as
  /// the users that both models know.
  double value = 0.0;
  std::optional<double> limit;  ///< The threshold, or nothing if there is no value to compare with.
  bool holds = true;
};

struct Publication {
  PublicationStatus status = PublicationStatus::kPublished;
  std::filesystem::path model;  ///< The path for reading the new model. Empty if the model is not written.
  std::vector<JudgedCondition> conditions;
  std::optional<MetricValues> previous;  ///< The previous model's metrics, if a condition needs them.
  std::vector<std::string> reasons;      ///< Why the model is rejected, with one sentence per reason.
  ModelTarget target{};                  ///< Where the model is written.
};

/// Returns whether the model is saved. A tagged version is saved even if it is rejected.
[[nodiscard]] bool should_write_model(PublicationStatus fate, const OutputConfig& output);

/// The results of a run on which the decision to publish is based.
struct PublicationInputs {
  const std::vector<EpochRecord>& epochs;
  std::uint32_t kept_epoch = 0;
  std::optional<double> loss;
  std::optional<MetricValues> test;
  std::optional<MetricValues> popularity;
  const Provenance& trained;
  std::optional<MetricValues> recent_popularity;
  std::optional<MetricValues> own_most_frequent;
  bool is_of_new_users = false;
  bool was_stopped = false;

  /// Collects the results from `outcome`. If the test set has hardly any known users, the metrics of its new users are
  /// used instead.
  [[nodiscard]] static PublicationInputs from_outcome(const TrainingOutcome& outcome, const Provenance& trained);
};

/// Compares the new model with the previous one. Warnings sent to `log` are caveats of the comparison.
using CompareWithPrevious = std::function<Comparison(const Log& log)>;

/// Returns the signs that training went wrong, each as a sentence that names a setting to change. They are a loss that
/// rose, and a popularity baseline that wins on the first metric by more than `errors` standard errors.
[[nodiscard]] std::vector<std::string> find_training_problems(const PublicationInputs& facts,
                                                              const TrainOptions& options, double errors = 0.0);

/// Decides whether to publish a model. If the run did not finish, the result is `kPartial` and no conditions are
/// checked.
///
/// Each problem from `find_training_problems` is logged as a warning. If the conditions of output.publish_if are
/// checked, a problem that is larger than noise rejects the model instead.
///
/// A condition that refers to the previous model holds if there is no previous model. If that model is damaged or
/// cannot be evaluated fairly, the better popularity baseline takes its place in conditions on metrics. `compare` is
/// called only if a condition needs it.
[[nodiscard]] Publication decide_publication(const OutputConfig& output, const PublicationInputs& facts,
                                             const TrainOptions& options, const CompareWithPrevious& compare,
                                             const Log& log);

/// Warns of problems that the finished model and its test metrics show, whether or not it is published.
void warn_of_model_problems(const Model& model, const TrainingOutcome& outcome, const Log& log);

/// Calls `decide_publication` at the end of a run. If there are conditions, test pairs that were trained on are first
/// removed from `outcome` and its metrics, unless repeats are wanted. Conditions on metrics need `Model::seen` and
/// `outcome.test`. If the object store fails, the model is saved elsewhere with `writing`, and an error that names the
/// place is thrown. All workers of a team call this together, and only the first gets the result.
[[nodiscard]] Publication judge_model(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome,
                                      const ModelWriteHooks& writing, Engine& engine, const Log& log,
                                      const data::OwnUsers& own = {});

/// Returns the message for a rejected model, such as "my.model was not replaced: " or "my.model@b was saved but not
/// made current: ", followed by the reasons.
[[nodiscard]] std::string rejection_message(const std::string& model, const Publication& publication);

/// Returns MODEL.partial, ignoring any trailing slashes of MODEL.
[[nodiscard]] std::filesystem::path partial_path(const std::filesystem::path& model);
/// Removes the MODEL.partial that an earlier run left behind, and logs that. Call this after the model has been
/// written.
void remove_partial(const std::filesystem::path& model, const Log& log);

}  // namespace concerto
