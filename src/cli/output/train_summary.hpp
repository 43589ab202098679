// Prints the human-readable summary at the end of `concerto train`.
#pragma once

#include "cli/output/report.hpp"
#include "cli/process/log.hpp"

namespace concerto {

/// Prints the summary. It ends with a command to try next or, if the model was not published, with the reason. With
/// --quiet it is at most one line, and with JSON logging it is a single event.
void print_summary(const ProgramRun& run, Console& console);

}  // namespace concerto
