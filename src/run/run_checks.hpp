// The checks of a run on files, before any data is read. A failed check throws an Error that names the key to change.
#pragma once

#include <array>
#include <string>

#include "io/storage/directory_in_use.hpp"
#include "run/run.hpp"

namespace concerto {

/// Restores a model that a killed run had moved aside, and locks the run's directories against a change of their key.
[[nodiscard]] std::array<storage::DirectoryInUse, 3> lock_directories(const Config& config, const RunRequest& request,
                                                                      const Log& log);

/// Checks that the inputs exist, that no output overwrites an input, and that the kind of run supports the settings.
/// The first process also checks that it can write the outputs, and removes what killed runs have left there. Other
/// workers may be on machines without those directories. `config_file` is empty if there is none.
[[nodiscard]] TrainingSetup checked_setup(Config config, const std::string& config_file, const RunRequest& request,
                                          const SharedKey& key, const Log& log);

/// Clears `model.warm_start` if it names the output model and that model does not exist yet. This lets a recurring job
/// that starts from its previous output run for the first time.
void drop_missing_warm_start(Config& config, const Log& log);

}  // namespace concerto
