// Measures the model that a run is about to replace, for the conditions of output.publish_if.
#pragma once

#include <filesystem>
#include <optional>

#include "pipeline/measuring.hpp"

namespace concerto {

/// What a run trained on and measures with. The matrices have the users of `own`.
struct MeasuredRun {
  CompressedRows trained;
  const HeldOut& test;
  const std::vector<Metric>& metrics;
  bool clips;
  Backend& backend;
  ThreadPool& pool;
  data::OwnUsers own{};
};

/// A model beside the one that it may replace.
struct Comparison {
  std::optional<MetricValues> previous;  ///< nothing where it cannot be measured
  /// The new model on the users and pairs that are fair to both. Nothing if that is about the whole test set.
  std::optional<MetricValues> now;
  bool is_waived = false;  ///< The test set has nothing on which the previous model could be measured fairly.
};

/// `previous` is what `concerto evaluate` would say of the model at `path` on the run's test part, with the run's
/// training entries left out; `model` is the run's. Warns of what speaks against the comparison: entries that the old
/// model was trained on, or that are no longer there to be left out. The errors of load_model.
/// The members of a team call this together.
[[nodiscard]] Comparison compare_with(const std::filesystem::path& path, const Model& model, const MeasuredRun& run,
                                      const Log& log);

}  // namespace concerto
