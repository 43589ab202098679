// Runs a hyperparameter search on loaded data, for `concerto tune` and the library. It has the trials that
// tune/search.hpp proposes trained and scored.
#pragma once

#include <functional>
#include <optional>
#include <stop_token>
#include <string>

#include "concerto/library/training.hpp"

#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "run/tune/search.hpp"

namespace concerto {

struct SearchRequest {
  Metric metric;
  SearchBudget budget;
  std::function<void(const SearchTrial&)> on_trial;
  std::stop_token stop;
  bool measures_feature_gain = false;  ///< Whether the best settings are trained once more, without the features.
};

struct SearchResult {
  tune::Space space;
  /// The search space for all the data that a final run trains on. Its data-dependent defaults may differ slightly from
  /// those of `space`. The point of the best trial applies to both.
  tune::Space whole_space;
  tune::Outcome outcome{};     ///< It has no trials if a stop was requested before the first one finished.
  std::string feature_gain{};  ///< A sentence on how much the features help, if that was measured.
};

/// Returns the data settings for a search, which have a validation set and no test file. `has_times` is passed to
/// `with_data_defaults`.
[[nodiscard]] DataConfig search_data_config(Config config, std::optional<bool> has_times = {});

/// Returns the metric of this name, or the first of evaluate.metrics if `name` is empty.
[[nodiscard]] Metric search_metric(const Config& config, const std::string& name);

/// Searches on `data`, which was loaded with `search_data_config`, and whose validation set is consumed. The choices of
/// model.auto and model.loss = "auto" are made first, and the search starts from them. The first trial runs whatever
/// the budget. Throws Error{kBadInput, kOutOfMemory} if it fails.
[[nodiscard]] SearchResult search_settings(const Config& given, LoadedData data, const SearchRequest& request,
                                           Engine& engine, const Log& log);

}  // namespace concerto
