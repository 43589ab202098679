// The data on which model.auto and model.loss = "auto" compare models: a sample of the users, with a validation set.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "data/times/timeline.hpp"
#include "load/training_data.hpp"

namespace concerto {

/// The training sample and the validation set on which candidate settings are compared. The users are the first rows of
/// the full training data, and the items keep their row numbers.
struct ModelSelectionData {
  Dataset train;
  HeldOut validation;
  std::string description;  ///< A human-readable description of the validation set.
  /// The timestamp of each interaction in `train`. Null if timestamps are not used, as in a random split.
  std::shared_ptr<const std::vector<double>> seconds;
  std::vector<data::EarlierTime> earlier{};  ///< The earlier timestamps of repeated pairs, with model.repeats.
  /// The interactions of users who first appear after the time cutoff. Empty unless these users far outnumber those of
  /// `validation`, or `validation` has too few users.
  std::vector<VisitEntry> visits{};
};

/// Builds the sample and its validation set. With model.auto, it uses the validation set and its visits if that set
/// exists, and otherwise holds out interactions in the manner of data.split, by default by time. Without model.auto or
/// usable timestamps, it holds them out at random. The result does not depend on the number of threads. `room` is the
/// memory budget in bytes for the sample and its models, which large item factors can exceed.
[[nodiscard]] ModelSelectionData make_selection_data(const Config& config, const LoadedData& loaded, std::uint64_t room,
                                                     ThreadPool& pool, const Log& log);

}  // namespace concerto
