// The search for settings on data that is there, for `concerto tune` and for programs: what src/tune proposes is
// trained and measured here.
#pragma once

#include <functional>
#include <memory>
#include <stop_token>

#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/library/training.hpp"
#include "concerto/train/metrics.hpp"

#include "setup/data/training_features.hpp"
#include "setup/engine.hpp"
#include "tune/search.hpp"

namespace concerto {

/// The data of a search. Of many users that have held-out entries only some are kept.
struct SearchData {
  const Dataset& train;
  HeldOut& validation;
  bool is_borrowed = true;  ///< a final run trains on the validation part too
  ColumnNames columns{};    ///< The columns of the training file, which help to find the ids of feature files.
};

class SettingSearch {
 public:
  /// `given` is the configuration as the user gave it. The arguments outlive this. The choices of model.auto and
  /// model.loss = "auto" are made first, and the search starts from them.
  SettingSearch(const Config& given, Engine& engine, const SearchData& data, const Metric& metric,
                const SearchBudget& budget, std::stop_token stop, const Log& log);
  ~SettingSearch();

  /// What is searched.
  [[nodiscard]] const tune::Space& space() const noexcept { return space_; }
  /// The same for all that a final run trains on. What fits it is a little off; the best trial is so many steps from
  /// either.
  [[nodiscard]] const tune::Space& whole_space() const noexcept { return whole_space_; }

  /// The first trial is always made, unless a stop was requested. Error{kBadInput, kOutOfMemory} where it fails.
  [[nodiscard]] tune::Outcome run(const std::function<void(const tune::Trial&)>& on_trial);

  /// With features: a sentence on what they gain at this trial's settings. It may train once more, without them.
  [[nodiscard]] std::string gain_of_features(const tune::Trial& trial);

 private:
  class TrialTrainer;
  tune::Space space_;
  tune::Space whole_space_;
  Metric metric_;
  TrainingFeatures features_;
  std::unique_ptr<TrialTrainer> trainer_;
};

/// Returns the data settings of a search, which has a validation set and no test file. `has_times` is as in
/// with_data_defaults.
[[nodiscard]] DataConfig search_data(Config config, std::optional<bool> has_times = {});

}  // namespace concerto
