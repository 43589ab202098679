// What becomes of a model once it is trained: it takes the place of the one that stands there, or not.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/versions.hpp"
#include "concerto/train/trainer.hpp"

#include "pipeline/comparison.hpp"
#include "pipeline/trained_model.hpp"
#include "pipeline/unpublished.hpp"

namespace concerto {

enum class Fate : std::uint8_t {
  kPublished,
  kRefused,  ///< a condition of output.publish_if does not hold: it is thrown away, or a version that is not current
  kPartial,  ///< SIGTERM ended the run, and a model stands there: the new one is put beside it
};

struct JudgedCondition {
  std::string text;
  double value = 0.0;           ///< of the new model, for users that both know where it is compared with another
  std::optional<double> limit;  ///< nothing: there is nothing to compare with
  bool holds = true;
};

struct Publication {
  Fate fate = Fate::kPublished;
  std::filesystem::path model;  ///< what it is read by once it is written; empty: it is not written
  std::vector<JudgedCondition> conditions;
  std::optional<MetricValues> previous;  ///< of the model that stood there, where a condition asks for it
  std::vector<std::string> reasons;      ///< why it is refused, a sentence each
  ModelTarget target{};                  ///< what it is written to
};

/// A version is written though it is refused.
[[nodiscard]] bool is_written(Fate fate, const OutputConfig& output);

/// Where the last epoch of a run goes that could not go on: to MODEL.partial if a model stands there, else to MODEL. As
/// a version it is named TAG.partial, which leaves the tag to the run that finishes.
[[nodiscard]] ModelTarget unfinished_target(const OutputConfig& output);

/// What a run is judged by.
struct TrainedFacts {
  const std::vector<EpochRecord>& epochs;
  std::uint32_t kept_epoch = 0;
  std::optional<double> loss;
  std::optional<MetricValues> test;
  std::optional<MetricValues> popularity;
  const std::string& trained_json;  ///< as the model has it (setup/provenance.hpp)
  std::optional<MetricValues> recent_popularity;
  std::optional<MetricValues> own_most_frequent;
  bool is_of_new_users = false;

  /// If the test set has hardly any known users, its new users stand in for it.
  [[nodiscard]] static TrainedFacts of(const TrainingOutcome& outcome, const std::string& trained_json);
};

/// Compares with the model that a run may replace. What `log` is warned of speaks against the comparison.
using Compare = std::function<Comparison(const Log& log)>;

/// What speaks against a model, each as a sentence that names the setting to change: a loss that rose, and popularity
/// that does better by the first metric, by more than so many standard errors.
[[nodiscard]] std::vector<std::string> doubts_about(const TrainedFacts& facts, const TrainOptions& options,
                                                    double errors = 0.0);

/// Decides. Each doubt is a warning. If there are conditions, a doubt that exceeds the noise refuses the model too. A
/// condition on the previous model holds if there is none. If that model is damaged or cannot be measured fairly, the
/// better popularity baseline takes its place. `compare` is called if a condition needs it. `was_terminated` says that
/// SIGTERM ended the run.
[[nodiscard]] Publication decide_publication(const OutputConfig& output, const TrainedFacts& facts,
                                             const TrainOptions& options, bool was_terminated, const Compare& compare,
                                             const Log& log);

/// Warns of what a look at the finished model and its test metrics shows, whether it is published or not.
void review_model(const Model& model, const TrainingOutcome& outcome, const Log& log);

/// decide_publication for a finished run. If a stop left `outcome` with the metrics of a sample of users, and
/// conditions depend on them, all users are evaluated first. Conditions on metrics need Model::seen and `outcome.test`.
/// If the object store fails, `writing` keeps the model elsewhere. The members of a team call this together, and the
/// first one gets the result.
[[nodiscard]] Publication judge_model(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome,
                                      bool was_terminated, const ModelWriting& writing, Engine& engine, const Log& log,
                                      const data::OwnUsers& own = {});

/// Of a refused model: "my.model was not replaced: " or "my.model@b was saved but not made current: ", and why.
[[nodiscard]] std::string refusal_text(const std::string& model, const Publication& publication);

/// MODEL.partial, whatever slashes MODEL ends with.
[[nodiscard]] std::filesystem::path partial_path(const std::filesystem::path& model);
/// The model was written: what an earlier run left beside it is removed, and `log` told.
void remove_partial(const std::filesystem::path& model, const Log& log);

}  // namespace concerto
