// Decides whether a newly trained model replaces the model at the output path, and writes it.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "run/evaluation/comparison.hpp"
#include "run/trained_model.hpp"
#include "run/training_setup.hpp"

namespace concerto {

/// The values are the exit statuses of a run.
enum class PublicationStatus : std::uint8_t {
  kPublished = 0,
  /// The model failed the checks of output.publish_if. It is discarded, or saved as a version that is not current.
  kRefused = 3,
  /// The run was stopped, or its refit failed. Its last complete epoch is saved as MODEL.partial.
  kPartial = 4,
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

/// How a team writes a model. The defaults are those of one process.
struct ModelWriteHooks {
  /// Writes the model to a target. Throws Error on failure.
  std::function<void(const Model&, const ModelTarget&)> write = [](const Model& model, const ModelTarget& target) {
    save_model(model, target);
  };
  /// Calls its argument on the first worker, and gives the result to all workers.
  std::function<std::string(const std::function<std::string()>&)> run_on_first_worker = [](const auto& ask) {
    return ask();
  };
  /// Returns whether all workers received this error, so that they can recover from it together.
  std::function<bool(const Error&)> is_shared = [](const Error&) { return true; };
  /// Throws the error on all workers.
  // NOLINTNEXTLINE(bugprone-exception-copy-constructor-throws,cert-err60-cpp): Error is always thrown by value
  std::function<void(const Error&)> fail = [](const Error& error) { throw error; };
};

/// Returns whether the model is saved. A tagged version is saved even if it is rejected.
[[nodiscard]] bool should_write_model(PublicationStatus fate, const OutputConfig& output);

/// Compares the new model with the previous one. Warnings sent to `log` are caveats of the comparison.
using CompareWithPrevious = std::function<Comparison(const Log& log)>;

/// Decides whether to publish a model. If the run did not finish, the result is `kPartial` and no conditions are
/// checked.
///
/// A loss that rose, and a popularity baseline that wins on the first metric, are logged as warnings. If the conditions
/// of output.publish_if are checked, such a problem rejects the model instead, unless it may be noise.
///
/// A condition that refers to the previous model holds if there is no previous model. If that model is damaged or
/// cannot be evaluated fairly, the better popularity baseline takes its place in conditions on metrics. `compare` is
/// called only if a condition needs it.
[[nodiscard]] Publication decide_publication(const OutputConfig& output, const TrainingOutcome& outcome,
                                             const Provenance& trained, const TrainOptions& options,
                                             const CompareWithPrevious& compare, const Log& log);

/// Warns of the problems that the model and its outcome show, as `judge_model` does if there are no conditions.
void warn_of_problems(const Model& model, const TrainingOutcome& outcome, const TrainOptions& options, const Log& log);

/// Calls `decide_publication` at the end of a run. If there are conditions, test pairs that were trained on are first
/// removed from `outcome` and its metrics, unless repeats are wanted. Conditions on metrics need `Model::seen` and
/// `outcome.test`. If the object store fails, the model is saved elsewhere with `writing`, and an error that names the
/// place is thrown. All workers of a team call this together, and only the first gets the result.
[[nodiscard]] Publication judge_model(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome,
                                      const ModelWriteHooks& writing, Engine& engine, const Log& log,
                                      const data::OwnUsers& own = {});

/// Writes the model to `target`. An error that occurs after a local model is in place only causes a warning. Otherwise,
/// unless the model was already kept somewhere, this tries to save it as MODEL.unpublished (for a local target) and
/// then in the temporary directory, and throws an error that says where it was saved. The original error is rethrown if
/// that fails too, or if not all workers received it.
void publish_with_fallback(const Model& model, const ModelTarget& target, const ModelWriteHooks& writing,
                           const Log& log);

/// Logs where the model was written, or why it was rejected. If the model was published, removes a MODEL.partial left
/// by an earlier run. `writers` is appended to the message, to say how many workers wrote the model.
void log_publication(const std::string& model, const Publication& publication, const Log& log,
                     const std::string& writers = "");

/// Returns the message for a rejected model, such as "my.model was not replaced: " or "my.model@b was saved but not
/// made current: ", followed by the reasons.
[[nodiscard]] std::string rejection_message(const std::string& model, const Publication& publication);

/// Returns MODEL.partial, ignoring any trailing slashes of MODEL.
[[nodiscard]] std::filesystem::path partial_path(const std::filesystem::path& model);
/// Removes the MODEL.partial that an earlier run left behind, and logs that. Call this after the model has been
/// written.
void remove_partial(const std::filesystem::path& model, const Log& log);

}  // namespace concerto
