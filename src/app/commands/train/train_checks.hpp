// What `concerto train` refuses before it trains. Each throws Error that names the key to change.
#pragma once

#include <string>

#include "concerto/config/config.hpp"
#include "concerto/train/trainer.hpp"

#include "setup/engine.hpp"

namespace concerto {

/// Is there what is read, and a place for what is written? What is written is written by the first rank: others may be
/// where there is no place for it.
void check_paths(const Config& config, const std::string& config_file, bool is_first);

/// What one process, several ranks or this backend cannot do.
void check_abilities(const Config& config, const TrainOptions& options, bool is_rank, Engine& engine);

/// The item-to-item baseline needs a test set.
void require_test_set_for_baseline(const Config& config, bool is_there);

/// A job that starts from what it wrote the last time has nothing to start from the first time.
void begin_without_warm_start(Config& config, const Log& log);

}  // namespace concerto
