// Evaluates the model that a run is about to replace, for the conditions of output.publish_if.
#pragma once

#include <filesystem>
#include <optional>

#include "run/evaluation/measuring.hpp"

namespace concerto {

/// A run's training set, test set and evaluation settings. The matrices hold only the users of `own`.
struct ComparisonInputs {
  CompressedRows trained;
  const HeldOut& test;
  const std::vector<Metric>& metrics;
  bool clips;
  Backend& backend;
  ThreadPool& pool;
  data::OwnUsers own{};
};

/// The result of comparing a new model with the previous one, which it may replace.
struct Comparison {
  std::optional<MetricValues> previous;  ///< The previous model's metrics, or nothing if it cannot be evaluated.
  /// The new model's metrics on the users and pairs that are fair to both models. Empty if its metrics on the whole
  /// test set can be compared instead.
  std::optional<MetricValues> current;
  /// Whether the previous model cannot be evaluated fairly, so that a popularity baseline takes its place in the
  /// conditions.
  bool is_waived = false;
};

/// Compares the run's new `model` with the model at `path`. `Comparison::previous` is what `concerto evaluate` would
/// report for that model on the run's test set, with the run's training interactions excluded. Warns if the comparison
/// is biased, because the previous model was trained on test interactions, or because some of its training interactions
/// are no longer in the data and cannot be excluded. Throws the errors of `load_model`. All workers of the team call
/// this together.
[[nodiscard]] Comparison compare_with_previous(const std::filesystem::path& path, const Model& model,
                                               const ComparisonInputs& run, const Log& log);

}  // namespace concerto
