// Training a model on interactions in memory, and searching for hyperparameters.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <limits>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/library/ratings.hpp"
#include "concerto/library/recommender.hpp"

namespace concerto {

/// A callback that runs after each epoch, with the number of that epoch (from 1) and the total number of epochs.
/// Returning false ends training and keeps the model of that epoch.
using OnEpoch = std::function<bool(std::uint32_t epoch, std::uint32_t epochs)>;

/// Trains a model as `concerto train` does. Copies the interactions.
///
/// @param ratings   the training data
/// @param config    the configuration. Hyperparameters that still have their values from default_config() may be chosen
///                  from the data. In config.data, the keys that locate or parse the training file are ignored. The
///                  keys that filter or merge interactions apply, as do split, validation and solver.refit.
/// @param on_epoch  called after each epoch; may be empty
/// @param stop      ends training without waiting for the current epoch, and keeps the last complete epoch
/// @param log       gets the messages and warnings that `concerto train` would print
/// @throws Error{kBadInput} if the data or the configuration is invalid, if training diverges, or if the regularization
///         or the learning rate is set without model.defaults
/// @throws Error{kUnsupported} for a setting that the library does not support, such as a test file,
///         checkpoints or an audit log
/// @throws Error{kOutOfMemory} if training does not fit in memory
/// @throws Error{kCancelled} if `stop` is requested before the first epoch is complete
[[nodiscard]] Recommender train(const Ratings& ratings, const Config& config, const OnEpoch& on_epoch = {},
                                const std::stop_token& stop = {}, const Log& log = {});

/// Trains a model as `concerto train` does. Takes ownership of the interactions, which avoids a copy and saves memory.
///
/// The other parameters and the errors are those of train(const Ratings&, ...).
[[nodiscard]] Recommender train(Ratings&& ratings, const Config& config, const OnEpoch& on_epoch = {},
                                const std::stop_token& stop = {}, const Log& log = {});

/// How train_with is observed and stopped.
struct TrainingControl {
  /// Runs after each epoch, with its loss and metrics and the total number of epochs. Returning false ends training and
  /// keeps the model of that epoch.
  std::function<bool(const EpochRecord& record, std::uint32_t epochs)> on_epoch{};
  std::stop_token stop{};
  Log log{};
};

/// Trains a model like train(), with a callback that also gets the loss and the metrics of each epoch.
[[nodiscard]] Recommender train_with(Ratings&& ratings, const Config& config, const TrainingControl& control);

/// Checks the interactions as train() does, and writes them to a temporary file. Workers of the same version of
/// Concerto can read it as data.train, and then build the same data set as train() would. The file is not encrypted.
///
/// @throws Error{kBadInput} if the interactions do not suit the configuration, and Error{kIo} if writing fails
void write_for_workers(Ratings&& ratings, const Config& config, const std::filesystem::path& file, const Log& log = {});

/// Returns the default configuration for an objective. Data-dependent hyperparameters that the caller leaves unchanged
/// are chosen during training.
///
/// @param objective  "explicit" for ratings or "implicit" for implicit feedback. If it is empty, data without values is
///                   trained as implicit feedback with model.auto, and other data as ratings.
/// @throws Error{kBadInput} for any other objective
[[nodiscard]] Config default_config(std::string_view objective = {});

/// The limits of a hyperparameter search. The search ends at the first limit that it reaches.
struct SearchBudget {
  /// The training epochs of all trials together. Each trial of the softmax loss is a full run, so allow about 600 for
  /// it.
  std::uint64_t epochs = 60;
  double seconds = std::numeric_limits<double>::infinity();  ///< Wall-clock time.
};

/// The result of one trial of a hyperparameter search.
struct SearchTrial {
  /// The hyperparameters as (key, value) pairs, such as ("model.regularization", "0.05").
  std::vector<std::pair<std::string, std::string>> settings;
  std::uint32_t epochs = 0;  ///< The number of epochs that the scored model was trained for.
  double score = 0.0;        ///< The value of the metric on the validation set.
  double seconds = 0.0;      ///< The duration of the trial.
};

/// Searches for the hyperparameters that score best on a validation set, as `concerto tune` does.
///
/// The search varies the regularization and the implicit feedback weight, or the parameters of the softmax loss,
/// starting from their values in `config`. The rank and the solver are searched only if `config` leaves them unset.
///
/// @param ratings   the training data, from which the validation set is split
/// @param config    the starting configuration, as for train()
/// @param budget    the limits of the search. The first trial runs even if it exceeds them.
/// @param metric    the metric to optimize, or empty for the first of evaluate.metrics
/// @param on_trial  called after each trial; may be empty
/// @param stop      ends the search, which then returns the best result so far
/// @param log       gets the messages and warnings that `concerto tune` would print
/// @return          `config` with the best hyperparameters, ready for train()
/// @throws Error{kBadInput, kUnsupported, kOutOfMemory} for the same reasons as train()
/// @throws Error{kCancelled} if `stop` is requested before the first trial is complete
[[nodiscard]] Config find_settings(const Ratings& ratings, const Config& config, const SearchBudget& budget = {},
                                   const std::string& metric = {},
                                   const std::function<void(const SearchTrial&)>& on_trial = {},
                                   const std::stop_token& stop = {}, const Log& log = {});

/// Attaches the test set to a model that workers have just trained with `config`, so that Recommender::publish can
/// check its conditions. This reads `config.data` again.
void attach_test_set(Recommender& model, const Config& config);

}  // namespace concerto
