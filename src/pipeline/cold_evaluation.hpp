// Evaluating a model with features separately on the warm and the cold parts of a test set.
#pragma once

#include <string>
#include <vector>

#include "pipeline/evaluation.hpp"

namespace concerto {

/// Returns the parts that have interactions, or none if the test set has no cold user or item. Warm items compete with
/// all warm items, and cold items with the cold items of the test set. Cold users are measured on all their items.
[[nodiscard]] std::vector<PartMetrics> evaluate_parts(const Model& model, const EvaluationTask& task, Backend& backend,
                                                      ThreadPool& pool);

/// Whether the first metric of a cold part is clearly better than without features.
[[nodiscard]] bool do_features_help(const PartMetrics& part);

/// Folds in the given items of each visit, as `recommend --history` would, and ranks its later ones. Returns nothing
/// unless there are visits, a ranking metric and an implicit model. All members of a team pass the same visits.
[[nodiscard]] std::optional<PartMetrics> evaluate_visits(const Model& model, std::span<const VisitEntry> visits,
                                                         std::vector<Metric> metrics, Engine& engine,
                                                         const data::Team& team = {});

}  // namespace concerto
