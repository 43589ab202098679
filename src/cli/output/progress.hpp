// Progress of training: a table and a bar on a terminal, a line an epoch elsewhere.
#pragma once

#include <cstdint>
#include <string>

#include "cli/process/log.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Returns an observer that shows a series of epochs. An unfinished bar is cleared when its last copy is destroyed.
[[nodiscard]] TrainObserver show_progress(Console& console, std::uint32_t epochs, std::uint64_t entries);

/// "0.3 s", "2 min 05 s", "1 h 02 min".
[[nodiscard]] std::string duration_text(double seconds);
/// "2.1 M", "930 k".
[[nodiscard]] std::string count_text(double count);

}  // namespace concerto
