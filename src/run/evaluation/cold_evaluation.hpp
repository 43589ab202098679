// Evaluates a model separately on the warm, cold and new users and items of a test set.
#pragma once

#include <string>
#include <vector>

#include "run/evaluation/evaluation.hpp"

namespace concerto {

/// Returns the metrics of each nonempty part of the test set (warm, cold items and cold users), or no parts if it has
/// no cold user or item. Warm items compete with all warm items, and cold items with the cold items of the test set.
/// Cold users are evaluated on all their items.
[[nodiscard]] std::vector<PartMetrics> evaluate_parts(const Model& model, const EvaluationTask& task, Backend& backend,
                                                      ThreadPool& pool);

/// Returns whether the model beats the baseline without features on the first metric of `part`, the cold users or cold
/// items of a test set. Rating errors and the rankings of cold items must win by a margin. For the rankings of cold
/// users, a tie is enough. Also returns true if `part` has too few interactions to tell, or no such baseline.
[[nodiscard]] bool do_features_help(const PartMetrics& part);

/// Evaluates visits, which are the interactions of users who first appear in a held-out set. Folds in the first items
/// of each visit, as `recommend --history` would, and ranks the later ones. Returns nothing unless there are visits, a
/// ranking metric and an implicit model. All workers of `team` must pass the same visits.
[[nodiscard]] std::optional<PartMetrics> evaluate_visits(const Model& model, std::span<const VisitEntry> visits,
                                                         std::vector<Metric> metrics, Engine& engine,
                                                         const data::Team& team = {});

}  // namespace concerto
