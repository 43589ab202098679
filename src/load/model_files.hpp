// Loads an existing model for a command, or as the warm start of a training run.
#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "data/dataset.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Loads the model at `path`. The users of a large model are read on demand (see `Model::read_users`). A small model is
/// loaded whole, after a check that `tables` copies of its factors fit in memory. `what` names the argument in error
/// messages. Throws Error{kBadInput} if there is no model, Error{kOutOfMemory} if the check fails, and the errors of
/// `load_model`.
[[nodiscard]] Model open_model(const std::filesystem::path& path, const std::string& what, unsigned tables,
                               SeenPart seen = SeenPart::kNone);

/// Loads all user factors into memory if the model reads them on demand. Throws Error{kOutOfMemory} if they do not fit.
void load_all_users(Model& model);

/// The factors of an earlier model, which are read on demand for the rows of a new data set. The data set must outlive
/// this object.
struct WarmStartFactors {
  WarmStart start;
  PairSample trained_pairs;  ///< A sample of the pairs that the model was trained on.
  std::shared_ptr<Lineage> lineage;
};
/// Opens the warm-start model at `path`, or returns nothing if `path` is empty. Unless `log` is null, logs how many
/// users and items the model knows, and warns if either number is 0 or if only one of the model and the run uses
/// implicit feedback. Throws Error{kBadInput} if its rank or its use of biases differs from `options`.
[[nodiscard]] std::optional<WarmStartFactors> load_warm_start(const std::filesystem::path& path, const Dataset& data,
                                                              const TrainOptions& options, const Log* log);
/// Converts `warm` to the form that `train` takes.
[[nodiscard]] std::optional<WarmStart> to_warm_start(const std::optional<WarmStartFactors>& warm);

}  // namespace concerto
