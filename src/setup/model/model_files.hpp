// Models that a run or a command starts from.
#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// Loads the model that the argument `what` names, in memory that is there. `tables`: how often its factors will be
/// held. The users of a large model are read on demand (Model::read_users).
/// Error{kBadInput} where there is none, {kOutOfMemory}, and those of load_model.
[[nodiscard]] Model open_model(const std::filesystem::path& path, const std::string& what, unsigned tables,
                               SeenPart seen = SeenPart::kNone);

/// Reads the users of such a model into memory, if they are not there. Error{kOutOfMemory}.
void load_all_users(Model& model);

/// Rank and biases of a model, from its manifest; no rows. The errors of read_manifest.
[[nodiscard]] TableShape shape_of_model(const std::filesystem::path& path);

/// An earlier model in the rows of new data, which outlives it.
struct WarmTables {
  std::function<void(FactorTable&)> read_users;  ///< as in WarmStart
  FactorTable items;                             ///< with drawn values for the items that the model does not know
  PairSample trained_pairs;                      ///< what that model was trained on
  std::shared_ptr<Lineage> lineage;
};
/// Opens the model of `model.warm_start`; nothing where no such model is named. Unless `log` is null, says how many
/// rows it knows, and warns where that is none or the model is of another objective. Error{kBadInput} where its rank or
/// biases are others than the run's.
[[nodiscard]] std::optional<WarmTables> load_warm_start(const std::filesystem::path& path, const Dataset& data,
                                                        const TrainOptions& options, const Log* log);
/// These tables as `train` takes them; `warm` outlives what is returned.
[[nodiscard]] std::optional<WarmStart> start_from(const std::optional<WarmTables>& warm);

}  // namespace concerto
