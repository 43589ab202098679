// The data on which model.auto and model.loss = "auto" compare models: a sample of the users, with a validation set.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"

#include "data/timeline/timeline.hpp"
#include "setup/data/training_data.hpp"

namespace concerto {

/// The users are the first rows of the training data, and the items have the same rows as there.
struct ChoiceData {
  Dataset train;
  HeldOut validation;
  std::string description;                             ///< of the validation set, for people
  std::shared_ptr<const std::vector<double>> seconds;  ///< The times of `train`. Null after a split at random.
  std::vector<data::EarlierTime> earlier{};            ///< The other times of its pairs, with model.repeats.
  /// Users who first appear after the cut. They are there only if they far outnumber those of `validation`.
  std::vector<VisitEntry> visits{};
};

/// Uses `validation` and its `visits` if model.auto is set and it is there. Otherwise interactions are held out in the
/// manner of data.split, which by default is by time if the data has times. The result does not depend on the number of
/// threads. The sample and its models take at most about `room` bytes. `stored` is as in LoadedData.
[[nodiscard]] ChoiceData choice_data(const Config& config, const Dataset& data, const PreparedDirectory* stored,
                                     const SharedHeldOut& validation, std::span<const VisitEntry> visits,
                                     std::uint64_t room, ThreadPool& pool, const Log& log);

}  // namespace concerto
