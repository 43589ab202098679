// What `train` ends with, for people: all of it, or one line.
#pragma once

#include "concerto/config/config.hpp"

#include "app/output/report.hpp"
#include "app/process/log.hpp"

namespace concerto {

/// The last line says what became of the model; with --quiet it is the only one.
void print_summary(const Config& config, const TrainReport& report, Console& console);

}  // namespace concerto
