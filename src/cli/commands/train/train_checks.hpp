// Checks that `concerto train` makes before training. A failed check throws an Error that names the key to change.
#pragma once

#include <string>

#include "concerto/config/config.hpp"

#include "machine/engine.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Checks that the inputs exist, that the outputs can be written, and that no output overwrites an input. Writability
/// is checked only if `is_first`, because the coordinator writes the outputs and other workers may be on machines
/// without those directories.
void check_paths(const Config& config, const std::string& config_file, bool is_first);

/// Rejects settings that the backend or the kind of run does not support. `is_rank` is true in a distributed job.
void check_supported_settings(const Config& config, const TrainOptions& options, bool is_rank, Engine& engine);

/// Throws Error{kBadInput} if the item-to-item baseline is requested without a test set. `is_there` says whether a test
/// set exists.
void require_test_set_for_baseline(const Config& config, bool is_there);

/// Clears `model.warm_start` if it names the output model and that model does not exist yet. This lets a recurring job
/// that starts from its previous output run for the first time.
void drop_missing_warm_start(Config& config, const Log& log);

}  // namespace concerto
