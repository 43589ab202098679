// Runs a hyperparameter search on loaded data, for `concerto tune` and the library. It trains and scores the trials
// that src/tune proposes.
#pragma once

#include <functional>
#include <memory>
#include <stop_token>

#include "concerto/config/config.hpp"
#include "concerto/library/training.hpp"

#include "data/dataset.hpp"
#include "load/training_features.hpp"
#include "machine/engine.hpp"
#include "run/tune/search.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

/// The data of a search. If `validation` has many users, the search may reduce it to a sample.
struct SearchData {
  const Dataset& train;
  HeldOut& validation;
  /// Whether the validation set was split off the data that the final run trains on.
  bool trains_on_validation = true;
  ColumnNames columns{};  ///< The columns of the training file, which help to find the ids of feature files.
};

class SettingSearch {
 public:
  /// `given` is the user's configuration. The arguments must outlive this object. The choices of model.auto and
  /// model.loss = "auto" are made first, and the search starts from them.
  SettingSearch(const Config& given, Engine& engine, const SearchData& data, const Metric& metric,
                const SearchBudget& budget, std::stop_token stop, const Log& log);
  ~SettingSearch();

  /// Returns the search space of the trials.
  [[nodiscard]] const tune::Space& space() const noexcept { return space_; }
  /// Returns the search space for all the data that a final run trains on. Its data-dependent defaults may differ
  /// slightly from those of `space()`. The point of the best trial applies to both.
  [[nodiscard]] const tune::Space& whole_space() const noexcept { return whole_space_; }

  /// Runs the search. The first trial always runs, unless a stop was requested. Throws Error{kBadInput, kOutOfMemory}
  /// if the first trial fails.
  [[nodiscard]] tune::Outcome run(const std::function<void(const tune::Trial&)>& on_trial);

  /// Returns a sentence on how much the features help at this trial's settings, or an empty string if there are no
  /// features or the search is stopped. It may train once more, without them.
  [[nodiscard]] std::string describe_feature_gain(const tune::Trial& trial);

 private:
  class TrialTrainer;
  tune::Space space_;
  tune::Space whole_space_;
  Metric metric_;
  TrainingFeatures features_;
  std::unique_ptr<TrialTrainer> trainer_;
};

/// Returns the data settings for a search, which have a validation set and no test file. `has_times` is passed to
/// `with_data_defaults`.
[[nodiscard]] DataConfig search_data_config(Config config, std::optional<bool> has_times = {});

}  // namespace concerto
